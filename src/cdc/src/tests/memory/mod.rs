//! An in-memory journal. It records a violation if a cursor passes an event that the destination hasn't
//! acknowledged.

mod state;

use std::sync::Mutex;

use peat_gateway_cluster::Changes;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{CoverageUpdate, CursorAdvance, DeadLetterReport, SinkUpdate};
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, Hash32, OrgId, SinkId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{
    Coverage, Cursor, DeadLetter, DeadLetterState, Decoding, EventKind, JournalEvent, Relocation,
    Sink, SinkFilter, SinkHistory, SinkKind, Uptime, event_id,
};
use peat_gateway_state::{ReadError, Reader, Rejection, RejectionKind};
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use zeroize::Zeroizing;

use self::state::State;
use crate::journal::{
    CredentialsError, Journal, JournalExtent, READ_EVENTS_MAX, UnjournaledEvents, WorkError,
};

pub(crate) fn org() -> OrgId {
    OrgId::from_trusted("acme")
}

pub(crate) fn sink_id() -> SinkId {
    SinkId::from_trusted("01SINK")
}

/// One organization's journal and its sinks.
pub(crate) struct MemoryJournal {
    epoch: Epoch,
    changes: watch::Sender<Changes>,
    pub(crate) state: Mutex<State>,
}

impl MemoryJournal {
    pub(crate) fn new() -> Self {
        Self {
            epoch: Epoch(7),
            changes: watch::channel(Changes::default()).0,
            state: Mutex::new(State { rows_max: u64::MAX, ..State::default() }),
        }
    }

    /// Returns the same journal in the next leader's epoch.
    pub(crate) fn next_epoch(self) -> Self {
        let changes = watch::channel(*self.changes.borrow()).0;
        Self { epoch: Epoch(self.epoch.0 + 10), changes, state: self.state }
    }

    pub(crate) fn put_sink(&self, kind: SinkKind, enabled: bool, revision: u64) -> Sink {
        let sink = Sink {
            sink_id: sink_id(),
            org_id: org(),
            sink_type: kind,
            enabled,
            created_at: 1,
            revision,
            filter: SinkFilter::default(),
            order: None,
            attempts_max: None,
            halt: None,
            changed: None,
            name: None,
            credentials_set_at: None,
            unwrap_value: None,
            device_time: None,
            payload: None,
            redaction: None,
        };
        let mut state = self.state.lock().unwrap();
        state.sinks.insert(sink_id(), sink.clone());
        state.cursors.entry(sink_id()).or_default();
        drop(state);
        self.changes.send_modify(|changes| changes.sinks += 1);
        sink
    }

    /// Appends one event for each document. Returns the last sequence.
    pub(crate) fn append(&self, documents: &[String]) -> u64 {
        let mut state = self.state.lock().unwrap();
        for document in documents {
            let position = state.document_sequences.entry(document.clone()).or_default();
            *position += 1;
            let document_sequence = *position;
            state.last += 1;
            let sequence = state.last;
            let app = AppId::from_trusted("alpha");
            let key = DocumentKey::from_trusted(document.clone());
            let change_hash = Hash32(Sha256::digest(sequence.to_be_bytes()).into());
            let event = JournalEvent {
                event_id: event_id(&org(), &app, &key, EventKind::Change, &change_hash),
                app_id: app,
                document: key,
                kind: EventKind::Change,
                change_hash,
                document_sequence,
                observed_at: 1_700_000_000_000 + sequence,
                actor: "a1".into(),
                patches: format!("[{{\n\t\"op\": \"set {sequence}\"}}]").into_bytes(),
                provenance: None,
                wrapping: None,
                images: state.images.clone(),
                device_time: None,
            };
            state.events.push(JournaledEvent { sequence, event });
        }
        let last = state.last;
        drop(state);
        self.changes.send_modify(|changes| changes.journal += 1);
        last
    }

    /// Marks dead letters as due, as `redrive` does. An empty list selects all of them.
    pub(crate) fn redrive(&self, sequences: &[u64]) {
        let mut state = self.state.lock().unwrap();
        for (sequence, (dead_letter, _)) in &mut state.dead_letters {
            if sequences.is_empty() || sequences.contains(sequence) {
                dead_letter.state = DeadLetterState::Due;
            }
        }
        drop(state);
        self.changes.send_modify(|changes| changes.letters += 1);
    }

    /// Deletes a dead letter, as `discard` does.
    pub(crate) fn discard(&self, sequence: u64) {
        self.state.lock().unwrap().dead_letters.remove(&sequence);
        self.changes.send_modify(|changes| changes.letters += 1);
    }

