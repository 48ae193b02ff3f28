//! Reviews changes that let a sink deliver more, deliver it elsewhere, or lose events.

use peat_gateway_api_types::{EventOptions, FileTarget, SinkSettings, Target};
use peat_gateway_state::command::{CreateSink, SeekSink, SeekTarget, SetSinkDecoding, UpdateSink};
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::record::{Decoding, GuardedAction, Redaction, Sink, SinkKind, SinkStart};
use peat_gateway_state::{Reader, query};
use serde_json::{Value, json};

use super::destinations::{Writer, destination, effects_on_others, label, shown, trims};
use super::redaction::exposures;
use super::{CredentialChanges, Needs};
use crate::service::{Error, Operation};

pub(super) fn seek(state: &dyn Reader, seek: &SeekSink) -> Result<Needs, Error> {
    let skips = match seek.to {
        SeekTarget::Start(start) => start != SinkStart::Earliest,
        SeekTarget::Sequence(sequence) => {
            let cursor = query::cursor(state, &seek.org_id, &seek.sink_id)?.unwrap_or_default();
            sequence > cursor.acknowledged.saturating_add(1)
        }
    };
    let approval = skips.then(|| GuardedAction::SkipEvents(seek.sink_id.clone()));
    Ok(Needs { approval, ..Needs::default() })
}

/// The gateway may never have had the documents that a repair deletes, so nothing can deliver them again.
pub(super) fn repair(
    state: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
) -> Result<Option<String>, Error> {
    Ok(query::sink(state, org, sink)?.map(|sink| {
        format!(
            "repair the sink {}, which deletes the documents that only its destination has: {}",
            label(&sink),
            shown(&destination(&sink.sink_type))
        )
    }))
}

pub(super) fn creation(state: &dyn Reader, create: &CreateSink) -> Result<Option<String>, Error> {
    let CreateSink {
        org_id,
        sink_type,
        filter,
        redaction,
        name,
        // These differ between the attempt that is approved and the one that succeeds.
        sink_id: _,
        credentials: _,
        // Changing these afterward needs no approval.
        start: _,
        order: _,
        attempts_max: _,
        unwrap_value: _,
        device_time: _,
        payload: _,
    } = create;
    let redaction = &redaction.clone().unwrap_or_default();
    let writer = Writer { kind: sink_type, filter, redaction };
    let risks = effects_on_others(state, org_id, None, &writer)?;
    let settings = [
        Some(("destination", destination(sink_type))),
        Some(("filter", json!(filter))),
        Some(("redact", redacted_fields(redaction))),
        name.as_ref().map(|name| ("name", json!(name))),
    ];
    Ok((!risks.is_empty())
        .then(|| format!("create a sink, which {}: {}", listed(&risks), assignments(settings))))
}

pub(super) fn update(
    state: &dyn Reader,
    update: &UpdateSink,
    changes: CredentialChanges<'_>,
) -> Result<Needs, Error> {
    let UpdateSink { org_id, sink_id, sink_type, filter, credentials, redaction, .. } = update;
    // `apply` rejects the request or, for a retry, returns the earlier result.
    let Some(old) = query::sink(state, org_id, sink_id)? else { return Ok(Needs::default()) };
    let old_fields = old.redaction.clone().unwrap_or_default();
    let old_options = EventOptions::read(&old.sink_type).map_err(Error::internal)?;
    let options = EventOptions::read(sink_type.as_ref().unwrap_or(&old.sink_type));
    let options = options.map_err(Error::internal)?;

    let fields = redaction.as_ref().unwrap_or(&old_fields);
    let mut risks = exposures(&old_fields, &old_options, fields, &options);
    let sets_hash_key = match changes {
        CredentialChanges::Unknown => credentials.is_some(),
        CredentialChanges::Named(names) => names.contains(&"hash_key"),
    };
    // Hashing a field that was delivered in plaintext reveals nothing, whoever knows the key.
    let hashes_hidden_fields = !old_fields.hash.is_empty() || !risks.is_empty();
    if sets_hash_key && !fields.hash.is_empty() && hashes_hidden_fields {
        risks.push("sets a hash key, with which the requester can test guesses".to_owned());
    }
    let mut permissions = Vec::new();
    if !risks.is_empty() {
        permissions.extend(to_weaken_redaction(&old.sink_type));
    }
    // Anyone who may update sinks could otherwise send the plaintext to themselves.
    let redirects = sink_type.as_ref().is_some_and(|new| *new != old.sink_type)
        || filter.as_ref().is_some_and(|new| *new != old.filter)
        || credentials.is_some()
        || *fields != old_fields;
    if redirects && query::sink_decoding(state, org_id, sink_id)?.decrypt {
        permissions.push(Operation::ExportCredentials);
        risks.push(REDIRECTS_PLAINTEXT.to_owned());
    }
    risks.extend(earlier_deletion(&old.sink_type, sink_type.as_ref().unwrap_or(&old.sink_type)));
    if let Some(new) = sink_type {
        risks.extend(deletion_by_move(state, &old, new)?);
        risks.extend(trims(new, &old.sink_type).then(|| "trims its stream sooner".to_owned()));
    }
    let before = Writer { kind: &old.sink_type, filter: &old.filter, redaction: &old_fields };
    let after = Writer {
        kind: sink_type.as_ref().unwrap_or(&old.sink_type),
        filter: filter.as_ref().unwrap_or(&old.filter),
        redaction: fields,
    };
    let existing = effects_on_others(state, org_id, Some(sink_id), &before)?;
    let effects = effects_on_others(state, org_id, Some(sink_id), &after)?;
    risks.extend(effects.into_iter().filter(|effect| !existing.contains(effect)));

    let description = (!risks.is_empty()).then(|| {
        format!(
            "update the sink {}, which {}: {}",
            label(&old),
            listed(&risks),
            settings_of(update)
        )
    });
    Ok(Needs { permissions, ..description.into() })
}

