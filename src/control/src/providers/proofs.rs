//! Finds the provider of a proof and has it checked, for enrolling devices and for bearers of
//! access tokens.

use std::sync::Arc;

use peat_gateway_cluster::Consistency;
use peat_gateway_identity::oidc::Token;
use peat_gateway_identity::{DeviceCode, Identity, Polled};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::record::Person;
use rustls::pki_types::CertificateDer;

use super::cache::Cached;
use super::{ProviderKind, UsedFor, refused};
use crate::access::Credential;
use crate::{Caller, Error, Kind, READ_TIMEOUT, Service};

/// A proof of identity that a provider issued.
#[derive(Clone)]
pub enum Proof {
    /// A signed or opaque token of an OpenID provider.
    Token(String),
    /// A SAML response or assertion, in base64.
    Assertion(String),
    /// A certificate chain, the holder's first. The caller makes sure that the sender has the key.
    Certificate(Vec<CertificateDer<'static>>),
}

/// The providers that may vouch for a device.
#[derive(Clone, Copy, Debug)]
pub struct DeviceProviders<'a> {
    /// The organisation that owns the providers.
    pub org: &'a OrgId,
    /// The one provider to ask, where the request names one.
    pub idp_id: Option<&'a str>,
    /// The index of the request's own read. The providers are read from a view at least as new,
    /// which saves a second round to the leader.
    pub min_index: u64,
}

/// A proof that was checked.
#[derive(Clone, Debug)]
pub struct Vouched {
    /// The provider that vouches.
    pub provider: ScopedId,
    /// The provider's kind: `oidc`, `saml` or `certificate`.
    pub method: &'static str,
    /// The identity that the provider vouches for.
    pub identity: Identity,
}

impl Vouched {
    pub(super) fn by(provider: &Cached, identity: Identity) -> Self {
        Self { provider: provider.name().clone(), method: provider.kind().name(), identity }
    }

    pub(super) fn into_person(self) -> Person {
        let Identity { subject, name, groups, .. } = self.identity;
        Person { provider: self.provider, subject, name, groups, method: self.method.to_owned() }
    }
}

impl Service {
    /// Checks a device's proof with an organisation's providers. The proof is not used up.
    ///
    /// # Errors
    /// `proof_refused`, `provider_unavailable`, `provider_misconfigured`; `provider_needed` for an opaque token where
    /// several providers might have issued it.
    pub async fn vouch(&self, among: DeviceProviders<'_>, proof: &Proof) -> Result<Vouched, Error> {
        let candidates = match proof {
            Proof::Token(text) => {
                let all = self.device_providers(among, ProviderKind::Oidc).await?;
                match Token::read(text) {
                    Some(token) => return self.verified_by_issuer(token, all).await,
                    // Asking each in turn would hand one provider's token to another.
                    None => vec![only(all)?],
                }
            }
            Proof::Assertion(_) => self.device_providers(among, ProviderKind::Saml).await?,
            Proof::Certificate(_) => {
                self.device_providers(among, ProviderKind::Certificate).await?
            }
        };
        let mut failures = Vec::new();
        for provider in candidates {
            match self.verified_by(&provider, proof).await {
                Ok(vouched) => return Ok(vouched),
                Err(error) => failures.push(error),
            }
        }
        // A provider that gave no answer may take the proof later, so that failure comes first.
        failures.sort_by_key(|error| error.kind != Kind::Unavailable);
        let all = failures.into_iter().reduce(|first, next| Error {
            detail: format!("{first}; another provider: {next}"),
            ..first
        });
        Err(all.expect("there is at least one candidate"))
    }

    /// Checks a signed token with the provider that issued it, without parsing the token again.
    async fn verified_by_issuer(
        &self,
        token: Token,
        providers: Vec<Arc<Cached>>,
    ) -> Result<Vouched, Error> {
        let provider = issuer_of(&token, providers).ok_or_else(|| {
            refused("the token's issuer is none of the organization's identity providers")
        })?;
        let checker = self.checker(&provider).await?;
        Ok(Vouched::by(&provider, Box::pin(checker.verify_signed(token)).await?))
    }

    /// Asks an organisation's OpenID provider for a code with which a person vouches for a device.
    ///
    /// # Errors
    /// As [`Service::vouch`].
    pub async fn begin_device_code(&self, among: DeviceProviders<'_>) -> Result<DeviceCode, Error> {
        let provider = only(self.device_providers(among, ProviderKind::Oidc).await?)?;
        self.checker(&provider).await?.begin_device_code().await
    }

