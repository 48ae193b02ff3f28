//! Writes JSON into Automerge documents the way released peat-mesh versions do.

use std::num::NonZeroU64;

use automerge::legacy::{Key, ObjectId};
use automerge::transaction::{CommitOptions, Transactable as _};
use automerge::{
    AutoCommit, AutomergeError, ChangeHash, ObjId, ObjType, ROOT, ReadDoc as _, ScalarValue,
};
use serde_json::{Map, Number, Value, json};

use crate::clock::now_ms;
use crate::json;

/// A write failed and left the document unchanged.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    /// The key has no collection.
    #[error("failed to write document {key:?}: the key must have the form <collection>:<id>")]
    InvalidKey {
        /// The key that lacks the form `collection:id`.
        key: String,
    },
    /// The document has a tombstone, so peers would reject it.
    #[error("failed to write document {key}: it was deleted; use a different ID")]
    Deleted {
        /// The key of the deleted document.
        key: String,
    },
    /// There is nothing to delete.
    #[error("failed to delete document {key}: it does not exist")]
    Missing {
        /// The key under which no document was found.
        key: String,
    },
    /// Automerge rejected an operation on the document.
    #[error("failed to write document {key}: Automerge rejected the operation")]
    Automerge {
        /// The key of the document that was being written.
        key: String,
        /// The error that Automerge returned.
        #[source]
        source: Box<AutomergeError>,
    },
}

/// The form in which a device rewrites a document.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Form {
    /// A change that is appended to the history.
    Growing,
    /// A single change without a history.
    Rebased,
    /// A further change that holds all fields as JSON in the byte value `data`, as peat-protocol's
    /// document API writes.
    Wrapped,
}

impl Form {
    /// Returns the document with these fields.
    ///
    /// # Errors
    /// Automerge rejects a value, which no JSON value should cause.
    pub fn written(
        self,
        document: &mut AutoCommit,
        id: &str,
        fields: &Map<String, Value>,
    ) -> Result<AutoCommit, AutomergeError> {
        match self {
            Self::Growing => with_fields(document, fields),
            Self::Rebased => rebased(document, fields),
            Self::Wrapped => {
                let now_ms = now_ms();
                let updated_at = json!({
                    "secs_since_epoch": now_ms / 1000,
                    "nanos_since_epoch": now_ms % 1000 * 1_000_000,
                });
                let data = json!({ "id": id, "fields": fields, "updated_at": updated_at });
                let mut updated = document.fork();
                updated.put(ROOT, "data", ScalarValue::Bytes(data.to_string().into_bytes()))?;
                updated.commit_with(CommitOptions::default().with_time(0));
                Ok(updated)
            }
        }
    }

    /// Returns the document with these root keys added.
    ///
    /// # Errors
    /// As [`Form::written`].
    pub fn marked(
        self,
        document: &mut AutoCommit,
        id: &str,
        marks: Map<String, Value>,
    ) -> Result<AutoCommit, AutomergeError> {
        if self == Self::Wrapped {
            let mut updated = document.fork();
            marks.iter().try_for_each(|(key, value)| put(&mut updated, &ROOT, key, value))?;
            updated.commit_with(CommitOptions::default().with_time(0));
            return Ok(updated);
        }
        let mut fields = match json::document(document) {
            Value::Object(fields) => fields,
            _ => Map::new(),
        };
        fields.extend(marks);
        self.written(document, id, &fields)
    }
}

/// Applies a snapshot from a peer. Histories with a common change are merged. Otherwise the later history
/// replaces the earlier, because a merge would keep the fields of both.
///
/// # Errors
/// Automerge rejects the snapshot. The document is unchanged.
pub fn take_snapshot(
    document: &mut AutoCommit,
    mut snapshot: AutoCommit,
) -> Result<(), AutomergeError> {
    let theirs = snapshot.get_changes(&[]);
    if theirs.iter().any(|change| document.get_change_by_hash(&change.hash()).is_some()) {
        return document.merge(&mut snapshot).map(|_| ());
    }
    if newest(document) < newest(&mut snapshot) {
        *document = snapshot;
    }
    Ok(())
}

/// Returns a sort key for histories. The later history's last change starts at a higher operation counter.
fn newest(document: &mut AutoCommit) -> Option<(NonZeroU64, ChangeHash)> {
    let heads = document.get_heads();
    let changes = heads.iter().filter_map(|head| document.get_change_by_hash(head));
    changes.map(|change| (change.start_op(), change.hash())).max()
}

