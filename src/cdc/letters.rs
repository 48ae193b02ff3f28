//! A sink's dead letters, as its worker sees them.
//!
//! ```text
//!   refused ──► noted ──told──► kept by the cluster ──redrive──► due ──► tried like any event
//!                 ▲                                                          │
//!   events of the same document (order: strict)            delivered, or refused again ──told──►
//! ```
//!
//! The cluster keeps the letters; what is here says which documents they belong to, what may be tried now, and what the
//! cluster hasn't been told yet. An event counts as outstanding until the cluster has its letter.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use peat_gateway_state::command::{LetterReport, REPORT_ENTRIES_MAX, Refused};
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{DeadLetter, DeliveryOrder, LetterCount, LetterState};

use super::journal::Unjournalled;
use super::logbook::shortened;
use super::sinks::Delivery;

type DocumentId = (AppId, DocumentKey);

/// All dead letters of one sink.
#[derive(Default)]
pub(crate) struct Letters {
    order: DeliveryOrder,
    letters: BTreeMap<u64, Letter>,
    documents: HashMap<DocumentId, BTreeSet<u64>>,
    bytes: u64,
    /// Those that may be tried now.
    ready: BTreeSet<u64>,
    /// What the cluster hasn't been told yet.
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
    /// The cluster doesn't have it yet; the state is what it gets there.
    Noted(LetterState),
    /// The cluster has it.
    Kept(LetterState),
    /// It is on its way to the destination.
    Tried,
}

impl Letters {
    /// Begins with what the cluster keeps.
    pub(crate) fn new(order: DeliveryOrder, kept: Vec<DeadLetter>) -> Self {
        let mut letters = Self { order, ..Self::default() };
        letters.replace(kept);
        letters
    }

    /// Whether an event is one of them.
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

    /// Takes an event out of the queue: refused after so many attempts, or, with none, waiting behind another one.
    pub(crate) fn set_aside(&mut self, delivery: &Delivery, attempts: u32, answer: &str) {
        let state = if attempts > 0 { LetterState::Refused } else { LetterState::Due };
        let (sequence, bytes) = (delivery.sequence, delivery.body.len() as u64);
        let stage = Stage::Noted(state);
        self.insert(sequence, Letter { document: document(delivery), bytes, stage });
        self.unjournalled.extend(delivery.unjournalled.clone().map(|event| (sequence, event)));
        self.news.set_aside.push(Refused {
            sequence,
            attempts,
            answer: shortened(answer),
            staged: None,
        });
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

    /// A letter's event could not be read: it is ready again when the letters are read the next time.
    pub(crate) fn not_tried(&mut self, sequence: u64) {
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Due);
        }
    }

    /// The destination has a letter's event.
    pub(crate) fn delivered(&mut self, sequence: u64) {
        self.news.delivered.push(sequence);
        self.remove(sequence);
    }

    /// A letter is gone from the cluster: somebody discarded it.
    pub(crate) fn discarded(&mut self, sequence: u64) {
        self.remove(sequence);
    }

    /// The destination refused a letter's event again.
    pub(crate) fn refused(&mut self, sequence: u64, attempts: u32, answer: &str) {
        self.news.refused.push(Refused {
            sequence,
            attempts,
            answer: shortened(answer),
            staged: None,
        });
        if let Some(letter) = self.letters.get_mut(&sequence) {
            letter.stage = Stage::Kept(LetterState::Refused);
        }
    }

    /// Takes what the cluster is to be told next; `None` where there is nothing. What was delivered goes first, by itself: it
    /// makes the room without which the cluster takes no further letters.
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

    /// The cluster knows this now.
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

    /// The cluster could not be told: it will be again, before anything newer.
    pub(crate) fn put_back(&mut self, mut news: LetterReport) {
        news.set_aside.append(&mut self.news.set_aside);
        news.delivered.append(&mut self.news.delivered);
        news.refused.append(&mut self.news.refused);
        self.news = news;
    }

    /// Takes over what the cluster keeps, apart from what it hasn't been told yet.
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
        // What is gone from the cluster was discarded; only what it never had stays.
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

    /// Finds what may be tried of a document: its first letter, or each one where order doesn't count.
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
