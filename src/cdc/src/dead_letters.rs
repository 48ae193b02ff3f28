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
//! has stored its dead letter.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use peat_gateway_state::command::{LetterReport, REPORT_ENTRIES_MAX, Refused};
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{DeadLetter, DeliveryOrder, LetterCount, LetterState};

use super::attempt_log::shortened;
use super::journal::Unjournalled;
use super::sinks::{Delivery, Failure};

type DocumentId = (AppId, DocumentKey);

/// All dead letters of one sink.
#[derive(Default)]
pub(crate) struct DeadLetters {
    order: DeliveryOrder,
    letters: BTreeMap<u64, DeadLetterEntry>,
    documents: HashMap<DocumentId, BTreeSet<u64>>,
    bytes: u64,
    /// The sequences of the dead letters that are ready for redelivery.
    ready: BTreeSet<u64>,
    /// Results that haven't been reported to the cluster yet.
    news: LetterReport,
    unjournalled: Unjournalled,
}

struct DeadLetterEntry {
    document: DocumentId,
    bytes: u64,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The cluster hasn't stored the dead letter yet. Contains the state that it will be stored with.
    Noted(LetterState),
    /// The dead letter is in the replicated state.
    Kept(LetterState),
    /// Redelivery of the dead letter is in flight.
    Tried,
}

impl DeadLetters {
    /// Builds the set from the dead letters stored in the cluster.
    pub(crate) fn new(order: DeliveryOrder, kept: Vec<DeadLetter>) -> Self {
        let mut letters = Self { order, ..Self::default() };
        letters.replace(kept);
        letters
    }

    /// Whether the event with this sequence is a dead letter.
    pub(crate) fn contains(&self, sequence: u64) -> bool {
        self.letters.contains_key(&sequence)
    }

    /// Whether an event is blocked by a dead letter of the same document.
    pub(crate) fn holds(&self, delivery: &Delivery) -> bool {
        self.order == DeliveryOrder::Strict
            && !self.documents.is_empty()
            && self.documents.contains_key(&document(delivery))
    }

