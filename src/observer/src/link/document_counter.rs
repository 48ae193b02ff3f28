//! Counts the distinct documents that a device mentions on a link.

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of documents counted, about 1 MiB. The link monitor's full sync interval reaches its
/// maximum well below this number.
const DOCUMENTS_MAX: usize = 100_000;

/// Hashes of document keys. The link's reader adds keys, and the link monitor's owner reads the count.
#[derive(Default)]
pub(super) struct DocumentCounter(Mutex<HashSet<u64>>);

impl DocumentCounter {
    /// Records a frame's document key.
    pub(super) fn note(&self, key: &str) {
        let mut hashes = self.hashes();
        if hashes.len() < DOCUMENTS_MAX {
            let hash = hashes.hasher().hash_one(key);
            hashes.insert(hash);
        }
    }

    /// Returns the number of distinct keys since the last reset.
    pub(super) fn count(&self) -> u64 {
        self.hashes().len() as u64
    }

    /// Resets the count, so that deleted documents are no longer included.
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
        let documents = DocumentCounter::default();
        (0..1000).for_each(|change| documents.note(&format!("docs:{}", change % 7)));
        assert_eq!(documents.count(), 7);
        documents.restart();
        documents.note("docs:1");
        assert_eq!(documents.count(), 1);
    }
}
