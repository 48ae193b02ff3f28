//! Configures the `openidconnect` client, and how it authenticates to a provider (OpenID Connect Core §9).

use std::time::SystemTime;

use openidconnect::core::{
    CoreAuthDisplay, CoreAuthPrompt, CoreErrorResponseType, CoreGenderClaim, CoreJsonWebKey,
    CoreJweContentEncryptionAlgorithm, CoreRevocableToken, CoreRevocationErrorResponse,
    CoreTokenType,
};
use openidconnect::url::ParseError;
use openidconnect::{
    AuthType, ClientId, ClientSecret, EmptyAdditionalClaims, EndpointNotSet, EndpointSet,
    IssuerUrl, JsonWebKeySet, StandardErrorResponse, StandardTokenIntrospectionResponse, TokenUrl,
};
use peat_gateway_crypto::random;
use serde_json::{Value, json};

use super::discovery::{Metadata, endpoint};
use super::responses::{Expected, Extension, TokenResponse};
use super::transport::Transport;
use super::{Checker, ClientAuth, ClientKey, Settings};
use crate::Error;

const ASSERTION_TYPE: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
/// How long a client assertion is valid. Entra ID recommends at most ten minutes.
const ASSERTION_LIFE_S: u64 = 300;

/// The library's `CoreClient`, with responses that keep the provider's own members.
pub(super) type Client<HasTokenUrl = EndpointNotSet> = openidconnect::Client<
    EmptyAdditionalClaims,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    StandardErrorResponse<CoreErrorResponseType>,
    TokenResponse,
    StandardTokenIntrospectionResponse<Extension, CoreTokenType>,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasTokenUrl,
    EndpointNotSet,
>;

/// How one request identifies the client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// Only the client ID, in the form.
    Public,
    /// The secret in the `Authorization` header.
    Basic,
    /// Like `Basic`, with the client ID repeated in the form.
    BasicWithClientId,
    /// The secret in the form.
    Post,
    /// A JWT signed with the client's key.
    Assertion,
}

/// Returns a client without credentials or endpoints. Each flow adds the one endpoint that it uses, so that a missing
/// or malformed one doesn't affect the others.
pub(super) fn bare_client(settings: &Settings) -> Result<Client, Error> {
    let issuer = typed_url(IssuerUrl::new, &settings.issuer_url)?;
    let id = ClientId::new(settings.client_id.clone());
    // The flows add `openid` together with the configured scopes.
    Ok(Client::new(id, issuer, JsonWebKeySet::default()).disable_openid_scope())
}

impl Checker {
    /// Returns the gateway's public key as a JWK Set, or `None` unless it authenticates with `private_key_jwt`.
    pub fn client_key_set(&self) -> Option<Value> {
        self.key.as_ref().ok()?.as_ref().map(ClientKey::key_set)
    }

    /// Returns the configured method. The default is HTTP Basic, unless the provider lists only other methods
    /// (RFC 6749 §2.3.1).
    pub(super) fn method(&self, metadata: &Metadata) -> Method {
        match self.settings.client_auth {
            Some(ClientAuth::PrivateKeyJwt) => Method::Assertion,
            _ if self.secret.is_none() => Method::Public,
            Some(ClientAuth::ClientSecretBasic) => Method::Basic,
            None if metadata.supports_client_auth("client_secret_basic") != Some(false) => {
                Method::Basic
            }
            Some(ClientAuth::ClientSecretPost) | None => Method::Post,
        }
    }

    /// Prepares one authenticated request to the token endpoint.
    pub(super) fn token_client(
        &self,
        method: Method,
        metadata: &Metadata,
    ) -> Result<(Client<EndpointSet>, Transport), Error> {
        let url = endpoint(metadata.token_endpoint.as_deref(), "tokens")?;
        let (client, transport) = self.authenticated(method, metadata, url, Expected::Tokens)?;
        Ok((client.set_token_uri(typed_url(TokenUrl::new, url)?), transport))
    }

    /// Prepares one authenticated request to `url`.
    pub(super) fn authenticated(
        &self,
        method: Method,
        metadata: &Metadata,
        url: &str,
        expected: Expected,
    ) -> Result<(Client, Transport), Error> {
        let secret = || ClientSecret::new(self.secret.as_deref().cloned().unwrap_or_default());
        let client = bare_client(&self.settings)?;
        let client = match method {
            // With an assertion, the secret is a private key, which must not be sent.
            Method::Public | Method::Assertion => client,
            Method::Basic | Method::BasicWithClientId => client.set_client_secret(secret()),
            Method::Post => client.set_client_secret(secret()).set_auth_type(AuthType::RequestBody),
        };
        let mut transport = Transport::new(&self.fetcher, url, expected);
        if let Some(assertion) = self.assertion(method, metadata, url)? {
            transport.parameters.push(("client_assertion_type", ASSERTION_TYPE.to_owned()));
            transport.parameters.push(("client_assertion", assertion));
        }
        if method == Method::BasicWithClientId {
            transport.parameters.push(("client_id", self.settings.client_id.clone()));
        }
        Ok((client, transport))
    }

    /// Signs a single-use assertion for a request to `url`, if the method needs one.
    fn assertion(
        &self,
        method: Method,
        metadata: &Metadata,
        url: &str,
    ) -> Result<Option<String>, Error> {
        let key = self
            .key
            .as_ref()
            .map_err(|why| Error::Misconfigured(format!("client_secret {why}")))?;
        let Some(key) = key.as_ref().filter(|_| method == Method::Assertion) else {
            return Ok(None);
        };
        // Okta requires the URL that is called. At the device endpoint, Microsoft requires that of the token
        // endpoint, and Keycloak doesn't accept the endpoint's own.
        let is_device = metadata.device_authorization_endpoint.as_deref() == Some(url);
        let audience = if !is_device || url.ends_with("/v1/device/authorize") {
            url
        } else if metadata.is_microsoft(&self.settings) {
            endpoint(metadata.token_endpoint.as_deref(), "tokens")?
        } else {
            &metadata.issuer
        };
        let mut id = [0; 16];
        random::fill(&mut id).map_err(|_| {
            Error::Unavailable("the system's random number generator failed".to_owned())
        })?;
        let client = &self.settings.client_id;
        let now = unix_s();
        let claims = json!({
            "iss": client, "sub": client, "aud": audience, "jti": hex::encode(id),
            "iat": now, "nbf": now, "exp": now + ASSERTION_LIFE_S,
        });
        let is_accepted = |algorithm: &str| match self.settings.entra_tenant() {
            Some(_) => algorithm == "PS256",
            None => {
                metadata.lists("token_endpoint_auth_signing_alg_values_supported", algorithm)
                    != Some(false)
            }
        };
        let signed = key.sign(&claims, is_accepted).ok_or_else(|| {
            let why = "the provider accepts no signature algorithm that the client key supports: use an RSA key";
            Error::Misconfigured(why.to_owned())
        })?;
        Ok(Some(signed))
    }
}

/// Parses a URL into one of the library's types, which keep its spelling: providers compare redirect URIs as strings.
pub(super) fn typed_url<T>(
    new: fn(String) -> Result<T, ParseError>,
    url: &str,
) -> Result<T, Error> {
    new(url.to_owned())
        .map_err(|error| Error::Misconfigured(format!("a URL is malformed: {error}")))
}

pub(super) fn unix_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
