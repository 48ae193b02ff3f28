//! The one source of time by which credentials expire (ADR 0015).

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::{ReadError, Reader, query};

/// Returns the Unix time in ms by which credentials expire: the later of this node's clock and the cluster's.
///
/// This node's clock keeps running without a leader. The cluster's never goes back, so a clock that is behind revives
/// nothing.
pub fn expiry_time(state: &dyn Reader) -> Result<u64, ReadError> {
    Ok(query::clock(state)?.now.max(unix_ms()))
}
