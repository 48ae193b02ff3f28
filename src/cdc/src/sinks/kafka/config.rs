//! The settings and rules of Kafka sinks.

use std::collections::BTreeSet;

use peat_gateway_cluster::saved_text::trim;
use peat_gateway_config::addresses::{check_brokers, listed};
use peat_gateway_state::command::DELIVERY_FROM;
use peat_gateway_state::ids::NAME_BYTES_MAX;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, Kind, NodeSettings};

/// Stands for the event's formation in a topic.
pub(super) const FORMATION: &str = "{app_id}";
/// Most bytes of a topic's name that brokers allow.
const TOPIC_BYTES_MAX: usize = 249;

/// A Kafka topic; the key of a record is the document's.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KafkaSink {
    /// The topic for events: letters, digits, `.`, `_` and `-`. `{app_id}` in the name gives each formation a topic of its own.
    pub(super) topic: String,
    /// `host:port`, or several separated by commas; without it, the brokers of the node's configuration.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) brokers: String,
    /// Whether the brokers speak TLS. Certificates in the credentials say so too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) tls: bool,
    /// How `user` and `password` of the credentials sign in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sasl: Option<SaslMechanism>,
}

/// How a user signs in at Kafka.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) enum SaslMechanism {
    /// The password itself is sent.
    #[serde(rename = "PLAIN", alias = "plain")]
    Plain,
    /// The password is proved with SHA-256.
    #[serde(rename = "SCRAM-SHA-256", alias = "scram-sha-256")]
    ScramSha256,
    /// The password is proved with SHA-512.
    #[serde(rename = "SCRAM-SHA-512", alias = "scram-sha-512")]
    ScramSha512,
}

impl KafkaSink {
    /// Returns the sink's brokers, else the node's, separated by commas.
    pub(super) fn brokers(&self, node: &NodeSettings) -> Result<String, Invalid> {
        let given = Some(&self.brokers)
            .filter(|brokers| !brokers.is_empty())
            .or(node.kafka_brokers.as_ref());
        let why = "the sink names no brokers and the node has none; set the sink's brokers or PEAT_CDC_KAFKA_BROKERS";
        Ok(listed(given.ok_or_else(|| Invalid::new("brokers", why))?).join(","))
    }
}

impl Kind for KafkaSink {
    fn version(&self) -> u16 {
        DELIVERY_FROM
    }

    fn tidy(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.topic = trim(&self.topic).to_owned();
        self.brokers = listed(&self.brokers).join(",");
        // Stored, so that later credentials without certificates don't travel in clear.
        self.tls |= credentials.as_ref().is_some_and(SinkCredentials::have_certificates);
    }

    fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        let longest = self.topic.replace(FORMATION, &"a".repeat(NAME_BYTES_MAX));
        let is_legal = longest.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b));
        if !is_legal
            || longest.len() > TOPIC_BYTES_MAX
            || matches!(longest.as_str(), "" | "." | "..")
        {
            let why = format!(
                "must have 1 to {TOPIC_BYTES_MAX} letters, digits, '.', '_' and '-'; {FORMATION} counts as {NAME_BYTES_MAX}"
            );
            return Err(Invalid::of("topic", &why));
        }
        check_brokers(&self.brokers(node)?).map_err(|why| Invalid::new("brokers", why))
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn takes_certificates(&self) -> bool {
        self.tls
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        match (credentials.login()?, self.sasl) {
            (Some(_), None) => Err(Invalid::of(
                "user",
                "needs the sink's setting sasl: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            )),
            (None, Some(_)) => Err(Invalid::of("user", "and password are needed for sasl")),
            _ => Ok(()),
        }
    }

    fn servers(&self) -> BTreeSet<String> {
        self.brokers
            .split(',')
            .map(|broker| format!("{broker} {} {:?}", self.tls, self.sasl))
            .collect()
    }

    fn request(&self) -> String {
        format!("produce to {}", self.topic)
    }
}
