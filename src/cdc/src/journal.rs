//! Delivery's interface to the cluster: its reads and its few commands.
//!
//! Reads see what this node has applied. That is enough: the worker's position is its own, and a
//! command that was decided on an old view is refused by the fence or dropped by `apply`.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use peat_gateway_cluster::{Changes, ProposeError};
use peat_gateway_keys::{Binding, SecretKind};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{
    CommitCursors, CursorAdvance, DELIVERY_FROM, ENVELOPE_BYTES_MAX, IDENTITY_FROM, LetterReport,
    PART_BYTES_MAX, ReportSink, SettleLetters, SinkNews, StagePart, StagedLetter, TrimJournal,
};
use peat_gateway_state::ids::{Epoch, Hash32, OrgId, SinkId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{self, JournalledEvent};
use peat_gateway_state::record::{Cursor, DeadLetter, JournalEvent, JournalRow, Sink};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, Refusal, RefusalKind, codec};
use sha2::{Digest, Sha256};
use thiserror::Error;
use tokio::sync::watch;
use zeroize::Zeroizing;

/// Most events that one read of the journal returns; the next read goes on behind them.
pub(crate) const READ_EVENTS_MAX: usize = 1000;
/// Most bytes of events that one read of the journal returns; one event always comes.
pub(crate) const READ_BYTES_MAX: usize = 4 << 20;
/// Percent of an organisation's journal quota up to which delivered rows are kept for the retention. Beyond,
/// they are trimmed: otherwise the quota, which counts them, would hold back the mesh for their sake.
pub(crate) const RETENTION_PERCENT_MAX: u64 = 80;

/// The range of sequences that an organisation's journal holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JournalExtent {
    /// The organisation that the journal belongs to.
    pub(crate) org_id: OrgId,
    /// The newest sequence.
    pub(crate) last: u64,
    /// The newest sequence that was trimmed.
    pub(crate) trimmed: u64,
    /// Whether its rows take so much of the organisation's quota that the retention must give way.
    pub(crate) nearly_full: bool,
}

/// Why a command proposed by delivery failed.
#[derive(Debug, Error)]
pub(crate) enum WorkError {
    /// This node is no longer the leader, so further proposals have no effect.
    #[error("this leader's epoch is over")]
    Over,
    /// The command may succeed later, and is safe to repeat.
    #[error("could not commit: {0}")]
    Later(String),
    /// The state refuses the command, and would refuse a repetition too.
    #[error("the state refused it: {}", .0.detail)]
    Refused(Refusal),
}

/// Events that are to become dead letters and that the journal doesn't hold, by sequence.
pub(crate) type Unjournalled = BTreeMap<u64, Arc<JournalEvent>>;

