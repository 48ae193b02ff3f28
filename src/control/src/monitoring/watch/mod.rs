//! Notifies watchers of changes, based on this node's local state.
//!
//! ```text
//!   apply ─► tap: which rows? ─► feed: which paths? ─┐
//!   heads and cursors ───────────────────────────────┼─► a task per watcher: may the caller see it? ─► stream
//!   the members' status ─────────────────────────────┘
//! ```
//!
//! The left side is computed once per node, on demand. Nothing here runs if there are no watchers.

mod feed;
mod paths;
mod records;
mod watcher;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::access::Authenticator;
use crate::backups::restored::{Restore, Restored};
use crate::cluster::status::{ClusterStatus, Status};
use crate::monitoring::flow::{EventFlow, Flows};
use crate::requests::scope::Scope;
use crate::store::Store;
use crate::{Call, Error, Kind, Operation, Reply};
use feed::Feed;
use peat_gateway_api_types::{ChangedPath, Flow};
pub use watcher::Watcher;

/// Changes within this interval are batched into one message.
const CHANGES_INTERVAL: Duration = Duration::from_millis(200);
/// How long a reading of the flow or the cluster status is cached for all watchers.
const SHARED_AGE_MAX: Duration = Duration::from_millis(450);

/// A topic that a client can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Topic {
    /// The paths whose responses changed.
    Changed,
    /// Journal heads and cursors.
    Flow,
    /// The cluster's members and leader.
    Cluster,
}

/// A message to a watcher.
pub enum WatchEvent {
    /// The client should reload these paths.
    Changed(Vec<ChangedPath>),
    /// The flow of each organization, keyed by its path.
    Flow(BTreeMap<String, Flow>),
    /// The cluster's status, and the origin of a restored cluster.
    Cluster(Arc<(ClusterStatus, Option<Restored>)>),
    /// The client should reload everything, for the given reason.
    Reset(&'static str),
}

/// The feed and the cached readings that a node's watchers share.
#[derive(Default)]
pub(crate) struct Hub {
    feed: Mutex<Weak<Mutex<Feed>>>,
    flows: CachedReading<Flows>,
    cluster: CachedReading<(ClusterStatus, Option<Restored>)>,
}

/// A cached reading, shared by requests that arrive shortly after one another.
struct CachedReading<T>(tokio::sync::Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Default for CachedReading<T> {
    fn default() -> Self {
        Self(tokio::sync::Mutex::new(None))
    }
}

impl<T> CachedReading<T> {
    async fn or_read(
        &self,
        read: impl Future<Output = Result<Arc<T>, Error>>,
    ) -> Result<Arc<T>, Error> {
        let mut kept = self.0.lock().await;
        if let Some((_, value)) = kept.as_ref().filter(|(at, _)| at.elapsed() < SHARED_AGE_MAX) {
            return Ok(value.clone());
        }
        let value = read.await?;
        *kept = Some((Instant::now(), value.clone()));
        Ok(value)
    }
}

/// Starts watches, which stream changes to clients.
#[derive(Clone)]
pub struct Watches {
    store: Store,
    authenticator: Authenticator,
    flow: EventFlow,
    status: Status,
    restore: Restore,
    hub: Arc<Hub>,
}

impl Watches {
    pub(crate) fn new(
        store: Store,
        authenticator: Authenticator,
        flow: EventFlow,
        status: Status,
        restore: Restore,
    ) -> Self {
        Self { store, authenticator, flow, status, restore, hub: Arc::default() }
    }

    /// Starts a watch after the log index `after`, or at the current index. Doesn't require a quorum.
    ///
    /// # Errors
    /// The scope specifies an organization that doesn't exist or that the caller may not read, or this node doesn't reach the required
    /// index.
    pub async fn start(
        &self,
        call: Call,
        scope: Scope,
        topics: Vec<Topic>,
        after: Option<u64>,
    ) -> Result<Reply<Watcher>, Error> {
        if scope.org.is_some() {
            scope.authorize(&call.caller, Operation::ReadOrganization)?;
        }
        scope.check_exists(self.store.read_since(call.consistency.min_index).await?.reader())?;
        let watches = self.clone();
        let (feed, index) = tokio::task::spawn_blocking(move || watches.join_feed())
            .await
            .map_err(Error::internal)??;
        let position = after.unwrap_or(index);
        let value = Watcher {
            watches: self.clone(),
            call: Mutex::new(call),
            scope,
            topics,
            feed,
            position: position.into(),
        };
        Ok(Reply { value, index })
    }

    /// Returns the node's feed and its current index. The first watcher starts the feed. Blocking.
    fn join_feed(&self) -> Result<(Arc<Mutex<Feed>>, u64), Error> {
        let mut shared = self.hub.feed.lock().unwrap_or_else(PoisonError::into_inner);
        let start =
            || self.store.tap(paths::key_depth).map(|tap| Arc::new(Mutex::new(Feed::new(tap))));
        let feed = shared.upgrade().or_else(start);
        let feed = feed.ok_or_else(|| {
            Error::new(
                Kind::Unavailable,
                "unavailable",
                "this node can't serve watches; try another node",
            )
        })?;
        *shared = Arc::downgrade(&feed);
        let index = feed.lock().unwrap_or_else(PoisonError::into_inner).poll()?;
        Ok((feed, index))
    }
}
