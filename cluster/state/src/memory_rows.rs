//! A state in memory, for the tests of this crate and of others.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use crate::apply::RowChange;
use crate::hash::StateHash;
use crate::space::{ReadError, Reader, Space};

type Map = BTreeMap<(Space, Vec<u8>), Vec<u8>>;

/// All rows of a state, as a map. A clone is a view: the first write after it copies the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryRows(Arc<Map>);

impl MemoryRows {
    /// Writes what an overlay changed.
    pub fn write(&mut self, changes: Vec<RowChange>) {
        for (space, key, value) in changes {
            match value {
                Some(value) => self.insert((space, key), value),
                None => self.remove(&(space, key)),
            };
        }
    }

    /// Returns the keys and values of one key space.
    pub fn of(&self, space: Space) -> Vec<(&[u8], &[u8])> {
        let rows = self.iter().filter(|((row_space, _), _)| *row_space == space);
        rows.map(|((_, key), value)| (key.as_slice(), value.as_slice())).collect()
    }

    /// Computes the state hash from all rows.
    pub fn hash(&self) -> StateHash {
        let mut hash = StateHash::default();
        for ((space, key), value) in self.iter() {
            hash.add(*space, key, value);
        }
        hash
    }
}

impl Deref for MemoryRows {
    type Target = Map;

    fn deref(&self) -> &Map {
        &self.0
    }
}

impl DerefMut for MemoryRows {
    fn deref_mut(&mut self) -> &mut Map {
        Arc::make_mut(&mut self.0)
    }
}

impl Reader for MemoryRows {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        Ok(self.0.get(&(space, key.to_vec())).map(|value| see(value)).is_some())
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        if start >= end {
            return Ok(());
        }
        let mut rows = self.range((space, start.to_vec())..(space, end.to_vec()));
        while let Some(((_, key), value)) = if reverse { rows.next_back() } else { rows.next() }
            && visit(key, value)
        {}
        Ok(())
    }
}
