//! The librdkafka settings with which all of a sink's clients connect.

use std::sync::Arc;

use peat_gateway_api_types::KafkaTarget;
use peat_gateway_net::trust;
use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;

use super::config::{SaslMechanism, brokers};
use super::quota::{self, Quota};
use super::tokens::Tokens;
use crate::sinks::tls::{Tls, chain_pem};
use crate::sinks::{Failure, Invalid, OpenContext};

/// The settings that all sinks share.
const SETTINGS: &[(&str, &str)] = &[
    ("socket.keepalive.enable", "true"),
    ("socket.nagle.disable", "true"),
    ("enable.metrics.push", "false"),
    // Only a delivery may create a topic. An operator who deletes one must be able to create it with other settings.
    ("allow.auto.create.topics", "false"),
];

/// Everything that a client needs in order to start.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) config: ClientConfig,
    pub(super) tokens: Option<Arc<Tokens>>,
    /// Stays empty unless it is [tracked](Connection::with_own_quota).
    pub(super) quota: Quota,
}

impl Connection {
    /// Makes sure that clients find a valid token, if they need one.
    pub(super) async fn authenticate(&self) -> Result<(), Failure> {
        match &self.tokens {
            Some(tokens) => tokens.renew().await,
            None => Ok(()),
        }
    }

    /// Returns a copy whose clients track their quota. Producing and fetching have one each.
    pub(super) fn with_own_quota(&self) -> Self {
        Self { quota: Quota::default(), ..self.with(quota::SETTINGS) }
    }

    /// Returns a copy with additional properties.
    pub(super) fn with(&self, properties: &[(&str, &str)]) -> Self {
        let mut copy = self.clone();
        for (name, value) in properties {
            copy.config.set(*name, *value);
        }
        copy
    }
}

/// Returns the brokers' addresses and the security settings.
pub(super) fn connection(
    target: &KafkaTarget,
    context: &OpenContext<'_>,
) -> Result<Connection, Invalid> {
    let KafkaTarget { sink, options: kafka, .. } = target;
    let tokens = Tokens::new(target, context)?;
    let tokens = tokens.map(Arc::new);
    let mut connection =
        Connection { config: ClientConfig::new(), tokens, quota: Quota::default() }.with(SETTINGS);
    let settings = &mut connection.config;
    // Some causes of a failure appear only in the library's log lines, whose level follows PEAT_LOG by default.
    settings.set_log_level(RDKafkaLogLevel::Debug);
    settings.set("bootstrap.servers", brokers(sink, context.node)?);
    settings.set("client.id", format!("peat-gateway-{}", context.org));
    let tls = Tls::read(context.credentials)?;
    let is_encrypted = sink.uses_tls() || tls.is_configured() || kafka.msk_iam_region.is_some();
    if let Some(ca_bundle) = tls.ca_bundle_pem().or_else(|| is_encrypted.then(system_pem)?) {
        settings.set("ssl.ca.pem", ca_bundle);
    }
    if let Some((chain, key)) = tls.identity_pem() {
        settings.set("ssl.certificate.pem", chain).set("ssl.key.pem", key.as_str());
    }
    let transport = if is_encrypted { "ssl" } else { "plaintext" };
    match sink.sasl.zip(context.credentials.login()?) {
        None if connection.tokens.is_some() => settings
            .set("security.protocol", format!("sasl_{transport}"))
            .set("sasl.mechanisms", "OAUTHBEARER"),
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
    settings.extend(kafka.properties.clone());
    Ok(connection)
}

/// Returns the system trust store, as the gateway's other clients read it. OpenSSL can't find it: a release contains its own
/// copy, which doesn't know the distribution's paths, and in `SSL_CERT_DIR` it reads only the files with hashed names.
fn system_pem() -> Option<String> {
    Some(chain_pem(&trust::system_certificates())).filter(|pem| !pem.is_empty())
}
