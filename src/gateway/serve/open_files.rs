//! Raises the open file limit. [`peat_gateway_host::open_files`] divides it among the node's components.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// The highest limit that is requested, even if the system allows more.
const FILES_MAX: u64 = 1 << 20;

/// Raises the soft limit to the hard limit. The soft limit is low only for programs that use `select`.
pub(super) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(FILES_MAX).min(FILES_MAX);
    if current.is_none_or(|current| current >= wanted) {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }) {
        warn!(%error, current, wanted, "failed to raise the open file limit");
    }
}
