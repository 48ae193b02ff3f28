//! The settings and rules of Postgres sinks.

use std::collections::BTreeSet;

use peat_gateway_cluster::saved_text::trim;
use peat_gateway_state::command::DELIVERY_FROM;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, Kind, NodeSettings, server_url};

/// Most bytes of a name in Postgres; the server would cut a longer one without a word.
const NAME_BYTES_MAX: usize = 63;

/// The tables `documents` and `events` in a Postgres database.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PostgresSink {
    /// `postgres://user@host[:port]/database`, with `?sslmode=verify-full` for TLS. A password in it moves to the credentials.
    pub(super) url: String,
    /// The schema of the tables: small letters, digits and `_`; `peat` by default.
    #[serde(default = "default_schema")]
    pub(super) schema: String,
}

fn default_schema() -> String {
    "peat".to_owned()
}

impl PostgresSink {
    /// Returns the URL, and whether it asks for TLS. TLS always verifies the server.
    pub(super) fn address(&self) -> Result<(Url, bool), Invalid> {
        let url = server_url::parse_with_user(&self.url, &["postgres", "postgresql"])?;
        let mut wants_tls = false;
        for (name, value) in url.query_pairs() {
            wants_tls = match (name.as_ref(), value.to_lowercase().as_str()) {
                ("sslmode", "require" | "verify-ca" | "verify-full") => true,
                ("sslmode", "disable") => false,
                ("sslmode", _) => {
                    return Err(server_url::refuse(
                        "must say sslmode=verify-full or sslmode=disable",
                    ));
                }
                _ => {
                    let why = "may have no parameter but sslmode; password and certificates belong to the credentials";
                    return Err(server_url::refuse(why));
                }
            };
        }
        Ok((url, wants_tls))
    }

    /// Returns the user that signs in.
    pub(super) fn user(&self, credentials: &SinkCredentials) -> Result<String, Invalid> {
        server_url::user(&self.address()?.0, credentials)
            .ok_or_else(|| Invalid::of("user", "must be named, in the URL or in the credentials"))
    }
}

impl Kind for PostgresSink {
    fn version(&self) -> u16 {
        DELIVERY_FROM
    }

    fn tidy(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.url = server_url::without_password(&self.url, credentials);
        // Stored, so that later credentials without certificates don't travel in clear.
        if !self.url.contains('?')
            && credentials.as_ref().is_some_and(SinkCredentials::have_certificates)
        {
            self.url.push_str("?sslmode=verify-full");
        }
        // As Postgres reads a name without quotes.
        self.schema = trim(&self.schema).to_ascii_lowercase();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        self.address()?;
        let is_plain =
            self.schema.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
        if !is_plain
            || !(1..=NAME_BYTES_MAX).contains(&self.schema.len())
            || self.schema.starts_with("pg_")
        {
            let why = format!(
                "must have 1 to {NAME_BYTES_MAX} letters, digits and '_', and not begin with pg_"
            );
            return Err(Invalid::of("schema", &why));
        }
        Ok(())
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn takes_certificates(&self) -> bool {
        matches!(self.address(), Ok((_, true)))
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        self.user(credentials).map(drop)
    }

    fn servers(&self) -> BTreeSet<String> {
        [format!("{} {}", server_url::origin(&self.url), self.takes_certificates())].into()
    }

    fn request(&self) -> String {
        format!("INSERT INTO {}.events", self.schema)
    }
}
