//! The device code flow (RFC 8628).
//!
//! PKCE isn't part of this flow, but Keycloak requires it if the client does. Nodes keep no state for a sign-in, so
//! the verifier then travels in the code that the device polls with: `pkce.VERIFIER.CODE`.

use std::convert::Infallible;
use std::future::pending;
use std::pin::Pin;

use openidconnect::core::CoreDeviceAuthorizationResponse;
use openidconnect::{AsyncHttpClient, DeviceAuthorizationUrl, HttpRequest, HttpResponse, Scope};
use peat_gateway_crypto::sha256;
use serde_json::json;
use tokio::sync::mpsc;

use super::client::{Method, typed_url};
use super::discovery::{Metadata, endpoint};
use super::flows::{Grant, scope};
use super::responses::{Expected, Extension, TokenResponse, UNUSED_URL};
use super::transport::{RequestError, Transport};
use super::{Checker, Tokens, assurance, pkce};
use crate::{DeviceCode, Error, Identity, PollResult};

const PKCE_PREFIX: &str = "pkce.";

impl Checker {
    /// Requests a device code, which a user approves in a browser on another machine.
    pub async fn begin_device_code(&self) -> Result<DeviceCode, Error> {
        self.request_device_code(&self.discovery.current().await?.metadata).await
    }

    pub(super) async fn request_device_code(
        &self,
        metadata: &Metadata,
    ) -> Result<DeviceCode, Error> {
        // Trying without PKCE first keeps the code usable on nodes of earlier releases during an upgrade.
        let request = |method| self.authorize_device(method, metadata, None);
        match self.with_accepted_method(metadata, request).await {
            Err(error @ RequestError::Rejected { .. }) if !error.rejects_client() => {}
            result => return Ok(result?),
        }
        let verifier = pkce::random_verifier().map_err(|error| {
            Error::Unavailable(format!("failed to generate a PKCE verifier: {error}"))
        })?;
        let request = |method| self.authorize_device(method, metadata, Some(&verifier));
        let code = self.with_accepted_method(metadata, request).await?;
        let device_code = format!("{PKCE_PREFIX}{verifier}.{}", code.device_code);
        Ok(DeviceCode { device_code, ..code })
    }

    /// Polls once to check whether the user has approved a device code.
    pub async fn poll_device_code(
        &self,
        device_code: &str,
        now_ms: u64,
    ) -> Result<PollResult<Identity>, Error> {
        let polled = self.poll_device_code_with_tokens(device_code, now_ms).await?;
        Ok(polled.map(|(identity, _)| identity))
    }

