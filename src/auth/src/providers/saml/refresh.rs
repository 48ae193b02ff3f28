//! Fetches a SAML provider's metadata and stores it in the replicated state.
//!
//! Besides the leader's periodic fetch, any node fetches when it has no valid metadata, and when a response is signed with an unknown key.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity as identity;
use peat_gateway_identity::saml::{Checker, Metadata};
use peat_gateway_state::Envelope;
use peat_gateway_state::command::ChangeAccess;
use peat_gateway_state::ids::ScopedId;
use tokio::sync::RwLock;
use tokio::time::Instant;

use super::Verifier;
use crate::{Error, Kind};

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
    /// Fetches the metadata, and stores it if it has changed.
    pub(in crate::providers) async fn refresh(&self) -> Result<(), Error> {
        let fetched = self.checker.fetch(&self.fetcher, unix_ms()).await?;
        self.store_if_changed(&fetched).await
    }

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
