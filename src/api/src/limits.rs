//! Limits on the resources that client connections can use on this node.

use std::time::Duration;

use peat_gateway_host::open_files::FileBudget;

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

impl Default for Limits {
    fn default() -> Self {
        let connections = FileBudget::current().connections;
        Self {
            connections_max: usize::try_from(connections).unwrap_or(usize::MAX),
            first_request_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(120),
            keep_alive: Duration::from_secs(30),
        }
    }
}
