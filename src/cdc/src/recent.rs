//! Reads a sink's latest deliveries back from the journal. No copy of them is stored: the sink's cursor, periods, skips and
//! dead letters determine which events it delivered, and its renderer builds them again.

use std::collections::BTreeMap;
use std::sync::Arc;

use peat_gateway_api_types::{RecentEvent, RecentEvents};
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{Coverage, Cursor, EventKind, Sink, Skip, SkipReason};
use peat_gateway_state::{ReadError, Reader};
use serde_json::value::RawValue;
use thiserror::Error;

use super::batch::Source;
use super::coverage;
use super::decoder::Decoder;
use super::render::Renderer;
use super::sinks::credentials::SinkCredentials;
use super::sinks::{Invalid, Settings};

/// Maximum number of events to return.
const EVENTS_MAX: usize = 50;
/// Maximum size of an event's body in bytes. A larger event is listed without it.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Maximum number of events to examine, and their total size in bytes. The result is then marked as truncated.
const EXAMINED_EVENTS_MAX: usize = 10_000;
const EXAMINED_BYTES_MAX: usize = 32 << 20;
/// Maximum number of events per read of the journal, and their total size in bytes.
const WINDOW_EVENTS_MAX: usize = 128;
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// Why a sink's deliveries could not be listed.
#[derive(Debug, Error)]
pub enum RecentError {
    /// The replicated state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The sink's settings are invalid for this build.
    #[error(transparent)]
    Invalid(#[from] Invalid),
}

/// One sink's records in one view of the state.
struct Deliveries<'v> {
    view: &'v dyn Reader,
    source: Source,
    cursor: Cursor,
    coverage: Coverage,
    /// The events up to this sequence may have been sent in another form than the renderer's.
    reformatted_through: u64,
}

/// Returns the latest events that a sink has delivered, newest first. Only the hash key of `credentials` is used.
///
/// # Errors
/// The state can't be read, or the sink's settings are invalid.
pub fn recent_events(
    view: &dyn Reader,
    sink: &Sink,
    credentials: &SinkCredentials,
) -> Result<RecentEvents, RecentError> {
    let mut decoding = query::sink_decoding(view, &sink.org_id, &sink.sink_id)?;
    let coverage = coverage::current(view, sink)?;
    let settings = Settings::read(&sink.sink_type)?;
    let fingerprint = Decoder::fingerprint_of(decoding).finish();
    let format = coverage::format_fingerprint(sink, &settings, credentials, fingerprint);
    // A new format is recorded when delivery starts with it, which a paused sink hasn't done.
    let is_unrecorded = !decoding.decrypt && coverage.format.is_some_and(|old| old != format);
    let reformatted_through = if is_unrecorded { u64::MAX } else { coverage.reformatted_through };
    // The sink's permission to decrypt isn't the reader's.
    decoding.decrypt = false;
    let decoder = Decoder::new(decoding, BTreeMap::new(), fingerprint);
    let renderer = Renderer::new(sink, credentials, decoder)?;
    let deliveries = Deliveries {
        view,
        source: Source { sink: sink.clone(), renderer: Arc::new(renderer) },
        cursor: query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default(),
        coverage,
        reformatted_through,
    };
    Ok(deliveries.latest()?)
}

