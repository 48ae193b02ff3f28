//! This node's cache of credential verifiers. Every request reads the provider's record, so changes take effect
//! immediately. The cache avoids decrypting the secret and fetching keys and revocation lists each time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_keys::{Binding, SecretKind};
use peat_gateway_net::guard::Policy;
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::query;
use peat_gateway_state::record::Provider;
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

use super::verifier::CredentialVerifier;
use super::{ProviderKind, Providers, Settings, StoredProvider, UsedFor};
use crate::{Error, Kind, Snapshot, seal_domain};

/// Maximum number of cached providers per node. When full, an arbitrary entry is evicted and rebuilt on demand.
const CACHED_MAX: usize = 4096;

/// The providers that this node has used.
pub(crate) struct Cache {
    settings: Arc<Settings>,
    providers: Mutex<HashMap<ScopedId, Arc<CachedProvider>>>,
}

/// One revision of a provider, with the settings that its verifier is built from.
pub(super) struct CachedProvider {
    pub(super) described: StoredProvider,
    policy: Policy,
    public_url: String,
    verifier: OnceCell<CredentialVerifier>,
}

impl CachedProvider {
    pub(super) fn name(&self) -> &ScopedId {
        &self.described.record.name
    }

    pub(super) fn kind(&self) -> ProviderKind {
        self.described.definition.protocol.kind()
    }

    /// Whether the verifier would be the same under these settings. Building another one discards the provider's keys.
    fn suits(&self, settings: &Settings) -> bool {
        let has_policy =
            |org: &OrgId| self.policy.is_same_for(&settings.outbound.get(), org.as_str());
        let has_url =
            self.kind() != ProviderKind::Saml || self.public_url == settings.public_url.get();
        has_url && self.name().org.as_ref().is_none_or(has_policy)
    }
}

impl Cache {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self { settings, providers: Mutex::default() }
    }

    /// Returns the enabled providers of an organization or the platform that are configured for this use.
    pub(super) fn serving(
        &self,
        snapshot: &Snapshot,
        owner: Option<&OrgId>,
        used_for: UsedFor,
    ) -> Result<Vec<Arc<CachedProvider>>, Error> {
        let records = query::owned_by::<Provider>(snapshot.reader(), owner)?.into_iter();
        let mut all = records.map(|record| self.of(record)).collect::<Result<Vec<_>, _>>()?;
        all.retain(|provider| provider.described.serves(used_for));
        Ok(all)
    }

    /// Returns the provider `ORG:ID` or `ID`, if people can sign in with it.
    pub(super) fn for_people(
        &self,
        snapshot: &Snapshot,
        name: &str,
    ) -> Result<Option<Arc<CachedProvider>>, Error> {
        Ok(self
            .named(snapshot, name)?
            .filter(|provider| provider.described.serves(UsedFor::People)))
    }

    /// Returns the provider `ORG:ID` or `ID`, whether or not it is enabled.
    pub(super) fn named(
        &self,
        snapshot: &Snapshot,
        name: &str,
    ) -> Result<Option<Arc<CachedProvider>>, Error> {
        let Ok(name) = ScopedId::parse(name) else { return Ok(None) };
        query::scoped(snapshot.reader(), &name)?.map(|record| self.of(record)).transpose()
    }

    pub(super) fn of(&self, record: Provider) -> Result<Arc<CachedProvider>, Error> {
        let mut all = self.providers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&record.name)
            && known.described.record == record
            && known.suits(&self.settings)
        {
            return Ok(known.clone());
        }
        if all.len() >= CACHED_MAX {
            all.extract_if(|_, _| true).next();
        }
        let new = Arc::new(CachedProvider {
            described: StoredProvider::read(record)?,
            policy: self.settings.outbound.get(),
            public_url: self.settings.public_url.get(),
            verifier: OnceCell::new(),
        });
        all.insert(new.name().clone(), new.clone());
        Ok(new)
    }
}

impl Providers {
    /// Returns a provider's verifier, building it on first use.
    pub(super) async fn verifier<'p>(
        &self,
        provider: &'p CachedProvider,
    ) -> Result<&'p CredentialVerifier, Error> {
        let build = || {
            Box::pin(async {
                let secret = self.decrypt_secret(&provider.described).await?;
                let verifier = CredentialVerifier::new(
                    self,
                    provider.name(),
                    &provider.described.definition.protocol,
                    secret,
                )?
                .with_record(&provider.described.record)?;
                self.with_crl_store(provider, verifier).await
            })
        };
        provider.verifier.get_or_try_init(build).await
    }

    /// Decrypts the secret for this revision of a provider.
    pub(super) async fn decrypt_secret(
        &self,
        provider: &StoredProvider,
    ) -> Result<Option<Zeroizing<String>>, Error> {
        // A SAML provider's secret holds generated keys, which `has_secret` doesn't count.
        let has_keys = provider.definition.protocol.kind() == ProviderKind::Saml
            && provider.record.secret_version > 0;
        if !provider.definition.has_secret && !has_keys {
            return Ok(None);
        }
        let record = &provider.record;
        let snapshot = self.store.read_local().await?;
        // A newer secret may be meant for another issuer.
        let is_current =
            query::scoped::<Provider>(snapshot.reader(), &record.name)?.as_ref() == Some(record);
        let Some(sealed) =
            query::provider_secret(snapshot.reader(), &record.name)?.filter(|_| is_current)
        else {
            let detail = "the identity provider was modified concurrently; try again";
            return Err(Error::new(Kind::Unavailable, "provider_unavailable", detail));
        };
        let bound = secret_binding(&snapshot, &record.name, record.secret_version)?;
        drop(snapshot);
        let opened = self.keyring.open(&bound, &sealed.envelope).await?;
        Ok(Some(str::from_utf8(&opened).map_err(Error::internal)?.to_owned().into()))
    }
}

/// Returns the binding used to encrypt one version of a provider's secret.
pub(super) fn secret_binding<'n>(
    snapshot: &Snapshot,
    name: &'n ScopedId,
    version: u64,
) -> Result<Binding<'n>, Error> {
    let org = name.org.as_ref().map_or("", OrgId::as_str);
    Ok(Binding {
        seal_domain: seal_domain(snapshot)?,
        org,
        kind: SecretKind::ProviderSecret,
        record: &name.id,
        version,
    })
}
