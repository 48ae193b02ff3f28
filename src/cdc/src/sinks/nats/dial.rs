//! Connects to a server, whether it starts TLS before or after its greeting.

use std::error::Error as _;

use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions};

use crate::sinks::Invalid;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::destination::CONNECT_TIMEOUT;
use crate::sinks::fips;
use crate::sinks::tls::Tls;

/// The library's message about a server that closed the connection without a greeting.
const NO_GREETING: &str = "expected INFO, got nothing";

/// The settings with which a client connects.
pub(super) struct Dialer {
    pub(super) options: ConnectOptions,
    has_certificates: bool,
}

impl Dialer {
    /// Builds the settings for these credentials. TLS is required if they include certificates.
    pub(super) fn new(credentials: &SinkCredentials) -> Result<Self, Invalid> {
        fips::check_nats(credentials)?;
        let mut options = ConnectOptions::new().connection_timeout(CONNECT_TIMEOUT);
        let tls = Tls::read(credentials)?;
        if tls.is_configured() {
            options = options.require_tls(true).tls_client_config(tls.rustls());
        }
        if let Some((user, password)) = credentials.login()? {
            options = options.user_and_password(user.to_owned(), password.to_owned());
        }
        if let Some(token) = &credentials.token {
            options = options.token(token.expose().to_owned());
        }
        if let Some(creds) = &credentials.creds {
            // The library's own error message may include the secret.
            options = options
                .credentials(creds.expose())
                .map_err(|_| Invalid::of("creds", "must contain a JWT and an nkey seed"))?;
        }
        Ok(Self { options, has_certificates: tls.is_configured() })
    }

    /// Connects to one of the comma-separated servers in `url`.
    ///
    /// A server with `handshake_first` stays silent until the client has started TLS. That order is tried second,
    /// because any other server logs it as an error. Both orders verify the server in the same way.
    pub(super) async fn connect(self, url: &str) -> Result<Client, ConnectError> {
        let servers: Vec<&str> = url.split_terminator(',').map(str::trim).collect();
        let is_tls = |server: &&str| server.to_lowercase().starts_with("tls://");
        let uses_tls = self.has_certificates || servers.iter().all(is_tls);
        match self.options.clone().connect(&servers[..]).await {
            Err(error) if uses_tls && is_silence(&error) => {
                self.options.tls_first().connect(&servers[..]).await
            }
            // The error is only that of the last server, so another one may have been silent.
            Err(error) if uses_tls && servers.len() > 1 && error.kind() == ConnectErrorKind::Io => {
                self.options.tls_first().connect(&servers[..]).await.map_err(|_| error)
            }
            connected => connected,
        }
    }
}

/// Whether the server may have been waiting for TLS.
pub(super) fn is_silence(error: &ConnectError) -> bool {
    error.kind() == ConnectErrorKind::TimedOut
        || error.source().is_some_and(|cause| cause.to_string() == NO_GREETING)
}
