//! The revocation lists of certificate providers (ADR 0055).
//!
//! ```text
//!   URLs ──► every node downloads ──────────────────────────────► the provider's store on each node's disk
//!   file ──► one node verifies ──► a reference in the provider ──► the other nodes copy the index
//! ```

mod import;
mod peers;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_identity::certificate::{Checker, CrlBudget, CrlStatus, CrlStore, ImportedCrl};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::query;
use peat_gateway_state::record::Provider;
use tokio::sync::OnceCell;
use tokio_util::task::AbortOnDropHandle;

use super::cache::CachedProvider;
use super::verifier::CredentialVerifier;
use super::{ProviderKind, Providers};
use crate::{Error, Kind, Snapshot};

/// Interval between checks for due downloads, and for what other nodes have.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(2);
/// Number of providers that are read from the state in one step.
const PROVIDERS_PER_READ: usize = 64;

/// The state of one enabled certificate provider's CRLs on this node.
pub type ProviderCrls = (ScopedId, Result<Vec<CrlStatus>, Error>);

/// This node's CRL stores.
#[derive(Default)]
pub(super) struct CrlStores {
    /// Without a disk, the stores are in memory.
    disk: OnceLock<Disk>,
    open: Mutex<HashMap<String, Arc<OnceCell<Arc<CrlStore>>>>>,
}

struct Disk {
    directory: PathBuf,
    bytes_max: u64,
    total: Arc<CrlBudget>,
    by_owner: Mutex<HashMap<Option<OrgId>, Arc<CrlBudget>>>,
}

impl Disk {
    /// An organization gets half of the space, so that it can't displace everyone else's CRLs.
    fn budget(&self, org: Option<&OrgId>) -> Arc<CrlBudget> {
        let bytes_max = if org.is_some() { self.bytes_max / 2 } else { self.bytes_max };
        let new = || CrlBudget::new(bytes_max, Some(self.total.clone()));
        lock(&self.by_owner).entry(org.cloned()).or_insert_with(new).clone()
    }
}

impl CrlStores {
    /// Returns a provider's store, opening it on first use.
    async fn of(&self, provider: &Provider) -> Result<Arc<CrlStore>, Error> {
        let key = store_key(provider);
        let cell = lock(&self.open).entry(key.clone()).or_default().clone();
        let open = || async {
            let Some(disk) = self.disk.get() else { return Ok(Arc::new(CrlStore::in_memory())) };
            let path = disk.directory.join(&key);
            let budget = disk.budget(provider.name.org.as_ref());
            let opened = tokio::task::spawn_blocking(|| CrlStore::open(path, budget)).await;
            opened.map_err(Error::internal)?.map(Arc::new).map_err(|error| {
                let detail = format!("failed to open crls/{key} in the data directory: {error}");
                Error::new(Kind::Unavailable, "provider_unavailable", detail)
            })
        };
        cell.get_or_try_init(open).await.cloned()
    }

    fn opened(&self, key: &str) -> Option<Arc<CrlStore>> {
        lock(&self.open).get(key)?.get().cloned()
    }

    /// Returns the keys of all stores, whether they are open or only on disk.
    async fn keys(&self) -> Vec<String> {
        let mut keys: Vec<_> = lock(&self.open).keys().cloned().collect();
        if let Some(disk) = self.disk.get()
            && let Ok(mut entries) = tokio::fs::read_dir(&disk.directory).await
        {
            while let Ok(Some(entry)) = entries.next_entry().await {
                let name = entry.file_name().into_string().ok();
                keys.extend(name.filter(|name| hex::decode(name).is_ok()));
            }
        }
        keys
    }

    async fn delete(&self, key: &str) {
        self.opened(key).inspect(|store| store.close());
        lock(&self.open).remove(key);
        if let Some(disk) = self.disk.get() {
            // A directory that remains is deleted in the next round.
            drop(tokio::fs::remove_dir_all(disk.directory.join(key)).await);
        }
    }
}

impl Providers {
    /// Keeps CRLs in `directory`, in at most `bytes_max` bytes. Call this before any request is served.
    pub fn keep_crls_in(&self, directory: PathBuf, bytes_max: u64) {
        let total = CrlBudget::new(bytes_max, None);
        let by_owner = Mutex::default();
        self.crls.disk.get_or_init(|| Disk { directory, bytes_max, total, by_owner });
    }

    /// Returns the disk space that CRLs use on this node.
    pub fn crl_disk_bytes(&self) -> u64 {
        self.crls.disk.get().map_or(0, |disk| disk.total.bytes())
    }

