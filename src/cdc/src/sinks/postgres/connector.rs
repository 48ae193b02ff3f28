//! Connects to the first of a sink's servers that accepts writes.
//!
//! ```text
//!  each host ─► each of its addresses ─► with and without TLS, as `sslmode` permits ─► is it writable?
//! ```
//!
//! The client library has a loop of its own, but it limits only the TCP handshake, never falls back between TLS and
//! plaintext, and reports only the last error.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::tls;
use peat_gateway_host::causes::chain;
use peat_gateway_net::guard::{Guard, ResolveError};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig};
use tokio::time::{Instant, timeout_at};
use tokio_postgres::config::{ChannelBinding, SslMode as Encryption, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, Error, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::config::{PostgresSink, check_ca};
use super::errors::{response, summary};
use super::parameters::{Host, Parameters, SslMode};
use super::verifier::Verifier;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::destination::RESPONSE_TIMEOUT;
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext, fips};

/// The time that all hosts share, so that unresponsive ones can't keep the last from being tried. It leaves some
/// of the caller's timeout for preparing the tables.
const ALL_HOSTS_TIMEOUT: Duration = RESPONSE_TIMEOUT.saturating_sub(Duration::from_secs(3));
/// The shortest `connect_timeout`, as in libpq.
const TIMEOUT_SECONDS_MIN: u32 = 2;

/// Opens connections for one sink.
pub(super) struct Connector {
    parameters: Parameters,
    /// The settings that all hosts share.
    login: Config,
    mode: SslMode,
    tls: MakeRustlsConnect,
    guard: Guard,
    /// Whether read-only servers are rejected.
    writes: bool,
}

/// An authenticated connection to a writable server. Dropping it closes the socket, which rolls back its transaction.
pub(super) struct Link {
    pub(super) client: Client,
    _socket: AbortOnDropHandle<Result<(), Error>>,
}

impl Connector {
    /// Validates the settings and credentials without connecting.
    pub(super) fn new(sink: &PostgresSink, context: &OpenContext<'_>) -> Result<Self, Invalid> {
        let guard = context.node.server_guard(context.org.as_str());
        Self::with_guard(sink, context.credentials, guard)
    }

    /// Like [`Connector::new`], but for any address, and for read-only servers too.
    pub(super) fn for_reading(
        sink: &PostgresSink,
        credentials: &SinkCredentials,
    ) -> Result<Self, Invalid> {
        Ok(Self { writes: false, ..Self::with_guard(sink, credentials, Guard::unrestricted())? })
    }

    fn with_guard(
        sink: &PostgresSink,
        credentials: &SinkCredentials,
        guard: Guard,
    ) -> Result<Self, Invalid> {
        let parameters = Parameters::parse(&sink.url)?;
        check_ca(&parameters, credentials)?;
        let certificates = Tls::read(credentials)?;
        let mode = match parameters.ssl_mode() {
            // A stored sink can have certificates that its URL doesn't account for. Earlier releases verified such
            // servers, and an upgrade must not stop that.
            None | Some(SslMode::Disable) if certificates.is_configured() => SslMode::VerifyFull,
            mode => mode.unwrap_or(SslMode::Prefer),
        };
        let tls = MakeRustlsConnect::new(tls_settings(&parameters, &certificates, mode)?);
        let login = login(&parameters, credentials)?;
        Ok(Self { login, parameters, mode, tls, guard, writes: true })
    }

    /// Connects. A failure lists each host's error.
    pub(super) async fn connect(&self) -> Result<Link, Failure> {
        let is_target = |value| self.parameters.is("target_session_attrs", value);
        if self.writes && (is_target("read-only") || is_target("standby")) {
            return Err(Failure::down(
                "could not connect: target_session_attrs selects a read-only server, but a sink \
                 writes; use target_session_attrs=read-write",
            ));
        }
        let hosts = self.in_order(self.parameters.hosts.iter().collect());
        let deadline = Instant::now() + ALL_HOSTS_TIMEOUT;
        let mut errors = Vec::new();
        let mut responses = Vec::new();
        for (index, host) in hosts.iter().enumerate() {
            let end = share(deadline, hosts.len() - index);
            match self.connect_host(host, end, &mut responses).await {
                Ok(link) => return Ok(link),
                Err(error) => errors.push(format!("{host}: {error}")),
            }
        }
        let failure = Failure::down(format!("could not connect to {}", errors.join("; nor to ")));
        responses.dedup();
        Err(if responses.is_empty() {
            failure
        } else {
            failure.with_response(responses.join("; "))
        })
    }

