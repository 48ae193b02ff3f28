//! Turns librdkafka's errors into failures that name the cause and a remedy.

use std::sync::Arc;

use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use tokio::sync::watch;

use super::quota::Quota;
use super::settings::Connection;
use super::tokens::Tokens;
use super::topic::Topic;
use crate::sinks::{Failure, FailureClass};

/// Number of NOT_ENOUGH_REPLICAS responses after which an attempt fails. The library's backoff spreads them over
/// more than a second, so a replica that drops out briefly causes no redelivery.
const REPLICA_ERRORS_MAX: u32 = 5;
/// The part that NOT_ENOUGH_REPLICAS and NOT_ENOUGH_REPLICAS_AFTER_APPEND have in common in the library's wording.
const IN_SYNC_REPLICAS: &str = "in-sync replicas";

/// Remedies for connection errors, by a part of the library's message. The first match applies.
const CONNECTION_REMEDIES: &[(&str, &str)] = &[
    (
        "certificate verify failed",
        "set the sink's ca to the CA that issued the broker's certificate, which must name the broker's host",
    ),
    ("alert certificate required", "set the sink's client_certificate and client_key"),
    ("alert bad certificate", "set a client_certificate and client_key that the broker trusts"),
    ("alert unknown ca", "set a client_certificate and client_key that the broker trusts"),
    ("Unsupported SASL mechanism", "set the sink's sasl to a mechanism that the broker supports"),
    ("not valid in current SASL state", "remove the sink's sasl setting, or use a SASL listener"),
    ("invalid_token", "check that the broker trusts the token's issuer and audience"),
    ("Access denied", "allow the sink's IAM identity kafka-cluster:Connect"),
    ("SASL authentication error", "check the sink's user, password and sasl setting"),
    ("SSL handshake", "check that this port is a TLS listener, or turn off the sink's tls"),
    ("APIVERSION_QUERY", "if this port is a TLS listener, enable the sink's tls"),
    ("Cluster authorization failed", "allow the user IdempotentWrite on the cluster"),
];

/// Returns the failure for a topic or a record that the broker rejected.
pub(super) fn rejection(topic: &Topic, code: Code) -> Failure {
    // Other events can still be delivered if they have topics of their own.
    let topic_class = if topic.is_shared() { FailureClass::Down } else { FailureClass::Rejected };
    let (class, remedy) = match code {
        code if is_too_large(code) => (
            FailureClass::Rejected,
            "; raise the topic's max.message.bytes, and any request_bytes_max of the sink",
        ),
        Code::InvalidRecord => (FailureClass::Rejected, "; check the topic's validation rules"),
        code if is_missing(code) => (topic_class, "; create the topic"),
        Code::TopicAuthorizationFailed => {
            (topic_class, "; allow the user to write to the topic, and create it if it's missing")
        }
        Code::InvalidTopic | Code::InvalidReplicationFactor | Code::PolicyViolation => {
            (topic_class, "; the broker can't create the topic, so create it or choose another")
        }
        Code::UnsupportedCompressionType | Code::UnsupportedForMessageFormat => (
            FailureClass::Down,
            "; set the sink's compression to a codec that the broker accepts, such as gzip or none",
        ),
        Code::ClusterAuthorizationFailed => {
            (FailureClass::Down, "; allow the user IdempotentWrite on the cluster")
        }
        Code::InvalidTimestamp => {
            (FailureClass::Down, "; synchronize the clocks of the gateway and the brokers")
        }
        _ => (FailureClass::Down, "; see the broker's log"),
    };
    Failure::new(class, format!("could not produce to {topic}: {}{remedy}", describe(code)))
}

/// Names an error, with its number in Kafka's protocol. The library's own errors have negative numbers.
pub(super) fn describe(code: Code) -> String {
    match code as i32 {
        number @ 0.. => format!("{code}, error code {number}"),
        _ => code.to_string(),
    }
}

/// Whether the error means that a topic doesn't exist.
pub(super) fn is_missing(code: Code) -> bool {
    matches!(code, Code::UnknownTopic | Code::UnknownTopicOrPartition)
}

/// Whether the error means that a record batch exceeds the topic's limit.
pub(super) fn is_too_large(code: Code) -> bool {
    matches!(code, Code::MessageSizeTooLarge | Code::MessageBatchTooLarge)
}

