//! A consumer of the organization's sink. It outlives the site, and checks what it is delivered (rules 4 and 7).

use std::collections::{BTreeMap, BTreeSet};

use super::model::{Verdict, require};
use super::steps::Doc;

/// What a consumer sees of an event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub sequence: u64,
    pub document_sequence: u64,
    pub doc: Doc,
    /// The write that the document has after the event.
    pub after: Option<u64>,
    pub is_erasure: bool,
    pub is_withheld: bool,
}

#[derive(Clone, Default)]
pub(super) struct Consumer {
    received: BTreeMap<u64, Delivery>,
    latest: BTreeMap<Doc, Delivery>,
    /// The documents whose latest event may be one that a restore has lost, as the release says.
    ahead: BTreeSet<Doc>,
    /// The documents of which a filter has excluded an event.
    excluded: BTreeSet<Doc>,
    destination: u32,
    redacts: bool,
    /// The documents whose latest event was redacted.
    redacted: BTreeSet<Doc>,
    /// The documents whose latest event came without its content.
    withheld: BTreeSet<Doc>,
    /// Each destination with a document of which it has received content.
    copies: BTreeSet<(u32, Doc)>,
    /// The copies that were erased, and haven't been followed by the erasure's deletion.
    erased_copies: BTreeSet<(u32, Doc)>,
    /// The highest sequence that any cluster has assigned.
    assigned: u64,
    /// The last sequence before each creation of the formation, whose documents count from the start.
    creations: BTreeSet<u64>,
}

impl Consumer {
    /// Checks the sequences that a cluster has just assigned.
    pub(super) fn check_assigned(&mut self, first: u64, last: u64) -> Verdict {
        let assigned = std::mem::replace(&mut self.assigned, last);
        require(first > assigned, 4, || format!("sequence {first} is assigned after {assigned}"))
    }

    pub(super) fn receive(&mut self, event: Delivery) -> Verdict {
        let Delivery { sequence, document_sequence, doc, after, is_erasure, is_withheld } = event;
        self.copies.extend(after.map(|_| (self.destination, doc)));
        if is_erasure {
            self.erased_copies.remove(&(self.destination, doc));
        }
        let earlier = self.received.insert(sequence, event);
        // An erasure turns an event into a deletion, and restoring an earlier backup turns it back.
        let is_same = |earlier: Delivery| {
            earlier.doc == doc && (earlier.after == after || after.and(earlier.after).is_none())
        };
        require(earlier.is_none_or(is_same), 4, || {
            format!("{earlier:?} is delivered again as {event:?}")
        })?;
        match self.latest.get(&doc) {
            Some(latest) if latest.sequence > sequence => return Ok(()),
            Some(latest) if latest.sequence < sequence => {
                let is_recreated = self.creations.range(latest.sequence..sequence).next().is_some();
                require(is_recreated || document_sequence > latest.document_sequence, 4, || {
                    format!("{event:?} follows {latest:?}")
                })?;
            }
            _ => {}
        }
        self.latest.insert(doc, event);
        self.withheld.remove(&doc);
        self.withheld.extend(is_withheld.then_some(doc));
        self.redacted.remove(&doc);
        self.redacted.extend(self.redacts.then_some(doc));
        Ok(())
    }

    /// Records that the cluster has journaled a new event of a document.
    pub(super) fn record_event(&mut self, doc: Doc) {
        self.ahead.remove(&doc);
    }

    pub(super) fn record_erasure(&mut self, doc: Doc) {
        self.erased_copies.extend(self.copies.extract_if(.., |(_, copied)| *copied == doc));
    }

    /// Checks that a sink that has caught up has sent an erasure to every destination with a copy, or reports that.
    pub(super) fn check_erasure(&self, doc: Doc, is_reported: bool) -> Verdict {
        let missed = self.erased_copies.iter().find(|(_, erased)| *erased == doc);
        require(missed.is_none() || is_reported, 7, || {
            format!("an erasure silently misses {missed:?}")
        })
    }

    pub(super) fn record_exclusion(&mut self, doc: Doc) {
        self.excluded.insert(doc);
    }

    /// Continues with the sink's current folder and redaction.
    pub(super) fn open(&mut self, destination: u32, redacts: bool) {
        if std::mem::replace(&mut self.destination, destination) != destination {
            self.latest.clear();
        }
        self.redacts = redacts;
    }

    /// Checks that a consumer that has caught up has what the API shows, in the current form. Otherwise, the sink's
    /// `state` for the document says so, and its status `warns`. A document that the gateway no longer knows has no
    /// state, and no backfill can delete it.
    pub(super) fn check_replay(
        &self,
        doc: Doc,
        shown: Option<u64>,
        state: Option<&str>,
        warns: bool,
    ) -> Verdict {
        let replayed = self.latest.get(&doc).and_then(|latest| latest.after);
        let has_form =
            self.redacted.contains(&doc) == self.redacts && !self.withheld.contains(&doc);
        let is_current = replayed == shown && (shown.is_none() || has_form);
        let shows_gap = match state {
            None => self.excluded.contains(&doc),
            Some(state) => state == "excluded" || (state != "delivered" && warns),
        };
        require(is_current || shows_gap || self.ahead.contains(&doc), 4, || {
            format!(
                "the sink has {replayed:?} of {doc:?}, which is {state:?}, and the API {shown:?}"
            )
        })
    }

    pub(super) fn record_creation(&mut self, last_sequence: u64) {
        self.creations.insert(last_sequence);
    }

    /// Starts over with the sink of a new organization.
    pub(super) fn replace(&mut self) {
        (self.latest, self.ahead, self.excluded) = Default::default();
        self.forget_copies();
    }

    pub(super) fn restore(&mut self) {
        self.ahead.extend(Doc::ALL);
        // An older state doesn't know where the lost cluster has delivered.
        self.forget_copies();
    }

    fn forget_copies(&mut self) {
        self.copies.clear();
        self.erased_copies.clear();
    }
}