    pub(crate) fn committed(&self) -> Cursor {
        self.state.lock().unwrap().cursors.get(&sink_id()).cloned().unwrap_or_default()
    }

    pub(crate) fn acknowledged(&self, sequences: impl IntoIterator<Item = u64>) {
        if let Some(known) = &mut self.state.lock().unwrap().acknowledged {
            known.extend(sequences);
        }
    }

    pub(crate) fn assert_no_violations(&self) {
        let state = self.state.lock().unwrap();
        assert!(state.violations.is_empty(), "{:?}", state.violations);
    }
}

impl Journal for MemoryJournal {
    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn changes(&self) -> watch::Receiver<Changes> {
        self.changes.subscribe()
    }

    fn moves(&self) -> Result<Vec<Relocation>, ReadError> {
        Ok(Vec::new())
    }

    async fn confirm_stop(&self, _: &Relocation) -> Result<(), WorkError> {
        unreachable!("no organization moves in these tests")
    }

    fn enabled_sinks(&self) -> Result<Vec<Sink>, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.sinks.values().filter(|sink| sink.enabled).cloned().collect())
    }

    fn sink_positions(&self, _org: &OrgId) -> Result<Vec<(Sink, u64)>, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state
            .sinks
            .values()
            .map(|sink| (sink.clone(), state.cursors[&sink.sink_id].acknowledged))
            .collect())
    }

    fn view(&self) -> Box<dyn Reader + Send> {
        unreachable!("this journal has no documents: catching up is tested with real nodes")
    }

    async fn report(&self, _sink: &Sink, reports: SinkUpdate) -> Result<(), WorkError> {
        let mut state = self.state.lock().unwrap();
        if let SinkUpdate::Tried { last_failure, .. } = &reports
            && let Some(cursor) = state.cursors.get_mut(&sink_id())
        {
            cursor.last_failure.clone_from(last_failure);
        }
        state.reports.push(reports);
        Ok(())
    }

    fn cursor(&self, _org: &OrgId, sink: &SinkId) -> Result<Cursor, ReadError> {
        Ok(self.state.lock().unwrap().cursors.get(sink).cloned().unwrap_or_default())
    }

    fn events(&self, _org: &OrgId, after: u64) -> Result<Vec<JournaledEvent>, ReadError> {
        let mut state = self.state.lock().unwrap();
        state.reads += 1;
        let found = state.events.iter().filter(|e| e.sequence > after).take(READ_EVENTS_MAX);
        Ok(found.cloned().collect())
    }

    fn extent(&self, org: &OrgId) -> Result<JournalExtent, ReadError> {
        let state = self.state.lock().unwrap();
        let last = state.last;
        let trimmed = state.trimmed;
        let nearly_full = last - trimmed > state.rows_max;
        Ok(JournalExtent { org_id: org.clone(), last, trimmed, nearly_full })
    }

    fn last_sequence(&self, _: &OrgId) -> Result<u64, ReadError> {
        Ok(self.state.lock().unwrap().last)
    }

    fn lag(&self, _: &OrgId, cursor: &Cursor) -> Result<u64, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.events.iter().filter(|one| !cursor.covers(one.sequence)).count() as u64)
    }

    fn extents(&self) -> Result<Vec<JournalExtent>, ReadError> {
        let extent = self.extent(&org())?;
        Ok(if extent.last > extent.trimmed { vec![extent] } else { Vec::new() })
    }

    fn needs_space(&self) -> bool {
        self.state.lock().unwrap().needs_space
    }

    fn retention_ms(&self) -> Result<u64, ReadError> {
        Ok(self.state.lock().unwrap().retention_ms)
    }

    fn clock(&self) -> Result<u64, ReadError> {
        Ok(unix_ms() + self.state.lock().unwrap().clock_lead_ms)
    }

    fn clock_gaps(&self) -> Result<Uptime, ReadError> {
        Ok(self.state.lock().unwrap().clock_gaps.clone())
    }

    fn has_clock_jumped(&self) -> bool {
        false
    }

    fn join_group_commit(&self) -> tokio::time::Instant {
        tokio::time::Instant::now()
    }

    fn version(&self) -> u16 {
        peat_gateway_state::VERSION
    }

    fn is_current(&self, sink: &Sink) -> Result<bool, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.sinks.get(&sink.sink_id).is_some_and(|stored| stored.revision == sink.revision))
    }

    fn latest_sequence(
        &self,
        _: &OrgId,
        _: &AppId,
        key: &DocumentKey,
    ) -> Result<Option<u64>, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.events.iter().rfind(|one| one.event.document == *key).map(|one| one.sequence))
    }

    fn document(
        &self,
        _: &OrgId,
        _: &AppId,
        key: &DocumentKey,
    ) -> Result<Option<JournaledEvent>, ReadError> {
        Ok(self
            .state
            .lock()
            .unwrap()
            .events
            .iter()
            .rfind(|one| one.event.document == *key)
            .cloned())
    }

    fn predates_version_9(&self, _: &Sink) -> Result<bool, ReadError> {
        Ok(false)
    }

    fn coverage(&self, _: &Sink) -> Result<Option<Coverage>, ReadError> {
        Ok(self.state.lock().unwrap().deletes_opening_sink.then(Coverage::default))
    }

    async fn report_coverage(&self, sink: &Sink, _: CoverageUpdate) -> Result<(), WorkError> {
        let mut state = self.state.lock().unwrap();
        assert!(state.deletes_opening_sink, "skips are tested with real nodes");
        state.sinks.remove(&sink.sink_id);
        self.changes.send_modify(|changes| changes.sinks += 1);
        let rejection = Rejection::new(RejectionKind::NotFound, "sink_not_found", "no such sink");
        Err(WorkError::Rejected(rejection))
    }

    fn lineage(&self, _org: &OrgId) -> Result<String, ReadError> {
        Ok("test".to_owned())
    }

    fn history(&self, _org: &OrgId, _sink: &SinkId) -> Result<SinkHistory, ReadError> {
        Ok(SinkHistory::default())
    }

    fn dead_letters(&self, _org: &OrgId, _sink: &SinkId) -> Result<Vec<DeadLetter>, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.dead_letters.values().map(|(dead_letter, _)| dead_letter.clone()).collect())
    }

    fn dead_letter_event(
        &self,
        _org: &OrgId,
        _sink: &SinkId,
        sequence: u64,
    ) -> Result<Option<JournaledEvent>, ReadError> {
        let state = self.state.lock().unwrap();
        Ok(state.dead_letters.get(&sequence).map(|(_, event)| event.clone()))
    }

    async fn update_dead_letters(
        &self,
        _sink: &Sink,
        report: DeadLetterReport,
        _: UnjournaledEvents,
    ) -> Result<(), WorkError> {
        let mut state = self.state.lock().unwrap();
        if state.commit_failures > 0 {
            state.commit_failures -= 1;
            return Err(WorkError::Retryable("injected".into()));
        }
        state.update_dead_letters(report);
        Ok(())
    }

    async fn commit(&self, advances: Vec<CursorAdvance>) -> Result<(), WorkError> {
        let mut state = self.state.lock().unwrap();
        if state.is_fenced {
            return Err(WorkError::Fenced);
        }
        if state.commit_failures > 0 {
            state.commit_failures -= 1;
            return Err(WorkError::Retryable("injected".into()));
        }
        state.commits += 1;
        for advance in advances {
            state.advance(advance, self.epoch);
        }
        Ok(())
    }

    async fn trim(&self, _org: OrgId, through: u64) -> Result<(), WorkError> {
        let mut state = self.state.lock().unwrap();
        if state.is_fenced {
            return Err(WorkError::Fenced);
        }
        let slowest = state
            .sinks
            .values()
            .filter(|sink| sink.enabled)
            .map(|sink| state.cursors[&sink.sink_id].acknowledged)
            .min();
        if slowest.is_some_and(|slowest| slowest < through) {
            return Err(WorkError::Rejected(Rejection::new(
                RejectionKind::Conflict,
                "journal_in_use",
                "in use",
            )));
        }
        // Trim at most 8 events per command, because the real state machine also limits the rows it deletes.
        let target = through.min(state.trimmed + 8);
        state.events.retain(|event| event.sequence > target);
        state.trimmed = target;
        Ok(())
    }

    fn decoding(&self, _: &Sink) -> Result<Decoding, ReadError> {
        Ok(Decoding::default())
    }

    async fn application_key(
        &self,
        _: &OrgId,
        _: &AppId,
    ) -> Result<Option<Zeroizing<Vec<u8>>>, CredentialsError> {
        Ok(None)
    }

    async fn credentials(
        &self,
        _sink: &Sink,
    ) -> Result<Option<Zeroizing<Vec<u8>>>, CredentialsError> {
        Ok(self.state.lock().unwrap().credentials.clone().map(Zeroizing::new))
    }
}
