//! A Vault or OpenBao client that logs in and keeps its token valid.
//!
//! ```text
//!   login ──► token, valid for its lease ──► renewed after 2/3 of the lease ──► rejected? log in again
//! ```
//!
//! If a configured token is rejected, its file is read again, because a sidecar agent may have written a new
//! token.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_host::pem;
use peat_gateway_host::redaction::summarize;
use peat_gateway_host::saved_text::decode;
use peat_gateway_host::secret::Secret;
use peat_gateway_net as net;
use reqwest::{Client, Method, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;
use tokio::sync::Mutex;
use tokio::time::sleep;
use zeroize::Zeroizing;

use super::guard::PROVIDER_TIMEOUT;
use super::provider_error::ProviderError;

/// Maximum size of a response, in bytes. A data key and its wrapped form take a few hundred.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// Delay before retrying a request to a server whose replicated state is lagging.
const SYNC_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Delay before the next login, after a new login failed to resolve a 403. Each login leaves a lease on the
/// server.
const RELOGIN_COOLDOWN: Duration = Duration::from_secs(5 * 60);
/// The Transit engine's message for a deleted key.
const NO_SUCH_KEY: &str = "encryption key not found";
/// The errors that may be logged. Any other is in the server's audit log.
const KNOWN_ERRORS: &[&str] = &[
    NO_SUCH_KEY,
    "disallowed by policy",
    "invalid audience",
    "invalid ciphertext",
    "invalid issuer",
    "invalid role ID",
    "invalid role name",
    "invalid role or secret ID",
    "invalid secret ID",
    "invalid token",
    "message authentication failed",
    "missing 'context'",
    "missing client token",
    "namespace not authorized",
    "namespace not found",
    "no handler for route",
    "permission denied",
    "rate limit quota exceeded",
    "service account name not authorized",
    "token is expired",
    "unsupported operation",
    "unsupported path",
    "Vault is not initialized",
    "Vault is sealed",
];

/// The server's address and this node's authentication settings.
pub struct VaultSettings {
    /// The server's base URL, such as `https://host:port`.
    pub address: String,
    /// The Vault namespace, if the server uses namespaces.
    pub namespace: Option<String>,
    /// PEM bundle of the CAs trusted to sign the server's certificate. Defaults to the system trust store.
    pub ca: Option<PathBuf>,
    /// How this node authenticates to the server.
    pub login: Login,
}

/// The supported auth methods.
pub enum Login {
    /// A token from the configuration.
    Token(GivenSecret),
    /// AppRole authentication, with a role ID and secret ID.
    AppRole {
        /// The auth method's mount path.
        mount: String,
        /// The role ID.
        role_id: String,
        /// The secret ID.
        secret_id: GivenSecret,
    },
    /// A Kubernetes service account.
    Kubernetes {
        /// The auth method's mount path.
        mount: String,
        /// The Vault role that the service account is bound to.
        role: String,
        /// The file containing the service account token, which Kubernetes rotates periodically.
        token_file: PathBuf,
    },
}

/// A secret from the configuration. If it came from a file, it can be reloaded.
pub struct GivenSecret {
    /// The secret as read at startup.
    pub text: Zeroizing<String>,
    /// The file from which a newer secret can be read.
    pub file: Option<PathBuf>,
}

impl GivenSecret {
    async fn read(&self) -> Result<ZeroizedString, ProviderError> {
        match &self.file {
            Some(path) => read(path).await,
            None => Ok(ZeroizedString(self.text.clone())),
        }
    }
}

async fn read(path: &Path) -> Result<ZeroizedString, ProviderError> {
    let unusable = |why: String| {
        ProviderError::Unavailable(format!("could not use {}: {why}", path.display()))
    };
    let bytes = limited_read::file_async(path, SETTINGS_BYTES_MAX).await.map(Zeroizing::new);
    let text = bytes.and_then(|bytes| decode(&bytes)).map(Zeroizing::new);
    let secret = Secret::parse(&text.map_err(|error| unusable(error.to_string()))?);
    let secret = secret.map_err(|why| unusable(format!("the secret is {why}")))?;
    Ok(ZeroizedString(Zeroizing::new(secret.expose().to_owned())))
}

/// Why the Vault client could not be created.
#[derive(Debug, Error)]
pub enum VaultError {
    /// The CA bundle can't be used. The message includes its path.
    #[error("could not read the CA bundle for Vault: {0}")]
    Ca(String),
    /// The environment's proxy setting is malformed.
    #[error("could not configure the proxy for Vault: {0}")]
    Proxy(String),
    /// TLS can't be set up.
    #[error("could not create the HTTP client for Vault")]
    Client(#[source] reqwest::Error),
}

/// A client for one Vault or OpenBao server, with its current session.
pub struct Vault {
    client: Client,
    address: String,
    namespace: Option<String>,
    login: Login,
    session: Mutex<Option<Session>>,
    /// The last time that a new login failed to resolve a 403.
    ineffective_login_at: Mutex<Option<Instant>>,
}

/// A Vault token with its lease.
struct Session {
    token: ZeroizedString,
    /// `None` if the token doesn't expire.
    lease: Option<Lease>,
    renewable: bool,
}

#[derive(Clone, Copy)]
struct Lease {
    renew_at: Instant,
    expires_at: Instant,
}

/// A string in a request or response that is zeroized on drop.
#[derive(Clone)]
pub(super) struct ZeroizedString(pub(super) Zeroizing<String>);

impl<'de> Deserialize<'de> for ZeroizedString {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from).map(|text| Self(Zeroizing::new(text)))
    }
}