/// Formats everything that an update sets.
fn settings_of(update: &UpdateSink) -> String {
    let UpdateSink {
        org_id: _,
        sink_id: _,
        expected_revision: _,
        enabled,
        sink_type,
        filter,
        credentials,
        order,
        attempts_max,
        name,
        unwrap_value,
        device_time,
        payload,
        redaction,
    } = update;
    assignments([
        sink_type.as_ref().map(|new| ("destination", destination(new))),
        filter.as_ref().map(|new| ("filter", json!(new))),
        credentials.as_ref().map(|_| ("credentials", json!("replaced"))),
        redaction.as_ref().map(|new| ("redact", redacted_fields(new))),
        payload.map(|new| ("payload", json!(new.word()))),
        unwrap_value.map(|new| ("unwrap_value", json!(new))),
        device_time.map(|new| ("device_time", json!(new))),
        order.map(|new| ("order", json!(format!("{new:?}").to_lowercase()))),
        attempts_max.map(|new| ("attempts_max", json!(new))),
        enabled.map(|new| ("enabled", json!(new))),
        name.as_ref().map(|new| ("name", json!(new))),
    ])
}

fn redacted_fields(redaction: &Redaction) -> Value {
    json!({ "drop": redaction.drop, "hash": redaction.hash })
}

fn assignments(settings: impl IntoIterator<Item = Option<(&'static str, Value)>>) -> String {
    let settings = settings.into_iter().flatten();
    let settings: Vec<_> = settings.map(|(name, new)| format!("{name}={}", shown(&new))).collect();
    settings.join(", ")
}

/// Joins risks for an approver. They name fields, which can contain any character.
pub(super) fn listed(risks: &[String]) -> String {
    risks.join(", and ").replace(|c: char| c == '`' || c.is_control(), "?")
}

pub(super) fn decoding(state: &dyn Reader, set: &SetSinkDecoding) -> Result<Needs, Error> {
    let Some(sink) = query::sink(state, &set.org_id, &set.sink_id)? else {
        return Ok(Needs::default());
    };
    let old = query::sink_decoding(state, &set.org_id, &set.sink_id)?;
    let Decoding { records, decrypt, .. } = set.decoding;
    // A redaction's paths are written for one layout.
    let redacts =
        sink.redaction.is_some() || !EventOptions::of(&sink.sink_type).keep_fields.is_empty();
    let moves_fields = redacts && old != set.decoding;
    let what = match (decrypt && !old.decrypt, moves_fields) {
        (true, _) => "deliver decrypted content to",
        (false, true) => "change the layout that the redaction applies to in",
        (false, false) => return Ok(Needs::default()),
    };
    let description = format!(
        "{what} the sink {} at {}: records={records}, decrypt={decrypt}",
        label(&sink),
        shown(&destination(&sink.sink_type)),
    );
    let permissions = to_weaken_redaction(&sink.sink_type).filter(|_| moves_fields);
    Ok(Needs { permissions: Vec::from_iter(permissions), ..Some(description).into() })
}

/// The warning for a change to the destination, filter, credentials or redaction of a sink that decrypts.
pub const REDIRECTS_PLAINTEXT: &str = "changes which decrypted content goes where";

/// Describes a shorter retention of a file sink, which deletes delivered files.
pub fn earlier_deletion(old: &SinkKind, new: &SinkKind) -> Option<String> {
    let shorter = Some(retention_ms(new)).filter(|new| *new < retention_ms(old));
    shorter.map(|ms| format!("deletes the sink's files {ms} ms after their last write"))
}

/// Describes how moving a file sink subjects files to a shorter retention. The nodes keep the files of a sink that has
/// left, but can only presume who wrote a file if its file system has no extended attributes.
fn deletion_by_move(state: &dyn Reader, old: &Sink, new: &SinkKind) -> Result<Vec<String>, Error> {
    let from = local_folder(&old.sink_type);
    let to = local_folder(new);
    let mut risks = Vec::new();
    if from == to {
        return Ok(risks);
    }
    if let Some(to) = to.filter(|_| retention_ms(new) < u64::MAX) {
        risks.push(format!("applies its retention to the folder '{to}'"));
    }
    let Some(from) = from else { return Ok(risks) };
    let sinks = query::sinks(state, &old.org_id, None, usize::MAX)?;
    let remaining = sinks.iter().filter(|other| {
        other.sink_id != old.sink_id && local_folder(&other.sink_type).as_ref() == Some(&from)
    });
    let longest = remaining.map(|other| retention_ms(&other.sink_type)).max();
    if longest.is_some_and(|longest| longest < retention_ms(&old.sink_type)) {
        risks.push(format!("leaves the folder '{from}' to a sink with a shorter retention"));
    }
    Ok(risks)
}

/// Returns the folder of a sink that writes to the nodes' disks.
fn local_folder(kind: &SinkKind) -> Option<String> {
    local_files(kind).map(|files| files.sink.name)
}

/// Returns how long a sink keeps its files on the nodes' disks.
fn retention_ms(kind: &SinkKind) -> u64 {
    local_files(kind).and_then(|files| files.options.retention_ms).unwrap_or(u64::MAX)
}

fn local_files(kind: &SinkKind) -> Option<FileTarget> {
    let Target::File(files) = SinkSettings::read(kind).ok()?.target else { return None };
    Some(files)
}

/// Weakening a redaction needs the same permission as creating an unredacted sink with that destination.
fn to_weaken_redaction(kind: &SinkKind) -> Option<Operation> {
    (kind.name() != "Webhook").then_some(Operation::ReachInside)
}
