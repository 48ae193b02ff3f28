//! The settings of Postgres sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Writes to the `documents` and `events` tables in a Postgres database.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PostgresSink {
    /// A connection string as for `psql`: `postgres://user@host[:port][,…]/database[?sslmode=verify-full&…]`, or
    /// `key=value` pairs. A password in it is moved to the credentials.
    pub url: String,
    /// The schema that contains the tables: lowercase letters, digits and `_`. Defaults to `peat`.
    #[serde(default = "default_schema")]
    pub schema: String,
}

impl PostgresSink {
    /// The schema that is used if the settings specify none.
    pub const DEFAULT_SCHEMA: &str = "peat";
}

fn default_schema() -> String {
    PostgresSink::DEFAULT_SCHEMA.to_owned()
}
