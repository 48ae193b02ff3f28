//! The flows for obtaining an ID token: authorization code with PKCE, and device code.

use openidconnect::core::{CoreAuthenticationFlow, CoreClient};
use openidconnect::url::{ParseError, form_urlencoded};
use openidconnect::{
    AuthUrl, ClientId, CsrfToken, IssuerUrl, JsonWebKeySet, Nonce, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, Scope,
};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, StatusCode};

use super::claims::quoted;
use super::discovery::{ANSWER_BYTES_MAX, Metadata, endpoint};
use super::token::text;
use super::{Attempt, Checker};
use crate::{Claims, DeviceCode, Error, Identity, Polled};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

/// An error response from the provider (RFC 6749 §5.2).
pub(super) struct ErrorResponse {
    code: String,
    description: String,
}

impl From<ErrorResponse> for Error {
    fn from(ErrorResponse { code, description }: ErrorResponse) -> Self {
        let said = quoted(format!("{code}: {description}").trim_end_matches([':', ' ']));
        match code.as_str() {
            "invalid_client" | "unauthorized_client" => Self::Misconfigured(format!(
                "the provider rejected the gateway with {said}: check client_id, client_secret and the client's flows"
            )),
            _ => Self::Refused(format!("the provider returned {said}")),
        }
    }
}

impl Checker {
    /// Returns the provider's authorization URL, to which the browser is redirected.
    pub async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let page = endpoint(metadata.authorization_endpoint.as_deref(), "signing in")?;
        let malformed =
            |error: ParseError| Error::Misconfigured(format!("a URL is malformed: {error}"));
        let issuer = IssuerUrl::new(self.settings.issuer_url.clone()).map_err(malformed)?;
        let client_id = ClientId::new(self.settings.client_id.clone());
        let client = CoreClient::new(client_id, issuer, JsonWebKeySet::default())
            .set_auth_uri(AuthUrl::new(page.to_owned()).map_err(malformed)?)
            .set_redirect_uri(RedirectUrl::new(attempt.redirect_uri.clone()).map_err(malformed)?);
        let (state, nonce) =
            (CsrfToken::new(attempt.state.clone()), Nonce::new(attempt.nonce.clone()));
        let verifier = PkceCodeVerifier::new(hex::encode(attempt.verifier));
        let (url, ..) = client
            .authorize_url(CoreAuthenticationFlow::AuthorizationCode, || state, || nonce)
            .add_scopes(self.scopes().into_iter().map(|scope| Scope::new(scope.to_owned())))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .url();
        Ok(url.into())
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
        let scope = format!("openid {}", self.scopes().join(" "));
        let answer = self.post(metadata, url, &[("scope", scope.trim_end())]).await??;
        serde_json::from_value(answer.into())
            .map_err(|_| Error::Misconfigured(format!("{url} did not return a device code")))
    }

    /// Polls once to check whether the user has approved a device code.
    pub async fn poll_device_code(
        &self,
        device_code: &str,
        now_ms: u64,
    ) -> Result<Polled<Identity>, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let url = endpoint(metadata.token_endpoint.as_deref(), "tokens")?;
        let form = [("grant_type", DEVICE_GRANT), ("device_code", device_code)];
        match self.post(metadata, url, &form).await? {
            Ok(tokens) => self.identify(metadata, &tokens, None, now_ms).await.map(Polled::Done),
            Err(denial) if denial.code == "authorization_pending" => Ok(Polled::Pending),
            Err(denial) if denial.code == "slow_down" => Ok(Polled::SlowDown),
            Err(denial) => Err(denial.into()),
        }
    }

    /// Returns the scopes other than `openid`.
    fn scopes(&self) -> Vec<&str> {
        match self.settings.scopes.as_slice() {
            [] => vec!["profile", "email"],
            given => given.iter().map(String::as_str).filter(|scope| *scope != "openid").collect(),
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
        let mut checked = self.checked_for_client(id_token, now_ms).await?;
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
            if let (StatusCode::OK, Some(info)) = self.ask(url, request).await? {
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
        let (status, answer) = self.ask(url, self.authenticated(metadata, url, form)).await?;
        let Some(answer) = answer else {
            return Err(Error::Misconfigured(format!("{url} returned {status} without JSON")));
        };
        if status.is_success() && !answer.contains_key("error") {
            return Ok(Ok(answer));
        }
        let [code, description] = ["error", "error_description"].map(|name| {
            let said = text(&answer, name).unwrap_or_default();
            // A provider's error may echo the client secret, and the error is shown to unauthenticated callers.
            self.secret
                .as_ref()
                .map_or_else(|| said.to_owned(), |secret| said.replace(secret.as_str(), "…"))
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

    async fn ask(
        &self,
        url: &str,
        request: RequestBuilder,
    ) -> Result<(StatusCode, Option<Claims>), Error> {
        let request = request.header(ACCEPT, "application/json");
        let (status, body) = self.fetcher.send(request, ANSWER_BYTES_MAX).await?;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(Error::Unavailable(format!("{url} returned {status}")));
        }
        Ok((status, serde_json::from_slice(&body).ok()))
    }
}
