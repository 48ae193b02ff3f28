//! Answers what a sink's destination lacks, from the sink's record of skips. (ADR 0033)

use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{
    Backfill, Coverage, Cursor, DeliveryPeriods, Document, Opening, Payload, Sink, SinkLocation,
    SkipReason, WithheldContent,
};
use peat_gateway_state::{ReadError, Reader, query};
use serde_json::json;

use super::sinks::Settings;
use super::sinks::credentials::{SecretText, SinkCredentials};
use super::snapshot;

/// Why a destination lacks something of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// Why it was skipped.
    pub reason: SkipReason,
    /// Whether it lacks the latest event. Otherwise, it may lack earlier patches or, if content was withheld, the record
    /// has only a range that includes the event.
    pub is_latest: bool,
}

/// Returns a sink's record as its next worker will update it, so that it is right while the sink is paused.
///
/// # Errors
/// The state can't be read.
pub fn current(view: &dyn Reader, sink: &Sink) -> Result<Coverage, ReadError> {
    let mut coverage = query::coverage(view, sink)?;
    let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    if let Ok(settings) = Settings::read(&sink.sink_type) {
        let changed_at = sink.changed.as_ref().map_or(0, |changed| changed.at);
        let opening = settings.opening(sink, &cursor);
        coverage.periods.get_or_insert_with(|| DeliveryPeriods::unrecorded(sink, opening.location));
        let head = query::journal_bounds(view, &sink.org_id)?.last;
        coverage.open(&sink.filter, opening, head, changed_at);
    }
    Ok(coverage)
}

/// Returns what a sink's destination lacks of a document that passes its filter.
///
/// # Errors
/// The state can't be read.
pub fn gap(
    view: &dyn Reader,
    record: (&Sink, &Coverage),
    document: (&AppId, &DocumentKey),
    head: &Document,
) -> Result<Option<Gap>, ReadError> {
    let (sink, coverage) = record;
    let (app, key) = document;
    let discarded = query::discarded_event(view, sink, app, key)?.map(|(sequence, _)| sequence);
    let latest = if discarded.is_some() && discarded == head.sequence {
        Some(SkipReason::Discarded)
    } else {
        coverage.skip_of(app, key, head).map(|skip| skip.reason)
    };
    let earlier = || match discarded {
        _ if sink.payload == Some(Payload::State) || head.deleted => None,
        Some(_) => Some(SkipReason::Discarded),
        None => coverage.earlier_skip_of(app, key, head).map(|skip| skip.reason),
    };
    // This parses the sink's settings, so it comes last.
    let is_superseded = || Settings::read(&sink.sink_type).is_ok_and(|own| own.writes_documents());
    let gap = |is_latest| move |reason| Gap { reason, is_latest };
    Ok(latest
        .map(gap(true))
        .or_else(|| withheld_gap(coverage, head))
        .or_else(|| earlier().filter(|_| !is_superseded()).map(gap(false))))
}

fn withheld_gap(coverage: &Coverage, head: &Document) -> Option<Gap> {
    let sequence = head.sequence.unwrap_or(0);
    let entries = coverage.withheld.iter().flatten();
    let including =
        entries.filter(|one| !head.deleted && (one.first..=one.last).contains(&sequence));
    let is_latest = including.map(WithheldContent::is_exact).max()?;
    Some(Gap { reason: SkipReason::Withheld, is_latest })
}

impl Gap {
    /// Whether a backfill sends the document. A destination that never had it needs no deletion.
    pub fn needs_backfill(self, head: &Document) -> bool {
        use SkipReason::{Moved, Reformatted, StartedLater};
        !(head.deleted && matches!(self.reason, StartedLater | Moved | Reformatted))
    }
}

/// Returns a reason as a phrase that follows "because".
pub fn describe(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::StartedLater => "the sink started after the change",
        SkipReason::Filtered => "an earlier filter excluded the change",
        SkipReason::Seek => "a seek skipped the change",
        SkipReason::Moved => "the change went to the sink's earlier destination",
        SkipReason::Reformatted => "the sink's payload, redaction or decoding has changed since",
        SkipReason::Lost => "the destination lost data, and its repair was declined",
        SkipReason::Discarded => "the change's dead letter was discarded",
        SkipReason::Withheld => "the sink withheld encoded content, or couldn't decrypt it",
        _ => "the change is older than the sink's records",
    }
}

