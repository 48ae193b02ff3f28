//! Applies the outbound policy to sinks.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use peat_gateway_api_types::SinkRoute;
use peat_gateway_config::{Environment, Process, Secret};
use peat_gateway_host::live::Live;
use peat_gateway_net::guard::{Fallback, Guard, Policy};
use peat_gateway_net::proxy_for;
use reqwest::{Client, ClientBuilder, Proxy, Url};
use tokio::time::Instant;

use super::destination::{CONNECT_TIMEOUT, RESPONSE_TIMEOUT};
use super::{Failure, Invalid, NodeSettings, OpenContext, Server};

/// How long a check of a sink's servers remains valid.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How long an idle HTTP connection is kept open.
const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);

impl NodeSettings {
    /// Returns the settings with a policy that no longer changes. A destination keeps the policy that it was opened
    /// with, so whoever keeps one open replaces it when the policy differs from this one.
    #[must_use]
    pub fn with_policy(&self, policy: &Policy) -> Self {
        Self { outbound: Live::fixed(policy.clone()), ..self.clone() }
    }

    /// Returns the guard for an organization's webhooks.
    pub(super) fn webhook_guard(&self, org: &str) -> Guard {
        let fallback = if self.webhook_allow_private {
            Fallback::Anywhere
        } else {
            Fallback::Public("PEAT_WEBHOOK_ALLOW_PRIVATE")
        };
        self.outbound.get().guard(org, fallback)
    }

    /// Returns the guard for an organization's brokers and databases. Without a list, the permission to configure such a
    /// sink is the only restriction.
    pub(super) fn server_guard(&self, org: &str) -> Guard {
        self.outbound.get().guard(org, Fallback::Anywhere)
    }
}

/// A client for one HTTP server that a sink's options name.
pub(super) struct HttpClient {
    pub(super) url: Url,
    pub(super) client: Client,
    guard: Guard,
    /// A proxy resolves the server's name, so the client's own resolver never sees it.
    proxied: Option<PeriodicCheck>,
}

impl HttpClient {
    /// Builds the client without connecting. `timeout` applies to each request.
    pub(super) fn new(
        url: Url,
        route: Option<SinkRoute>,
        tls: rustls::ClientConfig,
        timeout: Duration,
        context: &OpenContext<'_>,
    ) -> Result<Self, Invalid> {
        let webhook_proxy = context.node.webhook_proxy.as_ref().map(Secret::expose);
        let proxy = match route {
            Some(SinkRoute::Direct) => None,
            _ => proxy_for(&url, webhook_proxy, &Process.variables())
                .map_err(|error| Invalid::new("", error.to_string()))?,
        };
        let server = url.host_str().map(str::to_owned).zip(url.port_or_known_default());
        let proxied =
            proxy.as_ref().and_then(|_| PeriodicCheck::new(context, Vec::from_iter(server)));
        let proxy_host = proxy.as_ref().and_then(Url::host_str).map(str::to_owned);
        let guard = context.node.server_guard(context.org.as_str()).through(proxy_host);
        let failed = |error: reqwest::Error| {
            Invalid::new("", format!("could not build the HTTP client: {}", error.without_url()))
        };
        let mut client = http_client(&url, tls, &guard).timeout(timeout);
        if let Some(proxy) = proxy {
            client = client.proxy(Proxy::all(proxy).map_err(failed)?);
        }
        Ok(Self { url, client: client.build().map_err(failed)?, guard, proxied })
    }

    /// Returns the client, if the outbound policy allows its server. The client checks only names that it resolves.
    pub(super) async fn permitted(&self) -> Result<&Client, Failure> {
        self.guard.check_url(&self.url).map_err(|denied| Failure::down(denied.to_string()))?;
        if let Some(check) = &self.proxied {
            check.run(std::future::ready(Ok(Vec::new()))).await?;
        }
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

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::OrgId;

    use super::*;
    use crate::sinks::credentials::SinkCredentials;

    /// Directly, the client checks the addresses when it connects. A proxy would connect to any.
    #[tokio::test]
    async fn a_proxy_is_given_no_name_that_only_its_addresses_could_allow() {
        let node = NodeSettings {
            outbound: Live::fixed(Policy::new(&["10.0.0.0/8".parse().unwrap()])),
            webhook_proxy: Some(Secret::parse("http://127.0.0.1:9").unwrap()),
            ..NodeSettings::default()
        };
        let org = OrgId::from_trusted("acme");
        let credentials = SinkCredentials::default();
        let context = OpenContext::standalone(&org, &credentials, &node);
        for (route, is_permitted) in
            [(None, false), (Some(SinkRoute::Proxy), false), (Some(SinkRoute::Direct), true)]
        {
            let url = "https://objects.test".parse().unwrap();
            let tls = peat_gateway_net::trust::settings(None);
            let client = HttpClient::new(url, route, tls, RESPONSE_TIMEOUT, &context).unwrap();
            assert_eq!(client.permitted().await.is_ok(), is_permitted, "{route:?}");
        }
    }
}
