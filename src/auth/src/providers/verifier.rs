//! A common interface to the verifiers for all provider kinds. This is the only file in the service that depends
//! on which kinds the build includes.
#![cfg_attr(
    not(feature = "oidc"),
    allow(
        unused,
        clippy::match_single_binding,
        reason = "most steps exist for OpenID Connect only"
    )
)]

use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::oidc::{self, Attempt, Logout, Token, Tokens};
use peat_gateway_identity::saml::RequestForm;
use peat_gateway_identity::{DeviceCode, Finding, Identity, PollResult, certificate};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::Provider;
use zeroize::Zeroizing;

use super::definition::invalid_setting;
#[cfg(feature = "saml-protocol")]
use super::saml;
use super::{Proof, Protocol, ProviderResponse, Providers};
use crate::{Error, Kind};

/// Verifies one provider's credentials.
pub(super) enum CredentialVerifier {
    #[cfg(feature = "oidc")]
    Oidc(Box<oidc::Checker>),
    #[cfg(feature = "saml-protocol")]
    Saml(Box<saml::Verifier>),
    Certificate(Box<certificate::Checker>),
}

impl CredentialVerifier {
    /// Builds a verifier without contacting any server. Fails if the settings are invalid.
    pub(super) fn new(
        providers: &Providers,
        name: &ScopedId,
        protocol: &Protocol,
        secret: Option<Zeroizing<String>>,
    ) -> Result<Self, Error> {
        let fetcher = providers.settings.fetcher(name, protocol)?;
        match protocol {
            #[cfg(feature = "oidc")]
            Protocol::Oidc(settings) => {
                Ok(Self::Oidc(oidc::Checker::new(settings.clone(), secret, fetcher).into()))
            }
            #[cfg(feature = "saml-protocol")]
            Protocol::Saml(settings) => {
                let keys = secret.as_deref().map(String::as_str);
                saml::Verifier::new(providers, name, settings, keys, fetcher)
                    .map(|saml| Self::Saml(saml.into()))
            }
            Protocol::Certificate(settings) => certificate::Checker::new(settings, fetcher)
                .map(|verifier| Self::Certificate(verifier.into()))
                .map_err(invalid_setting),
            #[cfg(not(all(feature = "oidc", feature = "saml-protocol")))]
            other => {
                let why = peat_gateway_host::missing_feature::missing_feature(other.kind().name());
                Err(super::definition::invalid("kind", &why))
            }
        }
    }

    /// Verifies a credential that was presented directly, outside a sign-in flow.
    pub(super) async fn verify(&self, proof: &Proof) -> Result<Identity, Error> {
        match (self, proof) {
            #[cfg(feature = "oidc")]
            (Self::Oidc(oidc), Proof::Token(text)) => Ok(match Token::read(text) {
                Some(token) => oidc.verify(token, unix_ms()).await?,
                None => oidc.introspect(text, unix_ms()).await?,
            }),
            #[cfg(feature = "saml-protocol")]
            (Self::Saml(saml), Proof::Assertion(text)) => Box::pin(saml.verify(text, None)).await,
            (Self::Certificate(verifier), Proof::Certificate(chain)) => {
                Ok(verifier.verify(chain, unix_ms()).await?)
            }
            _ => Err(unsupported("this type of credential")),
        }
    }

    pub(super) fn certificate(&self) -> Result<&certificate::Checker, Error> {
        match self {
            Self::Certificate(checker) => Ok(checker),
            #[cfg(any(feature = "oidc", feature = "saml-protocol"))]
            _ => Err(unsupported("CRLs")),
        }
    }

