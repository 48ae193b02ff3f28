//! A sink's dead letters, as its worker sees them.
//!
//! ```text
//!   refused ──► noted ──told──► kept by the cluster ──redrive──► due ──► tried like any event
//!                 ▲                                                          │
//!   events of the same document (order: strict)            delivered, or refused again ──told──►
//! ```
//!
//! The cluster stores the letters. This module tracks their documents, the letters that may be
//! tried now, and unreported results. An event counts as outstanding until the cluster has its
//! letter.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use peat_gateway_state::command::{LetterReport, REPORT_ENTRIES_MAX, Refused};
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{DeadLetter, DeliveryOrder, LetterCount, LetterState};

use super::journal::Unjournalled;
use super::logbook::shortened;
use super::sinks::{Delivery, Failure};

type DocumentId = (AppId, DocumentKey);

/// All dead letters of one sink.
#[derive(Default)]
pub(crate) struct Letters {
    order: DeliveryOrder,
    letters: BTreeMap<u64, Letter>,
    documents: HashMap<DocumentId, BTreeSet<u64>>,
    bytes: u64,
    /// The sequences of the letters that may be tried now.
    ready: BTreeSet<u64>,
    /// Results that haven't been reported to the cluster yet.
    news: LetterReport,
    unjournalled: Unjournalled,
}

struct Letter {
    document: DocumentId,
    bytes: u64,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The cluster doesn't have the letter yet; holds the state that the letter will get.
    Noted(LetterState),
    /// The letter is in the replicated state.
    Kept(LetterState),
    /// The letter is on its way to the destination.
    Tried,
}

impl Letters {
    /// Builds the set from the letters stored in the cluster.
    pub(crate) fn new(order: DeliveryOrder, kept: Vec<DeadLetter>) -> Self {
        let mut letters = Self { order, ..Self::default() };
        letters.replace(kept);
        letters
    }

    /// Whether the event with this sequence is a dead letter.
    pub(crate) fn contains(&self, sequence: u64) -> bool {
        self.letters.contains_key(&sequence)
    }

    /// Whether an event has to wait behind a letter of its document.
    pub(crate) fn holds(&self, delivery: &Delivery) -> bool {
        self.order == DeliveryOrder::Strict
            && !self.documents.is_empty()
            && self.documents.contains_key(&document(delivery))
    }

    /// Whether one more event of this size may become a letter.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        let count = LetterCount { letters: self.letters.len() as u64, bytes: self.bytes };
        count.has_room(bytes as u64)
    }

    /// Makes a dead letter of an event that was refused, or that must wait behind another letter.
    pub(crate) fn set_aside(
        &mut self,
        delivery: &Delivery,
        attempts: u32,
        failure: Option<&Failure>,
    ) {
        let state = if attempts > 0 { LetterState::Refused } else { LetterState::Due };
        let (sequence, bytes) = (delivery.sequence, delivery.body.len() as u64);
        let stage = Stage::Noted(state);
        self.insert(sequence, Letter { document: document(delivery), bytes, stage });
        self.unjournalled.extend(delivery.unjournalled.clone().map(|event| (sequence, event)));
        self.news.set_aside.push(reported(sequence, attempts, failure));
    }

    /// Takes letters that may be tried now, the oldest first.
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

    /// Records that a letter's event could not be read. The letter is ready again after the next
    /// reload.
    pub(crate) fn not_tried(&mut self, sequence: u64) {
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Due);
        }
    }

    /// Records that the destination accepted a letter's event.
    pub(crate) fn delivered(&mut self, sequence: u64) {
        self.news.delivered.push(sequence);
        self.remove(sequence);
    }

    /// Forgets a letter that an operator discarded.
    pub(crate) fn discarded(&mut self, sequence: u64) {
        self.remove(sequence);
    }

    /// Records that the destination refused a letter's event again.
    pub(crate) fn refused(&mut self, sequence: u64, attempts: u32, failure: &Failure) {
        self.news.refused.push(reported(sequence, attempts, Some(failure)));
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Refused);
        }
    }

    /// Takes the next report for the cluster, if any. Results of redrives are reported before new
    /// letters, because delivered letters free the room that new letters need.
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

    /// Returns the events of a report that the cluster can't take from the journal.
    pub(crate) fn unjournalled(&self, news: &LetterReport) -> Unjournalled {
        let copies = news
            .set_aside
            .iter()
            .filter_map(|event| self.unjournalled.get_key_value(&event.sequence));
        copies.map(|(sequence, event)| (*sequence, event.clone())).collect()
    }

    /// Whether letters are being delivered, which makes room.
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

    /// Takes back a report that didn't reach the cluster, to be sent again before anything newer.
    pub(crate) fn put_back(&mut self, mut news: LetterReport) {
        news.set_aside.append(&mut self.news.set_aside);
        news.delivered.append(&mut self.news.delivered);
        news.refused.append(&mut self.news.refused);
        self.news = news;
    }

    /// Adopts the cluster's letters, keeping the results that are not reported yet.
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
            self.insert(kept.sequence, Letter { document, bytes: kept.bytes, stage });
        }
        // A letter that the cluster lacks was discarded, unless the letter is still to be reported.
        before.retain(|_, letter| matches!(letter.stage, Stage::Noted(_)));
        for (sequence, letter) in before {
            self.insert(sequence, letter);
        }
        let documents: Vec<DocumentId> = self.documents.keys().cloned().collect();
        documents.iter().for_each(|document| self.find_ready(document));
    }

    fn insert(&mut self, sequence: u64, letter: Letter) {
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

    /// Marks a document's due letters as ready: only the first in strict order, otherwise all.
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
