//! Implements [`Journal`] with this node's state and the leader's proposals.

use peat_gateway_cluster::{Changes, Handle, ProposeError};
use peat_gateway_crypto::sha256;
use peat_gateway_documents::SinkCache;
use peat_gateway_host::delivery_memory::DeliveryMemory;
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{
    CommitCursors, ConfirmStop, CoverageUpdate, CursorAdvance, DeadLetterReport, PART_BYTES_MAX,
    ReportCoverage, ReportSink, SettleDeadLetters, SinkUpdate, StagePart, StagedDeadLetter,
    TrimJournal,
};
use peat_gateway_state::ids::{AppId, Epoch, Hash32, OrgId, SinkId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{
    Coverage, Cursor, DeadLetter, JournalEvent, JournalRow, Relocation, Sink, SinkHistory,
};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, RejectionKind, codec, keys};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::{
    CredentialsError, Inventory, Journal, JournalExtent, READ_BYTES_MAX, READ_EVENTS_MAX,
    UnjournaledEvents, WorkError, is_nearly_full,
};
use crate::sinks::Members;

/// Decrypts a sink's credentials, if it has any. Works on any node.
pub(crate) async fn decrypt_credentials(
    handle: &Handle,
    keyring: &Keyring,
    sink: &Sink,
) -> Result<Option<Zeroizing<Vec<u8>>>, CredentialsError> {
    let (encrypted, settings) = {
        let view = handle.local_view();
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
    Ok(Some(keyring.open(&binding, &encrypted.envelope).await?))
}

/// The journal implementation backed by the replicated state.
pub(crate) struct ReplicatedJournal {
    work: LeaderWork,
    memory: Arc<dyn DeliveryMemory>,
    inventory: Arc<dyn Inventory>,
    sink_cache: Arc<SinkCache>,
}

impl ReplicatedJournal {
    /// Creates a journal for this leader. Every command carries the leader's fence.
    pub(crate) fn new(
        work: LeaderWork,
        memory: Arc<dyn DeliveryMemory>,
        inventory: Arc<dyn Inventory>,
    ) -> Self {
        Self { work, memory, inventory, sink_cache: Arc::default() }
    }

    /// Stages an event in the replicated state in parts, because a document can exceed the command size limit.
    async fn stage(
        &self,
        org: &OrgId,
        sequence: u64,
        event: &JournalEvent,
    ) -> Result<StagedDeadLetter, WorkError> {
        let row = codec::encode(&JournalRow::of(sequence, event.clone()));
        let id = Hash32(sha256::digest(&row));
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
                Outcome::Rejected(rejection) if rejection.kind == RejectionKind::Fenced => {
                    Err(WorkError::Fenced)
                }
                Outcome::Rejected(rejection) => Err(WorkError::Rejected(rejection)),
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

    fn moves(&self) -> Result<Vec<Relocation>, ReadError> {
        query::relocations(&self.work.handle.local_view())
    }

    async fn confirm_stop(&self, stopping: &Relocation) -> Result<(), WorkError> {
        let command = ConfirmStop::new(self.work.fence, stopping.org_id.clone(), stopping.index);
        self.propose(Command::ConfirmStop(command)).await
    }

    fn sink_positions(&self, org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError> {
        let view = self.work.handle.local_view();
        let sinks = query::sinks(&view, org, None, usize::MAX)?;
        let position = |sink: Sink| {
            let cursor = query::cursor(&view, org, &sink.sink_id)?.unwrap_or_default();
            Ok((sink, cursor.needs_journal_after()))
        };
        sinks.into_iter().map(position).collect()
    }

    fn members(&self) -> Option<Arc<dyn Fn() -> Members + Send + Sync>> {
        let handle = self.work.handle.clone();
        Some(Arc::new(move || Members {
            cluster_id: handle.cluster_id().unwrap_or_default(),
            own: handle.node_id(),
            all: handle.named_members().into_iter().map(|(id, _)| id).collect(),
        }))
    }

    fn needs_space(&self) -> bool {
        self.work.handle.health().needs_space
    }

    fn sink_cache(&self) -> Arc<SinkCache> {
        Arc::clone(&self.sink_cache)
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
        // A scan that passes the last event loads the next organization's first block, which can take many MiB. Every
        // sink would do that whenever any journal grows.
        let left = query::journal_bounds(&view, org)?.last.saturating_sub(after);
        let events_max = usize::try_from(left).unwrap_or(usize::MAX).min(READ_EVENTS_MAX);
        query::journal_events(&view, org, after, events_max, READ_BYTES_MAX)
    }

    fn mean_event_bytes(&self, org: &OrgId, after: u64) -> Result<Option<u64>, ReadError> {
        let bounds = query::journal_bounds(&self.work.handle.local_view(), org)?;
        let events = bounds.last.saturating_sub(bounds.trimmed);
        Ok(bounds.bytes.checked_div(events).filter(|_| after < bounds.last))
    }

    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError> {
        extent(&self.work.handle.local_view(), org)
    }

    fn last_sequence(&self, org: &OrgId) -> Result<u64, ReadError> {
        Ok(query::journal_bounds(&self.work.handle.local_view(), org)?.last)
    }

    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError> {
        let view = self.work.handle.local_view();
        let with_rows = query::journal_organizations(&view)?;
        with_rows.iter().map(|org| extent(&view, org)).collect()
    }

    fn retention_ms(&self) -> Result<u64, ReadError> {
        // Before the cluster is initialized there is nothing to trim, so keep everything.
        let settings = query::settings(&self.work.handle.local_view())?;
        Ok(match settings.map_or(u64::MAX, |settings| settings.journal_retention_ms) {
            0 => 0,
            retention_ms => retention_ms.saturating_add(self.work.handle.clock_lead_ms()),
        })
    }

    fn memory(&self) -> Option<&dyn DeliveryMemory> {
        Some(self.memory.as_ref())
    }

    fn inventory(&self) -> Option<Arc<dyn Inventory>> {
        Some(Arc::clone(&self.inventory))
    }

    fn has_clock_jumped(&self) -> bool {
        self.work.handle.clock_lead_ms() > 0
    }

    fn join_group_commit(&self) -> Instant {
        self.work.handle.join_group_commit()
    }

    fn version(&self) -> u16 {
        self.work.handle.cluster_version()
    }

    fn lineage(&self, org: &OrgId) -> Result<String, ReadError> {
        crate::lineage::of(&self.work.handle.local_view(), org)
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
        for entry in &mut report.dead_lettered {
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
        let org_id = sink.org_id.clone();
        let sink_id = sink.sink_id.clone();
        let command = SettleDeadLetters { fence, org_id, sink_id, report };
        self.propose(Command::SettleDeadLetters(command)).await
    }

    async fn report(&self, sink: &Sink, update: SinkUpdate) -> Result<(), WorkError> {
        let org_id = sink.org_id.clone();
        let sink_id = sink.sink_id.clone();
        let command =
            ReportSink { fence: self.work.fence, org_id, sink_id, revision: sink.revision, update };
        self.propose(Command::ReportSink(command)).await
    }

    fn coverage(&self, sink: &Sink) -> Result<Option<Coverage>, ReadError> {
        query::coverage(&self.work.handle.local_view(), sink).map(Some)
    }

    async fn report_coverage(&self, sink: &Sink, update: CoverageUpdate) -> Result<(), WorkError> {
        let ids = (sink.org_id.clone(), sink.sink_id.clone());
        let command = ReportCoverage::new(self.work.fence, ids, sink.revision, update);
        self.propose(Command::ReportCoverage(command)).await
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
        decrypt_credentials(&self.work.handle, &self.work.keyring, sink).await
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
        let seal_domain = settings.ok_or(CredentialsError::NotInitialized)?.seal_domain;
        let record = keys::application_key_record(app);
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