    /// Downloads, copies and deletes this node's CRLs for as long as it is polled, and reports their state.
    pub async fn maintain_crls(self, mut report: impl FnMut(Vec<ProviderCrls>)) {
        let mut exchanges: HashMap<String, AbortOnDropHandle<()>> = HashMap::new();
        let maintain = async move || {
            let providers = self.certificate_providers(self.store.read_local().await?).await?;
            exchanges.retain(|_, exchange| !exchange.is_finished());
            let mut states = Vec::new();
            for provider in &providers {
                let record = &provider.described.record;
                let checker = self.certificate_checker(provider).await;
                if record.enabled {
                    let statuses = checker.map(|checker| {
                        checker.refresh_crls(unix_ms());
                        checker.crl_statuses(unix_ms())
                    });
                    states.push((record.name.clone(), statuses));
                }
                exchanges.entry(store_key(record)).or_insert_with(|| {
                    AbortOnDropHandle::new(tokio::spawn(self.clone().exchange(provider.clone())))
                });
            }
            report(states);
            if let Err(error) = self.delete_unused_crls(&providers).await {
                tracing::debug!(%error, "failed to delete unused CRLs; retrying");
            }
            Ok(())
        };
        Periodic::new("maintain CRLs", MAINTENANCE_INTERVAL).run(maintain).await;
    }

    /// Deletes what no provider refers to. The local state may be behind, so a linearizable read confirms it.
    async fn delete_unused_crls(&self, local: &[Arc<CachedProvider>]) -> Result<(), Error> {
        let keys = self.crls.keys().await;
        let local = imports_by_store(local);
        let is_unused = |key: &String| match (local.get(key), self.crls.opened(key)) {
            (Some(wanted), Some(store)) => !store.unreferenced(wanted).is_empty(),
            (wanted, _) => wanted.is_none(),
        };
        let unused: Vec<_> = keys.into_iter().filter(is_unused).collect();
        if unused.is_empty() {
            return Ok(());
        }
        let current = self.certificate_providers(self.store.read_linearizable(0).await?).await?;
        let current = imports_by_store(&current);
        for key in unused {
            match (current.get(&key), self.crls.opened(&key)) {
                (None, _) => self.crls.delete(&key).await,
                (Some(wanted), Some(store)) => store.delete_unreferenced(wanted),
                (Some(_), None) => {}
            }
        }
        Ok(())
    }

    async fn certificate_providers(
        &self,
        snapshot: Snapshot,
    ) -> Result<Vec<Arc<CachedProvider>>, Error> {
        let cache = self.cache.clone();
        let read = snapshot.read_long(move |reader| {
            let mut found = Vec::new();
            let mut after = None;
            loop {
                let page = query::all_providers(reader, after.as_ref(), PROVIDERS_PER_READ)?;
                let Some(last) = page.last() else { return Ok(found) };
                after = Some(last.name.clone());
                // The search avoids parsing and caching the providers of other kinds.
                for record in
                    page.into_iter().filter(|one| one.settings.contains("authorities_pem"))
                {
                    let provider = cache.of(record)?;
                    if provider.kind() == ProviderKind::Certificate {
                        found.push(provider);
                    }
                }
            }
        });
        Ok(read.await?.value)
    }

    async fn certificate_checker<'p>(
        &self,
        provider: &'p CachedProvider,
    ) -> Result<&'p Checker, Error> {
        if provider.kind() != ProviderKind::Certificate {
            return Err(super::verifier::unsupported("CRLs"));
        }
        self.verifier(provider).await?.certificate()
    }

    /// Connects the verifier of a certificate provider to the provider's store.
    pub(super) async fn with_crl_store(
        &self,
        provider: &CachedProvider,
        verifier: CredentialVerifier,
    ) -> Result<CredentialVerifier, Error> {
        Ok(match verifier {
            CredentialVerifier::Certificate(checker) => {
                let store = self.crls.of(&provider.described.record).await?;
                let imported = provider.described.definition.imported_crls.clone();
                CredentialVerifier::Certificate(checker.with_store(store, imported).into())
            }
            #[cfg(any(feature = "oidc", feature = "saml-protocol"))]
            other => other,
        })
    }
}

/// Names a provider's store. A later provider with the same name gets another one.
fn store_key(provider: &Provider) -> String {
    hex::encode(&sha256::digest(format!("{} {}", provider.name, provider.created_at))[..16])
}

fn imports_by_store(providers: &[Arc<CachedProvider>]) -> HashMap<String, &[ImportedCrl]> {
    let all = providers.iter().map(|provider| &provider.described);
    all.map(|one| (store_key(&one.record), one.definition.imported_crls.as_slice())).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
