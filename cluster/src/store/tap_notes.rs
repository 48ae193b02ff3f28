//! The notes that applying a batch leaves for a tap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use peat_gateway_state::apply::RowChange;
use peat_gateway_state::{Space, codec};

/// Most key prefixes noted for one space between two looks. Beyond that, the tap says that it lost track.
const PREFIXES_MAX: usize = 1024;

/// Says how many leading text components of a space's keys are noted; `None` ignores the space.
pub type KeyDepth = fn(Space) -> Option<usize>;

/// The prefixes of the keys that were written or deleted, by space.
pub type Touched = BTreeMap<Space, BTreeSet<Vec<u8>>>;

/// What was written since the tap's last look.
pub(super) struct Notes {
    pub depth: Weak<KeyDepth>,
    /// The log index up to which nothing is missing.
    pub through: u64,
    pub touched: Touched,
}

impl Notes {
    /// Adds the batch that leads from index `from` to `to`. Returns `None` where the notes are of no more use.
    pub(super) fn with(mut self, rows: &[RowChange], from: u64, to: u64) -> Option<Self> {
        let depth = self.depth.upgrade().filter(|_| self.through == from)?;
        for (space, key, _) in rows {
            let Some(texts) = depth(*space) else { continue };
            let prefix = codec::leading_texts(key, texts);
            let noted = self.touched.entry(*space).or_default();
            if !noted.contains(prefix) {
                noted.insert(prefix.to_vec());
            }
            if noted.len() > PREFIXES_MAX {
                return None;
            }
        }
        self.through = to;
        Some(self)
    }
}
