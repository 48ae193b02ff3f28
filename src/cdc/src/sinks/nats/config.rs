//! Validation of the settings of NATS sinks.

use std::collections::BTreeSet;

use peat_gateway_api_types::{NatsOptions, NatsTarget};
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::record::SINK_TEXT_BYTES_MAX;
use peat_gateway_state::version_gates::{DELIVERY_FROM, FIRST_VERSION};

use super::creds_file;
use crate::sinks::credentials::{SecretText, SinkCredentials, check_token};
use crate::sinks::invalid::check_range;
use crate::sinks::{Invalid, Kind, NodeSettings, Server, fips, server_url};

/// The port of a URL that has none.
const DEFAULT_PORT: u16 = 4222;

impl Kind for NatsTarget {
    fn version(&self) -> u16 {
        if self.sink.cloudevents { DELIVERY_FROM } else { FIRST_VERSION }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        let had_user = credentials.as_ref().is_some_and(|given| given.user.is_some());
        let urls = trim(&self.sink.url).split(',');
        let urls: Vec<_> = urls.map(|url| server_url::without_login(url, credentials)).collect();
        self.sink.url = urls.join(",");
        // As for the NATS CLI, a login without a password is a token.
        if let Some(given) = credentials
            && !had_user
            && given.password.is_none()
            && let Some(token) = given.user.take()
        {
            given.token.get_or_insert(token);
        }
    }

    fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        server_url::check_length(&self.sink.url)?;
        for server in self.sink.url.split_terminator(',') {
            let url = server_url::parse(server.trim(), &["nats", "tls"])?;
            if !matches!(url.path(), "" | "/") || url.query().is_some() {
                let why = "must be nats://host:port or tls://host:port, or a comma-separated list of these";
                return Err(server_url::invalid(why));
            }
        }
        if self.sink.subject_prefix.len() > SINK_TEXT_BYTES_MAX
            || !self.sink.subject_prefix.split('.').all(is_token)
        {
            let why = "must be dot-separated tokens of letters, digits, '_' and '-'";
            return Err(Invalid::of("subject_prefix", why));
        }
        check_reserved(&self.sink.subject_prefix, node)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password", "token", "creds"]
    }

    fn accepts_certificates(&self) -> bool {
        true
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        fips::check_nats(credentials)?;
        check_token("token", credentials.token.as_ref())?;
        let methods = [
            credentials.login()?.is_some(),
            credentials.token.is_some(),
            credentials.creds.is_some(),
        ];
        if methods.into_iter().filter(|is_set| *is_set).count() > 1 {
            return Err(Invalid::new(
                "",
                "credentials must use only one authentication method: user and password, token, or creds",
            ));
        }
        if let Some(creds) = &mut credentials.creds {
            let why = "must be the contents of a .creds file, with a user JWT and an nkey seed";
            let normalize =
                creds_file::normalize(creds.expose()).ok_or_else(|| Invalid::of("creds", why))?;
            *creds = SecretText::new(normalize.as_str());
        }
        Ok(())
    }

    fn servers(&self) -> BTreeSet<String> {
        self.sink.url.split(',').map(server_url::origin).collect()
    }

    fn hosts(&self) -> Vec<Server> {
        self.sink.url.split(',').filter_map(|url| server_url::server(url, DEFAULT_PORT)).collect()
    }

    fn request(&self) -> String {
        format!("publish with subject prefix {}", self.sink.subject_prefix)
    }
}

fn is_token(token: &str) -> bool {
    !token.is_empty() && token.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
}

/// Validates a sink's options.
pub(in crate::sinks) fn check_options(options: &NatsOptions) -> Result<(), Invalid> {
    if !options.domain.as_deref().is_none_or(is_token) {
        return Err(Invalid::of("nats/domain", "must be letters, digits, '_' and '-'"));
    }
    check_range("nats/max_bytes", options.max_bytes, 1 << 20..=1 << 60)
}

/// Rejects a prefix with which events could pass as commands or results of the NATS ingress, whose subjects
/// begin with `{org}._org`, `{org}.{app}.ctl` or `{org}.{app}.req`.
pub(super) fn check_reserved(prefix: &str, node: &NodeSettings) -> Result<(), Invalid> {
    let mut tokens = prefix.split('.');
    let is_reserved = tokens.next() == Some("_org") || matches!(tokens.next(), Some("ctl" | "req"));
    if node.nats_ingress && is_reserved {
        let why = "is reserved for commands over NATS: its first token must not be '_org', and its second \
                   must not be 'ctl' or 'req'";
        return Err(Invalid::of("subject_prefix", why));
    }
    Ok(())
}
