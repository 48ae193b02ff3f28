//! Conversions for journal events.

use peat_gateway_api_types::EventView;
use peat_gateway_control::organizations::journal::Event;
use peat_gateway_state::record::{ClockReading, EventKind};
use serde_json::value::RawValue;

/// Describes an event, keeping its content's JSON text unchanged.
pub(crate) fn event_view(event: Event) -> EventView {
    let event_type = (event.kind == EventKind::Presence).then(|| event.kind.word().to_owned());
    let diverged = event.provenance.as_ref().map(|provenance| provenance.diverged);
    let (received_from, versions) = event
        .provenance
        .map(|provenance| (provenance.received_from, provenance.versions))
        .unwrap_or_default();
    let reading = event.clock_reading;
    EventView {
        event_id: event.event_id,
        sequence: event.sequence,
        document_sequence: event.document_sequence,
        org_id: event.org_id,
        app_id: event.app_id,
        document_id: event.document_id,
        kind: event.kind.into(),
        change_hash: event.change_hash,
        actor_id: event.actor_id,
        timestamp_ms: event.timestamp_ms,
        device_time_ms: reading.map(|one| one.plausible().unwrap_or(event.timestamp_ms)),
        device_time_fallback: reading.and_then(ClockReading::fallback).map(str::to_owned),
        received_from,
        diverged,
        versions: versions.and_then(|text| RawValue::from_string(text).ok()),
        patches: RawValue::from_string(event.patches_text)
            .expect("the text was validated as JSON when the event was read"),
        event_type,
    }
}