impl Serialize for ZeroizedString {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.0)
    }
}

/// The server's response to a login or renewal.
#[derive(Deserialize)]
struct AuthResponse {
    auth: Grant,
}

#[derive(Deserialize)]
struct Grant {
    client_token: ZeroizedString,
    lease_duration: u64,
    renewable: bool,
}

/// The server's response to a token lookup.
#[derive(Deserialize)]
struct LookupResponse {
    data: TokenInfo,
}

#[derive(Deserialize)]
struct TokenInfo {
    /// In seconds; 0 if the token doesn't expire.
    ttl: u64,
    #[serde(default)]
    renewable: bool,
}

#[derive(Deserialize)]
struct ErrorResponse {
    #[serde(default)]
    errors: Vec<String>,
}

/// A decoded response, or the status and a summary of an error response.
type VaultResult<T> = Result<T, (StatusCode, String)>;

impl Session {
    fn new(token: ZeroizedString, lease_seconds: u64, renewable: bool) -> Self {
        let lease = (lease_seconds > 0).then(|| {
            let now = Instant::now();
            let lease = Duration::from_secs(lease_seconds);
            Lease { renew_at: now + lease * 2 / 3, expires_at: now + lease }
        });
        Self { token, lease, renewable }
    }
}

impl Vault {
    /// Creates a client without contacting the server. Reads the CA bundle, so call it only at startup.
    ///
    /// # Errors
    /// See [`VaultError`].
    pub fn new(settings: VaultSettings) -> Result<Self, VaultError> {
        let VaultSettings { address, namespace, ca, login } = settings;
        let authorities = ca.map(|path| {
            let pem = pem::read_file(&path).map_err(|error| VaultError::Ca(error.to_string()))?;
            pem::parse_certificates(&pem)
                .map_err(|error| VaultError::Ca(format!("{}: {error}", path.display())))
        });
        let client = net::builder(authorities.transpose()?)
            .map_err(|error| VaultError::Proxy(error.to_string()))?;
        let address = address.trim_end_matches('/');
        Ok(Self {
            client: client.timeout(PROVIDER_TIMEOUT).build().map_err(VaultError::Client)?,
            address: address.strip_suffix("/v1").unwrap_or(address).to_owned(),
            namespace,
            login,
            session: Mutex::default(),
            ineffective_login_at: Mutex::default(),
        })
    }

