//! Tokens for SASL/OAUTHBEARER: from an OAuth 2.0 token endpoint, or signed for Amazon MSK.
//!
//! Each operation renews the token first, and a new token is given to all of the sink's clients.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sigv4::http_request::{
    SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign,
};
use aws_sigv4::sign::v4::SigningParams;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_api_types::KafkaTarget;
use peat_gateway_host::causes::chain;
use reqwest::header::CONTENT_TYPE;
use reqwest::{StatusCode, Url};
use serde_json::Value;
use thiserror::Error;
use zeroize::Zeroizing;

use super::bearer::{Bearer, set_token};
use crate::sinks::credentials::{SinkCredentials, escaped};
use crate::sinks::outbound::HttpClient;
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext, RESPONSE_TIMEOUT, aws, server_url};

/// The lifetime of a token for MSK, as in AWS's own signers.
const MSK_LIFETIME: Duration = Duration::from_secs(900);
/// The lifetime of a token for which neither the response nor a claim states one.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);
/// Maximum lifetime that is believed.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Minimum age at which a token is replaced because a broker has rejected it.
const REPLACEMENT_AGE_MIN: Duration = Duration::from_secs(2);
/// Maximum size of a token endpoint's response. A larger one is a failure.
const RESPONSE_BYTES_MAX: usize = 256 << 10;

/// A sink's current token, and where the next one comes from.
pub(super) struct Tokens {
    issuer: Issuer,
    extensions: BTreeMap<String, String>,
    current: Mutex<Option<Token>>,
    clients: Mutex<Vec<Weak<dyn Bearer>>>,
}

enum Issuer {
    OAuth { client: Box<HttpClient>, form: String, credentials: Box<SinkCredentials> },
    Msk { region: String, identity: aws::Identity },
}

struct Token {
    value: Zeroizing<String>,
    issued_at: SystemTime,
    renew_at: SystemTime,
    expires_at: SystemTime,
    is_rejected: bool,
}

impl Tokens {
    /// Returns `None` if the sink doesn't authenticate with tokens.
    pub(super) fn new(
        KafkaTarget { options: kafka, access, .. }: &KafkaTarget,
        context: &OpenContext<'_>,
    ) -> Result<Option<Self>, Invalid> {
        let issuer = if let Some(url) = &kafka.oauth_token_url {
            let tls = Tls::read(context.credentials)?.with_system_cas();
            let url = server_url::parse(url, &["http", "https"])?;
            let client =
                Box::new(HttpClient::new(url, access.route, tls, RESPONSE_TIMEOUT, context)?);
            let fields =
                [("scope", &kafka.oauth_scope), ("audience", &kafka.oauth_audience)].into_iter();
            let fields = fields
                .filter_map(|(name, value)| Some(format!("&{name}={}", escaped(value.as_ref()?))));
            let form = format!("grant_type=client_credentials{}", String::from_iter(fields));
            Issuer::OAuth { client, form, credentials: Box::new(context.credentials.clone()) }
        } else if let Some(region) = kafka.msk_iam_region.clone() {
            Issuer::Msk {
                identity: aws::Identity::new(&region, *access, context.credentials)?,
                region,
            }
        } else {
            return Ok(None);
        };
        let extensions = kafka.oauth_extensions.clone();
        Ok(Some(Self { issuer, extensions, current: Mutex::default(), clients: Mutex::default() }))
    }

