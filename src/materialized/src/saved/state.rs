//! Builds the current state from a saved document, skipping every overwritten operation.

use std::collections::HashMap;

use automerge::legacy::{OpId, OpType};

use super::history::History;
use super::operations::{RawId, RawKey, Row, scan};
use super::{MEMORY_BYTES_MAX, SavedDocument, TOO_MUCH_MEMORY};
use crate::document::{Document, Head, root_id};
use crate::encoding::{unsigned, utf8};
use crate::entry::{Content, Entry, Slot};
use crate::error::DecodeError;
use crate::sequence::Boundary;

/// Approximate memory of a value or a successor that waits for the end of its slot.
const PENDING_BYTES: usize = 96;

impl SavedDocument<'_> {
    /// Returns the current state. The declared heads are trusted, because no change is hashed.
    ///
    /// # Errors
    /// The document is corrupt or too large, or has several heads without their indexes.
    pub fn state(&self) -> Result<Document, DecodeError> {
        self.state_within(MEMORY_BYTES_MAX)
    }

    /// Like [`SavedDocument::state`], but gives up once the state takes more than `bytes_max`.
    pub(crate) fn state_within(&self, bytes_max: usize) -> Result<Document, DecodeError> {
        let mut builder = Builder {
            bytes_max,
            saved: self,
            document: self.empty_state()?,
            raw_object: None,
            object: Some(root_id()),
            slot: None,
            values: Vec::new(),
            successors: HashMap::new(),
            pending_bytes: 0,
        };
        let add = |row: &_, successors: &_| builder.add(row, successors);
        scan(&self.operations, self.actors.len(), |_| true, add)?;
        builder.finish_slot()?;
        Ok(builder.document)
    }

    /// Returns a document with only the heads, the roots and the number of changes.
    fn empty_state(&self) -> Result<Document, DecodeError> {
        const BAD_HEADS: DecodeError = DecodeError::Malformed("the heads don't match the changes");
        let history = History::read(&self.changes, self.actors.len())?;
        let derived = history.heads();
        let mut rest = self.head_indexes;
        if derived.len() != self.heads.len() {
            return Err(BAD_HEADS);
        }
        if derived.len() > 1 && rest.is_empty() {
            return Err(DecodeError::Unsupported("the heads have no indexes"));
        }
        let mut document = Document::default();
        document.changes = history.changes.len() as u64;
        document.roots = self.roots_of(&history)?;
        for hash in &self.heads {
            let index = match derived[..] {
                [only] => only,
                _ => usize::try_from(unsigned(&mut rest)?).map_err(|_| BAD_HEADS)?,
            };
            derived.binary_search(&index).map_err(|_| BAD_HEADS)?;
            let change = &history.changes[index];
            document.heads.push(Head {
                hash: *hash,
                actor: self.actor(change.actor),
                seq: change.seq,
            });
        }
        Ok(document)
    }
}

/// Adds rows to a document, one slot at a time.
struct Builder<'s> {
    saved: &'s SavedDocument<'s>,
    document: Document,
    bytes_max: usize,
    /// The current object, as the rows name it.
    raw_object: Option<RawId>,
    /// The current object's ID, unless it was overwritten.
    object: Option<OpId>,
    slot: Option<RawKey<'s>>,
    /// The slot's values, each with the number of its successors that aren't known to be increments.
    values: Vec<(Entry, usize)>,
    /// The offsets in `values` of the counters that each operation succeeds.
    successors: HashMap<RawId, Vec<usize>>,
    pending_bytes: usize,
}

impl<'s> Builder<'s> {
    fn add(&mut self, row: &Row<'s>, successors: &[RawId]) -> Result<(), DecodeError> {
        if self.raw_object != row.object || !self.slot.is_some_and(|slot| slot.is_same(&row.slot()))
        {
            self.finish_slot()?;
        }
        self.slot = Some(row.slot());
        if self.raw_object != row.object {
            let id = row.object.map_or_else(root_id, |id| self.saved.op_id(id));
            self.raw_object = row.object;
            self.object = self.document.object(&id).map(|_| id);
        }
        let Some(object) = &self.object else { return Ok(()) };
        let is_needed = successors.is_empty() || row.outlasts_successors();
        let mut content = None;
        let mut boundary = None;
        match is_needed.then(|| row.decode_action()).transpose()? {
            Some(OpType::Put(value)) => content = Some(Content::Scalar(value)),
            Some(OpType::Make(kind)) => content = Some(Content::Object(kind.into())),
            Some(OpType::MarkBegin(mark)) => {
                boundary = Some(Boundary::Begin { name: mark.name.to_string(), value: mark.value });
            }
            Some(OpType::MarkEnd(_)) => boundary = Some(Boundary::End),
            Some(OpType::Increment(by)) => {
                for offset in self.successors.remove(&row.id).into_iter().flatten() {
                    let (counter, unresolved) = &mut self.values[offset];
                    *unresolved -= usize::from(counter.increment(by));
                }
            }
            Some(OpType::Delete) | None => {}
        }
        if row.insert {
            self.document.restore_element(object, self.saved.op_id(row.id), boundary)?;
        }
        if let Some(content) = content {
            self.pending_bytes += PENDING_BYTES * (1 + successors.len()) + row.bytes();
            for successor in successors {
                self.successors.entry(*successor).or_default().push(self.values.len());
            }
            self.values.push((Entry { id: self.saved.op_id(row.id), content }, successors.len()));
        }
        if self.document.memory_bytes() > self.bytes_max || self.pending_bytes > MEMORY_BYTES_MAX {
            return Err(TOO_MUCH_MEMORY);
        }
        Ok(())
    }

    /// Adds the values of the current slot that nothing has overwritten.
    fn finish_slot(&mut self) -> Result<(), DecodeError> {
        self.pending_bytes = 0;
        if !self.successors.is_empty() {
            self.successors = HashMap::new();
        }
        self.values.retain(|(_, unresolved)| *unresolved == 0);
        let Some(object) = self.object.as_ref().filter(|_| !self.values.is_empty()) else {
            return Ok(());
        };
        let slot = match self.slot {
            Some(RawKey::Map(key)) => Slot::Key(utf8(key)?.to_owned()),
            Some(RawKey::Element(Some(id))) => Slot::Element(self.saved.op_id(id)),
            _ => return Err(DecodeError::Malformed("an operation has an invalid key")),
        };
        let mut values = self.values.drain(..);
        values.try_for_each(|(entry, _)| self.document.restore_value(object, &slot, entry))
    }
}
