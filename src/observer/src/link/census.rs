//! Counts the different documents that a mesh node names on a link.

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Most documents that are counted, about 1 MiB. The vigil's pause is at its longest well below this number.
const DOCUMENTS_MAX: usize = 100_000;

/// Hashes of document keys. The link's reader adds keys, and the vigil's owner counts them.
#[derive(Default)]
pub(super) struct Census(Mutex<HashSet<u64>>);

impl Census {
    /// Notes the key of a frame.
    pub(super) fn note(&self, key: &str) {
        let mut hashes = self.hashes();
        if hashes.len() < DOCUMENTS_MAX {
            let hash = hashes.hasher().hash_one(key);
            hashes.insert(hash);
        }
    }

    /// Returns the number of different keys since the last restart.
    pub(super) fn count(&self) -> u64 {
        self.hashes().len() as u64
    }

    /// Counts from zero again, so that deleted documents drop out.
    pub(super) fn restart(&self) {
        *self.hashes() = HashSet::new();
    }

    fn hashes(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_counts_once_however_often_it_changes() {
        let census = Census::default();
        (0..1000).for_each(|change| census.note(&format!("docs:{}", change % 7)));
        assert_eq!(census.count(), 7);
        census.restart();
        census.note("docs:1");
        assert_eq!(census.count(), 1);
    }
}