    /// Gets a new token once half of the current one's lifetime has passed, or a broker has rejected it. Fails only if no valid token remains.
    pub(super) async fn renew(&self) -> Result<(), Failure> {
        let now = SystemTime::now();
        if self.slot().as_ref().is_some_and(|token| now < token.renew_at) {
            return Ok(());
        }
        let is_rejected = self.slot().as_ref().is_some_and(|token| token.is_rejected);
        if is_rejected && let Issuer::Msk { identity, .. } = &self.issuer {
            identity.0.reject_credentials().await;
        }
        let issued = match &self.issuer {
            Issuer::OAuth { client, form, credentials } => {
                let requested = Box::pin(request(client, form, credentials)).await;
                requested.map_err(|error| error.into_failure(&client.url))
            }
            Issuer::Msk { region, identity } => match identity.credentials().await {
                Ok(credentials) => sign_for_msk(region, credentials, now),
                Err(failure) => Err(failure),
            },
        };
        match (issued, &mut *self.slot()) {
            (Ok((value, lifetime)), slot) => {
                let renew_at = now + lifetime / 2;
                let expires_at = now + lifetime;
                let token = slot.insert(Token {
                    value,
                    issued_at: now,
                    renew_at,
                    expires_at,
                    is_rejected: false,
                });
                let mut clients = self.clients();
                clients.retain(|client| client.strong_count() > 0);
                clients.iter().for_each(|client| self.give(token, client));
            }
            (Err(_), Some(token)) if now < token.expires_at && !token.is_rejected => {
                token.renew_at = now + token.expires_at.duration_since(now).unwrap_or_default() / 4;
            }
            (Err(failure), _) => return Err(failure),
        }
        Ok(())
    }

    /// Records that a broker has rejected a token. Its issuer may have revoked it, or replaced its signing key.
    pub(super) fn reject(&self) {
        if let Some(token) = &mut *self.slot() {
            token.is_rejected = true;
            token.renew_at = token.renew_at.min(token.issued_at + REPLACEMENT_AGE_MIN);
        }
    }

    /// Gives a new client the current token, and all later ones.
    pub(super) fn supply(&self, client: Weak<dyn Bearer>) {
        let current = self.slot();
        current.iter().for_each(|token| self.give(token, &client));
        let mut clients = self.clients();
        clients.retain(|client| client.strong_count() > 0);
        clients.push(client);
    }

    fn give(&self, token: &Token, client: &Weak<dyn Bearer>) {
        let Some(client) = client.upgrade() else { return };
        let expires_at = token.expires_at.duration_since(UNIX_EPOCH).unwrap_or_default();
        if !set_token(
            client.as_ref(),
            &token.value,
            expires_at.as_millis() as i64,
            &self.extensions,
        ) {
            tracing::debug!("the Kafka client has rejected a token");
        }
        // This may be the last reference, whose drop waits for the client's threads, which may be waiting for `reject`.
        std::thread::spawn(move || drop(client));
    }

    fn clients(&self) -> MutexGuard<'_, Vec<Weak<dyn Bearer>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn slot(&self) -> MutexGuard<'_, Option<Token>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why a token endpoint gave no usable token.
#[derive(Debug, Error)]
enum TokenError {
    #[error("the sink has no client ID")]
    NoClientId,
    /// The outbound policy doesn't allow the endpoint.
    #[error(transparent)]
    Denied(Failure),
    #[error(transparent)]
    Request(reqwest::Error),
    #[error("the response is larger than {RESPONSE_BYTES_MAX} bytes")]
    TooLarge,
    #[error(
        "it returned {status} without a token; check the client ID, its secret, the scope and the audience"
    )]
    NoToken { status: StatusCode, response: Option<String> },
    #[error("its token has characters that SASL can't carry")]
    InvalidCharacters,
}

impl TokenError {
    fn into_failure(self, url: &Url) -> Failure {
        let failure = Failure::down(format!("could not get a token from {url}: {}", chain(&self)));
        match self {
            Self::NoToken { response: Some(response), .. } => failure.with_response(response),
            _ => failure,
        }
    }
}

/// Requests a token with the client credentials grant. (RFC 6749, 4.4)
async fn request(
    client: &HttpClient,
    form: &str,
    credentials: &SinkCredentials,
) -> Result<(Zeroizing<String>, Duration), TokenError> {
    let (id, secret) = credentials.login().ok().flatten().ok_or(TokenError::NoClientId)?;
    let request = (client.permitted().await.map_err(TokenError::Denied)?.post(client.url.clone()))
        .basic_auth(escaped(id), Some(escaped(secret)))
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(form.to_owned());
    let failed = |error: reqwest::Error| TokenError::Request(error.without_url());
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Zeroizing::new(Vec::new());
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(TokenError::TooLarge);
        }
    }
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let Some(token) = body["access_token"].as_str().filter(|_| response.status().is_success())
    else {
        let error = body["error_description"].as_str().or_else(|| body["error"].as_str());
        let status = response.status();
        return Err(TokenError::NoToken { status, response: error.map(str::to_owned) });
    };
    // Some providers send the number as a string.
    let seconds = body["expires_in"].as_u64().or_else(|| body["expires_in"].as_str()?.parse().ok());
    let seconds = seconds.or_else(|| claimed_lifetime(token)).filter(|seconds| *seconds > 0);
    let lifetime = seconds.map_or(DEFAULT_LIFETIME, Duration::from_secs).min(LIFETIME_MAX);
    if token.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ') {
        Ok((Zeroizing::new(token.to_owned()), lifetime))
    } else {
        Err(TokenError::InvalidCharacters)
    }
}

