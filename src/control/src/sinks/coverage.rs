//! Explains what a sink's destination lacks, and starts backfills and repairs. (ADR 0033)

use peat_gateway_api_types::{
    BackfillBody, BackfillView, DeliveryExplanation, SinkCoverage, SkipView,
};
use peat_gateway_cdc::coverage::{self, Gap};
use peat_gateway_cdc::{DeliveryHistory, Erased, Reach, warning_remedies};
use peat_gateway_state::command::{ChangeCoverage, Command, CoverageChange};
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::query::{DiscardedEvent, erased_document};
use peat_gateway_state::record::{
    Backfill, BackfillScope, DeletionReason, DifferenceKind, Document, EventKind, KnownDifferences,
    Payload, Sink, Skip, SkipReason, without_response,
};
use peat_gateway_state::{ReadError, Reader, query};

use super::{Sinks, erasure, existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, app_id, org_id};

/// Maximum number of discarded dead letters to list.
const DISCARDS_MAX: usize = 100;

impl Sinks {
    /// Returns what a sink has skipped, and its unfinished backfills.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn coverage(
        &self,
        call: &Call,
        of: (&str, &str),
    ) -> Result<Reply<SinkCoverage>, Error> {
        let (org, sink) = of;
        self.read_sink(call, org, sink, view).await
    }

    /// Returns whether a sink has a document's latest change, for each formation that has such a document.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn explain(
        &self,
        call: &Call,
        ids: (&str, &str),
        document: (Option<&str>, &str),
    ) -> Result<Reply<Vec<DeliveryExplanation>>, Error> {
        let (org, sink) = ids;
        let (app, key) = document;
        let whole = Resource::Organization(org);
        authorize(&call.caller, Operation::ReadSink, whole)?;
        authorize(
            &call.caller,
            Operation::ReadDocument,
            app.map_or(whole, |app| Resource::Formation(org, app)),
        )?;
        let not_found = || Error::not_found("document", key);
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let key = DocumentKey::parse(key).map_err(|_| not_found())?;
        let snapshot = self.store.read(call).await?;
        let reader = snapshot.reader();
        let sink = existing_sink(&snapshot, &org, &sink)?;
        let apps = match app {
            Some(app) => vec![app_id(app)?],
            None => query::formations(reader, &org, None, usize::MAX)?
                .into_iter()
                .map(|one| one.app_id)
                .collect(),
        };
        let mut value = Vec::new();
        for app in apps {
            if let Some(head) = query::document(reader, &org, &app, &key)? {
                value.push(explain(reader, &sink, &app, &key, &head)?);
            }
        }
        if value.is_empty() {
            Err(not_found())
        } else {
            Ok(Reply { value, index: snapshot.index() })
        }
    }

    /// Starts to send a sink the documents that it lacks.
    ///
    /// # Errors
    /// `not_found`, `invalid_body`, `invalid_filter`, `quota_exceeded`, `version_not_enabled`.
    pub async fn backfill(
        &self,
        call: &Call,
        of: (&str, &str),
        body: BackfillBody,
    ) -> Result<Reply<SinkCoverage>, Error> {
        let (org, sink) = of;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let key = |field: &str, text: &str| {
            DocumentKey::parse(text)
                .map_err(|invalid| Error::field("invalid_body", field, invalid.0))
        };
        let mut scope = BackfillScope::default();
        scope.app_id = body.app_id.as_deref().map(app_id).transpose()?;
        scope.document = body.document_id.map(|text| key("/document_id", &text)).transpose()?;
        if let Some(name) = &body.collection
            && (key("/collection", name)?.as_str().contains(':'))
        {
            let detail = "a collection can't contain ':'; it is the part of a document's key before the first ':'";
            return Err(Error::field("invalid_body", "/collection", detail));
        }
        scope.collection = body.collection;
        // Such a backfill would send nothing, and yet clear the record of what is missing.
        let kinds = self.get(call, org, sink).await?.value.filter.kinds;
        if kinds.is_some_and(|kinds| !kinds.contains(&EventKind::Snapshot)) {
            let detail = "a backfill sends snapshots, which the sink's filter excludes; add the kind 'snapshot' to it";
            return Err(Error::field("invalid_filter", "/filter/kinds", detail));
        }
        self.change_coverage(call, org, sink, CoverageChange::Backfill { scope, resends: body.all })
            .await
    }

    /// Cancels a sink's backfills, and accepts that it lacks what it has skipped.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`.
    pub async fn dismiss_backfill(
        &self,
        call: &Call,
        of: (&str, &str),
    ) -> Result<Reply<SinkCoverage>, Error> {
        let (org, sink) = of;
        self.change_coverage(call, org, sink, CoverageChange::Dismiss).await
    }

    /// Starts the repair that a sink waits for or, unless `is_confirmed`, continues without it.
    ///
    /// # Errors
    /// `not_found`, also if no repair is pending; `version_not_enabled`.
    pub async fn decide_repair(
        &self,
        call: &Call,
        of: (&str, &str),
        is_confirmed: bool,
    ) -> Result<Reply<SinkCoverage>, Error> {
        let (org, sink) = of;
        self.change_coverage(call, org, sink, CoverageChange::Repair(is_confirmed)).await
    }

    async fn change_coverage(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
        change: CoverageChange,
    ) -> Result<Reply<SinkCoverage>, Error> {
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let command =
            Command::ChangeCoverage(ChangeCoverage::new(org.clone(), sink.clone(), change));
        let index = self.store.propose(call, command).await?.index;
        let snapshot = self.store.read_since(index).await?;
        Ok(Reply {
            value: view(snapshot.reader(), &existing_sink(&snapshot, &org, &sink)?)?,
            index,
        })
    }
}