    /// Asks once whether a person has approved that code.
    ///
    /// # Errors
    /// As [`Service::vouch`].
    pub async fn poll_device_code(
        &self,
        among: DeviceProviders<'_>,
        device_code: &str,
    ) -> Result<Polled<Vouched>, Error> {
        let provider = only(self.device_providers(among, ProviderKind::Oidc).await?)?;
        let polled = self.checker(&provider).await?.poll_device_code(device_code).await?;
        Ok(polled.map(|identity| Vouched::by(&provider, identity)))
    }

    /// Returns the caller that an access token stands for; `None` where no provider is the token's issuer.
    ///
    /// The provider is the `named` one, or else one of the platform or of the `org` that the request is about. Other
    /// organisations are not searched: any of them could enter the same issuer, and draw the token to itself.
    ///
    /// # Errors
    /// `proof_refused`, `provider_unavailable`, `provider_misconfigured`.
    pub async fn bearer_of(
        &self,
        text: &str,
        named: Option<&str>,
        org: Option<&OrgId>,
        consistency: Consistency,
    ) -> Result<Option<Caller>, Error> {
        let snapshot = self.cluster.read(consistency, READ_TIMEOUT).await?;
        let token = Token::read(text);
        let provider = match (named, &token) {
            (Some(name), _) => self.providers.for_people(&snapshot, name)?,
            (None, Some(token)) => {
                let mut all = self.providers.serving(&snapshot, None, UsedFor::People)?;
                if org.is_some() {
                    all.extend(self.providers.serving(&snapshot, org, UsedFor::People)?);
                }
                issuer_of(token, all)
            }
            (None, None) => None,
        };
        let as_new = Consistency { stale: true, max_staleness: None, min_index: snapshot.index() };
        drop(snapshot);
        let Some(provider) = provider else { return Ok(None) };
        if token.is_some_and(|token| token.is_id_token()) {
            return Err(refused("this is an ID token; send the access token that came with it"));
        }
        let vouched = self.verified_by(&provider, &Proof::Token(text.to_owned())).await?;
        let until = vouched.identity.valid_until_ms;
        self.identify(&Credential::Person { person: vouched.into_person(), until }, as_new)
            .await
            .map(Some)
    }

    pub(super) async fn verified_by(
        &self,
        provider: &Cached,
        proof: &Proof,
    ) -> Result<Vouched, Error> {
        let checker = self.checker(provider).await?;
        Ok(Vouched::by(provider, Box::pin(checker.verify(proof)).await?))
    }

    /// Returns the providers that may vouch for a device; never an empty list.
    async fn device_providers(
        &self,
        among: DeviceProviders<'_>,
        kind: ProviderKind,
    ) -> Result<Vec<Arc<Cached>>, Error> {
        let DeviceProviders { org, idp_id, min_index } = among;
        let mut all = self.providers.serving(
            &self.read_since(min_index).await?,
            Some(org),
            UsedFor::Devices,
        )?;
        all.retain(|one| one.kind() == kind && idp_id.is_none_or(|id| id == one.name().id));
        if all.is_empty() {
            let which = if idp_id.is_some() { " with this idp_id" } else { "" };
            return Err(refused(format!(
                "the organization has no enabled {} provider for devices{which}",
                kind.name()
            )));
        }
        Ok(all)
    }
}

/// Returns the first provider with the token's issuer and audience. A provider with only the issuer
/// is the fallback, for a precise refusal.
fn issuer_of(token: &Token, providers: Vec<Arc<Cached>>) -> Option<Arc<Cached>> {
    let ranked = providers.into_iter().filter_map(|provider| {
        let settings = provider
            .described
            .definition
            .protocol
            .oidc()
            .filter(|oidc| token.names_issuer(oidc))?;
        Some((!token.names_audience(settings), provider))
    });
    ranked.min_by_key(|(misses_audience, _)| *misses_audience).map(|(_, provider)| provider)
}

fn only(providers: Vec<Arc<Cached>>) -> Result<Arc<Cached>, Error> {
    <[_; 1]>::try_from(providers).map(|[only]| only).map_err(|_| {
        Error::field(
            "provider_needed",
            "/idp_id",
            "the organization has several OpenID providers: name one in idp_id",
        )
    })
}