/// Returns the seconds until a JWT expires. `expires_in` is optional. (RFC 6749, 5.1)
fn claimed_lifetime(token: &str) -> Option<u64> {
    let claims: Value =
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()?;
    claims["exp"]
        .as_u64()?
        .checked_sub(SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// Returns a presigned request for `kafka-cluster:Connect`, in base64.
fn sign_for_msk(
    region: &str,
    credentials: aws_credential_types::Credentials,
    now: SystemTime,
) -> Result<(Zeroizing<String>, Duration), Failure> {
    let remaining = credentials.expiry().map(|at| at.duration_since(now).unwrap_or_default());
    let presigned = || {
        let mut url = Url::parse(&format!("https://kafka.{region}.amazonaws.com/"))?;
        url.query_pairs_mut().append_pair("Action", "kafka-cluster:Connect");
        let mut settings = SigningSettings::default();
        settings.signature_location = SignatureLocation::QueryParams;
        settings.expires_in = Some(MSK_LIFETIME);
        let identity = credentials.into();
        let parameters =
            SigningParams::builder().identity(&identity).region(region).name("kafka-cluster");
        let parameters = parameters.time(now).settings(settings).build()?.into();
        let request = SignableRequest::new(
            "GET",
            url.as_str(),
            std::iter::empty(),
            SignableBody::Bytes(&[]),
        )?;
        let (instructions, _) = sign(request, &parameters)?.into_parts();
        url.query_pairs_mut()
            .extend_pairs(instructions.params())
            .append_pair("User-Agent", "peat-gateway");
        Ok::<_, Box<dyn std::error::Error>>(url)
    };
    let url = presigned()
        .map_err(|error| Failure::down(format!("could not sign a token for MSK: {error}")))?;
    let token = Zeroizing::new(URL_SAFE_NO_PAD.encode(url.as_str()));
    Ok((token, remaining.unwrap_or(MSK_LIFETIME).min(MSK_LIFETIME)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetime_of_a_jwt_follows_from_its_expiry() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let token = |exp| format!("e30.{}.", URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{exp}}}"#)));
        assert!(
            claimed_lifetime(&token(now + 1000))
                .is_some_and(|seconds| (900..=1000).contains(&seconds))
        );
        assert_eq!(
            [token(now - 1), "opaque".into()].map(|token| claimed_lifetime(&token)),
            [None; 2]
        );
    }

    /// The signature is the one that botocore's `SigV4QueryAuth`, which AWS's Python signer uses, computes.
    #[test]
    fn token_for_msk_is_a_presigned_connect_request() {
        let session = Some("session/token+1".to_owned());
        let credentials =
            aws_credential_types::Credentials::new("AKIDEXAMPLE", "secret", session, None, "test");
        let at = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let (token, lifetime) = sign_for_msk("eu-west-1", credentials, at).unwrap();
        let url = String::from_utf8(URL_SAFE_NO_PAD.decode(token.as_str()).unwrap()).unwrap();
        let url = Url::parse(&url).unwrap();
        let query: BTreeMap<_, _> = url.query_pairs().collect();
        assert_eq!(
            (url.host_str(), lifetime),
            (Some("kafka.eu-west-1.amazonaws.com"), MSK_LIFETIME)
        );
        assert_eq!(query["Action"], "kafka-cluster:Connect");
        assert_eq!(query["X-Amz-Security-Token"], "session/token+1");
        assert_eq!(
            query["X-Amz-Signature"],
            "ac177fe38716aa234bcdf3b642fc2b183252ebda12b46fefe6cb64fec26eab01"
        );
    }
}