    /// Returns the Vault namespace of all requests, if one is configured.
    pub(super) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Sends a POST request. If the token is rejected, logs in again and retries once.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ProviderError> {
        let token = self.token().await?;
        let mut response = self.send_until_synced(path, &token, body).await?;
        let is_forbidden =
            |response: &VaultResult<T>| matches!(response, Err((StatusCode::FORBIDDEN, _)));
        if is_forbidden(&response) && self.may_log_in_again().await {
            self.session.lock().await.take();
            let token = self.token().await?;
            response = self.send_until_synced(path, &token, body).await?;
            // A 403 immediately after a login indicates a missing policy, which another login won't fix.
            let ineffective_at = is_forbidden(&response).then(Instant::now);
            *self.ineffective_login_at.lock().await = ineffective_at;
        }
        response.map_err(|(status, reason)| match status {
            StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => ProviderError::Denied(reason),
            StatusCode::BAD_REQUEST if reason.contains(NO_SUCH_KEY) => {
                ProviderError::Denied(reason)
            }
            StatusCode::BAD_REQUEST => ProviderError::Rejected(reason),
            _ => ProviderError::Unavailable(reason),
        })
    }

    /// Whether to log in again after a 403. Returns `false` if that recently failed to help.
    async fn may_log_in_again(&self) -> bool {
        self.ineffective_login_at
            .lock()
            .await
            .is_none_or(|ineffective_at| ineffective_at.elapsed() >= RELOGIN_COOLDOWN)
    }

    /// Sends a POST request, retrying until the login has been replicated to the responding server.
    async fn send_until_synced<T: DeserializeOwned>(
        &self,
        path: &str,
        token: &ZeroizedString,
        body: &impl Serialize,
    ) -> Result<VaultResult<T>, ProviderError> {
        loop {
            let response = self.send(Method::POST, path, Some(token), Some(body)).await?;
            if !matches!(&response, Err((StatusCode::PRECONDITION_FAILED, _))) {
                return Ok(response);
            }
            // The loop is bounded by the caller's PROVIDER_TIMEOUT.
            sleep(SYNC_RETRY_DELAY).await;
        }
    }

    /// Renews the token when due, so that an unused token doesn't expire.
    pub(super) async fn stay_logged_in(&self) -> Result<(), ProviderError> {
        self.token().await.map(drop)
    }

    /// Returns a valid token, renewing it or logging in as needed.
    async fn token(&self) -> Result<ZeroizedString, ProviderError> {
        let mut session = self.session.lock().await;
        if let Some(known) = session.as_ref() {
            match known.lease {
                Some(Lease { renew_at, expires_at }) if Instant::now() >= renew_at => {
                    let token = known.token.clone();
                    if known.renewable && Instant::now() < expires_at {
                        *session = self.renewed(&token).await?;
                    } else {
                        *session = None;
                    }
                }
                _ => return Ok(known.token.clone()),
            }
        }
        if session.is_none() {
            *session = Some(self.log_in().await?);
        }
        session.as_ref().map(|session| session.token.clone()).ok_or_else(|| {
            ProviderError::Unavailable("the Vault login returned no token".to_owned())
        })
    }

    /// Renews a token. Returns `None` if the server requires a new login.
    async fn renewed(&self, token: &ZeroizedString) -> Result<Option<Session>, ProviderError> {
        let nothing = serde_json::Map::new();
        let path = "auth/token/renew-self";
        match self.send::<AuthResponse>(Method::POST, path, Some(token), Some(&nothing)).await? {
            Ok(AuthResponse { auth }) => {
                Ok(Some(Session::new(auth.client_token, auth.lease_duration, auth.renewable)))
            }
            Err(_) => Ok(None),
        }
    }

