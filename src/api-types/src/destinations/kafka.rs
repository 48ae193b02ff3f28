//! The settings of Kafka sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Produces events to a Kafka topic. The record key is the document key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KafkaSink {
    /// Topic name: letters, digits, `.`, `_` and `-`. Include `{app_id}` to use a separate topic per formation.
    pub topic: String,
    /// Comma-separated list of `host:port` addresses. Defaults to the brokers in the node's configuration.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub brokers: String,
    /// Whether to connect to the brokers over TLS. Implied if the credentials include certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    /// The SASL mechanism used to authenticate with the `user` and `password` from the credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sasl: Option<SaslMechanism>,
}

/// The SASL mechanism for authenticating to Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum SaslMechanism {
    /// Sends the password itself.
    #[serde(rename = "PLAIN", alias = "plain")]
    Plain,
    /// Challenge-response authentication with SHA-256.
    #[serde(rename = "SCRAM-SHA-256", alias = "scram-sha-256")]
    ScramSha256,
    /// Challenge-response authentication with SHA-512.
    #[serde(rename = "SCRAM-SHA-512", alias = "scram-sha-512")]
    ScramSha512,
}
