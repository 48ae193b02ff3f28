//! Generates a 512-byte document with a history of any length.
//!
//! A simulated device copies the whole document on every write, as released devices do, so it would take minutes to
//! write a long history. It loads these documents from its state directory instead.

use std::path::Path;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use bytes::Bytes;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use serde_json::{Map, Value};

/// Number of fields in a document. Each takes 32 bytes of JSON.
const FIELDS: usize = 16;
/// An odd multiplier that spreads a change's number over all digits of a value, so that values don't compress.
const SCRAMBLE: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// A document in which each change overwrites one field.
#[derive(Default)]
pub(super) struct History {
    document: AutoCommit,
    changes: usize,
}

impl History {
    /// Extends the history to `changes` changes, and returns the saved document.
    ///
    /// # Errors
    /// Automerge rejects a value.
    pub(super) fn extend_to(&mut self, changes: usize) -> anyhow::Result<Bytes> {
        for number in self.changes..changes {
            // The first change creates every field.
            let first = if number == 0 { 0 } else { number + FIELDS - 1 };
            for (name, value) in (first..number + FIELDS).map(field) {
                self.document.put(ROOT, name, value)?;
            }
            self.document.commit();
        }
        self.changes = changes;
        Ok(self.document.save().into())
    }
}

/// Returns the document's content after the change with this 0-based number.
pub(super) fn content(number: usize) -> Map<String, Value> {
    (number..number + FIELDS).map(field).map(|(name, value)| (name, value.into())).collect()
}

fn field(write: usize) -> (String, String) {
    let digits = (write as u128).wrapping_mul(SCRAMBLE) >> 36;
    (format!("f{:02}", write % FIELDS), format!("{digits:023x}"))
}

/// Stores a saved document in a device's state directory.
///
/// # Errors
/// The file can't be written.
pub(super) fn store(directory: &Path, key: String, saved: Bytes) -> anyhow::Result<()> {
    std::fs::create_dir_all(directory)?;
    let path = directory.join(format!("{key}.frame"));
    let frame = Frame { key, kind: FrameKind::StateSnapshot, payload: saved };
    Ok(std::fs::write(path, frame.encode()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_has_512_bytes_of_fields_and_a_change_overwrites_one() {
        let before = content(99);
        let after = content(100);
        assert_eq!(before.iter().filter(|(name, value)| after[*name] != **value).count(), 1);
        assert_eq!(Value::Object(after).to_string().len(), 512 + 1);
    }
}
