//! A worker's in-memory view of its sink's dead letters.
//!
//! ```text
//!   rejected ──► pending ──report──► stored in the cluster ──redrive──► due ──► delivery attempt
//!                   ▲                                                                 │
//!   events of the same document (order: strict)            delivered, or rejected again ──report──►
//! ```
//!
//! The cluster stores the dead letters. This module tracks which documents they belong to, which are ready
//! for redelivery, and which results haven't been reported. An event remains outstanding until the cluster
//! has stored its dead letter. A rejected dead letter is also retried without a redrive, at growing intervals that
//! follow from its stored times.

pub(crate) mod overtaking;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{DeadLetterReport, REPORT_ENTRIES_MAX, RejectedEvent};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{
    DeadLetter, DeadLetterCount, DeadLetterState, DeliveryOrder, Payload, Sink,
};
use tokio::time::Instant;

use super::attempt_log::truncate;
use super::journal::UnjournaledEvents;
use super::lanes::{DocumentId, document};
use super::milliseconds;
use super::retry::RetryPolicy;
use super::sinks::{Delivery, Failure};

/// All dead letters of one sink.
#[derive(Default)]
pub(crate) struct DeadLetters {
    order: DeliveryOrder,
    /// Whether each event has its whole document.
    has_states: bool,
    clock: Clock,
    policy: RetryPolicy,
    entries: BTreeMap<u64, DeadLetterEntry>,
    /// Each document's dead letters, except for the overtaken ones.
    documents: HashMap<DocumentId, BTreeSet<u64>>,
    /// The dead letter that each running [pass](overtaking) has reached.
    turns: HashMap<DocumentId, u64>,
    /// The dead letter that each restatement in flight belongs to, by event ID.
    restatements: HashMap<Hash32, u64>,
    bytes: u64,
    /// The sequences of the dead letters that are ready for redelivery.
    ready: BTreeSet<u64>,
    /// Results that haven't been reported to the cluster yet.
    report: DeadLetterReport,
    unjournaled: UnjournaledEvents,
}

struct DeadLetterEntry {
    document: DocumentId,
    bytes: u64,
    stage: Stage,
    /// When the event was dead-lettered, in Unix ms.
    created_at: u64,
    /// When the event was last rejected, in Unix ms.
    rejected_at: u64,
    /// The last rejection, as it is stored.
    rejection: RejectedEvent,
    /// Whether newer states may overtake it without the usual delay.
    is_urgent: bool,
}

/// Unix time that advances with the runtime's clock, so that a step of the system's clock doesn't move retries.
struct Clock {
    started: Instant,
    started_ms: u64,
}

impl Default for Clock {
    fn default() -> Self {
        Self { started: Instant::now(), started_ms: unix_ms() }
    }
}

impl Clock {
    fn now(&self) -> u64 {
        self.started_ms + milliseconds(self.started.elapsed())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The cluster hasn't stored the dead letter yet. Contains the state that it will be stored with.
    Pending(DeadLetterState),
    /// The dead letter is in the replicated state.
    Stored(DeadLetterState),
    /// Redelivery of the dead letter is in flight.
    InFlight {
        /// Whether the redelivery was scheduled, rather than requested by a redrive.
        is_automatic: bool,
    },
}

impl DeadLetters {
    /// Builds the set from the dead letters stored in the cluster.
    pub(crate) fn new(sink: &Sink, policy: RetryPolicy, stored: Vec<DeadLetter>) -> Self {
        // If the filter omits some kinds of events, the next one may never be delivered.
        let has_states = sink.payload == Some(Payload::State) && sink.filter.kinds.is_none();
        let mut queue =
            Self { order: sink.order.unwrap_or_default(), has_states, policy, ..Self::default() };
        queue.replace(stored);
        queue
    }

    /// Whether the event with this sequence is a dead letter.
    pub(crate) fn contains(&self, sequence: u64) -> bool {
        self.entries.contains_key(&sequence)
    }

    /// Whether an event is blocked by a dead letter of the same document.
    pub(crate) fn blocks(&self, delivery: &Delivery) -> bool {
        self.order == DeliveryOrder::Strict && self.has_document(delivery)
    }

