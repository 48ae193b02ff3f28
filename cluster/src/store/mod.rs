//! The RocksDB layout, group commit, recovery and snapshots.
//!
//! ```text
//!   openraft ──append, vote, truncate, purge──► LogStore ────► segments ◄──┬─ flusher thread: one sync for all
//!            ──entries────────────────────────► LogReader ◄──┘             └─ pending writes, callbacks
//!            ──committed entries──────────────► Machine ─────► RocksDB: memory, then SST files
//!                                                  │ after each batch
//!   handle   ◄──View, Changes──────────────────────┘
//! ```
//!
//! The log holds the entries and the vote, and both are acknowledged only after a sync. Applied
//! rows aren't synced: a crash leaves the state as of an earlier entry, and later entries are
//! applied again.
//!
//! * [`Store`]: opens a data directory and provides handles for the log, the state machine and snapshots.
//! * [`View`]: the state at one applied index.
//! * `core`: state shared by all components. `applier`, `persist`, `snapshot_work`: per-component state. Each
//!   handle holds the core and only the component state that it uses.
//! * `layout`, `directory`, `synced`: the on-disk format.
//! * `space`, `reclaim`, `stall`: free disk space and sync latency. `checkpoints`, `scrub`, `scrub_disk`, `quarantine`:
//!   detecting corruption and taking the directory out of service. `remains`: what a corrupt one still reveals.
//! * `flusher`: group commit. `log`, `reader`, `cache`, `log_files`, `segments`: the log. `machine`, `rows`:
//!   apply. `persist`: flushing rows so that the log can be purged.
//! * `flush_stagger`, `compaction_pace`: keeping background work from delaying changes.
//! * `snapshot`: send, receive, install. `restore`: building a new cluster's directory from an old state.

mod applier;
mod cache;
pub(crate) mod changes;
mod checkpoints;
mod compaction_pace;
mod core;
mod directory;
mod error;
mod flush_stagger;
mod flusher;
mod identity;
mod layout;
mod log;
mod log_files;
mod log_metadata;
mod log_size;
mod log_state;
mod machine;
mod manifest;
mod monitoring;
mod open;
mod page_cache;
mod peer_acks;
mod persist;
mod quarantine;
mod reader;
mod reclaim;
pub(crate) mod remains;
pub(crate) mod removed;
pub(crate) mod restore;
mod rows;
pub(crate) mod scrub;
mod scrub_disk;
mod segments;
mod snapshot;
mod snapshot_work;
pub(crate) mod space;
pub(crate) mod stall;
mod steps;
mod synced;
pub(crate) mod tap;
pub(crate) mod tap_changes;
#[cfg(test)]
pub(crate) mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, PoisonError};

use openraft::Membership;
use peat_gateway_state::ids::{Hash32, OrgId};
use prost::Message;
use rocksdb::WriteBatch;
use tokio::sync::watch;

use self::core::Core;
use crate::error::StartError;
use crate::raft::{Member, PersistedAck, StoredMembership};
use crate::wire::stored::stored_membership_to_stored;
use applier::Applier;
use changes::Changes;
use persist::Persistence;
use snapshot_work::SnapshotWork;
use steps::step;

pub(crate) use error::{OpenError, StoreError};
pub use flusher::StorageCounts;
pub(crate) use identity::NodeIdentity;
pub(crate) use log::LogStore;
pub(crate) use machine::Machine;
pub(crate) use monitoring::{LogIndexes, SizeMark};
pub use peat_gateway_host::open_files::sst_files_max;
pub(crate) use peer_acks::{LoadedPeerAcks, PeerAcksFile};
pub(crate) use snapshot::{IncomingSnapshot, OutgoingSnapshot, SnapshotData};
pub use view::View;

/// A node's storage. Cheap to clone. The database closes when the last view and the last reference to the
/// core are dropped. The per-component state holds no reference to the database.
#[derive(Clone)]
pub(crate) struct Store {
    core: Arc<Core>,
    applier: Arc<Applier>,
    persistence: Arc<Persistence>,
    snapshots: Arc<SnapshotWork>,
}

/// The result of [`Store::open`].
pub(crate) struct Opened {
    /// The handle through which the node reads and watches its storage.
    pub store: Store,
    /// Whether the directory was empty, in which case the node ID was just generated.
    pub was_new: bool,
}

