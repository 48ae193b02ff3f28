//! Describes what an erasure does to each sink's copies of the document. (INV-19)

use peat_gateway_api_types::{SinkErasure, SinkState};
use peat_gateway_cdc::sinks::{Settings, Target};
use peat_gateway_cdc::{DeliveryHistory, Erased, Reach};
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::query::is_held;
use peat_gateway_state::record::Sink;
use peat_gateway_state::{ReadError, Reader, query};

const RETAINED: &str = "retained";

/// Returns an entry for each of an organization's sinks, and for each deleted one that may have delivered the document.
pub(crate) fn of_all_sinks(
    reader: &dyn Reader,
    org: &OrgId,
    erased: &Erased,
) -> Result<Vec<SinkErasure>, ReadError> {
    let mut entries = Vec::new();
    for sink in query::sinks(reader, org, None, usize::MAX)? {
        let reach = DeliveryHistory::read(reader, &sink)?.reach(erased);
        let obstacle =
            if reach == Reach::Removed { obstacle(reader, &sink, erased)? } else { None };
        let (state, explanation) =
            obstacle.unwrap_or_else(|| (state(reach), describe(&sink, reach)));
        entries.push(entry(&sink.sink_id, sink.name, state, explanation));
    }
    for sink in erased.deleted_sinks(reader, org)? {
        let explanation =
            "the sink was deleted, and its destination may have the document; remove it there";
        entries.push(entry(&sink.sink_id, sink.name, RETAINED, explanation));
    }
    Ok(entries)
}

fn entry(id: &SinkId, name: Option<String>, state: &str, explanation: &str) -> SinkErasure {
    let mut entry = SinkErasure::default();
    entry.sink_id = id.to_string();
    entry.name = name.unwrap_or_else(|| id.to_string());
    entry.state = state.to_owned();
    entry.explanation = explanation.to_owned();
    entry
}

fn state(reach: Reach) -> &'static str {
    match reach {
        Reach::NeverDelivered => "never_delivered",
        Reach::Removed => "removed",
        Reach::Appended | Reach::NotSent | Reach::Elsewhere | Reach::Unrecorded => RETAINED,
    }
}

/// Returns the outcome of an erasure as a phrase, with what is left to do.
pub(super) fn describe(sink: &Sink, reach: Reach) -> &'static str {
    match reach {
        Reach::NeverDelivered => "the sink has never delivered the document",
        Reach::Removed
            if Settings::read(&sink.sink_type)
                .is_ok_and(|one| matches!(one.target, Target::Kafka(_))) =>
        {
            "the topic has the tombstone; compaction or retention removes the earlier records"
        }
        Reach::Removed => {
            "the content is removed from the table documents, and from events unless the sink may not update that"
        }
        Reach::Appended => {
            "the deletion is only appended to the earlier events; remove those from the destination and its consumers"
        }
        Reach::NotSent => {
            "the destination may have the document, but its deletion is filtered out or was skipped; run `sink verify \
             --repair`, or remove it there"
        }
        Reach::Elsewhere => {
            "an earlier destination may have the document, or this one under earlier keys, and gets no deletion; remove it \
             there"
        }
        Reach::Unrecorded => {
            "where the sink delivered before cluster version 11 isn't recorded; check its present and earlier destinations"
        }
    }
}

/// Returns the state and its explanation, if a sink has yet to deliver the deletion.
fn obstacle(
    reader: &dyn Reader,
    sink: &Sink,
    erased: &Erased,
) -> Result<Option<(&'static str, &'static str)>, ReadError> {
    let Sink { org_id, sink_id, .. } = sink;
    let sequence = erased.trace.sequence;
    if query::dead_letter(reader, org_id, sink_id, sequence)?.is_some() {
        return Ok(Some((
            "blocked",
            "the deletion is a dead letter; fix the cause, and redrive it",
        )));
    }
    if query::coverage(reader, sink)?.repair.is_some_and(|one| one.revision == sink.revision) {
        return Ok(Some(("blocked", "the destination has lost data; decide with `sink repair`")));
    }
    let cursor = query::cursor(reader, org_id, sink_id)?.unwrap_or_default();
    if cursor.covers(sequence) {
        return Ok(None);
    }
    Ok(Some(match SinkState::of(sink, &cursor) {
        SinkState::Paused | SinkState::Suspended | SinkState::Off => {
            ("blocked", "the sink is stopped, and sends the deletion when you resume it")
        }
        SinkState::Waiting => ("blocked", "the destination is failing; see `sink status`"),
        SinkState::Running | SinkState::Refusing if is_held(reader)? => {
            ("blocked", "the restored cluster is held, and sends the deletion after its release")
        }
        SinkState::Running | SinkState::Refusing => {
            ("pending", "the sink hasn't reached the deletion yet")
        }
    }))
}