    /// Whether each event has its whole document, so that the destination can apply it without the earlier ones.
    pub(crate) fn has_states(&self) -> bool {
        self.has_states
    }

    fn has_document(&self, delivery: &Delivery) -> bool {
        !self.documents.is_empty() && self.documents.contains_key(&document(delivery))
    }

    /// Whether the dead-letter queue has room for another event of this size.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        let count = DeadLetterCount { letters: self.entries.len() as u64, bytes: self.bytes };
        count.has_room(bytes as u64)
    }

    /// Dead-letters an event that was rejected, or that is blocked by another dead letter.
    pub(crate) fn dead_letter(
        &mut self,
        delivery: &Delivery,
        attempts: u32,
        failure: Option<&Failure>,
    ) {
        let state = if attempts > 0 { DeadLetterState::Rejected } else { DeadLetterState::Due };
        let sequence = delivery.sequence;
        let bytes = delivery.body.len() as u64;
        let stage = Stage::Pending(state);
        let now = self.clock.now();
        let rejection = report_entry(sequence, attempts, failure);
        self.report.dead_lettered.push(rejection.clone());
        // A backfill's snapshot has the sequence of its document's latest event. The report only acknowledges it.
        if self.contains(sequence) {
            return;
        }
        self.insert(
            sequence,
            DeadLetterEntry {
                document: document(delivery),
                bytes,
                stage,
                created_at: now,
                rejected_at: now,
                rejection,
                is_urgent: false,
            },
        );
        self.unjournaled.extend(delivery.unjournaled.clone().map(|event| (sequence, event)));
    }

    /// Marks the rejected dead letters as ready whose automatic retry is due.
    pub(crate) fn retry_due(&mut self) {
        let now = self.clock.now();
        for (sequence, entry) in &self.entries {
            let may_retry = entry.stage == Stage::Stored(DeadLetterState::Rejected)
                && (self.order == DeliveryOrder::Relaxed
                    || self.next_of(&entry.document) == Some(*sequence));
            if !may_retry {
                continue;
            }
            let age = Duration::from_millis(entry.rejected_at.saturating_sub(entry.created_at));
            let delay = if self.has_waiting_state(&entry.document) {
                self.policy.dead_letter_min
            } else {
                self.policy.dead_letter_delay(age)
            };
            if now >= entry.rejected_at + milliseconds(delay) {
                self.ready.insert(*sequence);
            }
        }
    }

    /// Returns the only dead letter of a document that may be tried now, in strict order.
    fn next_of(&self, document: &DocumentId) -> Option<u64> {
        self.turns.get(document).or_else(|| self.documents.get(document)?.first()).copied()
    }

    /// Whether a dead letter is being retried automatically.
    pub(crate) fn is_automatic(&self, sequence: u64) -> bool {
        let entry = self.entries.get(&sequence);
        entry.is_some_and(|entry| entry.stage == Stage::InFlight { is_automatic: true })
    }

    /// Returns the documents that have dead letters.
    pub(crate) fn documents(&self) -> impl Iterator<Item = &DocumentId> {
        self.documents.keys()
    }

    /// Takes up to `limit` dead letters that are ready for redelivery, oldest first.
    pub(crate) fn take_ready(&mut self, limit: usize) -> Vec<u64> {
        let taken: Vec<u64> = self.ready.iter().copied().take(limit).collect();
        for sequence in &taken {
            self.ready.remove(sequence);
            if let Some(entry) = self.entries.get_mut(sequence) {
                // Retrying until a rejection ends would overtake dead letters that are acceptable by then.
                let would_overtake = self.turns.get(&entry.document) == Some(sequence)
                    && self.documents.get(&entry.document).and_then(BTreeSet::first)
                        != Some(sequence);
                let is_automatic =
                    would_overtake || entry.stage == Stage::Stored(DeadLetterState::Rejected);
                entry.stage = Stage::InFlight { is_automatic };
            }
        }
        taken
    }

    /// Records that a dead letter's event could not be read. It becomes ready again after the next reload.
    pub(crate) fn record_fetch_failure(&mut self, sequence: u64) {
        if let Some(entry) = self.entries.get_mut(&sequence) {
            entry.stage = Stage::Stored(DeadLetterState::Due);
        }
    }

