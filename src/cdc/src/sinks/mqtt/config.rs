//! Validation of the settings of MQTT sinks.

use std::collections::BTreeSet;

use peat_gateway_api_types::MqttSink;
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::version_gates::MQTT_FROM;

use super::Template;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Invalid, Kind, NodeSettings, Server, server_url};

const PLAINTEXT_PORT: u16 = 1883;
const TLS_PORT: u16 = 8883;

/// Where a sink connects.
pub(super) struct Broker {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_tls: bool,
}

impl Broker {
    /// Parses a sink's `url`.
    pub(super) fn parse(url: &str) -> Result<Self, Invalid> {
        let url = server_url::parse(url, &["mqtt", "mqtts"])?;
        if !matches!(url.path(), "" | "/") || url.query().is_some() {
            return Err(server_url::invalid(
                "must be mqtt://host:port or mqtts://host:port; the topic is a setting of its own",
            ));
        }
        let is_tls = url.scheme() == "mqtts";
        let default_port = if is_tls { TLS_PORT } else { PLAINTEXT_PORT };
        let port = url.port().unwrap_or(default_port);
        Ok(Self { host: server_url::host(&url).to_owned(), port, is_tls })
    }
}

impl Kind for MqttSink {
    fn version(&self) -> u16 {
        MQTT_FROM
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.url = server_url::without_login(&self.url, credentials);
        self.topic = trim(&self.topic).to_owned();
    }

    fn check(&self, _: &NodeSettings) -> Result<(), Invalid> {
        Broker::parse(&self.url)?;
        Template::parse(&self.topic).map(drop)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        &["user", "password"]
    }

    fn accepts_certificates(&self) -> bool {
        Broker::parse(&self.url).is_ok_and(|broker| broker.is_tls)
    }

    /// MQTT 5 allows a user without a password, and a password without a user.
    fn check_credentials(&self, _: &mut SinkCredentials) -> Result<(), Invalid> {
        Ok(())
    }

    fn servers(&self) -> BTreeSet<String> {
        BTreeSet::from([server_url::origin(&self.url)])
    }

    fn hosts(&self) -> Vec<Server> {
        Vec::from_iter(Broker::parse(&self.url).map(|broker| (broker.host, broker.port)))
    }

    fn request(&self) -> String {
        format!("PUBLISH {}", self.topic)
    }
}
