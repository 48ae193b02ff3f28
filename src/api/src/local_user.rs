//! Whether a connection comes from the node's own user, who needs no credential if no admin token is configured.

use std::net::SocketAddr;
use std::sync::Arc;

use peat_gateway_host::loopback::is_own_client;
use tokio::sync::OnceCell;

/// A request extension that finds the owner of the request's connection. It does so once, and only if asked.
#[derive(Clone)]
pub(super) struct LocalUser {
    client: SocketAddr,
    server: SocketAddr,
    is_own: Arc<OnceCell<bool>>,
}

impl LocalUser {
    pub(super) fn of_connection(client: SocketAddr, server: SocketAddr) -> Self {
        Self { client, server, is_own: Arc::default() }
    }

    /// Returns the node's own user, for a request that has no real connection.
    #[cfg(test)]
    pub(super) fn own(client: SocketAddr) -> Self {
        Self { client, server: client, is_own: Arc::new(OnceCell::from(true)) }
    }

    pub(super) async fn is_own(&self) -> bool {
        let Self { client, server, .. } = *self;
        let search = || async move {
            tokio::task::spawn_blocking(move || is_own_client(client, server))
                .await
                .unwrap_or(false)
        };
        *self.is_own.get_or_init(search).await
    }
}
