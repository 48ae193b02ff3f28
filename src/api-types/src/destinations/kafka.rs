//! The settings of Kafka sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Produces events to a Kafka topic. With the payload `state`, the record key is `<org>/<formation>/<document>` and a
/// tombstone follows each deletion. With `patches`, the record key is the document key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KafkaSink {
    /// Topic name: letters, digits, `.`, `_` and `-`. Include `{app_id}` for a topic per formation, and
    /// `{collection}` for a topic per collection.
    pub topic: String,
    /// Comma-separated list of `host:port` addresses. Defaults to the brokers in the node's configuration.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub brokers: String,
    /// Whether to connect to the brokers over TLS. Implied if the credentials include certificates. SASL PLAIN and
    /// OAuth send a credential as it is, so they work without TLS only if this is explicitly false.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tls: Option<bool>,
    /// The SASL mechanism used to authenticate with the `user` and `password` from the credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sasl: Option<SaslMechanism>,
    /// The compression codec for record batches. Defaults to `lz4`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compression: Option<KafkaCompression>,
    /// The format of record keys and values. Defaults to `plain`. `debezium` requires the payload `state`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub envelope: Option<KafkaEnvelope>,
}

impl KafkaSink {
    /// Whether the settings ask for TLS.
    pub fn uses_tls(&self) -> bool {
        self.tls == Some(true)
    }

    /// Whether these settings work only with the payload `state`.
    pub fn needs_state_payload(&self) -> bool {
        self.envelope == Some(KafkaEnvelope::Debezium)
    }
}

/// The compression codec for Kafka record batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum KafkaCompression {
    /// No compression, which every broker accepts.
    None,
    /// The smallest batches, at the highest CPU cost.
    Gzip,
    /// A fast codec for brokers that reject LZ4.
    Snappy,
    /// The default: fast, but rejected by some hosted brokers.
    #[default]
    Lz4,
}

/// The format of a Kafka record's key and value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum KafkaEnvelope {
    /// The value is the event's JSON.
    #[default]
    Plain,
    /// Debezium's change event, with the schemas that Kafka Connect's `JsonConverter` expects.
    Debezium,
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