/// Returns the code of a library error.
pub(super) fn code(error: &KafkaError) -> Code {
    error.rdkafka_error_code().unwrap_or(Code::Fail)
}

/// Receives a client's errors and log lines. Requests that the library retries don't report why they are stuck.
#[derive(Clone)]
pub(super) struct Listener {
    latest: watch::Sender<Latest>,
    /// The configured brokers, separated by commas.
    bootstrap: Arc<str>,
    tokens: Option<Arc<Tokens>>,
    pub(super) quota: Quota,
}

#[derive(Default)]
struct Latest {
    /// The latest connection error. It outlives an attempt, because the library doesn't repeat identical errors.
    connection: String,
    has_no_broker: bool,
    /// The latest error in a response to a produce request of this attempt.
    response: String,
    replica_errors: u32,
}

impl Listener {
    /// Builds the listener for a client with these settings.
    pub(super) fn new(settings: &Connection) -> Self {
        let bootstrap = settings.config.get("bootstrap.servers").unwrap_or_default().into();
        Self {
            latest: watch::Sender::default(),
            bootstrap,
            tokens: settings.tokens.clone(),
            quota: settings.quota.clone(),
        }
    }

    /// Starts an attempt, and returns a future that completes when waiting any longer is pointless.
    pub(super) fn until_stuck(&self) -> impl Future<Output = ()> + Send + '_ {
        self.latest.send_modify(|latest| {
            let connection = std::mem::take(&mut latest.connection);
            *latest = Latest { connection, ..Latest::default() };
        });
        async {
            let is_stuck = |latest: &Latest| {
                (latest.has_no_broker && !latest.connection.is_empty())
                    || latest.replica_errors >= REPLICA_ERRORS_MAX
            };
            // The sender is a field of this listener, so the wait can't fail.
            self.latest.subscribe().wait_for(is_stuck).await.ok();
        }
    }

    /// Whether the client has lost all of its connections since the last attempt started.
    pub(super) fn has_no_broker(&self) -> bool {
        self.latest.borrow().has_no_broker
    }

    /// Returns the reason that `action` doesn't complete.
    pub(super) fn failure(&self, action: &str) -> Failure {
        let latest = self.latest.borrow();
        if !latest.response.is_empty() && !latest.has_no_broker {
            let remedy = if latest.response.contains(IN_SYNC_REPLICAS) {
                " (NOT_ENOUGH_REPLICAS, error code 19 or 20); start the missing brokers, or lower the topic's min.insync.replicas"
            } else {
                "; see the broker's log"
            };
            return Failure::down(format!("could not produce to {}{remedy}", latest.response));
        }
        let reason = latest.connection.as_str();
        if reason.is_empty() {
            return Failure::down(format!("could not {action}: {}", Failure::timeout()));
        }
        let remedy = self.connection_remedy(reason);
        let (cause, response) = split_response(reason);
        let failure = Failure::down(format!("could not {action}: {cause}{remedy}"));
        match response {
            Some(response) => failure.with_response(response.to_owned()),
            None => failure,
        }
    }

    /// Returns the failure for a request that returned an error.
    pub(super) fn request_failure(&self, action: &str, error: &KafkaError) -> Failure {
        match code(error) {
            Code::BrokerTransportFailure | Code::OperationTimedOut | Code::AllBrokersDown => {
                self.failure(action)
            }
            code => Failure::down(format!("could not {action}: {}", describe(code))),
        }
    }

    fn connection_remedy(&self, reason: &str) -> String {
        if let Some(remedy) = known_remedy(reason) {
            return format!("; {remedy}");
        }
        // The message starts with `[protocol://]host:port/node: `, where the node is an ID or `bootstrap`.
        let mut name = reason.split(": ").next().unwrap_or_default().rsplit('/');
        match (name.next().map(str::parse::<u32>), name.next()) {
            (Some(Ok(node)), Some(address))
                if !self.bootstrap.split(',').any(|broker| broker == address) =>
            {
                format!(
                    "; broker {node} advertises {address}, so make that address reachable from the gateway or correct the broker's advertised.listeners"
                )
            }
            // A SASL listener responds to the version query, and then closes the connection without a reason.
            (Some(Err(_)), Some(_)) if reason.contains("in state UP") => {
                "; if this port is a SASL listener, set the sink's sasl, user and password"
                    .to_owned()
            }
            _ => String::new(),
        }
    }
}