/// The reads and commands that delivery needs from the cluster. Tests use an implementation in
/// memory.
pub(crate) trait Journal: Send + Sync + 'static {
    /// The epoch that this delivery runs under.
    fn epoch(&self) -> Epoch;

    /// Subscribes to the counters that move when entries are applied.
    fn changes(&self) -> watch::Receiver<Changes>;

    /// All enabled sinks of all organisations.
    fn enabled_sinks(&self) -> Result<Vec<Sink>, ReadError>;

    /// The enabled sinks of an organisation, each with the sequence after which it needs the journal.
    fn holders(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError>;

    /// Returns a view of the current state, for reading documents.
    fn view(&self) -> Box<dyn Reader + Send>;

    /// The committed cursor of a sink; the default where it has none.
    fn cursor(&self, org: &OrgId, sink: &SinkId) -> Result<Cursor, ReadError>;

    /// Events above sequence `after`, in order, within the read limits; empty at the end.
    fn events(&self, org: &OrgId, after: u64) -> Result<Vec<JournalledEvent>, ReadError>;

    /// Returns the extent of one organisation's journal. Reads a single row.
    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError>;

    /// The journals that hold rows. Costs nothing for organisations without any.
    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError>;

    /// How long delivered rows are kept, in ms.
    fn retention_ms(&self) -> Result<u64, ReadError>;

    /// Whether events that a sink refuses may become dead letters: not before an upgrade from a release without them is
    /// finished.
    fn keeps_letters(&self) -> Result<bool, ReadError>;

    /// A sink's dead letters, oldest first.
    fn letters(&self, org: &OrgId, sink: &SinkId) -> Result<Vec<DeadLetter>, ReadError>;

    /// The event of a dead letter; `None` where the letter is gone.
    fn letter_event(
        &self,
        org: &OrgId,
        sink: &SinkId,
        sequence: u64,
    ) -> Result<Option<JournalledEvent>, ReadError>;

    /// Records new dead letters and the results of redrives.
    fn settle(
        &self,
        sink: &Sink,
        report: LetterReport,
        unjournalled: Unjournalled,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Records a report about a sink's delivery, unless the sink has changed since.
    fn report(
        &self,
        sink: &Sink,
        news: SinkNews,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Moves cursors forward.
    fn commit(
        &self,
        advances: Vec<CursorAdvance>,
    ) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Drops rows up to `through`.
    fn trim(&self, org: OrgId, through: u64) -> impl Future<Output = Result<(), WorkError>> + Send;

    /// Opens a sink's credentials (JSON); `None` where it has none. The error is for people.
    fn credentials(
        &self,
        sink: &Sink,
    ) -> impl Future<Output = Result<Option<Zeroizing<Vec<u8>>>, String>> + Send;
}

/// The journal as the cluster replicates it.
pub(crate) struct ReplicatedJournal {
    work: LeaderWork,
}

impl ReplicatedJournal {
    /// Wraps leader work; every command carries its fence.
    pub(crate) fn new(work: LeaderWork) -> Self {
        Self { work }
    }

    /// Brings an event into the state in parts: a whole document may be larger than a command.
    async fn stage(
        &self,
        org: &OrgId,
        sequence: u64,
        event: &JournalEvent,
    ) -> Result<StagedLetter, WorkError> {
        let row = codec::encode(&JournalRow::of(sequence, event.clone()));
        let id = Hash32(Sha256::digest(&row).into());
        let mut staged = StagedLetter {
            app_id: event.app_id.clone(),
            document: event.document.clone(),
            id,
            parts: 0,
        };
        for bytes in row.chunks(PART_BYTES_MAX).map(<[u8]>::to_vec) {
            let StagedLetter { app_id, document, id, parts: part } = staged.clone();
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
                Outcome::Refused(refusal) if refusal.kind == RefusalKind::Fenced => {
                    Err(WorkError::Over)
                }
                Outcome::Refused(refusal) => Err(WorkError::Refused(refusal)),
                _ => Ok(()),
            },
            Err(ProposeError::NotLeader) => Err(WorkError::Over),
            Err(error) => Err(WorkError::Later(error.to_string())),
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

    fn holders(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError> {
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

    fn events(&self, org: &OrgId, after: u64) -> Result<Vec<JournalledEvent>, ReadError> {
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
        // Before the cluster is initialised there is nothing to trim: keep everything.
        let settings = query::settings(&self.work.handle.local_view())?;
        Ok(settings.map_or(u64::MAX, |settings| settings.journal_retention_ms))
    }

    fn keeps_letters(&self) -> Result<bool, ReadError> {
        let settings = query::settings(&self.work.handle.local_view())?;
        Ok(settings.is_some_and(|settings| settings.version >= DELIVERY_FROM))
    }

    fn letters(&self, org: &OrgId, sink: &SinkId) -> Result<Vec<DeadLetter>, ReadError> {
        query::letters(&self.work.handle.local_view(), org, sink, None, usize::MAX)
    }

    fn letter_event(
        &self,
        org: &OrgId,
        sink: &SinkId,
        sequence: u64,
    ) -> Result<Option<JournalledEvent>, ReadError> {
        query::letter_event(&self.work.handle.local_view(), org, sink, sequence)
    }

    async fn settle(
        &self,
        sink: &Sink,
        mut report: LetterReport,
        unjournalled: Unjournalled,
    ) -> Result<(), WorkError> {
        if self.work.handle.cluster_version() < IDENTITY_FROM {
            report.drop_answer_headers();
        }
        for refused in &mut report.set_aside {
            let Some(event) = unjournalled.get(&refused.sequence) else { continue };
            refused.staged = match self.stage(&sink.org_id, refused.sequence, event).await {
                // The document went with its formation, so nothing is left to deliver.
                Err(WorkError::Refused(refusal)) if refusal.code == code::FORMATION_NOT_FOUND => {
                    None
                }
                staged => Some(staged?),
            };
        }
        let fence = self.work.fence;
        let (org_id, sink_id) = (sink.org_id.clone(), sink.sink_id.clone());
        let command = SettleLetters { fence, org_id, sink_id, report };
        self.propose(Command::SettleLetters(command)).await
    }

    async fn report(&self, sink: &Sink, news: SinkNews) -> Result<(), WorkError> {
        if !matches!(self.keeps_letters(), Ok(true)) {
            return Err(WorkError::Later("the cluster's upgrade isn't finished".to_owned()));
        }
        let (org_id, sink_id) = (sink.org_id.clone(), sink.sink_id.clone());
        let command =
            ReportSink { fence: self.work.fence, org_id, sink_id, revision: sink.revision, news };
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

    async fn credentials(&self, sink: &Sink) -> Result<Option<Zeroizing<Vec<u8>>>, String> {
        let (sealed, settings) = {
            let view = self.work.handle.local_view();
            let sealed = query::sink_credentials(&view, &sink.org_id, &sink.sink_id)
                .map_err(|error| error.to_string())?;
            (sealed, query::settings(&view).map_err(|error| error.to_string())?)
        };
        let Some(sealed) = sealed else {
            return Ok(None);
        };
        let settings = settings.ok_or("the cluster is not initialised")?;
        let binding = Binding {
            seal_domain: settings.seal_domain,
            org: sink.org_id.as_str(),
            kind: SecretKind::SinkCredentials,
            record: sink.sink_id.as_str(),
            version: sealed.record_version,
        };
        let opened = self.work.keyring.open(&binding, &sealed.envelope).await;
        opened.map(Some).map_err(|error| error.to_string())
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
    // The last fifth of a small quota may be too small for the next row, and would never be reached.
    let row_bytes = (ENVELOPE_BYTES_MAX as u64).min(quota / 2);
    bytes >= (quota / 100 * RETENTION_PERCENT_MAX).min(quota - row_bytes)
}
