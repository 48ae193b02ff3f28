//! Tokens for SASL/OAUTHBEARER: from an OAuth 2.0 token endpoint, or signed for Amazon MSK.
//!
//! librdkafka requests a token in a callback that must not block. Each operation therefore renews the token first, and
//! the callback only reads it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sigv4::http_request::{
    SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign,
};
use aws_sigv4::sign::v4::SigningParams;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_api_types::SinkOptions;
use peat_gateway_host::causes::chain;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rdkafka::client::OAuthToken;
use reqwest::Url;
use reqwest::header::CONTENT_TYPE;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::sinks::credentials::SinkCredentials;
use crate::sinks::outbound::HttpClient;
use crate::sinks::tls::Tls;
use crate::sinks::{Failure, Invalid, OpenContext, aws, server_url};

/// The lifetime of a token for MSK, as in AWS's own signers.
const MSK_LIFETIME: Duration = Duration::from_secs(900);
/// The lifetime of a token whose response states none.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);
/// Maximum lifetime that is believed.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Maximum size of a token endpoint's response. A larger one is a failure.
const RESPONSE_BYTES_MAX: usize = 256 << 10;
/// Maximum number of characters of an error that the endpoint describes.
const EXCERPT_CHARACTERS: usize = 200;
/// The characters that a form or a query escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A sink's current token, and where the next one comes from.
pub(super) struct Tokens {
    issuer: Issuer,
    current: Mutex<Option<Token>>,
}

enum Issuer {
    OAuth { client: HttpClient, scope: Option<String>, credentials: Box<SinkCredentials> },
    Msk { region: String, identity: aws::Identity },
}

struct Token {
    value: Zeroizing<String>,
    renew_at: SystemTime,
    expires_at: SystemTime,
}

impl Tokens {
    /// Returns `None` if the sink doesn't authenticate with tokens.
    pub(super) fn new(
        options: &SinkOptions,
        context: &OpenContext<'_>,
    ) -> Result<Option<Self>, Invalid> {
        let Some(kafka) = &options.kafka else { return Ok(None) };
        let issuer = if let Some(url) = &kafka.oauth_token_url {
            let tls = Tls::read(context.credentials)?.with_system_cas();
            let client =
                HttpClient::new(server_url::parse(url, &["http", "https"])?, tls, context)?;
            let (scope, credentials) =
                (kafka.oauth_scope.clone(), Box::new(context.credentials.clone()));
            Issuer::OAuth { client, scope, credentials }
        } else if let Some(region) = kafka.msk_iam_region.clone() {
            Issuer::Msk {
                identity: aws::Identity::new(&region, options, context.credentials)?,
                region,
            }
        } else {
            return Ok(None);
        };
        Ok(Some(Self { issuer, current: Mutex::default() }))
    }

    /// Gets a new token once half of the current one's lifetime has passed. Fails only if no valid token remains.
    pub(super) async fn renew(&self) -> Result<(), Failure> {
        let now = SystemTime::now();
        if self.slot().as_ref().is_some_and(|token| now < token.renew_at) {
            return Ok(());
        }
        let issued = match &self.issuer {
            Issuer::OAuth { client, scope, credentials } => {
                let requested = Box::pin(request(client, scope.as_deref(), credentials)).await;
                requested.map_err(|cause| {
                    let cause = credentials.redact(&cause);
                    Failure::down(format!("could not get a token from {}: {cause}", client.url))
                })
            }
            Issuer::Msk { region, identity } => match identity.credentials().await {
                Ok(credentials) => sign_for_msk(region, credentials, now),
                Err(failure) => Err(failure),
            },
        };
        match (issued, &mut *self.slot()) {
            (Ok((value, lifetime)), slot) => {
                *slot =
                    Some(Token { value, renew_at: now + lifetime / 2, expires_at: now + lifetime });
            }
            (Err(_), Some(token)) if now < token.expires_at => {
                token.renew_at = now + token.expires_at.duration_since(now).unwrap_or_default() / 4;
            }
            (Err(failure), _) => return Err(failure),
        }
        Ok(())
    }

    /// Returns the current token, for librdkafka.
    pub(super) fn current(&self) -> Option<OAuthToken> {
        self.slot().as_ref().map(|token| OAuthToken {
            token: token.value.to_string(),
            principal_name: "peat-gateway".to_owned(),
            lifetime_ms: token.expires_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()
                as i64,
        })
    }

    fn slot(&self) -> MutexGuard<'_, Option<Token>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Requests a token with the client credentials grant. (RFC 6749, 4.4)
async fn request(
    client: &HttpClient,
    scope: Option<&str>,
    credentials: &SinkCredentials,
) -> Result<(Zeroizing<String>, Duration), String> {
    let escaped = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
    let (id, secret) = credentials.login().ok().flatten().ok_or("the sink has no client ID")?;
    let scope = scope.map(|scope| format!("&scope={}", escaped(scope))).unwrap_or_default();
    let request = (client.permitted().map_err(|denied| denied.reason)?.post(client.url.clone()))
        .basic_auth(escaped(id), Some(escaped(secret)))
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(format!("grant_type=client_credentials{scope}"));
    let failed = |error: reqwest::Error| chain(&error.without_url());
    let (mut response, mut body) =
        (request.send().await.map_err(failed)?, Zeroizing::new(Vec::new()));
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes"));
        }
    }
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let Some(token) = body["access_token"].as_str().filter(|_| response.status().is_success())
    else {
        let error = body["error_description"]
            .as_str()
            .or_else(|| body["error"].as_str())
            .unwrap_or_default();
        let error: String = credentials.redact(error).chars().take(EXCERPT_CHARACTERS).collect();
        return Err(format!(
            "it returned {} without a token: {error:?}; check the client ID, its secret and the scope",
            response.status()
        ));
    };
    // Some providers send the number as a string.
    let seconds = body["expires_in"].as_u64().or_else(|| body["expires_in"].as_str()?.parse().ok());
    let lifetime = seconds.map_or(DEFAULT_LIFETIME, Duration::from_secs).min(LIFETIME_MAX);
    Ok((Zeroizing::new(token.to_owned()), lifetime))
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
        (settings.signature_location, settings.expires_in) =
            (SignatureLocation::QueryParams, Some(MSK_LIFETIME));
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
    use std::collections::BTreeMap;

    use super::*;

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