impl Deliveries<'_> {
    /// Reads backward from the cursor in windows, because the journal can only be read forward.
    fn latest(&self) -> Result<RecentEvents, ReadError> {
        let org = &self.source.sink.org_id;
        let bounds = query::journal_bounds(self.view, org)?;
        let started_after = self.cursor.origin.unwrap_or(0);
        let replaced_by_snapshots = self.cursor.by_content_through.unwrap_or(0);
        let maybe_discarded = self.coverage.discarded_through.unwrap_or(0);
        let floor =
            bounds.trimmed.max(started_after).max(replaced_by_snapshots).max(maybe_discarded);
        let mut through = self.cursor.highest().min(bounds.last);
        let mut window = WINDOW_EVENTS_MAX;
        let mut examined_events = 0;
        let mut examined_bytes = 0;
        let mut recent = RecentEvents::default();
        while through > floor && recent.events.len() < EVENTS_MAX {
            if examined_events >= EXAMINED_EVENTS_MAX || examined_bytes >= EXAMINED_BYTES_MAX {
                recent.truncated = true;
                break;
            }
            let after = through.saturating_sub(window as u64).max(floor);
            let wanted = (through - after) as usize;
            let events = query::journal_events(self.view, org, after, wanted, WINDOW_BYTES_MAX)?;
            examined_events += wanted;
            let bytes: usize = events.iter().map(|one| one.event.content_bytes()).sum();
            examined_bytes += bytes;
            if (1..wanted).contains(&events.len()) {
                // The size limit has cut off the newest events, so the next read starts among those.
                window = (wanted - events.len()).min(wanted / 2);
                continue;
            }
            for stored in events.iter().rev() {
                if recent.events.len() < EVENTS_MAX && self.includes(stored)? {
                    recent.events.push(self.describe(stored));
                }
            }
            through = after;
            if bytes <= WINDOW_BYTES_MAX / 2 {
                window = (2 * window).min(WINDOW_EVENTS_MAX);
            }
        }
        Ok(recent)
    }

    fn includes(&self, stored: &JournaledEvent) -> Result<bool, ReadError> {
        let JournaledEvent { sequence, event } = stored;
        let is_skipped = |skip: &Skip| {
            let passed = (skip.except.as_ref())
                .is_some_and(|old| old.matches(&event.app_id, &event.document, event.kind));
            skip.reason != SkipReason::Reformatted && contains(skip, *sequence) && !passed
        };
        if !self.source.wants(stored)
            || !self.cursor.covers(*sequence)
            || !self.was_in_period(stored)
            || self.coverage.skips.iter().any(is_skipped)
            || query::is_content_deleted(
                self.view,
                &self.source.sink.org_id,
                &event.app_id,
                *sequence,
            )?
        {
            return Ok(false);
        }
        let sink = &self.source.sink;
        let letter = query::dead_letter(self.view, &sink.org_id, &sink.sink_id, *sequence)?;
        // Only a document's newest discard is recorded, so any earlier event may have been discarded too.
        let discard = query::discarded_event(self.view, sink, &event.app_id, &event.document)?;
        Ok(letter.is_none() && discard.is_none_or(|(discarded, _)| discarded < *sequence))
    }

    /// Whether delivery has passed an event with a filter that wanted it. A backfill removes the skips of events that were
    /// never sent, but leaves the periods.
    fn was_in_period(&self, stored: &JournaledEvent) -> bool {
        let JournaledEvent { sequence, event } = stored;
        let Some(periods) = &self.coverage.periods else { return true };
        periods.all().any(|period| {
            // A period from the very start may have begun with snapshots, and only the cursor records where those end.
            let is_former = period.through != u64::MAX;
            let after =
                if is_former && period.after == 0 { period.first_head } else { period.after };
            let is_wanted = match event.kind {
                EventKind::Presence => period.filter.has_formation(&event.app_id),
                kind => period.filter.matches(&event.app_id, &event.document, kind),
            };
            is_wanted && after < *sequence && *sequence <= period.through
        })
    }

    fn describe(&self, stored: &JournaledEvent) -> RecentEvent {
        let JournaledEvent { sequence, event } = stored;
        let renderer = &self.source.renderer;
        let mut row = RecentEvent::default();
        row.sequence = *sequence;
        row.app_id = event.app_id.to_string();
        row.document_id = event.document.to_string();
        row.kind = event.kind.word().to_owned();
        row.timestamp_ms = event.observed_at;
        row.reformatted = *sequence <= self.reformatted_through;
        if row.reformatted {
            return row;
        }
        // Redaction needs the whole document to tell which fields a patch touches.
        if event.kind == EventKind::Presence || !renderer.lacks_images(event) {
            let body = renderer.delivery(stored, false).body;
            if body.len() <= BODY_BYTES_MAX {
                row.body = serde_json::from_slice::<Box<RawValue>>(&body).ok();
            }
        }
        row
    }
}

fn contains(skip: &Skip, sequence: u64) -> bool {
    skip.after < sequence && sequence <= skip.through
}
