//! The reads and commands through which delivery accesses the cluster.
//!
//! Reads see this node's applied state, which is sufficient: each worker tracks its own position, and a
//! command based on a stale view is rejected by the fence or ignored by `apply`.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use peat_gateway_cluster::{Changes, ProposeError};
use peat_gateway_keys::{Binding, KeyError, SecretKind};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{
    CommitCursors, CursorAdvance, DELIVERY_FROM, DeadLetterReport, ENVELOPE_BYTES_MAX,
    IDENTITY_FROM, PART_BYTES_MAX, REPAIR_FROM, ReportSink, SettleDeadLetters, SinkUpdate,
    StagePart, StagedDeadLetter, TrimJournal,
};
use peat_gateway_state::ids::{AppId, Epoch, Hash32, OrgId, SinkId};
use peat_gateway_state::keys;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{
    Cursor, DeadLetter, Decoding, JournalEvent, JournalRow, Sink, SinkHistory,
};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, Rejection, RejectionKind, codec};
use sha2::{Digest, Sha256};
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio::time::Instant;
use zeroize::Zeroizing;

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
    let task = tokio::task::spawn_blocking(move || read(&journal));
    Box::pin(async move { Ok(task.await??) })
}

/// Events to be dead-lettered that aren't in the journal, keyed by sequence.
pub(crate) type UnjournaledEvents = BTreeMap<u64, Arc<JournalEvent>>;

