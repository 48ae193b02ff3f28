//! The changes that are recorded for a tap when a batch is applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use peat_gateway_state::{Space, codec};

/// Maximum number of key prefixes recorded per space between polls. Beyond it, the tap reports an overflow.
const PREFIXES_MAX: usize = 1024;

/// Returns how many leading text components of a space's keys to record, or `None` to ignore the space.
pub type KeyDepth = fn(Space) -> Option<usize>;

/// The prefixes of the keys that were written or deleted, by space.
pub type Touched = BTreeMap<Space, BTreeSet<Vec<u8>>>;

/// The writes since the tap was last polled.
pub(super) struct TapChanges {
    pub depth: Weak<KeyDepth>,
    /// The log index up to which the record is complete.
    pub through: u64,
    pub touched: Touched,
}

impl TapChanges {
    /// Adds the batch that advances the state from index `from` to `to`. Returns `None` if the record is no
    /// longer usable.
    pub(super) fn with<'k>(
        mut self,
        keys: impl Iterator<Item = (Space, &'k [u8])>,
        from: u64,
        to: u64,
    ) -> Option<Self> {
        let depth = self.depth.upgrade().filter(|_| self.through == from)?;
        for (space, key) in keys {
            let Some(texts) = depth(space) else { continue };
            let prefix = codec::leading_texts(key, texts);
            let prefixes = self.touched.entry(space).or_default();
            if !prefixes.contains(prefix) {
                prefixes.insert(prefix.to_vec());
            }
            if prefixes.len() > PREFIXES_MAX {
                return None;
            }
        }
        self.through = to;
        Some(self)
    }
}
