//! The settings of MQTT sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Publishes events to an MQTT 5 broker at QoS 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MqttSink {
    /// `mqtt://host[:port]`, or `mqtts://` for TLS. A user and password in the URL are moved to the credentials.
    pub url: String,
    /// The template of the topics, with `{app_id}`, `{document_id}`, and optionally `{org_id}` and `{collection}`.
    /// Defaults to `peat/{org_id}/{app_id}/{collection}/{document_id}`.
    #[serde(default = "default_topic")]
    pub topic: String,
    /// Whether the broker retains each document's current state, until it is deleted. Requires the payload `state`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retain: bool,
}

impl MqttSink {
    /// The template of a sink that names none.
    pub const DEFAULT_TOPIC: &str = "peat/{org_id}/{app_id}/{collection}/{document_id}";
}

fn default_topic() -> String {
    MqttSink::DEFAULT_TOPIC.to_owned()
}