impl Settings {
    /// Describes the destination that delivery resumes with.
    pub fn opening(&self, sink: &Sink, cursor: &Cursor) -> Opening {
        let payload = sink.payload.unwrap_or_default();
        let mut opening = Opening::default();
        opening.destination = fingerprint(self.place().as_bytes());
        opening.through = cursor.highest();
        opening.location = Some(SinkLocation {
            fingerprint: fingerprint(self.location(payload).as_bytes()),
            removes_content: self.removes_content(payload),
        });
        opening.acknowledged = Some(cursor.acknowledged);
        opening
    }
}

/// Identifies the settings that determine the bytes of a sink's events.
pub(crate) fn format_fingerprint(
    sink: &Sink,
    settings: &Settings,
    credentials: &SinkCredentials,
    decoder: [u8; 32],
) -> u32 {
    let redaction = sink.redaction.clone().unwrap_or_default();
    let hash_key = credentials.hash_key.as_ref().filter(|_| !redaction.hash.is_empty());
    let sorted = |list: &[String]| list.iter().cloned().collect::<std::collections::BTreeSet<_>>();
    let lists = [&redaction.drop, &redaction.hash, &settings.events.keep_fields];
    let lists = lists.map(|list| sorted(list));
    let inputs = json!([
        sink.payload == Some(Payload::State),
        sink.unwrap_value == Some(true),
        lists,
        hash_key.map(SecretText::expose).map(|key| hex::encode(sha256::digest(key))),
        settings.events.omit_before,
        hex::encode(decoder),
    ]);
    // A sink without the option keeps the fingerprint that earlier releases stored.
    let device_time = if sink.device_time == Some(true) { "device_time" } else { "" };
    fingerprint(format!("{inputs}{device_time}").as_bytes())
}

/// Returns a digest that is too short to be of use against a key among its inputs.
fn fingerprint(bytes: &[u8]) -> u32 {
    sha256::digest(bytes).iter().take(4).fold(0, |all, byte| (all << 8) | u32::from(*byte))
}

/// Visits the documents that pass a sink's filter and that a backfill has yet to reach, while `visit` returns `true`.
pub(crate) fn scan(
    view: &dyn Reader,
    sink: &Sink,
    backfill: &Backfill,
    visit: &mut dyn FnMut(&AppId, DocumentKey, &Document) -> Result<bool, ReadError>,
) -> Result<(), ReadError> {
    let Backfill { scope, position, .. } = backfill;
    let prefix = scope.document.as_ref().map(DocumentKey::as_str).or(scope.collection.as_deref());
    let is_selected = |app: &AppId| {
        scope.app_id.as_ref().is_none_or(|only| only == app)
            && (sink.filter.app_ids.is_empty() || sink.filter.app_ids.contains(app))
            && position.as_ref().is_none_or(|(last, _)| last <= app)
    };
    let formations = query::formations(view, &sink.org_id, None, usize::MAX)?.into_iter();
    for app in formations.map(|formation| formation.app_id).filter(is_selected) {
        let after = position.as_ref().filter(|(last, _)| *last == app).map(|(_, key)| key);
        let mut continues = Ok(true);
        let mut each = |key: DocumentKey, head: Document| {
            if scope.contains(&app, &key) && sink.filter.matches(&app, &key, snapshot::kind(&head))
            {
                continues = visit(&app, key, &head);
            }
            matches!(continues, Ok(true))
        };
        query::scan_documents(view, (&sink.org_id, &app), prefix.unwrap_or(""), after, &mut each)?;
        if !continues? {
            break;
        }
    }
    Ok(())
}

/// Whether a backfill sends a document that [`scan`] has visited.
pub(crate) fn is_sent(
    view: &dyn Reader,
    sink: &Sink,
    coverage: &Coverage,
    backfill: &Backfill,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Result<bool, ReadError> {
    Ok(backfill.resends
        || gap(view, (sink, coverage), (app, key), head)?
            .is_some_and(|gap| gap.needs_backfill(head)))
}