impl ClientContext for Listener {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, line: &str) {
        if facility == "MSGSET"
            && let Some(response) = produce_error(line)
        {
            self.latest.send_modify(|latest| {
                latest.replica_errors += u32::from(response.contains(IN_SYNC_REPLICAS));
                latest.response = response;
            });
        } else if !matches!(level, RDKafkaLogLevel::Debug) {
            tracing::debug!(facility, line = split_response(line).0, "Kafka client");
            // The library only logs a connection that the broker closed, as it does after a protocol mismatch.
            if facility == "FAIL" {
                let reason = line.split_once("]: ").map_or(line, |(_thread, reason)| reason);
                self.latest.send_modify(|latest| reason.clone_into(&mut latest.connection));
            }
        }
    }

    fn stats_raw(&self, statistics: &[u8]) {
        self.quota.record(statistics);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if let Some(tokens) = &self.tokens
            && code(&error) == Code::Authentication
        {
            tokens.reject();
        }
        self.latest.send_modify(|latest| match code(&error) {
            Code::AllBrokersDown => latest.has_no_broker = true,
            Code::PartitionEOF | Code::GroupAuthorizationFailed => {}
            _ => reason.clone_into(&mut latest.connection),
        });
    }
}

impl ConsumerContext for Listener {}

/// OpenSSL says `certificate verify failed` where AWS-LC says `CERTIFICATE_VERIFY_FAILED`, so the spelling is ignored.
fn known_remedy(reason: &str) -> Option<&'static str> {
    let normalize = |text: &str| text.to_lowercase().replace('_', " ");
    let reason = normalize(reason);
    let found = CONNECTION_REMEDIES.iter().find(|(part, _)| reason.contains(&normalize(part)));
    found.map(|(_, remedy)| *remedy)
}

/// Splits a message of the library before the broker's own text, which only a failed authentication has.
fn split_response(message: &str) -> (&str, Option<&str>) {
    let response = ["authentication error", "authentication failed"]
        .into_iter()
        .filter_map(|marker| Some(message.split_once(marker)?.1.split_once(": ")?.1))
        .max_by_key(|response| response.len());
    let cause = response.and_then(|response| message.strip_suffix(response)?.strip_suffix(": "));
    (cause.unwrap_or(message), response)
}

/// Extracts `topic [partition]: error` from the debug line about a produce request that a broker failed.
fn produce_error(line: &str) -> Option<String> {
    let (head, error) = line.split_once(" encountered error: ")?;
    let partition = head.split_once(": MessageSet")?.0.rsplit(": ").next()?;
    let error = error.split(" (actions").next()?;
    error.starts_with("Broker: ").then(|| format!("{partition}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::super::topic::Template;
    use super::*;

    #[test]
    fn a_rejected_codec_names_the_setting() {
        let topic = Template("changes".to_owned()).topic("field");
        let failure = rejection(&topic, Code::UnsupportedCompressionType);
        assert_eq!(failure.class, FailureClass::Down);
        assert!(failure.reason.contains("error code 76; set the sink's compression"), "{failure}");
    }

    #[test]
    fn tls_errors_have_the_same_remedy_with_openssl_and_aws_lc() {
        for (openssl, aws_lc, remedy) in [
            ("certificate verify failed", "CERTIFICATE_VERIFY_FAILED", "the sink's ca"),
            (
                "tlsv13 alert certificate required",
                "TLSV1_ALERT_CERTIFICATE_REQUIRED",
                "sink's client_cert",
            ),
            (
                "sslv3 alert bad certificate",
                "SSLV3_ALERT_BAD_CERTIFICATE",
                "that the broker trusts",
            ),
        ] {
            for error in [openssl, aws_lc] {
                let found = known_remedy(&format!("SSL handshake failed: {error}")).unwrap();
                assert!(found.contains(remedy), "{error}: {found}");
            }
        }
    }

    #[test]
    fn a_missing_topic_is_an_outage_only_if_all_formations_share_it() {
        let class = |template: &str| {
            rejection(&Template(template.to_owned()).topic("field"), Code::UnknownTopic).class
        };
        assert_eq!(class("changes"), FailureClass::Down);
        assert_eq!(class("changes.{app_id}"), FailureClass::Rejected);
    }
}