    /// Whether the dead-letter queue has room for another event of this size.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        let count = LetterCount { letters: self.letters.len() as u64, bytes: self.bytes };
        count.has_room(bytes as u64)
    }

    /// Dead-letters an event that was rejected, or that is blocked by another dead letter.
    pub(crate) fn set_aside(
        &mut self,
        delivery: &Delivery,
        attempts: u32,
        failure: Option<&Failure>,
    ) {
        let state = if attempts > 0 { LetterState::Refused } else { LetterState::Due };
        let (sequence, bytes) = (delivery.sequence, delivery.body.len() as u64);
        let stage = Stage::Noted(state);
        self.insert(sequence, DeadLetterEntry { document: document(delivery), bytes, stage });
        self.unjournalled.extend(delivery.unjournalled.clone().map(|event| (sequence, event)));
        self.news.set_aside.push(reported(sequence, attempts, failure));
    }

    /// Takes up to `most` dead letters that are ready for redelivery, oldest first.
    pub(crate) fn take_ready(&mut self, most: usize) -> Vec<u64> {
        let taken: Vec<u64> = self.ready.iter().copied().take(most).collect();
        for sequence in &taken {
            self.ready.remove(sequence);
            if let Some(letter) = self.letters.get_mut(sequence) {
                letter.stage = Stage::Tried;
            }
        }
        taken
    }

    /// Records that a dead letter's event could not be read. It becomes ready again after the next reload.
    pub(crate) fn not_tried(&mut self, sequence: u64) {
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Due);
        }
    }

    /// Records that the destination accepted a redriven event.
    pub(crate) fn delivered(&mut self, sequence: u64) {
        self.news.delivered.push(sequence);
        self.remove(sequence);
    }

    /// Removes a dead letter that an operator discarded.
    pub(crate) fn discarded(&mut self, sequence: u64) {
        self.remove(sequence);
    }

    /// Records that the destination rejected a redriven event.
    pub(crate) fn refused(&mut self, sequence: u64, attempts: u32, failure: &Failure) {
        self.news.refused.push(reported(sequence, attempts, Some(failure)));
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Refused);
        }
    }

    /// Takes the next report for the cluster, if any. Redrive results are reported before new dead letters,
    /// because successful redrives free up the space that new dead letters need.
    pub(crate) fn take_news(&mut self) -> Option<LetterReport> {
        fn first<T>(all: &mut Vec<T>) -> Vec<T> {
            all.drain(..all.len().min(REPORT_ENTRIES_MAX)).collect()
        }
        let mut news = LetterReport {
            delivered: first(&mut self.news.delivered),
            refused: first(&mut self.news.refused),
            set_aside: Vec::new(),
        };
        if news == LetterReport::default() {
            news.set_aside = first(&mut self.news.set_aside);
        }
        (news != LetterReport::default()).then_some(news)
    }

    /// Returns the events in a report that the cluster can't copy from the journal.
    pub(crate) fn unjournalled(&self, news: &LetterReport) -> Unjournalled {
        let copies = news
            .set_aside
            .iter()
            .filter_map(|event| self.unjournalled.get_key_value(&event.sequence));
        copies.map(|(sequence, event)| (*sequence, event.clone())).collect()
    }

    /// Whether dead letters are being redelivered, which frees up space.
    pub(crate) fn are_leaving(&self) -> bool {
        !self.ready.is_empty()
            || !self.news.delivered.is_empty()
            || self.letters.values().any(|letter| letter.stage == Stage::Tried)
    }

    /// Records that the cluster has committed a report.
    pub(crate) fn told(&mut self, news: &LetterReport) {
        for Refused { sequence, .. } in &news.set_aside {
            self.unjournalled.remove(sequence);
            let Some(letter) = self.letters.get_mut(sequence) else { continue };
            if let Stage::Noted(state) = letter.stage {
                letter.stage = Stage::Kept(state);
                let document = letter.document.clone();
                self.find_ready(&document);
            }
        }
    }

    /// Requeues a report that failed to commit, ahead of any newer results.
    pub(crate) fn put_back(&mut self, mut news: LetterReport) {
        news.set_aside.append(&mut self.news.set_aside);
        news.delivered.append(&mut self.news.delivered);
        news.refused.append(&mut self.news.refused);
        self.news = news;
    }

    /// Replaces the local dead letters with the cluster's, preserving results that haven't been reported yet.
    pub(crate) fn replace(&mut self, kept: Vec<DeadLetter>) {
        let delivered: BTreeSet<u64> = self.news.delivered.iter().copied().collect();
        let refused: BTreeSet<u64> = self.news.refused.iter().map(|one| one.sequence).collect();
        let mut before = std::mem::take(&mut self.letters);
        self.documents.clear();
        self.ready.clear();
        self.bytes = 0;
        for kept in kept.into_iter().filter(|letter| !delivered.contains(&letter.sequence)) {
            let stage = match before.remove(&kept.sequence).map(|letter| letter.stage) {
                Some(Stage::Tried) => Stage::Tried,
                _ if refused.contains(&kept.sequence) => Stage::Kept(LetterState::Refused),
                _ => Stage::Kept(kept.state),
            };
            let document = (kept.app_id, kept.document);
            self.insert(kept.sequence, DeadLetterEntry { document, bytes: kept.bytes, stage });
        }
        // A dead letter that the cluster doesn't have was discarded, unless it hasn't been reported yet.
        before.retain(|_, letter| matches!(letter.stage, Stage::Noted(_)));
        for (sequence, letter) in before {
            self.insert(sequence, letter);
        }
        let documents: Vec<DocumentId> = self.documents.keys().cloned().collect();
        documents.iter().for_each(|document| self.find_ready(document));
    }

    fn insert(&mut self, sequence: u64, letter: DeadLetterEntry) {
        self.bytes += letter.bytes;
        self.documents.entry(letter.document.clone()).or_default().insert(sequence);
        self.letters.insert(sequence, letter);
    }

    fn remove(&mut self, sequence: u64) {
        let Some(letter) = self.letters.remove(&sequence) else { return };
        self.bytes -= letter.bytes;
        self.ready.remove(&sequence);
        if let Some(of_document) = self.documents.get_mut(&letter.document) {
            of_document.remove(&sequence);
            if of_document.is_empty() {
                self.documents.remove(&letter.document);
            }
        }
        self.find_ready(&letter.document);
    }

    /// Marks a document's due dead letters as ready: only the first in strict order, otherwise all of them.
    fn find_ready(&mut self, document: &DocumentId) {
        let Some(of_document) = self.documents.get(document) else { return };
        let most = match self.order {
            DeliveryOrder::Strict => 1,
            DeliveryOrder::Relaxed => usize::MAX,
        };
        let due = of_document.iter().take(most).filter(|sequence| {
            let letter = self.letters.get(sequence);
            letter.is_some_and(|letter| letter.stage == Stage::Kept(LetterState::Due))
        });
        self.ready.extend(due);
    }
}

fn document(delivery: &Delivery) -> DocumentId {
    (delivery.app.clone(), delivery.document.clone())
}

fn reported(sequence: u64, attempts: u32, failure: Option<&Failure>) -> Refused {
    Refused {
        sequence,
        attempts,
        answer: failure.map(|failure| shortened(&failure.reason)).unwrap_or_default(),
        answer_headers: failure.and_then(|failure| failure.headers.clone()),
        staged: None,
    }
}
