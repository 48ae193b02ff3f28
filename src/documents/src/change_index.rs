//! Reads a document's change index with one scan, for a replay that looks up every change.
//!
//! The index is ordered by hash, so each lookup in it would otherwise read another block from the disk.

use std::collections::HashMap;

use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{ReadError, Reader, Space, keys};

use crate::LoadedDocument;

/// Maximum number of rows in memory.
const ROWS_MAX: usize = 128 << 10;

/// A reader that returns the same as the view that it wraps.
pub(crate) struct ChangeIndex<'r> {
    view: &'r dyn Reader,
    prefix: Vec<u8>,
    rows: HashMap<Hash32, Vec<u8>>,
}

impl<'r> ChangeIndex<'r> {
    pub(crate) fn read(document: &LoadedDocument<'r>) -> Result<Self, ReadError> {
        let LoadedDocument { reader, org, app, key, .. } = document;
        // The index also has the changes of replaced histories, so the scan is limited to one row per byte of this one.
        // A listing doesn't load the state, which has the number of changes.
        let rows_max = document.record.bytes.min(ROWS_MAX as u64) as usize;
        let (start, end) = keys::document_range(org, app, key);
        let mut rows = HashMap::new();
        reader.scan(Space::ChangeIndex, &start, &end, false, &mut |key, value| {
            rows.extend(keys::change_hash(key).map(|hash| (hash, value.to_vec())));
            rows.len() < rows_max
        })?;
        Ok(Self { view: *reader, prefix: keys::document(org, app, key), rows })
    }
}

impl Reader for ChangeIndex<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        let hash = key.strip_prefix(self.prefix.as_slice()).filter(|_| space == Space::ChangeIndex);
        match hash.and_then(|hash| self.rows.get(&Hash32(hash.try_into().ok()?))) {
            Some(row) => {
                see(row);
                Ok(true)
            }
            None => self.view.look(space, key, see),
        }
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        self.view.scan(space, start, end, reverse, visit)
    }
}
