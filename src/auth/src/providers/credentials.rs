//! Finds a credential's provider and verifies the credential, for device enrollment and bearer tokens.

use std::sync::Arc;

use peat_gateway_cluster::Consistency;
use peat_gateway_identity::certificate::claimed_subject;
use peat_gateway_identity::oidc::Token;
use peat_gateway_identity::{DeviceCode, Identity, PollResult, withheld};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::query;

use super::cache::CachedProvider;
use super::definition::groups_claim;
use super::{Proof, ProviderKind, Providers, UsedFor};
use crate::access::Credential;
use crate::{Caller, Error, Kind};

/// The providers that may authenticate a device.
#[derive(Clone, Copy, Debug)]
pub struct DeviceProviders<'a> {
    /// The organization that owns the providers.
    pub org: &'a OrgId,
    /// The provider to use, if the request specifies one.
    pub idp_id: Option<&'a str>,
    /// The index of the request's own read. Providers are read from a view that is at least as recent, which
    /// avoids a second round trip to the leader.
    pub min_index: u64,
}

/// A verified credential.
#[derive(Clone, Debug)]
pub struct VerifiedIdentity {
    /// The provider that verified the credential.
    pub provider: ScopedId,
    /// The provider's kind: `oidc`, `saml` or `certificate`.
    pub method: &'static str,
    /// The authenticated identity.
    pub identity: Identity,
}

impl VerifiedIdentity {
    pub(super) fn by(provider: &CachedProvider, mut identity: Identity) -> Self {
        if let Some(claim) = groups_claim(&provider.described.definition.protocol) {
            withheld::extend_to(&mut identity.claims, claim);
        }
        Self { provider: provider.name().clone(), method: provider.kind().name(), identity }
    }
}