    /// Verifies a signed token that is already parsed.
    pub(super) async fn verify_signed(&self, token: Token) -> Result<Identity, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.verify(token, unix_ms()).await?),
            _ => Err(unsupported("this type of credential")),
        }
    }

    /// Verifies a signed token that authenticates an API request.
    pub(super) async fn verify_access_token(&self, token: Token) -> Result<Identity, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.verify_access_token(token, unix_ms()).await?),
            _ => Err(unsupported("this type of credential")),
        }
    }

    /// Returns the URL at which a browser signs out of the provider, if that is enabled.
    pub(super) async fn logout_url(
        &self,
        id_token: Option<&str>,
        return_to: &str,
    ) -> Result<Option<String>, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.logout_url(id_token, return_to).await?),
            _ => Ok(None),
        }
    }

    /// Returns the public key with which the gateway authenticates to an OpenID provider.
    pub(super) fn client_key_set(&self) -> Option<serde_json::Value> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => oidc.client_key_set(),
            _ => None,
        }
    }

    /// Returns the URL of the provider's sign-in page.
    pub(super) async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.begin(attempt).await?),
            #[cfg(feature = "saml-protocol")]
            Self::Saml(saml) => Box::pin(saml.begin(attempt)).await,
            Self::Certificate(_) => Err(unsupported("a sign-in page")),
        }
    }

    /// Verifies the response that the browser returns from the provider's sign-in page.
    pub(super) async fn finish(
        &self,
        attempt: Attempt,
        fields: &ProviderResponse,
    ) -> Result<(Identity, Tokens), Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc
                .finish(&attempt, fields.required("code")?, fields.get("iss"), unix_ms())
                .await?),
            #[cfg(feature = "saml-protocol")]
            Self::Saml(saml) => {
                let verified = saml.verify(fields.required("SAMLResponse")?, Some(&attempt.nonce));
                Ok((Box::pin(verified).await?, Tokens::default()))
            }
            Self::Certificate(_) => Err(unsupported("a sign-in page")),
        }
    }

    pub(super) async fn begin_device_code(&self) -> Result<DeviceCode, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.begin_device_code().await?),
            _ => Err(unsupported("device codes")),
        }
    }

    pub(super) async fn poll_device_code(
        &self,
        code: &str,
    ) -> Result<PollResult<(Identity, Tokens)>, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.poll_device_code_with_tokens(code, unix_ms()).await?),
            _ => Err(unsupported("device codes")),
        }
    }

    /// Redeems a refresh token. Returns the new tokens and, if they include an ID token, its identity.
    pub(super) async fn refresh(
        &self,
        refresh_token: &str,
    ) -> Result<(Tokens, Option<Result<Identity, peat_gateway_identity::Error>>), Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => {
                let refreshed = oidc.refresh(refresh_token, unix_ms()).await?;
                Ok((refreshed.tokens, refreshed.identity))
            }
            _ => Err(unsupported("refresh tokens")),
        }
    }

    pub(super) async fn verify_logout(&self, token: &str) -> Result<Logout, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.verify_logout(token, unix_ms()).await?),
            _ => Err(unsupported("back-channel logout")),
        }
    }

    /// Returns the gateway's metadata as a SAML service provider.
    pub(super) fn metadata(&self) -> Result<String, Error> {
        #[cfg(feature = "saml-protocol")]
        if let Self::Saml(saml) = self {
            return Ok(saml.metadata());
        }
        Err(unsupported("SAML metadata"))
    }

    /// Returns the certificate of one of the gateway's SAML keys.
    #[cfg_attr(
        not(feature = "saml-protocol"),
        allow(unused_variables, reason = "only SAML has such keys")
    )]
    pub(super) fn saml_certificate(&self, key: Option<&str>) -> Option<String> {
        #[cfg(feature = "saml-protocol")]
        if let Self::Saml(saml) = self {
            return saml.certificate_pem(key);
        }
        None
    }

    /// Returns a SAML request for the HTTP-POST binding.
    #[cfg_attr(
        not(feature = "saml-protocol"),
        allow(unused_variables, reason = "only SAML has requests")
    )]
    pub(super) async fn saml_request_form(&self, id: &str) -> Result<RequestForm, Error> {
        #[cfg(feature = "saml-protocol")]
        if let Self::Saml(saml) = self {
            return Box::pin(saml.request_form(id)).await;
        }
        Err(unsupported("SAML requests"))
    }

    /// Completes the verifier with what the provider's record holds besides its settings.
    #[cfg_attr(
        not(feature = "saml-protocol"),
        allow(unused, reason = "only SAML stores what it fetches")
    )]
    pub(super) fn with_record(mut self, record: &Provider) -> Result<Self, Error> {
        #[cfg(feature = "saml-protocol")]
        if let Self::Saml(saml) = &mut self {
            saml.load(record)?;
        }
        Ok(self)
    }

    pub(super) async fn check(&self, callback_url: &str) -> Vec<Finding> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => oidc.check(callback_url).await,
            #[cfg(feature = "saml-protocol")]
            Self::Saml(saml) => Box::pin(saml.check()).await,
            Self::Certificate(verifier) => verifier.check(unix_ms()).await,
        }
    }
}

pub(super) fn unsupported(what: &str) -> Error {
    Error::new(
        Kind::Invalid,
        "wrong_provider_kind",
        format!("this kind of identity provider doesn't support {what}"),
    )
}
