//! The settings of Postgres sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Writes to the `documents` and `events` tables in a Postgres database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PostgresSink {
    /// A connection string as for `psql`: `postgres://user@host[:port][,…]/database[?sslmode=verify-full&…]`, or
    /// `key=value` pairs. A password in it is moved to the credentials. Without `sslmode`, a server that isn't on loopback
    /// gets `verify-full`.
    pub url: String,
    /// The schema that contains the tables: lowercase letters, digits and `_`. Defaults to `peat`.
    #[serde(default = "default_schema")]
    pub schema: String,
}

impl PostgresSink {
    /// The schema that is used if the settings specify none.
    pub const DEFAULT_SCHEMA: &str = "peat";

    /// Returns the connection string with `sslmode=verify-full` appended, as the gateway stores a new one without a mode.
    pub fn url_with_verified_tls(&self) -> String {
        let url = self.url.trim();
        let is_url = url.split_once("://").is_some_and(|(scheme, _)| !scheme.contains('='));
        let separator = match (is_url, url.contains('?')) {
            (false, _) => " ",
            (true, false) => "?",
            (true, true) if url.ends_with(['?', '&']) => "",
            (true, true) => "&",
        };
        format!("{url}{separator}sslmode=verify-full")
    }
}

fn default_schema() -> String {
    PostgresSink::DEFAULT_SCHEMA.to_owned()
}