    /// The error lacks the servers' own text, which is added to `responses`.
    async fn connect_host(
        &self,
        host: &Host,
        deadline: Instant,
        responses: &mut Vec<String>,
    ) -> Result<Link, String> {
        let addresses = timeout_at(deadline, resolve(&self.guard, host)).await;
        let addresses = addresses.map_err(|_| "timed out resolving the name")?;
        let addresses = self.in_order(addresses.map_err(|error| chain(&error))?);
        let seconds = self.parameters.integer("connect_timeout").filter(|seconds| *seconds > 0);
        let limit = seconds.map_or(ALL_HOSTS_TIMEOUT, |seconds| {
            Duration::from_secs(seconds.max(TIMEOUT_SECONDS_MIN).into())
        });
        let mut errors = Vec::new();
        for (index, address) in addresses.iter().enumerate() {
            let start = Instant::now();
            let end = share(deadline, addresses.len() - index).min(start + limit);
            match timeout_at(end, Box::pin(self.connect_address(host, *address, responses))).await {
                Ok(Ok(link)) => return Ok(link),
                Ok(Err(error)) => errors.push(error),
                Err(_) => errors.push(format!(
                    "the server did not respond within {:.0} s",
                    end.saturating_duration_since(start).as_secs_f64()
                )),
            }
        }
        errors.dedup();
        Err(errors.join("; at another address: "))
    }

    async fn connect_address(
        &self,
        host: &Host,
        address: IpAddr,
        responses: &mut Vec<String>,
    ) -> Result<Link, String> {
        let mut explain = |error: &Error| {
            responses.extend(response(error));
            self.explain(error)
        };
        let (first, fallback) = match self.mode {
            SslMode::Disable => (Encryption::Disable, None),
            SslMode::Allow => (Encryption::Disable, Some((Encryption::Require, "with TLS"))),
            SslMode::Prefer => (Encryption::Prefer, Some((Encryption::Disable, "without TLS"))),
            _ => (Encryption::Require, None),
        };
        let link = match (self.authenticate(host, address, first).await, fallback) {
            (Ok(link), _) => link,
            // Repeating a wrong password would only expose it, and count against lockout limits.
            (Err(error), Some((second, label)))
                if error.code() != Some(&SqlState::INVALID_PASSWORD) =>
            {
                self.authenticate(host, address, second).await.map_err(|again| {
                    let mut errors = vec![explain(&error), explain(&again)];
                    errors.dedup();
                    errors.join(&format!("; {label}: "))
                })?
            }
            (Err(error), _) => return Err(explain(&error)),
        };
        if !self.writes {
            return Ok(link);
        }
        // A standby is never used, even if it is the only server: its lag would look like lost data.
        if is_read_only(&link.client).await.map_err(|error| explain(&error))? {
            Err("the server is read-only (a standby, or default_transaction_read_only is \
                         on); list the primary among the URL's hosts"
                .to_owned())
        } else {
            Ok(link)
        }
    }

    async fn authenticate(
        &self,
        host: &Host,
        address: IpAddr,
        encryption: Encryption,
    ) -> Result<Link, Error> {
        let mut login = self.login.clone();
        login.host(&host.name).hostaddr(address).port(host.port).ssl_mode(encryption);
        let (client, socket) = login.connect(self.tls.clone()).await?;
        Ok(Link { client, _socket: AbortOnDropHandle::new(tokio::spawn(socket)) })
    }

    /// Applies `load_balance_hosts`.
    fn in_order<T>(&self, mut candidates: Vec<T>) -> Vec<T> {
        if self.parameters.is("load_balance_hosts", "random") {
            fastrand::shuffle(&mut candidates);
        }
        candidates
    }

    /// Returns a connection error's message, with a remedy if the sink's settings are the likely cause.
    fn explain(&self, error: &Error) -> String {
        let message = summary(error);
        // The client library's own errors have no kinds that callers can match on.
        let remedy = match certificate_error(error) {
            Some(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                "put the CA that signed the server's certificate in the credential ca (--server-ca FILE)"
            }
            Some(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            ) => "use a host that the certificate names, or sslmode=verify-ca with the server's CA",
            _ if message.ends_with("server does not support TLS")
                && self.mode >= SslMode::Require =>
            {
                "turn on ssl on the server, or use sslmode=prefer to allow plaintext"
            }
            _ if message.ends_with("password missing") => {
                "the server requires a password; put it in the URL or in the credentials"
            }
            _ if message.ends_with("did not use channel binding") => {
                "channel_binding=require needs TLS and scram-sha-256 in the server's pg_hba.conf"
            }
            _ if message.contains("unsupported startup parameter") => {
                "remove it from the URL, or add it to the pooler's ignore_startup_parameters"
            }
            _ => return message,
        };
        format!("{message} ({remedy})")
    }
}

