//! A connection for reading another program's database, which understands a URL as a new sink does.

use tokio_postgres::SimpleQueryMessage;

use super::config::{PostgresSink, lacks_ssl_mode};
use super::connector::{Connector, Link};
use super::errors::error_message;
use crate::sinks::Kind;
use crate::sinks::credentials::SinkCredentials;

/// A connection to a server that may be read-only. The outbound policy doesn't apply, so the URL must come from the
/// operator of this process.
pub struct PostgresReader(Link);

/// Why a [`PostgresReader`] failed. No message contains the password.
#[derive(Debug, thiserror::Error)]
pub enum PostgresError {
    /// The URL or a certificate is invalid.
    #[error("{0}")]
    Url(String),
    /// The server can't be reached, or rejects the user.
    #[error("{0}")]
    Connection(String),
    /// The server has rejected a statement, or the connection was lost.
    #[error("{0}")]
    Query(String),
}

impl PostgresReader {
    /// Connects to `url`. `certificates` has the CA bundle and the client's certificate, if any.
    ///
    /// # Errors
    /// The URL is invalid or the connection failed.
    pub async fn connect(url: &str, certificates: SinkCredentials) -> Result<Self, PostgresError> {
        let mut sink =
            PostgresSink { url: url.to_owned(), schema: PostgresSink::DEFAULT_SCHEMA.to_owned() };
        if lacks_ssl_mode(&sink) {
            sink.url = sink.url_with_verified_tls();
        }
        let mut credentials = Some(certificates);
        sink.normalize(&mut credentials);
        let connector = Connector::for_reading(&sink, &credentials.unwrap_or_default());
        let connector = connector.map_err(|invalid| PostgresError::Url(invalid.why))?;
        connector
            .connect()
            .await
            .map(Self)
            .map_err(|failure| PostgresError::Connection(failure.stored_text()))
    }

    /// Runs statements, and returns their rows as text. NULL becomes the empty string.
    ///
    /// # Errors
    /// The server's message, or why the connection was lost.
    pub async fn query(&self, sql: &str) -> Result<Vec<Vec<String>>, PostgresError> {
        let messages = self
            .0
            .client
            .simple_query(sql)
            .await
            .map_err(|error| PostgresError::Query(error_message(&error)))?;
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect())
            }
            _ => None,
        });
        Ok(rows.collect())
    }
}