fn view(reader: &dyn Reader, sink: &Sink) -> Result<SinkCoverage, ReadError> {
    let record = coverage::current(reader, sink)?;
    let mut view = SinkCoverage::default();
    view.remedies =
        warning_remedies(reader, sink, &record)?.into_iter().map(str::to_owned).collect();
    view.discards =
        query::discarded_events(reader, sink, DISCARDS_MAX)?.iter().map(discard_view).collect();
    view.skips = record.skips.iter().map(skip_view).collect();
    view.backfills = record.backfills.into_iter().map(backfill_view).collect();
    view.pending_repair =
        record.repair.filter(|one| one.revision == sink.revision).map(|one| one.reason);
    Ok(view)
}

fn skip_view(skip: &Skip) -> SkipView {
    let mut view = SkipView::default();
    view.reason = skip.reason.word().to_owned();
    view.description = coverage::describe(skip.reason).to_owned();
    view.first = skip.after + 1;
    view.last = skip.through;
    view.recorded_at = skip.at;
    view.accepted = skip.is_accepted;
    view
}

fn discard_view(DiscardedEvent { app, key, sequence, at }: &DiscardedEvent) -> SkipView {
    let mut view = SkipView::default();
    view.reason = SkipReason::Discarded.word().to_owned();
    view.description = format!("an operator discarded a dead letter of {key} in {app}");
    view.first = *sequence;
    view.last = *sequence;
    view.recorded_at = *at;
    view.accepted = true;
    view
}

fn backfill_view(Backfill { index, scope, sent, .. }: Backfill) -> BackfillView {
    let mut view = BackfillView::default();
    view.app_id = scope.app_id.as_ref().map(ToString::to_string);
    view.document_id = scope.document.as_ref().map(ToString::to_string);
    view.backfill_id = index;
    view.collection = scope.collection;
    view.sent = sent;
    view
}