    /// Like [`Checker::poll_device_code`], but also returns the tokens that a session keeps.
    pub async fn poll_device_code_with_tokens(
        &self,
        device_code: &str,
        now_ms: u64,
    ) -> Result<PollResult<(Identity, Tokens)>, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let url = endpoint(metadata.token_endpoint.as_deref(), "tokens")?;
        let with_pkce = device_code.strip_prefix(PKCE_PREFIX).and_then(|rest| rest.split_once('.'));
        let device_code = with_pkce.map_or(device_code, |(_, code)| code);
        let verifier = with_pkce.map(|(verifier, _)| verifier);
        let request = |method| self.poll_once(method, metadata, device_code, verifier);
        match self.with_accepted_method(metadata, request).await {
            Ok(tokens) => {
                let identity = self.identify(metadata, &tokens, Grant::DeviceCode, now_ms).await?;
                // The code is the single-use credential. ID tokens without a `jti` are identical if they are issued
                // for the same person in the same second.
                let proof_hash = sha256::digest(format!("{url} {device_code}"));
                Ok(PollResult::Done((Identity { proof_hash, ..identity }, Tokens::of(&tokens))))
            }
            Err(error) if error.has_code("authorization_pending") => Ok(PollResult::Pending),
            Err(error) if error.has_code("slow_down") => Ok(PollResult::SlowDown),
            Err(error) => Err(error.into()),
        }
    }

    async fn authorize_device(
        &self,
        method: Method,
        metadata: &Metadata,
        verifier: Option<&str>,
    ) -> Result<DeviceCode, RequestError> {
        let url = endpoint(metadata.device_authorization_endpoint.as_deref(), "device codes")?;
        let (client, transport) =
            self.authenticated(method, metadata, url, Expected::DeviceCode)?;
        let client =
            client.set_device_authorization_url(typed_url(DeviceAuthorizationUrl::new, url)?);
        let mut request =
            client.exchange_device_code().add_scope(Scope::new(scope(&self.settings)));
        for (name, value) in assurance::parameters(&self.settings) {
            request = request.add_extra_param(name, value);
        }
        for (name, value) in verifier.into_iter().flat_map(pkce::challenge) {
            request = request.add_extra_param(name, value);
        }
        let response = request.request_async::<_, Extension>(&transport).await;
        let response = response.map_err(|error| transport.error(error))?;
        // AD FS sends both spellings.
        let page = ["verification_uri", "verification_url"]
            .into_iter()
            .find_map(|name| response.extra_fields().original.get(name)?.as_str());
        Ok(DeviceCode {
            device_code: response.device_code().secret().clone(),
            user_code: response.user_code().secret().clone(),
            verification_uri: page.ok_or_else(|| transport.unexpected_response())?.to_owned(),
            verification_uri_complete: response
                .verification_uri_complete()
                .map(|uri| uri.secret().clone()),
            expires_in: response.expires_in().as_secs(),
            interval: response.interval().as_secs(),
        })
    }

    /// Sends one token request. The library would retry until the code expires, but here the device retries, possibly
    /// on another node. The first error therefore cancels the library's loop.
    async fn poll_once(
        &self,
        method: Method,
        metadata: &Metadata,
        device_code: &str,
        verifier: Option<&str>,
    ) -> Result<TokenResponse, RequestError> {
        let (client, transport) = self.token_client(method, metadata)?;
        // Only the code is sent, and the provider knows when it expires.
        let authorization = json!({
            "device_code": device_code, "user_code": "", "verification_uri": UNUSED_URL, "expires_in": u32::MAX,
        });
        let authorization: CoreDeviceAuthorizationResponse =
            serde_json::from_value(authorization).expect("any string is a valid device code");
        let mut request = client.exchange_device_access_token(&authorization);
        if let Some(verifier) = verifier {
            request = request.add_extra_param("code_verifier", verifier);
        }
        let (errors, mut first_error) = mpsc::channel(1);
        let single = SingleAttempt { transport, errors };
        tokio::select! {
            tokens = request.request_async(&single, tokio::time::sleep, None) => {
                tokens.map_err(|_| single.transport.unexpected_response())
            }
            Some(error) = first_error.recv() => Err(error),
        }
    }

    /// Sends a request with `client_id`, trying each way of authenticating until the provider accepts the client.
    async fn with_accepted_method<T, F: Future<Output = Result<T, RequestError>>>(
        &self,
        metadata: &Metadata,
        request: impl Fn(Method) -> F,
    ) -> Result<T, RequestError> {
        let may_post = self.settings.client_auth.is_none()
            && metadata.supports_client_auth("client_secret_post") == Some(true);
        let (first, mut others) = match self.method(metadata) {
            // The form isn't the first choice, because older versions of Dex show a secret in it to whoever enters
            // the code.
            Method::Basic => {
                (Method::BasicWithClientId, may_post.then_some(Method::Post).into_iter().collect())
            }
            other => (other, Vec::new()),
        };
        // Microsoft documents this flow for public clients, and may reject credentials in it.
        if first != Method::Public && metadata.is_microsoft(&self.settings) {
            others.push(Method::Public);
        }
        let mut response = Box::pin(request(first)).await;
        for method in others {
            let Err(denial) = &response else { break };
            // A provider may count the client ID in the form as a second credential, and the request as invalid.
            if denial.rejects_client()
                || (method == Method::Post && denial.has_code("invalid_request"))
            {
                let next = Box::pin(request(method)).await;
                if !next.as_ref().is_err_and(RequestError::rejects_client) {
                    response = next;
                }
            }
        }
        response
    }
}

/// A transport that reports an error on a channel instead of returning it, so that the library can't retry.
struct SingleAttempt {
    transport: Transport,
    errors: mpsc::Sender<RequestError>,
}

impl AsyncHttpClient<'_> for SingleAttempt {
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

    fn call(&self, request: HttpRequest) -> Self::Future {
        let response = self.transport.call(request);
        let errors = self.errors.clone();
        Box::pin(async move {
            match response.await {
                Ok(response) => Ok(response),
                Err(error) => {
                    errors.send(error).await.ok();
                    pending().await
                }
            }
        })
    }
}
