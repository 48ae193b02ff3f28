//! Limits on the resources that client connections can use on this node.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// Connection limits and timeouts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Maximum number of concurrent connections. Further connections wait in the listen backlog.
    pub(super) connections_max: usize,
    /// How long a new connection may take to send its first request before it is closed. The same timeout
    /// applies separately to the TLS handshake.
    pub(super) first_request_timeout: Duration,
    /// How long a connection may be idle after that, or an HTTP/1.1 connection may take to send request headers.
    /// Longer than the idle timeout of typical proxies, so that the proxy closes the connection first.
    pub(super) idle_timeout: Duration,
    /// The ping interval for an idle HTTP/2 connection. The connection is closed if it doesn't respond.
    pub(super) keep_alive: Duration,
}

/// Maximum number of connections, regardless of the open file limit.
const CONNECTIONS_MAX: u64 = 8_192;
/// File descriptors reserved for storage, other nodes, meshes and sinks. The node exits if the database can't
/// open a file.
const FILES_RESERVED: u64 = 700;

/// Returns the maximum number of client connections for the given open file limit.
fn connection_limit(files: u64) -> usize {
    let connection_limit =
        files.saturating_sub(FILES_RESERVED).max(files / 4).clamp(1, CONNECTIONS_MAX);
    usize::try_from(connection_limit).unwrap_or(usize::MAX)
}

impl Default for Limits {
    fn default() -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self {
            connections_max: connection_limit(files),
            first_request_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(120),
            keep_alive: Duration::from_secs(30),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_reserves_file_descriptors_for_other_components() {
        for (files, clients) in [(1024, 324), (256, 64), (4096, 3396), (1 << 20, 8192), (0, 1)] {
            assert_eq!(connection_limit(files), clients, "{files} open files");
        }
    }
}
