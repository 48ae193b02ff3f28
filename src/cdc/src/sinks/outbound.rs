//! Applies the outbound policy to sinks.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use peat_gateway_net::guard::{Fallback, Guard};
use reqwest::{Client, ClientBuilder, Url};
use tokio::time::Instant;

use super::destination::{CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use super::{Failure, Invalid, NodeSettings, OpenContext};

/// How long a check of a sink's servers remains valid.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How long an idle HTTP connection is kept open.
const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A server's host and port.
pub type Server = (String, u16);

impl NodeSettings {
    /// Returns the guard for an organization's webhooks.
    pub(super) fn webhook_guard(&self, org: &str) -> Guard {
        let fallback = match self.webhook_allow_private {
            true => Fallback::Anywhere,
            false => Fallback::Public("PEAT_WEBHOOK_ALLOW_PRIVATE"),
        };
        self.outbound.guard(org, fallback)
    }

    /// Returns the guard for an organization's brokers and databases. Without a list, the permission to configure such a
    /// sink is the only restriction.
    pub(super) fn server_guard(&self, org: &str) -> Guard {
        self.outbound.guard(org, Fallback::Anywhere)
    }
}

/// A client for one HTTP server that a sink's options name.
#[derive(Clone)]
pub(super) struct HttpClient {
    pub(super) url: Url,
    pub(super) client: Client,
    guard: Guard,
}

impl HttpClient {
    /// Builds the client without connecting.
    pub(super) fn new(
        url: Url,
        tls: rustls::ClientConfig,
        context: &OpenContext<'_>,
    ) -> Result<Self, Invalid> {
        let guard = context.node.server_guard(context.org.as_str());
        let client = http_client(&url, tls, &guard).build();
        let client = client.map_err(|error| {
            Invalid::new("", format!("could not build the HTTP client: {error}"))
        })?;
        Ok(Self { url, client, guard })
    }

    /// Returns the client, if the outbound policy allows its server. The client checks only names that it resolves.
    pub(super) fn permitted(&self) -> Result<&Client, Failure> {
        self.guard.check_url(&self.url).map_err(|denied| Failure::down(denied.to_string()))?;
        Ok(&self.client)
    }
}

impl std::fmt::Debug for HttpClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("HttpClient")
            .field("url", &self.url.as_str())
            .finish_non_exhaustive()
    }
}

/// Starts an HTTP/1.1 client that connects only where `guard` allows, and follows no redirects.
pub(super) fn http_client(
    url: &Url,
    mut tls: rustls::ClientConfig,
    guard: &Guard,
) -> ClientBuilder {
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    Client::builder()
        .user_agent(concat!("peat-gateway/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .tls_backend_preconfigured(tls)
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(RESPONSE_TIMEOUT)
        .pool_idle_timeout(IDLE_CONNECTION_TIMEOUT)
        .dns_resolver(guard.resolver(url.port_or_known_default()))
}

/// Checks servers periodically, for the client libraries that resolve names themselves.
pub(super) struct PeriodicCheck {
    guard: Guard,
    configured: Vec<Server>,
    passed_at: Mutex<Option<Instant>>,
}

impl PeriodicCheck {
    /// Returns `None` if nothing is restricted. That includes a sink without servers of its own, which uses the
    /// platform's.
    pub(super) fn new(context: &OpenContext<'_>, configured: Vec<Server>) -> Option<Self> {
        let guard = context.node.server_guard(context.org.as_str());
        let is_restricted = guard.restricts() && !configured.is_empty();
        is_restricted.then(|| Self { guard, configured, passed_at: Mutex::default() })
    }

    /// Checks the configured servers, and then those that they refer clients to, unless both passed recently.
    pub(super) async fn run(
        &self,
        advertised: impl Future<Output = Result<Vec<Server>, Failure>>,
    ) -> Result<(), Failure> {
        let passed_at = || self.passed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if passed_at().is_some_and(|at| at.elapsed() < RECHECK_INTERVAL) {
            return Ok(());
        }
        self.check(&self.configured).await?;
        self.check(&advertised.await?).await?;
        *passed_at() = Some(Instant::now());
        Ok(())
    }

    async fn check(&self, servers: &[Server]) -> Result<(), Failure> {
        for (host, port) in servers {
            let checked = self.guard.check_all(host, *port).await;
            checked.map_err(|denied| Failure::down(denied.to_string()))?;
        }
        Ok(())
    }
}