fn certificate_error(error: &Error) -> Option<&CertificateError> {
    let io: &std::io::Error = std::error::Error::source(error)?.downcast_ref()?;
    match io.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(error) => Some(error),
        _ => None,
    }
}

/// Returns the deadline for the first of `candidates` that share the remaining time equally.
fn share(deadline: Instant, candidates: usize) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now).div_f64(candidates as f64)
}

async fn resolve(guard: &Guard, host: &Host) -> Result<Vec<IpAddr>, ResolveError> {
    let found = guard.resolve(&host.target(), host.port).await?;
    Ok(found.iter().map(|address| address.ip()).collect())
}

async fn is_read_only(client: &Client) -> Result<bool, Error> {
    // A simple query prepares no statement, so it works through any pooler.
    let messages = client.simple_query("SHOW transaction_read_only").await?;
    Ok(messages.iter().any(|message| {
        matches!(message, SimpleQueryMessage::Row(row) if matches!(row.try_get(0), Ok(Some("on"))))
    }))
}

/// Returns the settings for any host. `options` is sent only if the user set it, because poolers reject it.
fn login(parameters: &Parameters, credentials: &SinkCredentials) -> Result<Config, Invalid> {
    fips::check_postgres(credentials, parameters.is_bound_to_verified_tls())?;
    let text = |name| parameters.string.get(name);
    let positive = |name| parameters.integer(name).filter(|number| *number > 0);
    let application = text("application_name").or_else(|| text("fallback_application_name"));
    let mut login = Config::new();
    login
        .user(parameters.user(credentials)?)
        .application_name(application.unwrap_or("peat-gateway"))
        .keepalives(parameters.integer("keepalives") != Some(0));
    if let Some(password) = &credentials.password {
        login.password(password.expose());
    }
    if let Some(database) = text("dbname") {
        login.dbname(database);
    }
    if let Some(options) = text("options") {
        login.options(options);
    }
    if let Some(seconds) = positive("keepalives_idle") {
        login.keepalives_idle(Duration::from_secs(seconds.into()));
    }
    if let Some(seconds) = positive("keepalives_interval") {
        login.keepalives_interval(Duration::from_secs(seconds.into()));
    }
    if let Some(count) = positive("keepalives_count") {
        login.keepalives_retries(count);
    }
    if let Some(ms) = positive("tcp_user_timeout") {
        login.tcp_user_timeout(Duration::from_millis(ms.into()));
    }
    if parameters.is("channel_binding", "require") {
        login.channel_binding(ChannelBinding::Require);
    } else if parameters.is("channel_binding", "disable") {
        login.channel_binding(ChannelBinding::Disable);
    }
    if parameters.is("sslnegotiation", "direct") {
        login.ssl_negotiation(SslNegotiation::Direct);
    }
    Ok(login)
}

fn tls_settings(
    parameters: &Parameters,
    certificates: &Tls,
    mode: SslMode,
) -> Result<ClientConfig, Invalid> {
    let provider = tls::provider();
    let bundle = certificates.ca_bundle().filter(|_| !parameters.is("sslrootcert", "system"));
    let verifier = Verifier::new(
        provider.signature_verification_algorithms,
        bundle.map(<[_]>::to_vec),
        mode == SslMode::VerifyFull,
    );
    let versions = if parameters.is("ssl_min_protocol_version", "TLSv1.3") {
        vec![&TLS13]
    } else if parameters.is("ssl_max_protocol_version", "TLSv1.2") {
        vec![&TLS12]
    } else {
        vec![&TLS13, &TLS12]
    };
    let mut settings = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(|error| Invalid::new("url", format!("could not configure TLS: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    if !parameters.is("sslcertmode", "disable") {
        settings.client_auth_cert_resolver = certificates.rustls().client_auth_cert_resolver;
    }
    settings.enable_sni = parameters.integer("sslsni") != Some(0);
    // A server accepts a direct TLS handshake only with this protocol name.
    if parameters.is("sslnegotiation", "direct") {
        settings.alpn_protocols = vec![b"postgresql".to_vec()];
    }
    Ok(settings)
}
