//! Stages the parts of a payload that is too large for one command.

use super::documents::check_saved_form;
use super::overlay::Overlay;
use super::version;
use super::work::{ApplyContext, Decided, reject};
use crate::command::{
    CheckpointDocument, Command, CompactDocument, PART_BYTES_MAX, STAGED_BYTES_MAX,
    STAGED_PARTS_MAX, SavedForm, SequencedEvent, StagePart, TrimHistory,
};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId};
use crate::keys;
use crate::outcome::Outcome;
use crate::rejection::Message;
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::CLEANUP_FROM;

/// Returns the keys of the parts that a command refers to.
pub(super) fn referenced_parts(command: &Command) -> Vec<Vec<u8>> {
    let mut named = Vec::new();
    let mut add = |org, app, document, id, parts: u32| {
        let parts = 0..parts.min(STAGED_PARTS_MAX);
        named.extend(parts.map(|part| keys::change_part(org, app, document, id, part)));
    };
    match command {
        Command::AppendChanges(append) => {
            for batch in &append.batches {
                for event in &batch.events {
                    if let SequencedEvent::Staged { id, parts } = event {
                        add(&append.org_id, &batch.app_id, &batch.document, id, *parts);
                    }
                }
            }
        }
        Command::CompactDocument(CompactDocument { org_id, app_id, document, saved, .. })
        | Command::CheckpointDocument(CheckpointDocument {
            org_id, app_id, document, saved, ..
        }) => {
            if let SavedForm::Staged { id, parts } = saved {
                add(org_id, app_id, document, id, *parts);
            }
        }
        Command::TrimHistory(TrimHistory {
            org_id, app_id, document, base: Some(base), ..
        }) => {
            for saved in std::iter::once(&base.saved).chain(&base.remainder) {
                if let SavedForm::Staged { id, parts } = saved {
                    add(org_id, app_id, document, id, *parts);
                }
            }
        }
        Command::SettleDeadLetters(settle) => {
            for staged in
                settle.report.dead_lettered.iter().filter_map(|event| event.staged.as_ref())
            {
                add(&settle.org_id, &staged.app_id, &staged.document, &staged.id, staged.parts);
            }
        }
        _ => {}
    }
    named
}

/// Deletes the parts that a rejected command referred to. A retry stages them again.
pub(super) fn discard_parts(rows: &mut Overlay<'_>, parts: Vec<Vec<u8>>) -> Result<(), ReadError> {
    if parts.is_empty() || version::current(rows)? < CLEANUP_FROM {
        return Ok(());
    }
    parts.into_iter().try_for_each(|key| rows.delete(Space::ChangePart, key))
}

/// Stores one part. Staging the same part again overwrites it.
pub(super) fn stage(work: &mut ApplyContext<'_>, command: StagePart) -> Decided {
    let StagePart { org_id, app_id, document, id, part, bytes, .. } = command;
    check_document_key(&document)?;
    if part >= STAGED_PARTS_MAX || bytes.is_empty() || bytes.len() > PART_BYTES_MAX {
        return reject(Message::InvalidPart);
    }
    work.parent_formation(&org_id, &app_id)?;
    let key = keys::change_part(&org_id, &app_id, &document, &id, part);
    work.rows.put(Space::ChangePart, key, bytes)?;
    Ok(Outcome::Done)
}

/// Concatenates staged parts, verifies them against their ID, and deletes them.
pub(super) fn take(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    id: &Hash32,
    parts: u32,
) -> Decided<Vec<u8>> {
    if parts == 0 || parts > STAGED_PARTS_MAX {
        return reject(Message::StagedPartCount { parts });
    }
    let mut joined = Vec::new();
    for part in 0..parts {
        let key = keys::change_part(org, app, document, id, part);
        let Some(bytes) = work.rows.get(Space::ChangePart, &key)? else {
            return reject(Message::MissingPart { id: *id, part, parts });
        };
        joined.extend_from_slice(&bytes);
        work.rows.delete(Space::ChangePart, key)?;
        if joined.len() > STAGED_BYTES_MAX {
            return reject(Message::StagedSize { id: *id });
        }
    }
    if sha256([&joined[..]]) != *id {
        return reject(Message::StagedHashMismatch { id: *id });
    }
    Ok(joined)
}

/// Returns the bytes of a saved form, and deletes its parts if it was staged. Rejects an empty one.
pub(super) fn take_saved(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    saved: SavedForm,
) -> Decided<Vec<u8>> {
    let saved = match saved {
        SavedForm::Inline(bytes) => bytes,
        SavedForm::Staged { id, parts } => take(work, org, app, document, &id, parts)?,
    };
    check_saved_form(&saved)?;
    Ok(saved)
}

/// Rejects an invalid document key.
pub(super) fn check_document_key(document: &DocumentKey) -> Decided<()> {
    match DocumentKey::parse(document.as_str()) {
        Ok(_) => Ok(()),
        Err(_) => reject(Message::DocumentKeyLength { bytes: document.as_str().len() }),
    }
}
