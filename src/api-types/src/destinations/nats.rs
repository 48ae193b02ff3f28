//! The settings of NATS sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Publishes events to a NATS JetStream stream, on the subject `{org}.{prefix}.{app}.{document}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NatsSink {
    /// The `{prefix}` part of every subject: dot-separated tokens of letters, digits, `_` and `-`.
    pub subject_prefix: String,
    /// `nats://host:port` or `tls://host:port`, or a comma-separated list of servers in one cluster. Defaults
    /// to the server in the node's configuration.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// Whether to add CloudEvents 1.0 `ce-` headers to messages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cloudevents: bool,
}
