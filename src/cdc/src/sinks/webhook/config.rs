//! Validation of the settings of webhook sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::{WebhookFormat, WebhookSink};
use peat_gateway_net::public::is_public;
use peat_gateway_state::version_gates::{DELIVERY_FROM, FIRST_VERSION};

use super::{headers, signature};
use crate::sinks::credentials::{SecretText, SinkCredentials, check_token};
use crate::sinks::invalid::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, Server, server_url};

/// Maximum number of events per request.
const BATCH_EVENTS_MAX: u64 = 1000;
/// Maximum number of in-flight requests per sink.
const REQUESTS_MAX: u64 = 256;

impl Kind for WebhookSink {
    fn version(&self) -> u16 {
        let has_options = self.format.is_some() || self.batch_max.or(self.requests_max).is_some();
        if has_options { DELIVERY_FROM } else { FIRST_VERSION }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        // The user moves too, because some endpoints take an API key in its place.
        self.url = server_url::without_login(&self.url, credentials);
    }

    fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        let url = server_url::parse(&self.url, &["http", "https"])?;
        // The parser has already normalized all IP address notations (octal, hexadecimal, shortened). The
        // client checks the addresses that a hostname resolves to on each new connection.
        let host = server_url::host(&url).trim_end_matches('.');
        let is_private = host == "localhost"
            || host.ends_with(".localhost")
            || host.parse().is_ok_and(|address| !is_public(address));
        if is_private && !node.webhook_allow_private && !node.outbound.get().is_set() {
            return Err(server_url::invalid(
                "must not point to a loopback, link-local, private or other special-purpose address; \
                 to allow it, add it to the outbound list (`peat-gateway cluster settings --outbound-allow`), or \
                 set PEAT_WEBHOOK_ALLOW_PRIVATE",
            ));
        }
        if self.batch_max.is_some() && self.format == Some(WebhookFormat::CloudeventsBinary) {
            return Err(Invalid::of(
                "format",
                "cloudevents_binary does not support batching; use cloudevents",
            ));
        }
        check_range("batch_max", self.batch_max, 1..=BATCH_EVENTS_MAX)?;
        check_range("requests_max", self.requests_max, 1..=REQUESTS_MAX)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["signing_secret", "bearer_token", "user", "password", "headers"]
    }

    fn accepts_certificates(&self) -> bool {
        server_url::parse(&self.url, &["https"]).is_ok()
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        if let Some(token) = &mut credentials.bearer_token {
            *token = SecretText::new(headers::without_scheme(token.expose()));
        }
        check_token("bearer_token", credentials.bearer_token.as_ref())?;
        signature::keys(credentials)?;
        headers::of(credentials).map(drop)
    }

    fn servers(&self) -> BTreeSet<String> {
        [server_url::origin(&self.url)].into()
    }

    fn hosts(&self) -> Vec<Server> {
        server_url::server(&self.url, 0).into_iter().collect()
    }

    fn request(&self) -> String {
        // Omit the query string, because some endpoints take an API key there.
        format!("POST {}", self.url.split('?').next().unwrap_or_default())
    }
}
