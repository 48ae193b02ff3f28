//! The reads and commands through which delivery accesses the cluster.
//!
//! Reads see this node's applied state, which is sufficient: each worker tracks its own position, and a
//! command based on a stale view is rejected by the fence or ignored by `apply`.

mod replicated;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use peat_gateway_api_types::DeviceRecord;
use peat_gateway_cluster::Changes;
use peat_gateway_documents::SinkCache;
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_keys::KeyError;
use peat_gateway_state::command::{
    CoverageUpdate, CursorAdvance, DeadLetterReport, ENVELOPE_BYTES_MAX, SinkUpdate,
};
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, OrgId, SinkId};
use peat_gateway_state::query::{self, JournaledEvent, clock_gaps, cursor_lag};
use peat_gateway_state::record::{
    Coverage, Cursor, DeadLetter, Decoding, Formation, JournalEvent, Relocation, Sink, SinkHistory,
    Uptime,
};
use peat_gateway_state::{ReadError, Reader, Rejection};
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio::time::Instant;
use zeroize::Zeroizing;

pub(crate) use self::replicated::{ReplicatedJournal, decrypt_credentials};

use crate::sinks::Members;

/// Maximum number of events per journal read. The next read continues after them.
pub(crate) const READ_EVENTS_MAX: usize = 1000;
/// Maximum bytes of events per journal read. A single larger event is still returned.
pub(crate) const READ_BYTES_MAX: usize = 4 << 20;
/// Percentage of an organization's journal quota up to which delivered rows are kept for the retention
/// period. Above it they are trimmed early, because they count toward the quota and would throttle the mesh.
pub(crate) const RETENTION_PERCENT_MAX: u64 = 80;

/// The range of sequences in an organization's journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JournalExtent {
    /// The organization that the journal belongs to.
    pub(crate) org_id: OrgId,
    /// The newest sequence.
    pub(crate) last: u64,
    /// The newest sequence that was trimmed.
    pub(crate) trimmed: u64,
    /// Whether the journal is so close to the organization's quota that rows must be trimmed early.
    pub(crate) nearly_full: bool,
}

/// Why a command proposed by delivery failed.
#[derive(Debug, Error)]
pub(crate) enum WorkError {
    /// This node is no longer the leader, so further proposals have no effect.
    #[error("this leader's epoch has ended")]
    Fenced,
    /// The command may succeed later, and is safe to retry.
    #[error("could not commit: {0}")]
    Retryable(String),
    /// The state machine rejected the command, and would also reject a retry.
    #[error("the command was rejected: {}", .0.detail)]
    Rejected(Rejection),
}

/// Why a sink's credentials could not be loaded.
#[derive(Debug, Error)]
pub(crate) enum CredentialsError {
    /// The replicated state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The cluster has no settings yet.
    #[error("the cluster is not initialized")]
    NotInitialized,
    /// The credentials could not be decrypted.
    #[error(transparent)]
    Decrypt(#[from] KeyError),
}

/// Why a read on a blocking thread failed.
#[derive(Debug, Error)]
pub(crate) enum BlockingReadError {
    /// The replicated state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The read panicked, or the runtime is shutting down.
    #[error(transparent)]
    Task(#[from] JoinError),
}

/// Starts a read on a blocking thread, because the store may block on disk I/O.
pub(crate) fn read_blocking<J: Journal, T: Send + 'static>(
    journal: &Arc<J>,
    read: impl FnOnce(&J) -> Result<T, ReadError> + Send + 'static,
) -> BoxFuture<'static, Result<T, BlockingReadError>> {
    let journal = Arc::clone(journal);
    let task = spawn_blocking(move || read(&journal));
    Box::pin(async move { Ok(task.await??) })
}

/// Events to be dead-lettered that aren't in the journal, keyed by sequence.
pub(crate) type UnjournaledEvents = BTreeMap<u64, Arc<JournalEvent>>;

/// Why devices could not be listed.
pub type InventoryError = Box<dyn std::error::Error + Send + Sync>;

