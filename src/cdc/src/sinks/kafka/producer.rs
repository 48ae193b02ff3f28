//! A librdkafka producer: its settings, and the errors that it reports outside of delivery results.

use std::ops::Deref;

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::FutureProducer;
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::watch;

use super::config::{KafkaSink, SaslMechanism, brokers};
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext};

/// The settings that all sinks share.
const SETTINGS: &[(&str, &str)] = &[
    ("enable.idempotence", "true"),
    ("acks", "all"),
    // No record may be stored after one that failed, or a document's events would be reordered. So a
    // rejection is fatal to the producer, only one request is in flight at a time, and records never time out
    // individually.
    ("enable.gapless.guarantee", "true"),
    ("max.in.flight.requests.per.connection", "1"),
    ("message.timeout.ms", "0"),
    ("compression.type", "lz4"),
    // The worker has already assembled the batch.
    ("linger.ms", "2"),
    ("batch.size", "524288"),
    // Larger than any event, so that the topic's own limit applies.
    ("message.max.bytes", "67108864"),
    // Maps keys to the same partitions as the Java client.
    ("partitioner", "murmur2_random"),
    // Reports a missing topic before the attempt times out.
    ("topic.metadata.propagation.max.ms", "5000"),
    ("socket.keepalive.enable", "true"),
    ("socket.nagle.disable", "true"),
    ("enable.metrics.push", "false"),
];

/// Returns the settings of a sink's producers.
pub(super) fn settings(
    sink: &KafkaSink,
    context: &OpenContext<'_>,
) -> Result<ClientConfig, Invalid> {
    let mut settings = ClientConfig::new();
    for (name, value) in SETTINGS {
        settings.set(*name, *value);
    }
    settings.set("bootstrap.servers", brokers(sink, context.node)?);
    settings.set("client.id", format!("peat-gateway-{}", context.org));
    let tls = Tls::read(context.credentials)?;
    if let Some(ca_bundle) = tls.ca_bundle_pem() {
        settings.set("ssl.ca.pem", ca_bundle);
    }
    if let Some((chain, key)) = tls.identity_pem() {
        settings.set("ssl.certificate.pem", chain).set("ssl.key.pem", key.as_str());
    }
    let transport = if sink.tls || tls.is_configured() { "ssl" } else { "plaintext" };
    match sink.sasl.zip(context.credentials.login()?) {
        None => settings.set("security.protocol", transport),
        Some((mechanism, (user, password))) => {
            let mechanism = match mechanism {
                SaslMechanism::Plain => "PLAIN",
                SaslMechanism::ScramSha256 => "SCRAM-SHA-256",
                SaslMechanism::ScramSha512 => "SCRAM-SHA-512",
            };
            settings
                .set("security.protocol", format!("sasl_{transport}"))
                .set("sasl.mechanisms", mechanism)
                .set("sasl.username", user)
                .set("sasl.password", password)
        }
    };
    Ok(settings)
}

/// A running producer. Dropping it discards all unacknowledged records.
pub(super) struct Producer {
    /// `None` only while the producer is being dropped.
    client: Option<FutureProducer<Listener>>,
    errors: watch::Sender<ConnectionError>,
}

/// The library's latest connection error. Queued records don't report why they are stuck.
#[derive(Default)]
struct ConnectionError {
    reason: String,
    has_no_broker: bool,
}

impl Producer {
    /// Starts a producer, which connects in the background.
    pub(super) fn start(settings: &ClientConfig) -> Result<Self, Failure> {
        let errors = watch::Sender::default();
        let client = settings.create_with_context(Listener(errors.clone()));
        let client = client.map_err(|error| match error {
            // The library's message includes the value, which may be a key.
            KafkaError::ClientConfig(_, _, name, _) => {
                Failure::down(format!("could not set producer property {name}"))
            }
            error => Failure::down(format!("could not start a producer: {error}")),
        })?;
        Ok(Self { client: Some(client), errors })
    }

    /// Resets the all-brokers-down flag, and waits until the producer can't connect to any broker.
    pub(super) async fn all_brokers_down(&self) {
        self.errors.send_modify(|latest| latest.has_no_broker = false);
        let mut errors = self.errors.subscribe();
        let is_unreachable =
            |latest: &ConnectionError| latest.has_no_broker && !latest.reason.is_empty();
        // The sender is a field of this producer, so the wait can't fail.
        errors.wait_for(is_unreachable).await.ok();
    }

    /// Returns the reason that records aren't being acknowledged.
    pub(super) fn failure(&self) -> Failure {
        match self.errors.borrow().reason.as_str() {
            "" => Failure::timeout(),
            reason => Failure::down(format!("could not produce: {reason}")),
        }
    }
}

impl Deref for Producer {
    type Target = FutureProducer<Listener>;

    fn deref(&self) -> &Self::Target {
        self.client.as_ref().expect("the client is only taken on drop")
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        // Dropping the client joins the library's threads, which may be blocked in a DNS lookup.
        let client = self.client.take();
        std::thread::spawn(move || drop(client));
    }
}

/// Receives librdkafka's errors and log lines.
pub(super) struct Listener(watch::Sender<ConnectionError>);

impl ClientContext for Listener {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, line: &str) {
        tracing::debug!(facility, line, "Kafka client");
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.0.send_modify(|latest| match error.rdkafka_error_code() {
            Some(RDKafkaErrorCode::AllBrokersDown) => latest.has_no_broker = true,
            _ => reason.clone_into(&mut latest.reason),
        });
    }
}
