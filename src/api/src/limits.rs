//! What connections may take of this node.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// What connections may take.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Most connections at once; further ones wait in the system's queue.
    pub(super) connections_max: usize,
    /// How long a new connection may take to ask for something, and before that for its TLS handshake; then it
    /// is closed.
    pub(super) first_request_timeout: Duration,
    /// How long a connection may be idle afterwards, or an HTTP/1.1 one in the middle of a request's head;
    /// longer than usual proxies keep idle connections, so that the proxy closes them first.
    pub(super) idle_timeout: Duration,
    /// A quiet HTTP/2 connection is asked for a sign of life this often, and closed without one.
    pub(super) keep_alive: Duration,
}

/// Most connections, however many files may be open.
const CONNECTIONS_MAX: u64 = 8_192;
/// Open files that are left to storage, other nodes, meshes and sinks. A database that can't open a file ends the node.
const FILES_KEPT: u64 = 700;

/// How many clients there is room for, where so many files may be open.
fn places(files: u64) -> usize {
    let places = files.saturating_sub(FILES_KEPT).max(files / 4).clamp(1, CONNECTIONS_MAX);
    usize::try_from(places).unwrap_or(usize::MAX)
}

impl Default for Limits {
    fn default() -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self {
            connections_max: places(files),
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
    fn clients_leave_the_other_parts_of_a_node_their_files() {
        for (files, clients) in [(1024, 324), (256, 64), (4096, 3396), (1 << 20, 8192), (0, 1)] {
            assert_eq!(places(files), clients, "{files} open files");
        }
    }
}
