//! Decides whether an erasure reaches a sink's destinations, from the erasure's trace and the sink's periods. (INV-19)
//!
//! Each location at which the sink *may* have delivered the document needs the deletion. The sink sends it only to its
//! current location, and beyond its filter only if it has *certainly* delivered the document there, because a deletion
//! reveals the key. Every other copy is reported. Delivery and the reports use the same rule, so they can't disagree.

use std::collections::BTreeMap;

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::{deleted_sinks, erased_documents, restore_state};
use peat_gateway_state::record::{
    DeletedSink, DeliveryPeriod, DeliveryPeriods, ErasedDocument, ErasureTrace, EventKind, Sink,
    SinkLocation,
};
use peat_gateway_state::{ReadError, Reader, query};

use super::coverage;

/// An erased document.
#[derive(Clone, Debug)]
pub struct Erased {
    /// The document's formation.
    pub app: AppId,
    /// The document's key.
    pub key: DocumentKey,
    /// Where the erasure is in the journal.
    pub trace: ErasureTrace,
    /// Whether the erasure predates the traces, so that the trace only has its time.
    is_untraced: bool,
}

/// What becomes of a sink's copies of an erased document, once the sink has delivered the journal up to the erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The sink has never delivered the document.
    NeverDelivered,
    /// The deletion removes every copy.
    Removed,
    /// Every destination gets the deletion, but one of them keeps the earlier events.
    Appended,
    /// The current destination may have the document, and doesn't get the deletion.
    NotSent,
    /// An earlier destination, or earlier keys, may have the document.
    Elsewhere,
    /// The erasure, or a part of the sink's past, predates the records.
    Unrecorded,
}

/// What the state knows about where one sink has delivered.
pub struct DeliveryHistory {
    periods: DeliveryPeriods,
    created_at: u64,
    /// No event up to this sequence was delivered, not even as a snapshot.
    origin: u64,
}

impl Erased {
    /// Combines a document with the record of its erasure.
    pub fn new(app: AppId, key: DocumentKey, record: &ErasedDocument) -> Self {
        let untraced =
            ErasureTrace { at: record.erased_at, sequence: u64::MAX, ..ErasureTrace::default() };
        Self {
            app,
            key,
            trace: record.trace.unwrap_or(untraced),
            is_untraced: record.trace.is_none(),
        }
    }

    /// Returns all of an organization's erased documents. Blocks the calling thread.
    pub(crate) fn all(view: &dyn Reader, org: &OrgId) -> Result<Vec<Self>, ReadError> {
        let records = erased_documents(view, org)?.into_iter();
        Ok(records.map(|(app, key, record)| Self::new(app, key, &record)).collect())
    }

    /// Returns the deleted sinks that may have delivered the document.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn deleted_sinks(
        &self,
        view: &dyn Reader,
        org: &OrgId,
    ) -> Result<Vec<DeletedSink>, ReadError> {
        let mut sinks = deleted_sinks(view, org)?;
        sinks.retain(|sink| self.may_be_in(&sink.period, sink.created_at));
        Ok(sinks)
    }

    /// Whether a period of a sink that was created at this time may have delivered the erased content.
    fn may_be_in(&self, period: &DeliveryPeriod, created_at: u64) -> bool {
        let ErasureTrace { at, sequence, last_event, sole_event_since, .. } = self.trace;
        let has_no_earlier_event = sole_event_since.is_some_and(|since| since <= created_at);
        let first_event = last_event.filter(|_| has_no_earlier_event).unwrap_or(0);
        let passes = |kind| period.filter.matches(&self.app, &self.key, kind);
        created_at <= at
            && period.first_head < sequence
            && first_event <= period.last_head
            && (passes(EventKind::Change) || passes(EventKind::Snapshot))
    }
}

impl Reach {
    /// Whether the sink needs a warning. A destination that only appends is no surprise to its operator.
    pub fn is_missed(self) -> bool {
        matches!(self, Self::NotSent | Self::Elsewhere)
    }
}

impl DeliveryHistory {
    /// Reads a sink's history, as its next worker will update it.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn read(view: &dyn Reader, sink: &Sink) -> Result<Self, ReadError> {
        let periods = coverage::current(view, sink)?.periods;
        let periods = periods.unwrap_or_else(|| DeliveryPeriods::unrecorded(sink, None));
        let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
        // The lost cluster may have delivered later events of any document.
        let was_restored = restore_state(view)?.lost.iter().any(|(_, end)| sink.created_at <= *end);
        let origin = cursor.origin.filter(|_| !was_restored).unwrap_or(0);
        Ok(Self { periods, created_at: sink.created_at, origin })
    }

    /// Returns what becomes of the sink's copies of a document.
    pub fn reach(&self, erased: &Erased) -> Reach {
        let holders: Vec<_> = self.holders(erased).map(|period| period.location).collect();
        let missed: Vec<_> = holders.iter().filter(|at| !self.is_sent_to(**at, erased)).collect();
        let here = self.periods.current.as_ref().and_then(|period| period.location);
        if holders.is_empty() {
            Reach::NeverDelivered
        } else if erased.is_untraced {
            Reach::Unrecorded
        } else if missed.iter().any(|at| at.is_some() && **at != here) {
            Reach::Elsewhere
        } else if !missed.is_empty() && !self.is_sent_to(here, erased) {
            Reach::NotSent
        } else if holders.iter().flatten().any(|at| !at.removes_content) {
            Reach::Appended
        } else if missed.is_empty() {
            Reach::Removed
        } else {
            Reach::Unrecorded
        }
    }

    /// Whether the sink may have delivered the document, and sends its deletion when it reaches that.
    pub fn sends_deletion(&self, erased: &Erased) -> bool {
        self.holders(erased).next().is_some()
            && self.periods.current.as_ref().is_some_and(|period| self.sends(period, erased))
    }

    fn holders(&self, erased: &Erased) -> impl Iterator<Item = &DeliveryPeriod> {
        self.periods.all().filter(move |period| self.may_have_delivered(period, erased))
    }

    fn may_have_delivered(&self, period: &DeliveryPeriod, erased: &Erased) -> bool {
        erased.trace.last_event.is_none_or(|last| last > self.origin)
            && erased.may_be_in(period, self.created_at)
    }

    /// Whether a period sends the deletion if its cursor passes that.
    fn sends(&self, period: &DeliveryPeriod, erased: &Erased) -> bool {
        let has_delivered = |earlier: &DeliveryPeriod| {
            let has_passed =
                |last| (earlier.after < last || earlier.is_backfilled) && last <= earlier.through;
            earlier.location == period.location && erased.trace.last_event.is_some_and(has_passed)
        };
        erased.trace.document_sequence.is_some()
            && (period.filter.matches(&erased.app, &erased.key, EventKind::Tombstone)
                // Only the filter's kinds exclude the deletion.
                || self.may_have_delivered(period, erased)
                || self.holders(erased).any(has_delivered))
    }

    fn is_sent_to(&self, location: Option<SinkLocation>, erased: &Erased) -> bool {
        let sequence = erased.trace.sequence;
        let passes =
            |period: &&DeliveryPeriod| period.after < sequence && sequence <= period.through;
        let mut periods = self.periods.all().filter(passes);
        location.is_some()
            && periods.any(|period| period.location == location && self.sends(period, erased))
    }
}