impl Store {
    /// Opens and recovers a data directory, or creates a new directory.
    ///
    /// Blocks while the log is read, which takes a second or two at most.
    ///
    /// # Errors
    /// The directory is in use, contains unrelated files, was written by a newer version, is corrupt, or has
    /// lost synced records. `repair` adds the advice for corrupt data.
    pub(crate) fn open(data_dir: &Path) -> Result<Opened, OpenError> {
        let (core, was_new) = open::open(data_dir)?;
        let store = Self {
            core: Arc::new(core),
            applier: Arc::default(),
            persistence: Arc::new(Persistence::new()),
            snapshots: Arc::default(),
        };
        Ok(Opened { store, was_new })
    }

    /// Returns the node and the cluster that this directory belongs to.
    pub(crate) fn identity(&self) -> NodeIdentity {
        self.core.identity()
    }

    /// Permanently binds this directory to a cluster. Durable on return.
    ///
    /// # Errors
    /// The directory belongs to another cluster, or the disk failed.
    pub(crate) fn adopt(&self, cluster_id: [u8; 16]) -> Result<(), StoreError> {
        let mut identity = self.core.identity.lock().unwrap_or_else(PoisonError::into_inner);
        match identity.cluster_id {
            Some(own) if own == cluster_id => return Ok(()),
            Some(own) => {
                let own = hex::encode(own);
                let wanted = hex::encode(cluster_id);
                return Err(StoreError::OtherCluster { own, wanted });
            }
            None => {}
        }
        let adopted = NodeIdentity { cluster_id: Some(cluster_id), ..*identity };
        let mut batch = WriteBatch::default();
        let meta = self.core.database.column(layout::META)?;
        batch.put_cf(&meta, layout::key::IDENTITY, adopted.to_stored().encode_to_vec());
        self.core.check(self.core.database.write(batch, "write the identity"))?;
        step!(AdoptWritten);
        self.core.check(self.core.flusher.flush_blocking())?;
        step!(AdoptSynced);
        *identity = adopted;
        Ok(())
    }