/// The reads and commands that delivery needs from the cluster. Tests use an in-memory implementation.
pub(crate) trait Journal: Send + Sync + 'static {
    /// Returns the leader epoch that delivery runs under.
    fn epoch(&self) -> Epoch;

    /// Subscribes to the counters that advance when log entries are applied.
    fn changes(&self) -> watch::Receiver<Changes>;

    /// Returns the enabled sinks of all organizations.
    fn enabled_sinks(&self) -> Result<Vec<Sink>, ReadError>;

    /// Returns an organization's enabled sinks, each with the sequence after which it needs the journal.
    fn sink_positions(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError>;

    /// Returns a view of the current state, for reading documents.
    fn view(&self) -> Box<dyn Reader + Send>;

    /// Returns a sink's committed cursor, or the default if it has none.
    fn cursor(&self, org: &OrgId, sink: &SinkId) -> Result<Cursor, ReadError>;

    /// Returns events after sequence `after`, in order and within the read limits. Empty if there are no more.
    fn events(&self, org: &OrgId, after: u64) -> Result<Vec<JournaledEvent>, ReadError>;

    /// Returns the extent of one organization's journal. Reads a single row.
    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError>;

    /// Returns the extents of all non-empty journals. Organizations with empty journals add no cost.
    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError>;

    /// Returns the retention period for delivered rows, in ms.
    fn retention_ms(&self) -> Result<u64, ReadError>;

    /// Whether failed events can be dead-lettered. This is `false` until an upgrade from a release without
    /// dead letters is finished.
    fn supports_dead_letters(&self) -> Result<bool, ReadError>;

    /// Whether sinks can have checkpoints and warnings, and be repaired.
    fn supports_repairs(&self) -> bool;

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

/// The journal implementation backed by the replicated state.
pub(crate) struct ReplicatedJournal {
    work: LeaderWork,
}

impl ReplicatedJournal {
    /// Creates a journal for this leader. Every command carries the leader's fence.
    pub(crate) fn new(work: LeaderWork) -> Self {
        Self { work }
    }

    /// Stages an event in the replicated state in parts, because a document can exceed the command size limit.
    async fn stage(
        &self,
        org: &OrgId,
        sequence: u64,
        event: &JournalEvent,
    ) -> Result<StagedDeadLetter, WorkError> {
        let row = codec::encode(&JournalRow::of(sequence, event.clone()));
        let id = Hash32(Sha256::digest(&row).into());
        let mut staged = StagedDeadLetter {
            app_id: event.app_id.clone(),
            document: event.document.clone(),
            id,
            parts: 0,
        };
        for bytes in row.chunks(PART_BYTES_MAX).map(<[u8]>::to_vec) {
            let StagedDeadLetter { app_id, document, id, parts: part } = staged.clone();
            let part = StagePart {
                fence: self.work.fence,
                org_id: org.clone(),
                app_id,
                document,
                id,
                part,
                bytes,
            };
            self.propose(Command::StagePart(part)).await?;
            staged.parts += 1;
        }
        Ok(staged)
    }

    async fn propose(&self, command: Command) -> Result<(), WorkError> {
        match self.work.propose(command).await {
            Ok(committed) => match committed.outcome {
                Outcome::Refused(rejection) if rejection.kind == RejectionKind::Fenced => {
                    Err(WorkError::Fenced)
                }
                Outcome::Refused(rejection) => Err(WorkError::Rejected(rejection)),
                _ => Ok(()),
            },
            Err(ProposeError::NotLeader) => Err(WorkError::Fenced),
            Err(error) => Err(WorkError::Retryable(error.to_string())),
        }
    }
}

impl Journal for ReplicatedJournal {
    fn epoch(&self) -> Epoch {
        self.work.fence.epoch.unwrap_or_default()
    }

    fn changes(&self) -> watch::Receiver<Changes> {
        self.work.handle.changes()
    }

    fn enabled_sinks(&self) -> Result<Vec<Sink>, ReadError> {
        let sinks = query::all_sinks(&self.work.handle.local_view())?;
        Ok(sinks.into_iter().filter(|sink| sink.enabled).collect())
    }

    fn sink_positions(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError> {
        let view = self.work.handle.local_view();
        let enabled =
            query::sinks(&view, org, None, usize::MAX)?.into_iter().filter(|sink| sink.enabled);
        let position = |sink: Sink| {
            let cursor = query::cursor(&view, org, &sink.sink_id)?.unwrap_or_default();
            Ok((sink, cursor.needs_journal_after()))
        };
        enabled.map(position).collect()
    }

    fn view(&self) -> Box<dyn Reader + Send> {
        Box::new(self.work.handle.local_view())
    }

    fn cursor(&self, org: &OrgId, sink: &SinkId) -> Result<Cursor, ReadError> {
        let view = self.work.handle.local_view();
        Ok(query::cursor(&view, org, sink)?.unwrap_or_default())
    }

    fn events(&self, org: &OrgId, after: u64) -> Result<Vec<JournaledEvent>, ReadError> {
        let view = self.work.handle.local_view();
        query::journal_events(&view, org, after, READ_EVENTS_MAX, READ_BYTES_MAX)
    }

    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError> {
        extent(&self.work.handle.local_view(), org)
    }

    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError> {
        let view = self.work.handle.local_view();
        let with_rows = query::journal_organizations(&view)?;
        with_rows.iter().map(|org| extent(&view, org)).collect()
    }

    fn retention_ms(&self) -> Result<u64, ReadError> {
        // Before the cluster is initialized there is nothing to trim, so keep everything.
        let settings = query::settings(&self.work.handle.local_view())?;
        Ok(settings.map_or(u64::MAX, |settings| settings.journal_retention_ms))
    }

    fn supports_dead_letters(&self) -> Result<bool, ReadError> {
        let settings = query::settings(&self.work.handle.local_view())?;
        Ok(settings.is_some_and(|settings| settings.version >= DELIVERY_FROM))
    }

    fn join_group_commit(&self) -> Instant {
        self.work.handle.join_group_commit()
    }

    fn supports_repairs(&self) -> bool {
        self.work.handle.cluster_version() >= REPAIR_FROM
    }

    fn lineage(&self, org: &OrgId) -> Result<String, ReadError> {
        let view = self.work.handle.local_view();
        let cluster = query::settings(&view)?.map(|settings| settings.cluster_id);
        let created_at = query::organization(&view, org)?.map(|found| found.created_at);
        Ok(format!("{}-{}", hex::encode(cluster.unwrap_or_default()), created_at.unwrap_or(0)))
    }

    fn history(&self, org: &OrgId, sink: &SinkId) -> Result<SinkHistory, ReadError> {
        query::sink_history(&self.work.handle.local_view(), org, sink)
    }

    fn dead_letters(&self, org: &OrgId, sink: &SinkId) -> Result<Vec<DeadLetter>, ReadError> {
        query::dead_letters(&self.work.handle.local_view(), org, sink, None, usize::MAX)
    }

    fn dead_letter_event(
        &self,
        org: &OrgId,
        sink: &SinkId,
        sequence: u64,
    ) -> Result<Option<JournaledEvent>, ReadError> {
        query::dead_letter_event(&self.work.handle.local_view(), org, sink, sequence)
    }

    async fn update_dead_letters(
        &self,
        sink: &Sink,
        mut report: DeadLetterReport,
        unjournaled: UnjournaledEvents,
    ) -> Result<(), WorkError> {
        if self.work.handle.cluster_version() < IDENTITY_FROM {
            report.drop_response_headers();
        }
        for entry in &mut report.set_aside {
            let Some(event) = unjournaled.get(&entry.sequence) else { continue };
            entry.staged = match self.stage(&sink.org_id, entry.sequence, event).await {
                // The document was deleted with its formation, so there is nothing left to deliver.
                Err(WorkError::Rejected(rejection))
                    if rejection.code == code::FORMATION_NOT_FOUND =>
                {
                    None
                }
                staged => Some(staged?),
            };
        }
        let fence = self.work.fence;
        let (org_id, sink_id) = (sink.org_id.clone(), sink.sink_id.clone());
        let command = SettleDeadLetters { fence, org_id, sink_id, report };
        self.propose(Command::SettleLetters(command)).await
    }

    async fn report(&self, sink: &Sink, update: SinkUpdate) -> Result<(), WorkError> {
        if !matches!(self.supports_dead_letters(), Ok(true)) {
            return Err(WorkError::Retryable("the cluster upgrade is not finished".to_owned()));
        }
        let (org_id, sink_id) = (sink.org_id.clone(), sink.sink_id.clone());
        let command = ReportSink {
            fence: self.work.fence,
            org_id,
            sink_id,
            revision: sink.revision,
            news: update,
        };
        self.propose(Command::ReportSink(command)).await
    }

    async fn commit(&self, advances: Vec<CursorAdvance>) -> Result<(), WorkError> {
        let fence = self.work.fence;
        self.propose(Command::CommitCursors(CommitCursors { fence, advances })).await
    }

    async fn trim(&self, org_id: OrgId, through: u64) -> Result<(), WorkError> {
        let fence = self.work.fence;
        self.propose(Command::TrimJournal(TrimJournal { fence, org_id, through })).await
    }

    async fn credentials(
        &self,
        sink: &Sink,
    ) -> Result<Option<Zeroizing<Vec<u8>>>, CredentialsError> {
        let (encrypted, settings) = {
            let view = self.work.handle.local_view();
            let encrypted = query::sink_credentials(&view, &sink.org_id, &sink.sink_id)?;
            (encrypted, query::settings(&view)?)
        };
        let Some(encrypted) = encrypted else {
            return Ok(None);
        };
        let settings = settings.ok_or(CredentialsError::NotInitialized)?;
        let binding = Binding {
            seal_domain: settings.seal_domain,
            org: sink.org_id.as_str(),
            kind: SecretKind::SinkCredentials,
            record: sink.sink_id.as_str(),
            version: encrypted.record_version,
        };
        Ok(Some(self.work.keyring.open(&binding, &encrypted.envelope).await?))
    }

    async fn application_key(
        &self,
        org: &OrgId,
        app: &AppId,
    ) -> Result<Option<Zeroizing<Vec<u8>>>, CredentialsError> {
        let (encrypted, settings) = {
            let view = self.work.handle.local_view();
            (query::application_key(&view, org, app)?, query::settings(&view)?)
        };
        let Some(encrypted) = encrypted else { return Ok(None) };
        let (seal_domain, record) = (
            settings.ok_or(CredentialsError::NotInitialized)?.seal_domain,
            keys::application_key_record(app),
        );
        let binding = Binding {
            seal_domain,
            org: org.as_str(),
            kind: SecretKind::Genesis,
            record: &record,
            version: encrypted.record_version,
        };
        Ok(Some(self.work.keyring.open(&binding, &encrypted.envelope).await?))
    }
}

fn extent(reader: &dyn Reader, org: &OrgId) -> Result<JournalExtent, ReadError> {
    let bounds = query::journal_bounds(reader, org)?;
    let quota = query::organization(reader, org)?.map(|found| found.quotas.max_journal_bytes);
    Ok(JournalExtent {
        org_id: org.clone(),
        last: bounds.last,
        trimmed: bounds.trimmed,
        nearly_full: quota.is_some_and(|quota| is_nearly_full(bounds.bytes, quota)),
    })
}

/// Whether a journal is so close to its quota that delivered events must be trimmed before their
/// retention ends.
pub(crate) fn is_nearly_full(bytes: u64, quota: u64) -> bool {
    // With a small quota, the next row may not fit in the last 20%, so the threshold would never be reached.
    let row_bytes = (ENVELOPE_BYTES_MAX as u64).min(quota / 2);
    bytes >= (quota / 100 * RETENTION_PERCENT_MAX).min(quota - row_bytes)
}
