//! Validation of the settings of Kafka sinks.

use std::collections::BTreeSet;

use peat_gateway_api_types::KafkaTarget;
pub(crate) use peat_gateway_api_types::{KafkaSink, SaslMechanism};
use peat_gateway_config::addresses::{check_brokers, listed};
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::ids::NAME_BYTES_MAX;
use peat_gateway_state::version_gates::{COVERAGE_FROM, DELIVERY_FROM, IMAGES_FROM};

use crate::sinks::credential_check::{aws_credential_fields, check_aws_credentials, require_login};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, Kind, NodeSettings, Server};

/// Placeholder for the event's formation in a topic name.
pub(in crate::sinks) const FORMATION: &str = "{app_id}";
/// Placeholder for the collection of the event's document.
pub(in crate::sinks) const COLLECTION: &str = "{collection}";
/// Maximum length of a collection in a topic name, in bytes. A longer one is cut.
pub(super) const COLLECTION_BYTES_MAX: usize = 64;
/// Maximum length of a topic name that brokers allow, in bytes.
const TOPIC_BYTES_MAX: usize = 249;

/// Returns the sink's brokers, falling back to the node's, as a comma-separated list.
pub(in crate::sinks) fn brokers(sink: &KafkaSink, node: &NodeSettings) -> Result<String, Invalid> {
    let configured =
        Some(&sink.brokers).filter(|brokers| !brokers.is_empty()).or(node.kafka_brokers.as_ref());
    let why = "no Kafka brokers are configured; set the sink's brokers or PEAT_CDC_KAFKA_BROKERS";
    Ok(listed(configured.ok_or_else(|| Invalid::new("brokers", why))?).join(","))
}

/// Parses a list of brokers, and skips malformed entries.
pub(in crate::sinks) fn servers(brokers: &str) -> Vec<Server> {
    let parse = |broker: &str| {
        let (host, port) = broker.rsplit_once(':')?;
        Some((host.to_owned(), port.parse().ok()?))
    };
    listed(brokers).into_iter().filter_map(parse).collect()
}

impl Kind for KafkaTarget {
    fn version(&self) -> u16 {
        if self.sink.topic.contains(COLLECTION) {
            COVERAGE_FROM
        } else if self.sink.compression.is_some() || self.sink.envelope.is_some() {
            IMAGES_FROM
        } else {
            DELIVERY_FROM
        }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.sink.topic = trim(&self.sink.topic).to_owned();
        self.sink.brokers = listed(&self.sink.brokers).join(",");
        // Persist the TLS requirement, so that later credentials without certificates aren't sent in plaintext.
        if credentials.as_ref().is_some_and(SinkCredentials::has_certificates) {
            self.sink.tls = Some(true);
        }
    }

    fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        let longest = self
            .sink
            .topic
            .replace(FORMATION, &"a".repeat(NAME_BYTES_MAX))
            .replace(COLLECTION, &"a".repeat(COLLECTION_BYTES_MAX));
        let is_legal = longest.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b));
        if !is_legal
            || longest.len() > TOPIC_BYTES_MAX
            || matches!(longest.as_str(), "" | "." | "..")
        {
            let why = format!(
                "must be 1 to {TOPIC_BYTES_MAX} letters, digits, '.', '_' and '-'; {FORMATION} counts as {NAME_BYTES_MAX}, and {COLLECTION} as {COLLECTION_BYTES_MAX}"
            );
            return Err(Invalid::of("topic", &why));
        }
        check_brokers(&brokers(&self.sink, node)?)
            .map_err(|error| Invalid::new("brokers", error.to_string()))
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        match self.options.msk_iam_region {
            Some(_) => aws_credential_fields(self.access),
            None => &["user", "password"],
        }
    }

    fn accepts_certificates(&self) -> bool {
        self.options.msk_iam_region.is_some() || self.sink.uses_tls()
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        if self.options.msk_iam_region.is_some() {
            return check_aws_credentials(self.access, credentials);
        }
        if self.options.oauth_token_url.is_some() {
            return require_login(credentials, "the OAuth client ID and secret");
        }
        match (credentials.login()?, self.sink.sasl) {
            (Some(_), None) => Err(Invalid::of(
                "user",
                "requires the sink's sasl setting: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            )),
            (None, Some(_)) => {
                Err(Invalid::of("user", "and password are required when sasl is set"))
            }
            _ => Ok(()),
        }
    }

    fn servers(&self) -> BTreeSet<String> {
        let Self { sink, options, access } = self;
        // The method is part of each entry, because the brokers never see a client secret or a secret access key.
        let method = (
            sink.sasl,
            &options.oauth_token_url,
            &options.msk_iam_region,
            access.aws_node_identity,
        );
        let entry = |broker| format!("{broker} {} {method:?}", sink.uses_tls());
        sink.brokers.split(',').map(entry).collect()
    }

    fn hosts(&self) -> Vec<Server> {
        servers(&self.sink.brokers)
    }

    fn request(&self) -> String {
        format!("produce to {}", self.sink.topic)
    }
}
