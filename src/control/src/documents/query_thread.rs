//! Keeps queries from slowing anything else: they take turns on one thread at a time, which has a lower priority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use peat_gateway_documents::query::Source;
use peat_gateway_state::ids::{DocumentKey, OrgId};
use peat_gateway_state::query::erased_after;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::open_listings::Listings;
use super::remainders::Remainders;
use super::turns::{NodeQueue, Queue};
use crate::formation_ref::FormationRef;
use crate::requests::limits::Slots;
use crate::{Error, Snapshot};

/// Maximum number of queries and exports in progress on a node.
const QUERIES_MAX: usize = 24;
/// How many of them one organization may have.
const ORGANIZATION_QUERIES_MAX: usize = 12;

/// The queue of a node's queries.
#[derive(Clone)]
pub(super) struct QueryThread {
    queue: NodeQueue,
    slots: Arc<Slots>,
    /// The organizations that have a query in progress.
    organizations: Arc<Mutex<BTreeMap<OrgId, Weak<Organization>>>>,
    pub(super) listings: Listings,
    pub(super) remainders: Remainders,
}

/// What one organization's queries share.
struct Organization {
    slots: Slots,
    queue: Queue,
}

/// One query's view of a formation.
pub(super) struct Session {
    snapshot: Snapshot,
    scope: FormationRef,
    erased: BTreeSet<DocumentKey>,
    organization: Arc<Organization>,
    slots: Option<[OwnedSemaphorePermit; 2]>,
}

impl QueryThread {
    pub(super) fn new() -> Self {
        let slots =
            Slots::new(QUERIES_MAX, "queries and exports are in progress on this node; try again");
        Self {
            queue: NodeQueue::new(),
            slots: Arc::new(slots),
            organizations: Arc::default(),
            listings: Listings::default(),
            remainders: Remainders::default(),
        }
    }

    pub(super) fn begin(&self, snapshot: Snapshot, scope: FormationRef) -> Result<Session, Error> {
        let mut session = self.begin_uncounted(snapshot, scope);
        session.slots = Some([session.organization.slots.take()?, self.slots.take()?]);
        Ok(session)
    }

    /// Like [`QueryThread::begin`], for one bounded step of a request that the limits on queries must not reject.
    pub(super) fn begin_uncounted(&self, snapshot: Snapshot, scope: FormationRef) -> Session {
        let mut all = self.organizations.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, one| one.strong_count() > 0);
        let own = all.get(&scope.org).and_then(Weak::upgrade).unwrap_or_else(|| {
            let when_full =
                "queries and exports of this organization are in progress on this node; try again";
            let slots = Slots::new(ORGANIZATION_QUERIES_MAX, when_full);
            Arc::new(Organization { slots, queue: self.queue.join() })
        });
        all.insert(scope.org.clone(), Arc::downgrade(&own));
        Session { snapshot, scope, erased: BTreeSet::new(), organization: own, slots: None }
    }

    /// Frees the cached content of the formations that nobody queries any more, unless a query is running.
    pub(super) fn drop_idle(&self) {
        self.listings.drop_idle();
        self.remainders.drop_idle();
        if let Ok(mut cache) = self.queue.cache.try_lock() {
            cache.drop_idle();
        }
    }
}

impl Session {
    /// Leaves out what a newer view shows as erased, because an erasure doesn't wait for a listing to end.
    pub(super) fn omit_erased(&mut self, newer: &Snapshot) -> Result<(), Error> {
        self.erased =
            erased_after(newer.reader(), &self.scope.org, &self.scope.app, self.snapshot.index())?;
        Ok(())
    }

    /// Returns the number of documents that the session leaves out.
    pub(super) fn erased_count(&self) -> usize {
        self.erased.len()
    }

    pub(super) fn into_snapshot(self) -> Snapshot {
        self.snapshot
    }

    /// Waits for a turn, and runs `work`, which should return by the deadline that it is given. If it takes longer, its
    /// source waits for further turns. Dropping the future cancels a replay.
    pub(super) async fn step<T: Send + 'static>(
        self,
        work: impl FnOnce(&mut Source<'_>, Instant) -> Result<T, Error> + Send + 'static,
    ) -> Result<(Self, T), Error> {
        let waiting = Arc::new(());
        let waiter = Arc::downgrade(&waiting);
        let mut turns = self.organization.queue.enter(move || waiter.strong_count() > 0).await;
        let (sender, receiver) = oneshot::channel();
        // A thread can't regain its priority, so this can't be one of the runtime's.
        let turn = move || {
            peat_gateway_host::priority::lower_this_thread();
            let deadline = turns.deadline();
            let formation = (&self.scope.org, &self.scope.app);
            let source = Source::in_turns(self.snapshot.reader(), formation, &mut turns);
            let result = source.map_err(Error::from).and_then(|mut source| {
                source.omit_erased(self.erased.clone());
                work(&mut source, deadline)
            });
            drop(sender.send(result.map(|value| (self, value))));
        };
        std::thread::Builder::new()
            .name("query".to_owned())
            .spawn(turn)
            .map_err(Error::internal)?;
        receiver.await.map_err(|_| Error::internal("a query panicked"))?
    }
}
