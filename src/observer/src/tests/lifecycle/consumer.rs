//! A consumer of the organization's sink. It outlives the site, and checks what it is delivered (rule 4).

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
}

#[derive(Default)]
pub(super) struct Consumer {
    received: BTreeMap<u64, Delivery>,
    latest: BTreeMap<Doc, Delivery>,
    /// The documents whose latest event may be one that a restore has lost, as the release says.
    ahead: BTreeSet<Doc>,
    /// The documents of which a filter has excluded an event.
    excluded: BTreeSet<Doc>,
    /// The highest sequence that any cluster has assigned.
    assigned: u64,
    /// The last sequence before each creation of the formation, whose documents count from the start.
    creations: BTreeSet<u64>,
}

impl Consumer {
    /// Checks the sequences that a cluster has just assigned.
    pub(super) fn check_assigned(&mut self, (first, last): (u64, u64)) -> Verdict {
        let assigned = std::mem::replace(&mut self.assigned, last);
        require(first > assigned, 4, || format!("sequence {first} is assigned after {assigned}"))
    }

    pub(super) fn receive(&mut self, event: Delivery) -> Verdict {
        let Delivery { sequence, document_sequence, doc, after } = event;
        if let Some(earlier) = self.received.insert(sequence, event) {
            // An erasure turns an event into a deletion, and restoring an earlier backup turns it back.
            let is_same = earlier.doc == doc
                && (earlier.after == after || after.and(earlier.after).is_none());
            return require(is_same, 4, || format!("{earlier:?} is delivered again as {event:?}"));
        }
        let Some(latest) = self.latest.get(&doc).copied() else {
            self.latest.insert(doc, event);
            return Ok(());
        };
        if latest.sequence < sequence {
            let is_recreated = self.creations.range(latest.sequence..sequence).next().is_some();
            require(is_recreated || document_sequence > latest.document_sequence, 4, || {
                format!("{event:?} follows {latest:?}")
            })?;
            self.latest.insert(doc, event);
        }
        Ok(())
    }

    /// Records that the cluster has journaled a new event of a document.
    pub(super) fn record_event(&mut self, doc: Doc) {
        self.ahead.remove(&doc);
    }

    pub(super) fn record_exclusion(&mut self, doc: Doc) {
        self.excluded.insert(doc);
    }

    /// Checks that a consumer that has caught up has what the API shows, unless the sink's `state` for the document
    /// says otherwise. A document that the gateway no longer knows has none, and no backfill can delete it.
    pub(super) fn check_replay(
        &self,
        doc: Doc,
        shown: Option<u64>,
        state: Option<&str>,
    ) -> Verdict {
        let replayed = self.latest.get(&doc).and_then(|latest| latest.after);
        let shows_gap =
            state.map_or_else(|| self.excluded.contains(&doc), |state| state != "delivered");
        require(replayed == shown || shows_gap || self.ahead.contains(&doc), 4, || {
            format!("the sink has {replayed:?} of {doc:?}, and the API {shown:?}")
        })
    }

    pub(super) fn record_creation(&mut self, last_sequence: u64) {
        self.creations.insert(last_sequence);
    }

    /// Starts over with the sink of a new organization.
    pub(super) fn replace(&mut self) {
        (self.latest, self.ahead, self.excluded) = Default::default();
    }

    pub(super) fn restore(&mut self) {
        self.ahead.extend(Doc::ALL);
    }
}