    /// Marks this directory as belonging to a removed node, so that it is never opened again. Blocks.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) fn mark_removed(&self, reason: &str) -> io::Result<()> {
        self.core.directory.mark_removed(reason)
    }

    /// Returns the log's writer for openraft. Call this once: the log allows only one writer.
    pub(crate) fn log(&self) -> LogStore {
        LogStore::new(self.core.clone(), self.persistence.clone())
    }

    /// Returns the state machine for openraft. Call this once: the state allows only one writer.
    pub(crate) fn machine(&self) -> Machine {
        let Self { core, applier, persistence, snapshots } = self.clone();
        Machine::new(core, applier, persistence, snapshots)
    }

    /// Makes the snapshot builders finish immediately, and resolves when no builder holds the store.
    /// Call this after consensus has stopped, so that no new builder starts.
    pub(crate) async fn finish_snapshots(&self) {
        self.persistence.stopping.cancel();
        self.snapshots.builders.close();
        self.snapshots.builders.wait().await;
    }

    /// Returns the number of snapshots installed in this store.
    #[cfg(test)]
    pub(crate) fn generation(&self) -> u64 {
        self.view().position().generation
    }

    /// Delays loading the rows of incoming snapshots until the returned guard is dropped.
    #[cfg(test)]
    pub(crate) async fn hold_loading(&self) -> impl Sized + Send + use<> {
        self.snapshots.loading.clone().lock_owned().await
    }

    /// Makes `apply` wait until the returned guard is dropped.
    #[cfg(test)]
    pub(crate) fn hold_apply(&self) -> impl Sized + '_ {
        self.applier.rows.lock().unwrap()
    }

    /// The newest view of the state.
    pub(crate) fn view(&self) -> View {
        self.core.view()
    }

    /// Watches the kinds of applied changes. A change is announced only after new views show it.
    pub(crate) fn changes(&self) -> watch::Receiver<Changes> {
        self.core.changes.subscribe()
    }

    /// Watches the newest applied index, for callers that wait for a certain index.
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.core.applied.subscribe()
    }

    /// Returns this node's newest vote, including a vote that is still being written.
    pub(crate) fn latest_vote(&self) -> Option<crate::raft::Vote> {
        self.core.log().latest_vote
    }

    /// Returns this node's term and last entry, for comparison with the votes and acks that it sent earlier.
    pub(crate) fn persisted_ack(&self) -> PersistedAck {
        let log = self.core.log();
        // A vote that is still being written counts. That vote is set before a new leader truncates
        // the log, so a shorter log always comes with the higher term.
        let term = log.latest_vote.map_or(0, |vote| vote.leader_id.term);
        PersistedAck { term, acknowledged: log.last_id() }
    }

    /// Opens the file that records the other nodes' persisted votes and acks. Blocks.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) fn peer_acks(&self) -> Result<(PeerAcksFile, LoadedPeerAcks), StartError> {
        let directory = &self.core.directory;
        directory.check(PeerAcksFile::open(&directory.peer_acks()), "open its `promises` file")
    }

    /// Returns the applied index of the newest view. A reader may see that view before
    /// [`Self::applied`] announces it, and a later read must not get a lower index.
    pub(crate) fn applied_index(&self) -> u64 {
        self.core.newest.read().unwrap_or_else(PoisonError::into_inner).applied_index()
    }

    /// The hash of the newest view's state, and the applied index it belongs to.
    pub(crate) fn state_hash(&self) -> (u64, Hash32) {
        let view = self.core.view();
        (view.applied_index(), view.position().hash.digest())
    }

    /// Watches for a storage failure. Once a reason is set, the process must exit.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<String>> {
        self.core.failure.watch()
    }

    /// The index of the last entry, purged ones included; 0 for an empty log.
    pub(crate) fn last_log_index(&self) -> u64 {
        self.core.log().last_id().map_or(0, |id| id.index)
    }

    /// Returns the counts of syncs, appends and applied entries since the store was opened.
    pub(crate) fn counts(&self) -> StorageCounts {
        self.core.counters.read()
    }

    /// Writes the cluster's version to FORMAT, which an outdated build reads first, and then starts to write files that
    /// such a build couldn't read. Blocks until the write is durable.
    ///
    /// # Errors
    /// The disk failed. The version is still recorded in the state.
    pub(crate) fn mark_version(&self, version: u16) -> io::Result<()> {
        let Core { directory, columns, database, .. } = &*self.core;
        directory.mark_version(version)?;
        columns
            .upgrade(database, self.core.view().position().generation, version)
            .map_err(io::Error::other)
    }

    /// Returns the timings of the flusher's current work and of past syncs.
    pub(crate) fn syncs(&self) -> &stall::SyncWatch {
        &self.core.counters.syncs
    }

    /// The data directory's paths.
    pub(crate) fn directory(&self) -> &directory::Directory {
        &self.core.directory
    }

    /// Adds this node's addresses to the membership written by a restore, which contains only the node ID.
    ///
    /// Does nothing once the node has run, because the log defines the membership after its first entry.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) fn name_restored_member(&self, member: &Member) -> Result<(), StoreError> {
        let mut position = self.core.view().position().clone();
        let node_id = self.identity().node_id;
        let alone = position.membership.membership();
        let unnamed = alone.get_node(&node_id) == Some(&Member::default());
        if !unnamed || alone.nodes().count() != 1 || self.core.log().last_id() != position.applied {
            return Ok(());
        }
        let named = BTreeMap::from([(node_id, member.clone())]);
        let named = Membership::new(vec![BTreeSet::from([node_id])], named)
            .map_err(StoreError::decode("membership"))?;
        position.membership = StoredMembership::new(*position.membership.log_id(), named);
        let stored = stored_membership_to_stored(&position.membership).encode_to_vec();
        let mut batch = WriteBatch::default();
        batch.put_cf(&self.core.database.column(layout::META)?, layout::key::MEMBERSHIP, stored);
        self.core.check(self.core.database.write(batch, "name the only member"))?;
        self.core.check(self.core.flusher.flush_blocking())?;
        self.core.publish(position)
    }

    /// Writes a snapshot of a view into a stream, for a client that supports `version_max`. Blocks.
    ///
    /// # Errors
    /// The disk or `to` failed. The bytes written so far are a truncated snapshot.
    pub(crate) fn stream_snapshot(
        &self,
        view: &View,
        version_max: u16,
        to: &mut dyn Write,
    ) -> Result<(), StoreError> {
        snapshot::stream_for(&self.core, view, version_max, to)
    }

    /// Streams the snapshot that carries a stopped organization to a new cluster.
    ///
    /// # Errors
    /// Same as [`Store::stream_snapshot`].
    pub(crate) fn stream_organization(
        &self,
        view: &View,
        org: &OrgId,
        to: &mut dyn Write,
    ) -> Result<(), StoreError> {
        snapshot::stream_organization(&self.core, view, org, to)
    }
}