/// Returns the erasures whose deletions a sink sends whatever its filter, by sequence. Blocks the calling thread.
///
/// # Errors
/// The state can't be read.
pub fn due_erasures(view: &dyn Reader, sink: &Sink) -> Result<BTreeMap<u64, Erased>, ReadError> {
    let history = DeliveryHistory::read(view, sink)?;
    let due =
        Erased::all(view, &sink.org_id)?.into_iter().filter(|one| history.sends_deletion(one));
    Ok(due.map(|one| (one.trace.sequence, one)).collect())
}

/// Returns a warning if erasures have missed a sink since an operator last dismissed that. Blocks the calling thread.
pub(crate) fn warning(view: &dyn Reader, sink: &Sink) -> Result<Option<String>, ReadError> {
    let history = DeliveryHistory::read(view, sink)?;
    let mut missed = Erased::all(view, &sink.org_id)?;
    missed.retain(|one| {
        one.trace.at >= history.periods.dismissed_at && history.reach(one).is_missed()
    });
    Ok(missed.iter().max_by_key(|one| one.trace.at).map(|Erased { app, key, .. }| {
        format!(
            "erased documents that a present or earlier destination may still have: {}, most recently {key} of {app}; \
             `document status` explains why; remove them there, then run `sink backfill --dismiss`",
            missed.len()
        )
    }))
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::SinkId;
    use peat_gateway_state::record::{LastChange, SinkFilter};
    use serde_json::json;

    use super::*;
    use crate::sinks::Settings;

    const CREATED_AT: u64 = 1000;
    const TABLE: SinkLocation = SinkLocation { fingerprint: 7, removes_content: true };

    /// Returns the history of a sink from before version 11.
    fn without_records(changed_at: u64) -> DeliveryHistory {
        let sink_type = json!({ "Postgres": { "url": "postgres://db.example.com/peat" } });
        let sink_type = serde_json::from_value(sink_type).unwrap();
        let sink = Sink {
            sink_id: SinkId::parse("table").unwrap(),
            org_id: OrgId::from_trusted("acme"),
            sink_type: Settings::new(sink_type, serde_json::from_str("{}").unwrap())
                .unwrap()
                .stored(),
            enabled: true,
            created_at: CREATED_AT,
            revision: 1,
            filter: SinkFilter::default(),
            order: None,
            attempts_max: None,
            halt: None,
            changed: Some(LastChange { by: "admin".to_owned(), at: changed_at }),
            name: None,
            credentials_set_at: None,
            unwrap_value: None,
            device_time: None,
            payload: None,
            redaction: None,
        };
        let periods = DeliveryPeriods::unrecorded(&sink, Some(TABLE));
        DeliveryHistory { periods, created_at: CREATED_AT, origin: 0 }
    }

    fn erased(trace: Option<ErasureTrace>) -> Erased {
        let record = ErasedDocument { erased_at: 3000, trace, ..ErasedDocument::default() };
        Erased::new(AppId::from_trusted("field"), DocumentKey::from_trusted("people:1"), &record)
    }

    #[test]
    fn a_past_without_records_counts_as_removed_only_if_the_sink_never_changed() {
        let trace = ErasureTrace {
            at: 3000,
            sequence: 9,
            document_sequence: Some(2),
            last_event: Some(4),
            sole_event_since: None,
        };
        let unchanged = without_records(CREATED_AT);
        assert_eq!(unchanged.reach(&erased(Some(trace))), Reach::Removed);
        assert_eq!(unchanged.reach(&erased(None)), Reach::Unrecorded);

        // The first worker of version 11 records the present location.
        let mut changed = without_records(2000);
        let unknown = changed.periods.current.take().unwrap();
        let recorded = DeliveryPeriod { location: Some(TABLE), after: 5, ..unknown.clone() };
        changed.periods.former.push(DeliveryPeriod { through: 5, last_head: 5, ..unknown });
        changed.periods.current = Some(recorded);
        assert_eq!(changed.reach(&erased(Some(trace))), Reach::Unrecorded);
    }
}
