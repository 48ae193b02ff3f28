//! The settings of Redis sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Appends events to a Redis or Valkey stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisSink {
    /// The stream's key.
    pub stream: String,
    /// `redis://[[user:]password@]host[:port][/database]`, or `rediss://` for TLS. For a cluster, a comma-separated
    /// list of any of its nodes. For Sentinel, `redis+sentinel://host:26379,host:26379/name[/database]`. A password in
    /// the URL is moved to the credentials.
    pub url: String,
    /// Whether the servers are a Redis Cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cluster: bool,
    /// Trims the stream to approximately this many entries (`MAXLEN ~`), whether or not they have been read.
    /// No limit by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maxlen: Option<u64>,
}
