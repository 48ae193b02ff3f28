//! Divides the process's open file limit among its components, so that none of them can starve another.
//!
//! ```text
//!  limit = SST files + node (log, peers, runtime) + sinks + API connections + formations
//! ```
//!
//! Storage, the API and the observer enforce their shares. The shares of the node and of sinks are only reserved.

use rustix::process::{Resource, getrlimit};

/// Maximum number of open SST files, regardless of the open file limit.
const SST_FILES_MAX: u16 = 512;
/// Maximum number of descriptors reserved for the Raft log, other nodes, the runtime, and files that are open briefly.
const NODE_FILES_MAX: u64 = 128;
/// Maximum number of API connections, regardless of the open file limit.
const CONNECTIONS_MAX: u64 = 8_192;

/// The shares of an open file limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileBudget {
    /// The open file limit that is divided.
    pub limit: u64,
    /// Maximum number of concurrent API connections; at least 1.
    pub connections: u64,
    /// The number of descriptors for the endpoints of formations.
    pub formation_files: u64,
}

impl FileBudget {
    /// Divides this process's current soft limit.
    pub fn current() -> Self {
        Self::of(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    /// Divides `limit` descriptors.
    pub fn of(limit: u64) -> Self {
        let node = (limit / 4).min(NODE_FILES_MAX);
        let sinks = limit / 8;
        let unreserved = limit.saturating_sub(u64::from(sst_files_max(limit)) + node + sinks);
        let connections = (unreserved - unreserved / 3).clamp(1, CONNECTIONS_MAX);
        Self { limit, connections, formation_files: unreserved.saturating_sub(connections) }
    }
}

/// Returns how many SST files the store keeps open under this open file limit. Beyond that, the least used are
/// closed.
pub fn sst_files_max(open_file_limit: u64) -> u16 {
    u16::try_from(open_file_limit / 4).map_or(SST_FILES_MAX, |files| files.min(SST_FILES_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_and_formations_divide_what_is_not_reserved() {
        for (limit, connections, formation_files) in [
            (0, 1, 0),
            (256, 64, 32),
            (1024, 342, 170),
            (4096, 1963, 981),
            (16_384, 8192, 5504),
            (65_536, 8192, 48_512),
        ] {
            assert_eq!(FileBudget::of(limit), FileBudget { limit, connections, formation_files });
        }
    }
}