    /// Records that the destination accepted a redriven event.
    pub(crate) fn record_delivered(&mut self, sequence: u64) {
        self.report.delivered.push(sequence);
        if let Some(entry) = self.entries.get(&sequence).filter(|entry| !entry.is_overtaken()) {
            self.pass_delivered(&entry.document.clone(), sequence);
        }
        self.remove(sequence);
    }

    /// Records that a dead letter stays in flight until this restatement is settled.
    pub(crate) fn record_restatement(&mut self, sequence: u64, restatement: &Delivery) {
        self.restatements.insert(restatement.event_id, sequence);
    }

    /// Returns the dead letter that a settled event belongs to, if it is a restatement.
    pub(crate) fn take_restated(&mut self, delivery: &Delivery) -> Option<u64> {
        self.restatements.remove(&delivery.event_id)
    }

    /// Removes a dead letter that an operator discarded.
    pub(crate) fn record_discarded(&mut self, sequence: u64) {
        self.remove(sequence);
    }

    /// Records that the destination rejected a redriven event, or failed on it during what `may_be_outage`.
    pub(crate) fn record_rejected(
        &mut self,
        sequence: u64,
        attempts: u32,
        failure: &Failure,
        may_be_outage: bool,
    ) {
        let Some(entry) = self.entries.get_mut(&sequence) else { return };
        let document = entry.document.clone();
        let is_overtaken = entry.is_overtaken();
        entry.stage = Stage::Stored(DeadLetterState::Rejected);
        entry.rejected_at = self.clock.now();
        entry.rejection = report_entry(sequence, attempts, Some(failure));
        if is_overtaken {
            entry.mark_overtaken();
        }
        self.report.refused.push(entry.rejection.clone());
        if !is_overtaken {
            self.pass_rejected(&document, sequence, may_be_outage);
        }
    }

    /// Takes the next report for the cluster, if any. Redrive results are reported before new dead letters,
    /// because successful redrives free up the space that new dead letters need.
    pub(crate) fn take_report(&mut self) -> Option<DeadLetterReport> {
        fn first<T>(all: &mut Vec<T>) -> Vec<T> {
            all.drain(..all.len().min(REPORT_ENTRIES_MAX)).collect()
        }
        let mut report = DeadLetterReport {
            delivered: first(&mut self.report.delivered),
            refused: first(&mut self.report.refused),
            dead_lettered: Vec::new(),
        };
        if report == DeadLetterReport::default() {
            report.dead_lettered = first(&mut self.report.dead_lettered);
        }
        (report != DeadLetterReport::default()).then_some(report)
    }

    /// Returns the events in a report that the cluster can't copy from the journal.
    pub(crate) fn unjournaled(&self, report: &DeadLetterReport) -> UnjournaledEvents {
        let copies = report
            .dead_lettered
            .iter()
            .filter_map(|event| self.unjournaled.get_key_value(&event.sequence));
        copies.map(|(sequence, event)| (*sequence, event.clone())).collect()
    }

    /// Whether dead letters are being redelivered, which frees up space.
    pub(crate) fn is_draining(&self) -> bool {
        !self.ready.is_empty()
            || !self.report.delivered.is_empty()
            || self.entries.values().any(|entry| matches!(entry.stage, Stage::InFlight { .. }))
    }

    /// Records that the cluster has committed a report.
    pub(crate) fn record_committed(&mut self, report: &DeadLetterReport) {
        for RejectedEvent { sequence, .. } in &report.dead_lettered {
            self.unjournaled.remove(sequence);
            let Some(entry) = self.entries.get_mut(sequence) else { continue };
            if let Stage::Pending(state) = entry.stage {
                entry.stage = Stage::Stored(state);
                let document = entry.document.clone();
                self.mark_ready(&document);
            }
        }
    }

    /// Requeues a report that failed to commit, ahead of any newer results.
    pub(crate) fn requeue(&mut self, mut report: DeadLetterReport) {
        report.dead_lettered.append(&mut self.report.dead_lettered);
        report.delivered.append(&mut self.report.delivered);
        report.refused.append(&mut self.report.refused);
        self.report = report;
    }