impl Providers {
    /// Verifies a device's credential with an organization's providers, without consuming it.
    ///
    /// # Errors
    /// `proof_refused`, `provider_unavailable`, `provider_misconfigured`; `provider_needed` for an opaque token
    /// that more than one provider could have issued.
    pub async fn verify(
        &self,
        among: DeviceProviders<'_>,
        proof: &Proof,
    ) -> Result<VerifiedIdentity, Error> {
        let candidates = match proof {
            Proof::Token(text) => {
                let all = self.device_providers(among, ProviderKind::Oidc).await?;
                match Token::read(text) {
                    Some(token) => return self.verify_with_issuer(token, all).await,
                    // Trying each in turn would leak one provider's token to another.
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
            match self.verify_with(&provider, proof).await {
                Ok(verified) => return Ok(verified),
                Err(error) => failures.push(error),
            }
        }
        // An unavailable provider may accept the credential later, so report that failure first.
        failures.sort_by_key(|error| error.kind != Kind::Unavailable);
        let all = failures.into_iter().reduce(|first, next| Error {
            detail: format!("{first}; another provider: {next}"),
            ..first
        });
        Err(all.expect("there is at least one candidate"))
    }

    /// Verifies a signed token with the provider that issued it, without parsing the token again.
    async fn verify_with_issuer(
        &self,
        token: Token,
        providers: Vec<Arc<CachedProvider>>,
    ) -> Result<VerifiedIdentity, Error> {
        let provider = issuer_of(&token, providers).ok_or_else(|| {
            Error::credential_rejected(
                "the token's issuer doesn't match any of the organization's identity providers",
            )
        })?;
        let verifier = self.verifier(&provider).await?;
        let identity = Box::pin(verifier.verify_signed(token)).await?;
        self.unexpired(VerifiedIdentity::by(&provider, identity)).await
    }

    /// Requests a device code from an organization's OpenID provider, which a person uses to approve a device.
    ///
    /// # Errors
    /// Same as [`Providers::verify`].
    pub async fn begin_device_code(&self, among: DeviceProviders<'_>) -> Result<DeviceCode, Error> {
        let provider = only(self.device_providers(among, ProviderKind::Oidc).await?)?;
        self.verifier(&provider).await?.begin_device_code().await
    }

    /// Polls once for whether a person has approved a device code.
    ///
    /// # Errors
    /// Same as [`Providers::verify`].
    pub async fn poll_device_code(
        &self,
        among: DeviceProviders<'_>,
        device_code: &str,
    ) -> Result<PollResult<VerifiedIdentity>, Error> {
        let provider = only(self.device_providers(among, ProviderKind::Oidc).await?)?;
        let polled = self.verifier(&provider).await?.poll_device_code(device_code).await?;
        Ok(polled.map(|(identity, _)| VerifiedIdentity::by(&provider, identity)))
    }

    /// Resolves an access token to a caller. Returns `None` if no provider matches the token's issuer.
    ///
    /// Uses the `named` provider, or else a provider of the platform or of the request's `org`. Other
    /// organizations are not searched, because any of them could configure the same issuer and capture the token.
    ///
    /// # Errors
    /// `proof_refused`, `provider_unavailable`, `provider_misconfigured`.
    pub async fn identify_bearer(
        &self,
        text: &str,
        named: Option<&str>,
        org: Option<&OrgId>,
        consistency: Consistency,
    ) -> Result<Option<Caller>, Error> {
        let snapshot = self.store.read_with(consistency).await?;
        let token = Token::read(text);
        let provider = match (named, &token) {
            (Some(name), _) => self.cache.for_people(&snapshot, name)?,
            (None, Some(token)) => {
                let mut all = self.cache.serving(&snapshot, None, UsedFor::People)?;
                if org.is_some() {
                    all.extend(self.cache.serving(&snapshot, org, UsedFor::People)?);
                }
                issuer_of(token, all)
            }
            (None, None) => None,
        };
        let as_new = Consistency { stale: true, max_staleness: None, min_index: snapshot.index() };
        drop(snapshot);
        let Some(provider) = provider else { return Ok(None) };
        let verified = match token {
            Some(token) => {
                let verifier = self.verifier(&provider).await?;
                let identity = Box::pin(verifier.verify_access_token(token)).await?;
                VerifiedIdentity::by(&provider, identity)
            }
            None => self.verify_with(&provider, &Proof::Token(text.to_owned())).await?,
        };
        let until = verified.identity.valid_until_ms;
        let issued_s = verified.identity.claims.get("iat").and_then(serde_json::Value::as_f64);
        let issued_at = issued_s.map(|seconds| (seconds * 1000.0) as u64);
        let person = verified.into_person(self.store.read_local().await?.reader())?;
        self.authenticator
            .identify(&Credential::AccessToken { person, until, issued_at }, as_new)
            .await
            .map(Some)
    }

    pub(super) async fn verify_with(
        &self,
        provider: &CachedProvider,
        proof: &Proof,
    ) -> Result<VerifiedIdentity, Error> {
        let verifier = self.verifier(provider).await?;
        let verified = Box::pin(verifier.verify(proof)).await.map_err(|error| match proof {
            // Anybody can create a certificate with any subject.
            Proof::Certificate(chain) if let Some(subject) = claimed_subject(chain) => {
                error.presented_by(&format!("unverified certificate {subject}"), None)
            }
            _ => error,
        });
        self.unexpired(VerifiedIdentity::by(provider, verified?)).await
    }

    /// Rejects a credential that has expired by the cluster's clock. A verifier knows only this node's.
    async fn unexpired(&self, verified: VerifiedIdentity) -> Result<VerifiedIdentity, Error> {
        let now = query::clock(self.store.read_local().await?.reader())?.now;
        if verified.identity.valid_until_ms < now {
            return Err(Error::credential_rejected(
                "the credential has expired by the cluster's clock; get a new one, or see `peat-gateway problems`",
            ));
        }
        Ok(verified)
    }

    /// Returns the providers that may authenticate a device. The list is never empty.
    async fn device_providers(
        &self,
        among: DeviceProviders<'_>,
        kind: ProviderKind,
    ) -> Result<Vec<Arc<CachedProvider>>, Error> {
        let DeviceProviders { org, idp_id, min_index } = among;
        let mut all = self.cache.serving(
            &self.store.read_since(min_index).await?,
            Some(org),
            UsedFor::Devices,
        )?;
        all.retain(|one| one.kind() == kind && idp_id.is_none_or(|id| id == one.name().id));
        if all.is_empty() {
            let which = if idp_id.is_some() { " with this idp_id" } else { "" };
            return Err(Error::credential_rejected(format!(
                "the organization has no enabled {} provider for devices{which}",
                kind.name()
            )));
        }
        Ok(all)
    }
}

/// Returns the first provider that matches the token's issuer and audience. Falls back to one that matches only
/// the issuer, which produces a more specific error.
fn issuer_of(token: &Token, providers: Vec<Arc<CachedProvider>>) -> Option<Arc<CachedProvider>> {
    let ranked = providers.into_iter().filter_map(|provider| {
        let settings = provider
            .described
            .definition
            .protocol
            .oidc_settings()
            .filter(|oidc| token.may_come_from(oidc))?;
        // AD FS may name any issuer, so it comes after a provider that recognizes the token's.
        let is_ad_fs = settings.issuer_url.trim_end_matches('/').ends_with("/adfs");
        let misses = (!token.names_audience(settings), !token.names_issuer(settings), is_ad_fs);
        Some((misses, provider))
    });
    ranked.min_by_key(|(misses, _)| *misses).map(|(_, provider)| provider)
}

fn only(providers: Vec<Arc<CachedProvider>>) -> Result<Arc<CachedProvider>, Error> {
    <[_; 1]>::try_from(providers).map(|[only]| only).map_err(|_| {
        Error::field(
            "provider_needed",
            "/idp_id",
            "the organization has several OpenID providers: specify one in idp_id",
        )
    })
}
