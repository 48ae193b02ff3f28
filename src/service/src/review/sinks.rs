//! Reviews changes that let a sink deliver more, deliver it elsewhere, or lose events.

use peat_gateway_api_types::SinkOptions;
use peat_gateway_state::command::{SeekSink, SeekTarget, SetSinkDecoding, UpdateSink};
use peat_gateway_state::internal::quoted;
use peat_gateway_state::record::{Decoding, GuardedAction, Redaction, Sink, SinkKind, SinkStart};
use peat_gateway_state::{Reader, query};
use serde_json::{Value, json};

use super::Needs;
use crate::{Error, Operation};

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

pub(super) fn update(state: &dyn Reader, update: &UpdateSink) -> Result<Needs, Error> {
    let UpdateSink {
        org_id,
        sink_id,
        expected_revision: _,
        enabled,
        sink_type,
        filter,
        credentials,
        order,
        attempts_max,
        name,
        unwrap_value,
        payload,
        redaction,
    } = update;
    // `apply` rejects the request or, for a retry, returns the earlier result.
    let Some(old) = query::sink(state, org_id, sink_id)? else { return Ok(Needs::default()) };
    let old_fields = old.redaction.clone().unwrap_or_default();
    let old_options = SinkOptions::read(&old.sink_type).map_err(Error::internal)?;
    let options = SinkOptions::read(sink_type.as_ref().unwrap_or(&old.sink_type));
    let options = options.map_err(Error::internal)?;

    let fields = redaction.as_ref().unwrap_or(&old_fields);
    let mut risks = exposures(&old_fields, &old_options, fields, &options);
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
    risks.extend(earlier_deletion(&old_options, &options));
    if let Some(new) = sink_type {
        risks.extend(deletion_by_move(state, &old, new)?);
    }

    let settings = [
        sink_type.as_ref().map(|new| ("destination", destination(new))),
        filter.as_ref().map(|new| ("filter", json!(new))),
        credentials.as_ref().map(|_| ("credentials", json!("replaced"))),
        redaction.as_ref().map(|new| ("redact", json!({ "drop": new.drop, "hash": new.hash }))),
        payload.map(|new| ("payload", json!(new.word()))),
        unwrap_value.map(|new| ("unwrap_value", json!(new))),
        order.map(|new| ("order", json!(format!("{new:?}").to_lowercase()))),
        attempts_max.map(|new| ("attempts_max", json!(new))),
        enabled.map(|new| ("enabled", json!(new))),
        name.as_ref().map(|new| ("name", json!(new))),
    ];
    let settings = settings.into_iter().flatten();
    let settings: Vec<_> = settings.map(|(name, new)| format!("{name}={}", shown(&new))).collect();
    let description = (!risks.is_empty()).then(|| {
        // The risks name fields, which can contain any character.
        let risks = risks.join(", and ").replace(|c: char| c == '`' || c.is_control(), "?");
        format!("update the sink {}, which {risks}: {}", label(&old), settings.join(", "))
    });
    Ok(Needs { permissions, ..description.into() })
}

pub(super) fn decoding(state: &dyn Reader, set: &SetSinkDecoding) -> Result<Needs, Error> {
    let Some(sink) = query::sink(state, &set.org_id, &set.sink_id)? else {
        return Ok(Needs::default());
    };
    let old = query::sink_decoding(state, &set.org_id, &set.sink_id)?;
    let Decoding { records, decrypt, .. } = set.decoding;
    // A redaction's paths are written for one layout.
    let redacts =
        sink.redaction.is_some() || !SinkOptions::of(&sink.sink_type).keep_fields.is_empty();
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
pub fn earlier_deletion(old: &SinkOptions, new: &SinkOptions) -> Option<String> {
    let retention_ms = |options: &SinkOptions| options.file.as_ref()?.retention_ms;
    let shorter = retention_ms(new).filter(|new| retention_ms(old).is_none_or(|old| *new < old));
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
    let retention_ms = |kind: &SinkKind| {
        SinkOptions::of(kind).file.and_then(|file| file.retention_ms).unwrap_or(u64::MAX)
    };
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
    let is_local = kind.name() == "File" && SinkOptions::of(kind).s3.is_none();
    let destination = is_local.then(|| destination(kind))?;
    destination["File"]["name"].as_str().map(str::to_owned)
}

/// Weakening a redaction needs the same permission as creating an unredacted sink with that destination.
fn to_weaken_redaction(kind: &SinkKind) -> Option<Operation> {
    (kind.name() != "Webhook").then_some(Operation::ReachInside)
}

fn label(sink: &Sink) -> String {
    match &sink.name {
        Some(name) => format!("{} ({})", quoted(name), sink.sink_id),
        None => sink.sink_id.to_string(),
    }
}

/// Returns a destination with all of its settings and options.
fn destination(kind: &SinkKind) -> Value {
    match kind {
        SinkKind::Described { kind, settings, .. } => {
            json!({ kind: serde_json::from_str(settings).unwrap_or_else(|_| json!(settings)) })
        }
        other => json!(other),
    }
}

/// Formats a setting for an approver. A backtick is escaped, because error messages put the whole change between two.
pub(super) fn shown(value: &Value) -> String {
    value.to_string().replace('`', "\\u0060")
}

/// Describes each way in which a destination may learn more about a field than under the old settings.
pub fn exposures(
    old: &Redaction,
    old_options: &SinkOptions,
    new: &Redaction,
    new_options: &SinkOptions,
) -> Vec<String> {
    let mut found = Vec::new();
    for field in old.drop.iter().chain(&old.hash).filter(|field| !new.drop.contains(field)) {
        match (old.drop.contains(field), new.hash.contains(field)) {
            (true, true) => found.push(format!(
                "delivers a hash of the field '{field}', which is currently dropped"
            )),
            (true, false) => {
                found.push(format!("exposes the field '{field}', which is currently dropped"))
            }
            (false, false) => {
                found.push(format!("exposes the field '{field}', which is currently hashed"))
            }
            (false, true) => {}
        }
    }
    match added(&old_options.keep_fields, &new_options.keep_fields, PartialEq::eq) {
        Added::Nothing => {}
        Added::All => {
            found.push("exposes all fields, of which only some are currently kept".to_owned())
        }
        Added::Some(fields) => found.extend(
            fields
                .iter()
                .map(|field| format!("exposes the field '{field}', which currently isn't kept")),
        ),
    }
    found
}

/// What a new list selects beyond an old one, if an empty list selects everything.
pub enum Added<'l, T> {
    /// Nothing more.
    Nothing,
    /// These items.
    Some(Vec<&'l T>),
    /// Everything.
    All,
}

/// Compares two lists. `includes` says whether an old item covers a new one.
pub fn added<'l, T>(old: &[T], new: &'l [T], includes: impl Fn(&T, &T) -> bool) -> Added<'l, T> {
    let others: Vec<&T> =
        new.iter().filter(|new| !old.iter().any(|old| includes(old, new))).collect();
    match (old, new) {
        ([], _) => Added::Nothing,
        (_, []) => Added::All,
        _ if others.is_empty() => Added::Nothing,
        _ => Added::Some(others),
    }
}
