//! The flows for obtaining an ID token: authorization code with PKCE, and device code.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, StatusCode, Url};
use sha2::{Digest, Sha256};

use super::claims::quoted;
use super::discovery::{Metadata, RESPONSE_BYTES_MAX, endpoint};
use super::token::text;
use super::{Attempt, Checker, Settings};
use crate::{Claims, DeviceCode, Error, Identity, PollResult};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

/// An error response from the provider (RFC 6749 §5.2).
pub(super) struct ErrorResponse {
    code: String,
    description: String,
}

impl From<ErrorResponse> for Error {
    fn from(ErrorResponse { code, description }: ErrorResponse) -> Self {
        let message = quoted(format!("{code}: {description}").trim_end_matches([':', ' ']));
        match code.as_str() {
            "invalid_client" | "unauthorized_client" => Self::Misconfigured(format!(
                "the provider rejected the gateway with {message}: check client_id, client_secret and the client's flows"
            )),
            _ => Self::Refused(format!("the provider returned {message}")),
        }
    }
}

impl Checker {
    /// Returns the provider's authorization URL, to which the browser is redirected.
    pub async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let page = endpoint(metadata.authorization_endpoint.as_deref(), "signing in")?;
        authorization_url(page, &self.settings, attempt).map(String::from)
    }

    /// Redeems the authorization code from the callback. `issuer` is the response's `iss` parameter (RFC 9207).
    pub async fn finish(
        &self,
        attempt: &Attempt,
        code: &str,
        issuer: Option<&str>,
        now_ms: u64,
    ) -> Result<Identity, Error> {
        if let Some(other) = issuer.filter(|issuer| !self.settings.is_issuer(issuer)) {
            return Err(Error::Refused(format!(
                "the response is from another issuer, {}",
                quoted(other)
            )));
        }
        let metadata = &self.discovery.current().await?.metadata;
        let tokens = self.redeem(metadata, code, &attempt.redirect_uri, attempt.verifier).await?;
        self.identify(metadata, &tokens, Some(&attempt.nonce), now_ms).await
    }

    /// Requests a device code, which a user approves in a browser on another machine.
    pub async fn begin_device_code(&self) -> Result<DeviceCode, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let url = endpoint(metadata.device_authorization_endpoint.as_deref(), "device codes")?;
        let response =
            self.post(metadata, url, &[("scope", scope(&self.settings).as_str())]).await??;
        serde_json::from_value(response.into())
            .map_err(|_| Error::Misconfigured(format!("{url} did not return a device code")))
    }

    /// Polls once to check whether the user has approved a device code.
    pub async fn poll_device_code(
        &self,
        device_code: &str,
        now_ms: u64,
    ) -> Result<PollResult<Identity>, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let url = endpoint(metadata.token_endpoint.as_deref(), "tokens")?;
        let form = [("grant_type", DEVICE_GRANT), ("device_code", device_code)];
        match self.post(metadata, url, &form).await? {
            Ok(tokens) => {
                let identity = self.identify(metadata, &tokens, None, now_ms).await?;
                // The code is the single-use credential. ID tokens without a `jti` are identical if they are issued
                // for the same person in the same second.
                let proof_hash = Sha256::digest(format!("{url} {device_code}")).into();
                Ok(PollResult::Done(Identity { proof_hash, ..identity }))
            }
            Err(denial) if denial.code == "authorization_pending" => Ok(PollResult::Pending),
            Err(denial) if denial.code == "slow_down" => Ok(PollResult::SlowDown),
            Err(denial) => Err(denial.into()),
        }
    }

    pub(super) async fn redeem(
        &self,
        metadata: &Metadata,
        code: &str,
        redirect_uri: &str,
        verifier: [u8; 32],
    ) -> Result<Claims, Error> {
        let url = endpoint(metadata.token_endpoint.as_deref(), "tokens")?;
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", &hex::encode(verifier)),
        ];
        Ok(self.post(metadata, url, &form).await??)
    }

    /// Returns the identity in a token endpoint response.
    async fn identify(
        &self,
        metadata: &Metadata,
        tokens: &Claims,
        nonce: Option<&str>,
        now_ms: u64,
    ) -> Result<Identity, Error> {
        let id_token = text(tokens, "id_token").unwrap_or_default();
        let mut checked = self.verify_for_client(id_token, now_ms).await?;
        if nonce.is_some() && text(&checked.claims, "nonce") != nonce {
            return Err(Error::Refused(
                "the ID token's nonce belongs to another sign-in".to_owned(),
            ));
        }
        if checked.is_sparse(&self.settings)
            && let Some(url) = &metadata.userinfo_endpoint
            && let Some(access_token) = text(tokens, "access_token")
        {
            let request =
                self.fetcher.get(endpoint(Some(url), "UserInfo")?).bearer_auth(access_token);
            // Some providers reject their own access tokens here. In that case, only the ID token is used.
            if let (StatusCode::OK, Some(info)) = self.send(url, request).await? {
                checked.add_user_info(info)?;
            }
        }
        checked.into_identity(&self.settings)
    }

    /// Posts a form, authenticated as the gateway's client. The inner error is the provider's error response.
    pub(super) async fn post(
        &self,
        metadata: &Metadata,
        url: &str,
        form: &[(&str, &str)],
    ) -> Result<Result<Claims, ErrorResponse>, Error> {
        let (status, response) = self.send(url, self.authenticated(metadata, url, form)).await?;
        let Some(response) = response else {
            return Err(Error::Misconfigured(format!("{url} returned {status} without JSON")));
        };
        if status.is_success() && !response.contains_key("error") {
            return Ok(Ok(response));
        }
        let [code, description] = ["error", "error_description"].map(|name| {
            let message = text(&response, name).unwrap_or_default();
            // A provider's error may echo the client secret, and the error is shown to unauthenticated callers.
            self.secret
                .as_ref()
                .map_or_else(|| message.to_owned(), |secret| message.replace(secret.as_str(), "…"))
        });
        Ok(Err(ErrorResponse { code, description }))
    }

    /// Sends the client secret with HTTP Basic, unless the provider lists only other methods (RFC 6749 §2.3.1).
    fn authenticated(
        &self,
        metadata: &Metadata,
        url: &str,
        form: &[(&str, &str)],
    ) -> RequestBuilder {
        let encoded =
            |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        let takes_basic =
            methods.is_none_or(|all| all.iter().any(|one| one == "client_secret_basic"));
        let client_id = &self.settings.client_id;
        let mut request = self.fetcher.post(url);
        let mut body = form_urlencoded::Serializer::new(String::new());
        body.extend_pairs(form);
        match &self.secret {
            Some(secret) if takes_basic => {
                request = request.basic_auth(encoded(client_id), Some(encoded(secret)));
            }
            secret => {
                body.append_pair("client_id", client_id);
                body.extend_pairs(secret.iter().map(|secret| ("client_secret", secret.as_str())));
            }
        }
        request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body.finish())
    }

    async fn send(
        &self,
        url: &str,
        request: RequestBuilder,
    ) -> Result<(StatusCode, Option<Claims>), Error> {
        let request = request.header(ACCEPT, "application/json");
        let (status, body) = self.fetcher.send(request, RESPONSE_BYTES_MAX).await?;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(Error::Unavailable(format!("{url} returned {status}")));
        }
        Ok((status, serde_json::from_slice(&body).ok()))
    }
}

