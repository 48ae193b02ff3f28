//! Describes what an update would expose, drop or resume, before it is made. (ADR 0033)

use peat_gateway_api_types::{SinkSpec, SinkUpdatePreview, SpecUsage};
use peat_gateway_auth::service::{Added, REDIRECTS_PLAINTEXT, added, earlier_deletion, exposures};
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{
    Cursor, EventKind, HaltCause, Payload, Redaction, Sink, SinkFilter,
};
use peat_gateway_state::{ReadError, Reader};

use super::request::SinkRequest;
use super::{Sinks, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, org_id};

/// Maximum number of undelivered events that are compared with a new filter. The rest may be dropped, too.
const EXAMINED_EVENTS_MAX: usize = 10_000;
/// Maximum total size in bytes of those events.
const EXAMINED_BYTES_MAX: usize = 16 << 20;

impl Sinks {
    /// Returns the consequences of an update, without validating or making it.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_filter`, `not_found`.
    pub async fn preview_update(
        &self,
        call: &Call,
        ids: (&str, &str),
        changes: SinkSpec,
    ) -> Result<Reply<SinkUpdatePreview>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let changes = SinkRequest::parse(changes, SpecUsage::Update)?;
        let org = org_id(org)?;
        let id = sink_id(sink)?;
        self.store
            .read_blocking(call, move |reader, _| {
                let sink = query::sink(reader, &org, &id)?;
                preview(
                    reader,
                    &sink.ok_or_else(|| Error::not_found("sink", id.as_str()))?,
                    changes,
                )
            })
            .await
    }
}

fn preview(
    reader: &dyn Reader,
    sink: &Sink,
    changes: SinkRequest,
) -> Result<SinkUpdatePreview, Error> {
    let SinkRequest { sink_type, filter, credentials, spec, .. } = changes;
    let cursor = query::cursor(reader, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    let before = Settings::read(&sink.sink_type).map_err(Error::internal)?;
    let sink_type = sink_type.unwrap_or_else(|| before.sink_type());
    let after =
        super::encryption::parsed(sink_type, spec.options.unwrap_or_else(|| before.options()))?;
    let old_fields = sink.redaction.clone().unwrap_or_default();
    let new_fields = spec.redact.map_or_else(|| old_fields.clone(), Redaction::from);
    let filter = filter.as_ref().unwrap_or(&sink.filter);

    let mut preview = SinkUpdatePreview::default();
    preview.warnings = exposures(&old_fields, &before.events, &new_fields, &after.events);
    preview.warnings.extend(earlier_deletion(&sink.sink_type, &after.stored()));
    let redirects = after != before
        || *filter != sink.filter
        || credentials.is_some()
        || new_fields != old_fields;
    if redirects && query::sink_decoding(reader, &sink.org_id, &sink.sink_id)?.decrypt {
        preview.warnings.push(REDIRECTS_PLAINTEXT.to_owned());
    }
    let widened = widenings(&sink.filter, filter);
    if !widened.is_empty() {
        preview.warnings.push(format!("widens the filter to {}", widened.join(", and to ")));
    }
    preview.warnings.extend(dropped_events(reader, sink, &cursor, filter)?);
    if spec.enabled == Some(true)
        && !sink.enabled
        && sink.halt.is_none_or(|halt| halt.cause == HaltCause::Paused)
    {
        preview.warnings.push("resumes the sink, which an operator paused".to_owned());
    }

    let is_reformatted = new_fields != old_fields
        || after.events.keep_fields != before.events.keep_fields
        || spec.payload.is_some_and(|new| Payload::from(new) != sink.payload.unwrap_or_default())
        || spec.device_time.is_some_and(|new| new != (sink.device_time == Some(true)))
        || spec.unwrap_value.is_some_and(|new| new != (sink.unwrap_value == Some(true)));
    let reasons = [
        (
            after.place() != before.place(),
            "the new destination lacks the documents that went to the old one",
        ),
        (!widened.is_empty(), "the destination lacks the documents that the old filter excluded"),
        (
            is_reformatted,
            "the destination keeps each document in its old form until the document changes",
        ),
    ];
    let reason = reasons.into_iter().find(|(applies, _)| *applies && cursor.highest() > 0);
    preview.backfill_reason = reason.map(|(_, reason)| reason.to_owned());
    Ok(preview)
}

/// Names what the `new` filter selects and the `old` one doesn't.
fn widenings(old: &SinkFilter, new: &SinkFilter) -> Vec<String> {
    let lists = |filter: &SinkFilter| -> [Vec<String>; 4] {
        let kinds = filter
            .kinds
            .iter()
            .flatten()
            .map(|kind: &EventKind| format!("{kind:?}").to_lowercase());
        let apps = filter.app_ids.iter().map(ToString::to_string).collect();
        [
            apps,
            filter.collections.clone(),
            kinds.collect(),
            filter.key_prefixes.clone().unwrap_or_default(),
        ]
    };
    let old = lists(old);
    let new = lists(new);
    let nouns = ["formations", "collections", "event kinds", "key prefixes"];
    let describe = |(noun, (old, new)): (&str, (&Vec<String>, &Vec<String>))| {
        let includes =
            |old: &String, new: &String| old == new || (noun == nouns[3] && new.starts_with(old));
        match added(old, new, includes) {
            Added::Nothing => None,
            Added::All => Some(format!("all {noun}")),
            Added::Some(names) => {
                let names: Vec<String> = names.iter().map(|name| format!("'{name}'")).collect();
                Some(format!("more {noun} ({})", names.join(", ")))
            }
        }
    };
    nouns.into_iter().zip(old.iter().zip(&new)).filter_map(describe).collect()
}

/// Describes the undelivered events that a new filter excludes, if there are any.
fn dropped_events(
    reader: &dyn Reader,
    sink: &Sink,
    cursor: &Cursor,
    filter: &SinkFilter,
) -> Result<Option<String>, ReadError> {
    if widenings(filter, &sink.filter).is_empty() {
        return Ok(None);
    }
    let org = &sink.org_id;
    let after = cursor.acknowledged;
    let bounds = query::journal_bounds(reader, org)?;
    let events =
        query::journal_events(reader, org, after, EXAMINED_EVENTS_MAX, EXAMINED_BYTES_MAX)?;
    let is_dropped = |JournaledEvent { sequence, event }: &&JournaledEvent| {
        let passes =
            |filter: &SinkFilter| filter.matches(&event.app_id, &event.document, event.kind);
        !cursor.covers(*sequence)
            && event.kind != EventKind::Presence
            && passes(&sink.filter)
            && !passes(filter)
    };
    let count = events.iter().filter(is_dropped).count();
    let is_exact = after + events.len() as u64 >= bounds.last;
    Ok(match (count, is_exact) {
        (0, true) => None,
        (0, false) => Some("may drop undelivered events that the new filter excludes".to_owned()),
        (_, true) => {
            Some(format!("drops undelivered events that the new filter excludes: {count}"))
        }
        (_, false) => {
            Some(format!("drops undelivered events that the new filter excludes: {count} or more"))
        }
    })
}