    /// Replaces the local dead letters with the cluster's, preserving results that haven't been reported yet.
    pub(crate) fn replace(&mut self, stored: Vec<DeadLetter>) {
        let delivered: BTreeSet<u64> = self.report.delivered.iter().copied().collect();
        let rejected: BTreeSet<u64> = self.report.refused.iter().map(|one| one.sequence).collect();
        let mut before = std::mem::take(&mut self.entries);
        self.documents.clear();
        self.ready.clear();
        self.bytes = 0;
        for stored in stored.into_iter().filter(|entry| !delivered.contains(&entry.sequence)) {
            let sequence = stored.sequence;
            let state =
                if rejected.contains(&sequence) { DeadLetterState::Rejected } else { stored.state };
            let mut entry = before.remove(&sequence).unwrap_or_else(|| DeadLetterEntry {
                document: (stored.app_id, stored.document),
                bytes: stored.bytes,
                stage: Stage::Stored(state),
                created_at: stored.set_aside_at,
                rejected_at: stored.refused_at.unwrap_or(stored.set_aside_at),
                rejection: RejectedEvent {
                    answer: stored.answer,
                    answer_headers: stored.answer_headers,
                    ..report_entry(sequence, stored.attempts, None)
                },
                is_urgent: false,
            });
            entry.bytes = stored.bytes;
            if !matches!(entry.stage, Stage::InFlight { .. }) {
                entry.stage = Stage::Stored(state);
            }
            self.insert(sequence, entry);
        }
        // A dead letter that the cluster doesn't have was discarded, unless it hasn't been reported yet.
        before.retain(|_, entry| matches!(entry.stage, Stage::Pending(_)));
        for (sequence, entry) in before {
            self.insert(sequence, entry);
        }
        self.turns.retain(|_, sequence| self.entries.contains_key(sequence));
        let documents: Vec<DocumentId> = self.documents.keys().cloned().collect();
        documents.iter().for_each(|document| self.mark_ready(document));
    }

    fn insert(&mut self, sequence: u64, entry: DeadLetterEntry) {
        self.bytes += entry.bytes;
        if !entry.is_overtaken() {
            self.documents.entry(entry.document.clone()).or_default().insert(sequence);
        } else if entry.stage == Stage::Stored(DeadLetterState::Due) {
            self.ready.insert(sequence);
        }
        self.entries.insert(sequence, entry);
    }

    fn remove(&mut self, sequence: u64) {
        let Some(entry) = self.entries.remove(&sequence) else { return };
        self.bytes -= entry.bytes;
        self.ready.remove(&sequence);
        if self.turns.get(&entry.document) == Some(&sequence) {
            self.turns.remove(&entry.document);
        }
        if let Some(sequences) = self.documents.get_mut(&entry.document) {
            sequences.remove(&sequence);
            if sequences.is_empty() {
                self.documents.remove(&entry.document);
            }
        }
        self.mark_ready(&entry.document);
    }

    /// Marks a document's due dead letters as ready: only the next in strict order, otherwise all of them.
    fn mark_ready(&mut self, document: &DocumentId) {
        if let Some(turn) = self.turns.get(document) {
            let is_stored =
                self.entries.get(turn).is_some_and(|entry| matches!(entry.stage, Stage::Stored(_)));
            return self.ready.extend(is_stored.then_some(turn));
        }
        let Some(sequences) = self.documents.get(document) else { return };
        let limit = match self.order {
            DeliveryOrder::Strict => 1,
            DeliveryOrder::Relaxed => usize::MAX,
        };
        let due = sequences.iter().take(limit).filter(|sequence| {
            let entry = self.entries.get(sequence);
            entry.is_some_and(|entry| entry.stage == Stage::Stored(DeadLetterState::Due))
        });
        self.ready.extend(due);
    }
}

fn report_entry(sequence: u64, attempts: u32, failure: Option<&Failure>) -> RejectedEvent {
    RejectedEvent {
        sequence,
        attempts,
        answer: failure.map(|failure| truncate(&failure.stored_text())).unwrap_or_default(),
        answer_headers: failure.and_then(|failure| failure.headers.clone()),
        staged: None,
    }
}