/// Builds an authentication request (OpenID Connect Core §3.1.2.1) with a PKCE challenge (RFC 7636 §4.2). Any
/// query that the endpoint already has is preserved.
fn authorization_url(endpoint: &str, settings: &Settings, attempt: &Attempt) -> Result<Url, Error> {
    let parse = |url: &str| {
        Url::parse(url)
            .map_err(|error| Error::Misconfigured(format!("a URL is malformed: {error}")))
    };
    let mut url = parse(endpoint)?;
    // The redirect URI is validated but not normalized, because providers compare it as a string.
    parse(&attempt.redirect_uri)?;
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(hex::encode(attempt.verifier)));
    url.query_pairs_mut()
        .append_pair("response_type", "code")
        .append_pair("client_id", &settings.client_id)
        .append_pair("state", &attempt.state)
        .append_pair("code_challenge", &challenge)
        .append_pair("code_challenge_method", "S256")
        .append_pair("redirect_uri", &attempt.redirect_uri)
        .append_pair("scope", &scope(settings))
        .append_pair("nonce", &attempt.nonce);
    Ok(url)
}

/// Returns the `scope` parameter, which always starts with `openid`.
fn scope(settings: &Settings) -> String {
    let mut scopes = vec!["openid"];
    match settings.scopes.as_slice() {
        [] => scopes.extend(["profile", "email"]),
        configured => {
            scopes.extend(configured.iter().map(String::as_str).filter(|scope| *scope != "openid"));
        }
    }
    scopes.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_url_has_a_pkce_challenge_and_keeps_the_query_of_the_endpoint() {
        let settings = Settings { client_id: "a&b".to_owned(), ..Settings::default() };
        let attempt = Attempt {
            redirect_uri: "https://gw.example".to_owned(),
            state: "s".to_owned(),
            nonce: "n".to_owned(),
            verifier: [7; 32],
        };
        let url = authorization_url("https://idp.example/auth?p=1", &settings, &attempt).unwrap();
        assert_eq!(
            url.as_str(),
            "https://idp.example/auth?p=1&response_type=code&client_id=a%26b&state=s\
             &code_challenge=GWfA_a7QuPJhjTsfSp-FQe0xVQWswm9aQfOC2ovdmVQ&code_challenge_method=S256\
             &redirect_uri=https%3A%2F%2Fgw.example&scope=openid+profile+email&nonce=n"
        );
    }

    #[test]
    fn openid_scope_is_requested_exactly_once() {
        let scope_of = |scopes: &[&str]| {
            let scopes = scopes.iter().map(|scope| (*scope).to_owned()).collect();
            scope(&Settings { scopes, ..Settings::default() })
        };
        assert_eq!(scope_of(&["openid"]), "openid");
        assert_eq!(scope_of(&["groups", "openid"]), "openid groups");
    }
}