fn explain(
    reader: &dyn Reader,
    sink: &Sink,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Result<DeliveryExplanation, ReadError> {
    let Sink { org_id, sink_id, .. } = sink;
    let mut answer = DeliveryExplanation::default();
    answer.app_id = app.to_string();
    answer.document_id = key.to_string();
    answer.sequence = head.sequence.unwrap_or(0);
    let cursor = query::cursor(reader, org_id, sink_id)?.unwrap_or_default();
    let record = coverage::current(reader, sink)?;
    // The number of dead letters per sink is bounded.
    let mut letters = query::dead_letters(reader, org_id, sink_id, None, usize::MAX)?.into_iter();
    let letter = letters.find(|letter| letter.app_id == *app && letter.document == *key);
    let reach = erasure_reach(reader, sink, app, key, head)?;
    let sends_erasure = matches!(reach, Some((_, true)));
    let passes =
        if sends_erasure { Some(true) } else { passes_filter(reader, sink, app, key, head)? };
    let reach = reach.map(|(reach, _)| reach);
    let (state, explanation) = if let Some(missed) = reach.filter(|reach| reach.is_missed()) {
        answer.reason = Some(DeletionReason::Erased.word().to_owned());
        ("outdated", format!("erased, but {}", erasure::describe(sink, missed)))
    } else if passes == Some(false) {
        ("excluded", "excluded by the sink's filter".to_owned())
    } else if let Some(letter) = letter {
        ("dead_lettered", format!("dead-lettered: {}", letter.answer))
    } else if !cursor.covers(answer.sequence) {
        let why = match (sink.enabled, &cursor.last_failure) {
            (false, _) => "the sink is stopped".to_owned(),
            (true, Some(failure)) => {
                format!("the sink is retrying: {}", without_response(&failure.reason))
            }
            (true, None) => "the sink hasn't reached the change yet".to_owned(),
        };
        ("pending", format!("pending, because {why}"))
    } else if let Some(gap) = coverage::gap(reader, (sink, &record), (app, key), head)?
        // The skip of an earlier filter doesn't know that the deletion was sent anyway.
        && !(sends_erasure && gap.reason == SkipReason::Filtered)
    {
        answer.reason = Some(gap.reason.word().to_owned());
        answer.needs_backfill = gap.needs_backfill(head);
        describe(gap)
    } else if let Some(known) = &record.differences
        && let Some((state, verdict)) = describe_difference(known, sink, app, key, head)
    {
        answer.reason = Some("differs".to_owned());
        (state, format!("{verdict}; run `sink verify --repair`"))
    } else if let Some(lost) = record.repair.filter(|one| one.revision == sink.revision) {
        ("unknown", format!("delivered, but the destination has lost data since: {}", lost.reason))
    } else if head.sequence.is_none() {
        ("unknown", format!("unknown, because {}", coverage::describe(SkipReason::Unrecorded)))
    } else if passes.is_none() {
        ("unknown", "unknown, because the filter may have excluded this kind of event".to_owned())
    } else if let Some(reach @ (Reach::Appended | Reach::Unrecorded)) = reach {
        ("delivered", format!("erased, but {}", erasure::describe(sink, reach)))
    } else {
        ("delivered", "up to date".to_owned())
    };
    answer.state = state.to_owned();
    answer.explanation = explanation;
    Ok(answer)
}

/// If a document is deleted by an erasure, returns what that does to a sink, and whether the sink sends the deletion.
fn erasure_reach(
    reader: &dyn Reader,
    sink: &Sink,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Result<Option<(Reach, bool)>, ReadError> {
    let deletion = query::document_notes(reader, (&sink.org_id, app), key)?.deletion;
    let is_erased =
        head.deleted && deletion.is_some_and(|one| one.reason == DeletionReason::Erased);
    let Some(record) = erased_document(reader, &sink.org_id, app, key)?.filter(|_| is_erased)
    else {
        return Ok(None);
    };
    let erased = Erased::new(app.clone(), key.clone(), &record);
    let history = DeliveryHistory::read(reader, sink)?;
    Ok(Some((history.reach(&erased), history.sends_deletion(&erased))))
}

fn describe(Gap { reason, is_latest, .. }: Gap) -> (&'static str, String) {
    let (state, verdict) = match (reason, is_latest) {
        (SkipReason::Unrecorded, _) => ("unknown", "unknown"),
        (SkipReason::Reformatted, _) => ("outdated", "delivered in an older form"),
        (SkipReason::Withheld, true) => ("outdated", "delivered without its readable content"),
        (SkipReason::Withheld, false) => {
            ("unknown", "possibly delivered without its readable content")
        }
        (SkipReason::Moved | SkipReason::Lost, true) => ("missing", "not at the destination"),
        (_, true) => ("missing", "never delivered"),
        (_, false) => {
            ("missing", "the latest patch was delivered, but an earlier change may be missing")
        }
    };
    (state, format!("{verdict}, because {}", coverage::describe(reason)))
}

/// Returns the state of a document that the last verification may have found to differ, and the reason.
fn describe_difference(
    known: &KnownDifferences,
    sink: &Sink,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Option<(&'static str, &'static str)> {
    // A later patch doesn't fill a gap, but a later state replaces whatever the destination had.
    if sink.payload == Some(Payload::State) && head.sequence > Some(known.through) {
        return None;
    }
    let listed = known.listed.iter().find(|one| one.app_id == *app && one.document == *key);
    let are_all_listed = known.listed.len() as u64 == known.count;
    Some(match listed.map(|one| one.kind) {
        Some(DifferenceKind::Missing) => {
            ("missing", "delivered, but the last verification didn't find it")
        }
        Some(DifferenceKind::Different | DifferenceKind::Extra) => {
            ("outdated", "delivered, but the last verification found other content")
        }
        None if are_all_listed => return None,
        None => {
            ("unknown", "delivered, but verifications have found more differences than they list")
        }
    })
}

/// Whether a document's latest event passes a sink's filter; `None` if that depends on a kind that is no longer known.
fn passes_filter(
    reader: &dyn Reader,
    sink: &Sink,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Result<Option<bool>, ReadError> {
    let passes = |kind: EventKind| sink.filter.matches(app, key, kind);
    if head.deleted {
        return Ok(Some(passes(EventKind::Tombstone)));
    }
    if passes(EventKind::Change) == passes(EventKind::Snapshot) {
        return Ok(Some(passes(EventKind::Change)));
    }
    let after = head.sequence.unwrap_or(0).saturating_sub(1);
    let found = query::journal_events(reader, &sink.org_id, after, 1, 0)?.pop();
    Ok(found
        .filter(|found| Some(found.sequence) == head.sequence)
        .map(|found| passes(found.event.kind)))
}
