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

#[cfg(feature = "saml")]
use std::sync::Arc;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::oidc::{self, Attempt, Logout, Token};
#[cfg(feature = "saml")]
use peat_gateway_identity::saml;
use peat_gateway_identity::{DeviceCode, Finding, Identity, PollResult, certificate};
use peat_gateway_state::ids::ScopedId;
use zeroize::Zeroizing;

use super::{Proof, Protocol, ProviderResponse, Providers};
use crate::{Error, Kind};

/// Verifies one provider's credentials.
pub(super) enum CredentialVerifier {
    #[cfg(feature = "oidc")]
    Oidc(Box<oidc::Checker>),
    /// A SAML verifier, and the thread pool that verifies XML signatures.
    #[cfg(feature = "saml")]
    Saml(Arc<saml::Checker>, crate::cpu_pool::CpuPool<crate::enrollment::GenesisCache>),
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
        let built = match protocol {
            #[cfg(feature = "oidc")]
            Protocol::Oidc(settings) => {
                Ok(Self::Oidc(oidc::Checker::new(settings.clone(), secret, fetcher).into()))
            }
            #[cfg(feature = "saml")]
            Protocol::Saml(settings) => {
                let [entity, callback] =
                    ["metadata", "callback"].map(|route| providers.url(route, name));
                saml::Checker::new(settings, &entity, &callback)
                    .map(|saml| Self::Saml(saml.into(), providers.cpu_pool.clone()))
            }
            Protocol::Certificate(settings) => certificate::Checker::new(settings, fetcher)
                .map(|verifier| Self::Certificate(verifier.into())),
            #[cfg(not(all(feature = "oidc", feature = "saml")))]
            other => {
                let why = format!("requires a build with the feature `{}`", other.kind().name());
                return Err(super::definition::invalid("kind", &why));
            }
        };
        built.map_err(|error| Error::new(Kind::Invalid, "invalid_provider", error.to_string()))
    }

    /// Verifies a credential that was presented directly, outside a sign-in flow.
    pub(super) async fn verify(&self, proof: &Proof) -> Result<Identity, Error> {
        match (self, proof) {
            #[cfg(feature = "oidc")]
            (Self::Oidc(oidc), Proof::Token(text)) => Ok(match Token::read(text) {
                Some(token) => oidc.verify(token, unix_ms()).await?,
                None => oidc.introspect(text, unix_ms()).await?,
            }),
            #[cfg(feature = "saml")]
            (Self::Saml(saml, threads), Proof::Assertion(text)) => {
                let (saml, text) = (saml.clone(), text.clone());
                threads.run(move |_| Ok(saml.verify(&text, unix_ms())?)).await
            }
            (Self::Certificate(verifier), Proof::Certificate(chain)) => {
                Ok(verifier.verify(chain, unix_ms()).await?)
            }
            _ => Err(unsupported("this type of credential")),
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

    /// Returns the URL of the provider's sign-in page.
    pub(super) async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.begin(attempt).await?),
            #[cfg(feature = "saml")]
            Self::Saml(saml, _) => Ok(saml.begin(&attempt.nonce, &attempt.state, unix_ms())?),
            Self::Certificate(_) => Err(unsupported("a sign-in page")),
        }
    }

    /// Verifies the response that the browser returns from the provider's sign-in page.
    pub(super) async fn finish(
        &self,
        attempt: Attempt,
        fields: &ProviderResponse,
    ) -> Result<Identity, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc
                .finish(&attempt, fields.required("code")?, fields.get("iss"), unix_ms())
                .await?),
            #[cfg(feature = "saml")]
            Self::Saml(saml, threads) => {
                let (saml, response) = (saml.clone(), fields.required("SAMLResponse")?.to_owned());
                threads.run(move |_| Ok(saml.finish(&response, &attempt.nonce, unix_ms())?)).await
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

    pub(super) async fn poll_device_code(&self, code: &str) -> Result<PollResult<Identity>, Error> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => Ok(oidc.poll_device_code(code, unix_ms()).await?),
            _ => Err(unsupported("device codes")),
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
        #[cfg(feature = "saml")]
        if let Self::Saml(saml, _) = self {
            return Ok(saml.metadata());
        }
        Err(unsupported("SAML metadata"))
    }

    pub(super) async fn check(&self, callback_url: &str) -> Vec<Finding> {
        match self {
            #[cfg(feature = "oidc")]
            Self::Oidc(oidc) => oidc.check(callback_url).await,
            #[cfg(feature = "saml")]
            Self::Saml(saml, _) => saml.check(unix_ms()),
            Self::Certificate(verifier) => verifier.check(unix_ms()).await,
        }
    }
}

fn unsupported(what: &str) -> Error {
    Error::new(
        Kind::Invalid,
        "wrong_provider_kind",
        format!("this kind of identity provider doesn't support {what}"),
    )
}