/// Returns a document of a single change with these fields. Its operation counter continues the old
/// document's, so the new values win in a merge.
fn rebased(
    old: &mut AutoCommit,
    fields: &Map<String, Value>,
) -> Result<AutoCommit, AutomergeError> {
    let mut begun = with_fields(&mut AutoCommit::new(), fields)?;
    if fields.is_empty() {
        begun.empty_change(CommitOptions::default().with_time(0));
    }
    renumbered(old, begun)
}

/// Returns the document with `text` as the bytes of its only root key, `data`.
pub(super) fn with_text(
    form: Form,
    old: &mut AutoCommit,
    text: &str,
) -> Result<AutoCommit, AutomergeError> {
    let mut new = if form == Form::Rebased { AutoCommit::new() } else { old.fork() };
    let others: Vec<String> = new.keys(ROOT).filter(|key| key != json::WRAPPING_KEY).collect();
    for key in others {
        new.delete(ROOT, key)?;
    }
    new.put(ROOT, json::WRAPPING_KEY, ScalarValue::Bytes(text.into()))?;
    new.commit_with(CommitOptions::default().with_time(0));
    if form == Form::Rebased { renumbered(old, new) } else { Ok(new) }
}

/// Returns `begun` with operation counters that continue those of `old`.
fn renumbered(old: &mut AutoCommit, mut begun: AutoCommit) -> Result<AutoCommit, AutomergeError> {
    let heads = old.get_heads();
    let last = heads.iter().filter_map(|head| old.get_change_by_hash(head)?.max_op().into()).max();
    let passed = last.unwrap_or(0);
    let changes = begun.get_changes(&[]).into_iter().map(|change| {
        let mut change = change.decode();
        change.start_op = change.start_op.saturating_add(passed);
        for operation in &mut change.operations {
            if let ObjectId::Id(id) = &mut operation.obj {
                *id = id.increment_by(passed);
            }
            // Keys without a counter, such as field names, are unchanged.
            if let Some(key) = Key::increment_by(&operation.key, passed) {
                operation.key = key;
            }
        }
        change.into()
    });
    let mut new = AutoCommit::new();
    new.apply_changes(changes.collect::<Vec<_>>())?;
    Ok(new)
}

/// Returns the document with these fields as its root. Like released peat-mesh versions, it forks so that each
/// update has a new random actor, sets every field, and leaves the commit time and message empty.
///
/// # Errors
/// Automerge rejects a value, which no JSON value should cause.
pub fn with_fields(
    document: &mut AutoCommit,
    fields: &Map<String, Value>,
) -> Result<AutoCommit, AutomergeError> {
    let mut updated = document.fork();
    let missing: Vec<String> = updated.keys(ROOT).filter(|key| !fields.contains_key(key)).collect();
    for key in missing {
        updated.delete(ROOT, key)?;
    }
    for (key, value) in fields {
        put(&mut updated, &ROOT, key, value)?;
    }
    updated.commit_with(CommitOptions::default().with_time(0));
    Ok(updated)
}

fn put(
    document: &mut AutoCommit,
    object: &ObjId,
    key: &str,
    value: &Value,
) -> Result<(), AutomergeError> {
    match value {
        Value::Object(fields) => {
            let map = document.put_object(object, key, ObjType::Map)?;
            fields.iter().try_for_each(|(key, value)| put(document, &map, key, value))
        }
        Value::Array(items) => {
            let list = document.put_object(object, key, ObjType::List)?;
            append_all(document, &list, items)
        }
        value => document.put(object, key, scalar(value)),
    }
}

fn append_all(
    document: &mut AutoCommit,
    list: &ObjId,
    items: &[Value],
) -> Result<(), AutomergeError> {
    for (index, item) in items.iter().enumerate() {
        match item {
            Value::Object(fields) => {
                let map = document.insert_object(list, index, ObjType::Map)?;
                fields.iter().try_for_each(|(key, value)| put(document, &map, key, value))?;
            }
            Value::Array(items) => {
                let inner = document.insert_object(list, index, ObjType::List)?;
                append_all(document, &inner, items)?;
            }
            value => document.insert(list, index, scalar(value))?,
        }
    }
    Ok(())
}

/// Integers above `i64::MAX` become floats and lose precision, as in released peat-mesh versions.
fn scalar(value: &Value) -> ScalarValue {
    match value {
        Value::Bool(boolean) => ScalarValue::Boolean(*boolean),
        Value::String(text) => ScalarValue::Str(text.as_str().into()),
        Value::Number(number) => number_scalar(number),
        Value::Null | Value::Array(_) | Value::Object(_) => ScalarValue::Null,
    }
}

fn number_scalar(number: &Number) -> ScalarValue {
    match (number.as_i64(), number.as_f64()) {
        (Some(integer), _) => ScalarValue::Int(integer),
        (None, Some(float)) => ScalarValue::F64(float),
        (None, None) => ScalarValue::Null,
    }
}