/// Lists devices according to this node's state. The service layer implements it.
pub trait Inventory: Send + Sync {
    /// Returns a formation's devices, including those that have not enrolled.
    fn devices(
        &self,
        formation: Formation,
    ) -> BoxFuture<'_, Result<Vec<DeviceRecord>, InventoryError>>;
}

/// The reads and commands that delivery needs from the cluster. Tests use an in-memory implementation.
pub(crate) trait Journal: Send + Sync + 'static {
    /// Returns the leader epoch that delivery runs under.
    fn epoch(&self) -> Epoch;

    /// Subscribes to the counters that advance when log entries are applied.
    fn changes(&self) -> watch::Receiver<Changes>;

    /// Returns the enabled sinks of all organizations, including those that are moving.
    fn enabled_sinks(&self) -> Result<Vec<Sink>, ReadError>;

    /// Returns the moves of all organizations.
    fn moves(&self) -> Result<Vec<Relocation>, ReadError>;

    /// Records that an organization that is moving has no worker anymore.
    fn confirm_stop(
        &self,
        stopping: &Relocation,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Returns an organization's sinks, each with the sequence after which it needs the journal.
    fn sink_positions(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError>;

    /// Returns a function that lists the cluster's members, if the journal has a cluster.
    fn members(&self) -> Option<Arc<dyn Fn() -> Members + Send + Sync>> {
        None
    }

    /// Returns the source of devices, if the journal has a cluster.
    fn inventory(&self) -> Option<Arc<dyn Inventory>> {
        None
    }

    /// Whether a voter's disk is so short of space that writes will soon be rejected.
    fn needs_space(&self) -> bool {
        false
    }

    /// Returns a view of the current state, for reading documents.
    fn view(&self) -> Box<dyn Reader + Send>;

    /// Returns the cache of the documents that sinks read after each change.
    fn sink_cache(&self) -> Arc<SinkCache> {
        Arc::default()
    }

    /// Returns a sink's committed cursor, or the default if it has none.
    fn cursor(&self, org: &OrgId, sink: &SinkId) -> Result<Cursor, ReadError>;

    /// Returns events after sequence `after`, in order and within the read limits. Empty if there are no more.
    fn events(&self, org: &OrgId, after: u64) -> Result<Vec<JournaledEvent>, ReadError>;

    /// Returns the extent of one organization's journal.
    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError>;

    /// Returns the newest sequence of an organization's journal. Reads only one row, which every append rewrites, so it
    /// needs no blocking thread.
    fn last_sequence(&self, org: &OrgId) -> Result<u64, ReadError>;

    /// Returns the number of events that a cursor hasn't acknowledged, as a sink's status counts them.
    fn lag(&self, org: &OrgId, cursor: &Cursor) -> Result<u64, ReadError> {
        cursor_lag(self.view().as_ref(), org, cursor)
    }

    /// Returns the extents of all non-empty journals. Organizations with empty journals add no cost.
    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError>;

    /// Returns the retention period for delivered rows, in ms.
    fn retention_ms(&self) -> Result<u64, ReadError>;

    /// Returns the budget that undelivered events are charged to, if there is one.
    fn memory(&self) -> Option<&dyn peat_gateway_host::delivery_memory::DeliveryMemory> {
        None
    }

    /// Returns the mean size of the journal's events, for the memory budget; `None` if none follows sequence `after`.
    fn mean_event_bytes(&self, _org: &OrgId, _after: u64) -> Result<Option<u64>, ReadError> {
        Ok(None)
    }

    /// Returns the cluster's time in Unix ms.
    fn clock(&self) -> Result<u64, ReadError> {
        Ok(query::clock(&*self.view())?.now)
    }

    /// Returns the periods in which the cluster wasn't running.
    fn clock_gaps(&self) -> Result<Uptime, ReadError> {
        clock_gaps(&*self.view())
    }

    /// Whether the clock has jumped, so that the age of a failure can't be trusted.
    fn has_clock_jumped(&self) -> bool;

    /// Returns the cluster version.
    fn version(&self) -> u16;

    /// Returns an organization's [lineage](super::sinks::OpenContext::lineage).
    fn lineage(&self, org: &OrgId) -> Result<String, ReadError>;

    /// Returns a sink's recent attempts, repairs and warnings.
    fn history(&self, org: &OrgId, sink: &SinkId) -> Result<SinkHistory, ReadError>;

    /// Returns a sink's dead letters, oldest first.
    fn dead_letters(&self, org: &OrgId, sink: &SinkId) -> Result<Vec<DeadLetter>, ReadError>;

    /// Returns a dead letter's event, or `None` if the dead letter no longer exists.
    fn dead_letter_event(
        &self,
        org: &OrgId,
        sink: &SinkId,
        sequence: u64,
    ) -> Result<Option<JournaledEvent>, ReadError>;

    /// Records new dead letters and the results of redrives.
    fn update_dead_letters(
        &self,
        sink: &Sink,
        report: DeadLetterReport,
        unjournaled: UnjournaledEvents,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Records a report about a sink's delivery, unless the sink has changed since.
    fn report(
        &self,
        sink: &Sink,
        update: SinkUpdate,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Returns when to commit cursors, so that they share a Raft round with the observer's events.
    fn join_group_commit(&self) -> Instant;

    /// Moves cursors forward.
    fn commit(
        &self,
        advances: Vec<CursorAdvance>,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Deletes rows up to and including `through`.
    fn trim(&self, org: OrgId, through: u64) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Decrypts a sink's credentials (JSON), or returns `None` if it has none.
    fn credentials(
        &self,
        sink: &Sink,
    ) -> impl Future<Output = Result<Option<Zeroizing<Vec<u8>>>, CredentialsError>> + Send;

    /// Whether a sink is unchanged. If so, every event that was read before this call predates its next change.
    fn is_current(&self, sink: &Sink) -> Result<bool, ReadError> {
        let stored = query::sink(self.view().as_ref(), &sink.org_id, &sink.sink_id)?;
        Ok(stored.is_some_and(|stored| stored.revision == sink.revision))
    }

    /// Returns the sequence of a document's latest event, if the gateway has the document.
    fn latest_sequence(
        &self,
        org: &OrgId,
        app: &AppId,
        key: &DocumentKey,
    ) -> Result<Option<u64>, ReadError> {
        Ok(query::document(self.view().as_ref(), org, app, key)?.and_then(|head| head.sequence))
    }

    /// Returns a document as a snapshot, or as a tombstone if it is deleted.
    fn document(
        &self,
        org: &OrgId,
        app: &AppId,
        key: &DocumentKey,
    ) -> Result<Option<JournaledEvent>, ReadError> {
        crate::snapshot::document(self.view().as_ref(), org, app, key)
    }

    /// Whether a sink was created before the cluster had version 9.
    fn predates_version_9(&self, sink: &Sink) -> Result<bool, ReadError> {
        Ok(sink.created_at < query::bound_ids_from(self.view().as_ref())?)
    }

    /// Returns the record of what a sink lacks; `None` in a journal that has no replicated state.
    fn coverage(&self, sink: &Sink) -> Result<Option<Coverage>, ReadError>;

    /// Updates that record, unless the sink has changed since.
    fn report_coverage(
        &self,
        sink: &Sink,
        update: CoverageUpdate,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Returns which encoded content a sink receives as JSON.
    fn decoding(&self, sink: &Sink) -> Result<Decoding, ReadError> {
        query::sink_decoding(self.view().as_ref(), &sink.org_id, &sink.sink_id)
    }

    /// Decrypts a formation's application key; `None` if it has none.
    fn application_key(
        &self,
        org: &OrgId,
        app: &AppId,
    ) -> impl Future<Output = Result<Option<Zeroizing<Vec<u8>>>, CredentialsError>> + Send;
}

/// Whether a journal is so close to its quota that delivered events must be trimmed before their
/// retention ends.
pub(crate) fn is_nearly_full(bytes: u64, quota: u64) -> bool {
    // With a small quota, the next row may not fit in the last 20%, so the threshold would never be reached.
    let row_bytes = (ENVELOPE_BYTES_MAX as u64).min(quota / 2);
    bytes >= (quota / 100 * RETENTION_PERCENT_MAX).min(quota - row_bytes)
}
