//! Fetches a SAML provider's metadata and stores it in the replicated state.
//!
//! The leader fetches periodically, which also removes keys that the provider has withdrawn. Any node fetches
//! when it has no valid metadata, and when a response is signed with an unknown key.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity as identity;
use peat_gateway_identity::saml::{Checker, Metadata};
use peat_gateway_state::command::ChangeAccess;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::Provider;
use peat_gateway_state::{Envelope, query};
use tokio::sync::RwLock;
use tokio::time::Instant;

use super::Verifier;
use crate::providers::Providers;
use crate::providers::verifier::CredentialVerifier;
use crate::{Error, Kind};

/// Time between the leader's fetches of one provider's metadata.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// Time between the leader's scans for providers that are due. A failed fetch is retried in the next scan.
const SCAN_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of provider records that a scan holds in memory.
const SCAN_PAGE: usize = 64;
/// Maximum number of concurrent fetches in a scan.
const CONCURRENT_FETCHES_MAX: usize = 8;
/// Minimum time between the fetches that unauthenticated requests cause, per node, provider and trigger.
/// Requests in between get the last result.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Why a request needs a fetch. Each is limited separately, so that a first fetch doesn't delay a rollover.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Trigger {
    NoMetadata,
    UnknownKey,
}

/// A fetch that concurrent and closely following requests share.
struct SharedFetch {
    started: Instant,
    /// The checker that was current when the fetch started.
    checker: Arc<Checker>,
    /// Locked until the fetch has finished.
    result: RwLock<Result<Metadata, identity::Error>>,
}

/// The fetches that requests have caused on this node, by provider, revision and trigger. This is kept apart
/// from the verifiers, because storing metadata replaces them.
#[derive(Default)]
pub(in crate::providers) struct RecentFetches(Mutex<HashMap<FetchKey, Arc<SharedFetch>>>);

type FetchKey = (ScopedId, u64, Trigger);

impl Verifier {
    /// Fetches at most once per [`FETCH_INTERVAL_MIN`], and returns a checker if the metadata has changed.
    pub(super) async fn newer_checker(
        &self,
        trigger: Trigger,
    ) -> Result<Option<Arc<Checker>>, identity::Error> {
        // The other requests get this error if the one that fetches is canceled.
        let canceled = "the last fetch of the metadata was interrupted; try again";
        let own = Arc::new(SharedFetch {
            started: Instant::now(),
            checker: self.checker.clone(),
            result: Err(identity::Error::Unavailable(canceled.to_owned())).into(),
        });
        let mut result = own.result.write().await;
        let shared = {
            let mut recent = self.recent_fetches.0.lock().unwrap_or_else(PoisonError::into_inner);
            recent.retain(|_, fetch| fetch.started.elapsed() < FETCH_INTERVAL_MIN);
            let entry = recent.entry((self.name.clone(), self.revision, trigger));
            entry.or_insert_with(|| own.clone()).clone()
        };
        if Arc::ptr_eq(&shared, &own) {
            *result = self.fetch().await;
        }
        drop(result);
        // Metadata has been stored since that fetch started, so its result could bring back a withdrawn key.
        if !Arc::ptr_eq(&shared.checker, &self.checker) {
            return Ok(None);
        }
        let fetched = shared.result.read().await.clone()?;
        let is_newer = self.checker.is_outdated_by(&fetched, unix_ms());
        Ok(is_newer.then(|| self.checker.with_metadata(fetched).into()))
    }

    /// Fetches the metadata, and stores it if it has changed. It is returned even if it can't be stored.
    pub(super) async fn fetch(&self) -> Result<Metadata, identity::Error> {
        let fetched = self.checker.fetch(&self.fetcher, unix_ms()).await?;
        if let Err(error) = self.store_if_changed(&fetched).await {
            tracing::warn!(provider = %self.name, %error, "failed to store fetched SAML metadata");
        }
        Ok(fetched)
    }

    async fn store_if_changed(&self, fetched: &Metadata) -> Result<(), Error> {
        if !self.checker.is_outdated_by(fetched, unix_ms()) {
            return Ok(());
        }
        let change = ChangeAccess::StoreFetched {
            name: self.name.clone(),
            revision: self.revision,
            fetched: serde_json::to_string(fetched).map_err(Error::internal)?,
            summary: fetched.summary(),
        };
        let envelope = Envelope::new(self.store.node_actor(), change.into());
        match Box::pin(self.store.propose_envelope(&envelope)).await {
            // The settings have changed, so the next scan fetches again.
            Err(error) if error.kind == Kind::PreconditionFailed => Ok(()),
            stored => stored.map(drop),
        }
    }
}

/// Refreshes the metadata of all enabled providers, starting immediately. Runs on the leader until it is dropped.
pub(in crate::providers) async fn refresh_periodically(providers: &Providers) {
    let mut refreshed = HashMap::new();
    loop {
        refreshed.retain(|_, at: &mut Instant| at.elapsed() < REFRESH_INTERVAL);
        if let Err(error) = scan(providers, &mut refreshed).await {
            tracing::warn!(%error, "failed to list the SAML providers to refresh; retrying");
        }
        tokio::time::sleep(SCAN_INTERVAL).await;
    }
}

/// Refreshes each provider whose revision isn't in `refreshed`, and adds it on success.
async fn scan(
    providers: &Providers,
    refreshed: &mut HashMap<(ScopedId, u64), Instant>,
) -> Result<(), Error> {
    let key = |record: &Provider| (record.name.clone(), record.stamp.revision);
    let mut after = None;
    loop {
        let snapshot = providers.store.read_local().await?;
        let mut page = query::all_providers(snapshot.reader(), after.as_ref(), SCAN_PAGE)?;
        drop(snapshot);
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.name.clone());
        // Searching the JSON avoids parsing and caching every other provider.
        page.retain(|record| {
            record.enabled
                && record.settings.contains("\"metadata_url\"")
                && !refreshed.contains_key(&key(record))
        });
        let fetches: Vec<_> = page
            .into_iter()
            .map(|record| async move { (key(&record), refresh(providers, record).await) })
            .collect();
        let mut results = stream::iter(fetches).buffer_unordered(CONCURRENT_FETCHES_MAX);
        while let Some((key, result)) = results.next().await {
            match result {
                Ok(()) => {
                    refreshed.insert(key, Instant::now());
                }
                Err(error) => {
                    tracing::warn!(provider = %key.0, %error, "failed to refresh SAML metadata; retrying");
                }
            }
        }
    }
}

async fn refresh(providers: &Providers, record: Provider) -> Result<(), Error> {
    let provider = providers.cache.of(record)?;
    let CredentialVerifier::Saml(saml) = providers.verifier(&provider).await? else {
        return Ok(());
    };
    let fetched = saml.checker.fetch(&saml.fetcher, unix_ms()).await?;
    saml.store_if_changed(&fetched).await
}