    async fn log_in(&self) -> Result<Session, ProviderError> {
        let login_error = |(_, reason): (StatusCode, String)| {
            ProviderError::Unavailable(format!("login failed: {reason}"))
        };
        let (mount, body) = match &self.login {
            Login::Token(token) => {
                let token = token.read().await?;
                let path = "auth/token/lookup-self";
                let none: Option<&()> = None;
                let response =
                    self.send::<LookupResponse>(Method::GET, path, Some(&token), none).await?;
                let TokenInfo { ttl, renewable } = match response {
                    // Token self-lookup is granted by the `default` policy, which the token may lack. Its
                    // first use shows whether it works, and an expired token is reloaded from its file.
                    Err((StatusCode::FORBIDDEN, _)) => TokenInfo { ttl: 0, renewable: false },
                    response => response.map_err(login_error)?.data,
                };
                return Ok(Session::new(token, ttl, renewable));
            }
            Login::AppRole { mount, role_id, secret_id } => {
                let secret_id = secret_id.read().await?;
                (
                    mount,
                    Credentials {
                        role_id: Some(role_id),
                        secret_id: Some(secret_id),
                        ..Credentials::default()
                    },
                )
            }
            Login::Kubernetes { mount, role, token_file } => {
                let jwt = read(token_file).await?;
                (mount, Credentials { role: Some(role), jwt: Some(jwt), ..Credentials::default() })
            }
        };
        // `vault auth list` shows a mount as `approle/`, and other commands as `auth/approle`.
        let mount = mount.trim_matches('/');
        let path = format!("auth/{}/login", mount.strip_prefix("auth/").unwrap_or(mount));
        let response = self.send::<AuthResponse>(Method::POST, &path, None, Some(&body)).await?;
        let Grant { client_token, lease_duration, renewable } = response.map_err(login_error)?.auth;
        Ok(Session::new(client_token, lease_duration, renewable))
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        token: Option<&ZeroizedString>,
        body: Option<&impl Serialize>,
    ) -> Result<VaultResult<T>, ProviderError> {
        let unavailable = |error: reqwest::Error| ProviderError::Unavailable(first_cause(&error));
        let mut request = self
            .client
            .request(method, format!("{}/v1/{path}", self.address))
            .header("x-vault-request", "true");
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace);
        }
        if let Some(token) = token {
            request = request.header("x-vault-token", token.0.as_str());
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        let mut response = request.send().await.map_err(unavailable)?;
        let status = response.status();
        let mut bytes = Zeroizing::new(Vec::with_capacity(RESPONSE_BYTES_MAX));
        while let Some(chunk) = response.chunk().await.map_err(unavailable)? {
            if bytes.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(ProviderError::Unavailable(format!(
                    "{path}: the response is too large"
                )));
            }
            bytes.extend_from_slice(&chunk);
        }
        if status.is_success() {
            let body = if bytes.is_empty() { b"null" } else { bytes.as_slice() };
            // Discard the decoder's error, which could reveal part of the response.
            return serde_json::from_slice(body).map(Ok).map_err(|_| {
                ProviderError::Unavailable(format!("{path}: not a valid Vault response"))
            });
        }
        let reasons = serde_json::from_slice::<ErrorResponse>(&bytes).map(|parsed| parsed.errors);
        let reasons = reasons.unwrap_or_default().join("; ");
        if reasons.is_empty() {
            return Ok(Err((status, format!("{path}: {status}"))));
        }
        Ok(Err((status, format!("{path}: {status}: {}", summarize(&reasons, KNOWN_ERRORS)))))
    }
}

/// Returns the message of an error's root cause, such as `connection refused`.
fn first_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

/// The body of a login request.
#[derive(Default, Serialize)]
struct Credentials<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    role_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret_id: Option<ZeroizedString>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    jwt: Option<ZeroizedString>,
}
