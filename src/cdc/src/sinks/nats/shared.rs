//! The sink's connection, for components whose server is configured by the platform.

use async_nats::Client;
use async_nats::jetstream::Context;
use peat_gateway_api_types::{NatsOptions, NatsSink, NatsTarget};
use peat_gateway_crypto::tls;

use super::connection::Connection;
use super::dial::Dialer;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Kind, validate_credentials};

/// A connection that accepts the same URLs, certificates and credentials as a NATS sink.
pub struct NatsConnection(Connection);

/// Why a [`NatsConnection`] couldn't be opened. No message contains a credential.
#[derive(Debug, thiserror::Error)]
pub enum NatsError {
    /// The credentials are invalid.
    #[error(transparent)]
    Credentials(crate::sinks::Invalid),
    /// No server accepts the connection.
    #[error("{0}")]
    Connection(String),
}

impl NatsConnection {
    /// Connects to one of the comma-separated servers in `url`, as the client `name`, and to the JetStream of `domain`.
    ///
    /// # Errors
    /// The credentials are invalid, or no server accepts the connection.
    pub async fn open(
        url: &str,
        name: &str,
        domain: Option<&str>,
        credentials: SinkCredentials,
    ) -> Result<Self, NatsError> {
        tls::install_provider();
        let sink =
            NatsSink { subject_prefix: String::new(), url: url.to_owned(), cloudevents: false };
        let mut target = NatsTarget { sink, options: NatsOptions::default() };
        let mut credentials = Some(credentials);
        target.normalize(&mut credentials);
        let credentials = validate_credentials(credentials.unwrap_or_default(), &target)
            .map_err(NatsError::Credentials)?;
        let dialer = Dialer::new(&credentials).map_err(NatsError::Credentials)?;
        let connection = Connection::connect(&target.sink.url, name, domain, dialer).await;
        connection.map(Self).map_err(|failure| NatsError::Connection(failure.reason))
    }

    /// Returns the client for core NATS.
    pub fn client(&self) -> &Client {
        &self.0.client
    }

    /// Returns the context for JetStream.
    pub fn jetstream(&self) -> &Context {
        &self.0.context
    }

    /// Returns a future that resolves the next time the connection is lost.
    pub fn lost(&self) -> impl Future<Output = ()> + use<> {
        self.0.lost()
    }

    /// Describes an error of the client library without the server's own text, which must not be logged.
    pub fn summarize(error: &dyn std::fmt::Display) -> String {
        super::errors::summary(error)
    }

    /// Returns the reported permission violations as a suffix for an error message; empty if there are none.
    pub fn permission_errors(&self) -> String {
        self.0.permission_errors()
    }
}
