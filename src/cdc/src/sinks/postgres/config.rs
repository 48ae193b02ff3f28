//! Validation of the settings of Postgres sinks.

use std::collections::BTreeSet;

pub(crate) use peat_gateway_api_types::PostgresSink;
use peat_gateway_cluster::saved_text::trim;
use peat_gateway_state::command::DELIVERY_FROM;
use reqwest::Url;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, Kind, NodeSettings, server_url};

/// Maximum length of a Postgres identifier, in bytes. The server silently truncates longer ones.
const NAME_BYTES_MAX: usize = 63;

/// Returns the URL and whether it requires TLS. With TLS, the server's certificate is always verified.
pub(super) fn address(sink: &PostgresSink) -> Result<(Url, bool), Invalid> {
    let url = server_url::parse_with_user(&sink.url, &["postgres", "postgresql"])?;
    let mut wants_tls = false;
    for (name, value) in url.query_pairs() {
        wants_tls = match (name.as_ref(), value.to_lowercase().as_str()) {
            ("sslmode", "require" | "verify-ca" | "verify-full") => true,
            ("sslmode", "disable") => false,
            ("sslmode", _) => {
                return Err(server_url::invalid(
                    "must specify sslmode=verify-full or sslmode=disable",
                ));
            }
            _ => {
                let why = "must not have parameters other than sslmode; put the password and certificates in the credentials";
                return Err(server_url::invalid(why));
            }
        };
    }
    Ok((url, wants_tls))
}

/// Returns the user to authenticate as.
pub(super) fn user(sink: &PostgresSink, credentials: &SinkCredentials) -> Result<String, Invalid> {
    server_url::user(&address(sink)?.0, credentials)
        .ok_or_else(|| Invalid::of("user", "must be specified in the URL or in the credentials"))
}

impl Kind for PostgresSink {
    fn version(&self) -> u16 {
        DELIVERY_FROM
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.url = server_url::without_password(&self.url, credentials);
        // Persist the TLS requirement, so that later credentials without certificates aren't sent in plaintext.
        if !self.url.contains('?')
            && credentials.as_ref().is_some_and(SinkCredentials::has_certificates)
        {
            self.url.push_str("?sslmode=verify-full");
        }
        // Fold to lowercase, as Postgres does with unquoted identifiers.
        self.schema = trim(&self.schema).to_ascii_lowercase();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        address(self)?;
        let is_plain =
            self.schema.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
        if !is_plain
            || !(1..=NAME_BYTES_MAX).contains(&self.schema.len())
            || self.schema.starts_with("pg_")
        {
            let why = format!(
                "must be 1 to {NAME_BYTES_MAX} letters, digits and '_', and must not begin with pg_"
            );
            return Err(Invalid::of("schema", &why));
        }
        Ok(())
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn accepts_certificates(&self) -> bool {
        matches!(address(self), Ok((_, true)))
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        user(self, credentials).map(drop)
    }

    fn servers(&self) -> BTreeSet<String> {
        [format!("{} {}", server_url::origin(&self.url), self.accepts_certificates())].into()
    }

    fn request(&self) -> String {
        format!("INSERT INTO {}.events", self.schema)
    }
}
