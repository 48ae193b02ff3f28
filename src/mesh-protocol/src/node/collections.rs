//! How collections are synced.

use std::collections::BTreeSet;

/// Collections for which released peat-mesh versions send only the latest state, as snapshots.
const LATEST_ONLY: [&str; 12] = [
    "beacons",
    "platforms",
    "tracks",
    "nodes",
    "cells",
    "node_states",
    "squad_summaries",
    "platoon_summaries",
    "company_summaries",
    "cell-summaries",
    "cohort-summaries",
    "federation-summaries",
];

/// How a collection's documents are synced.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SyncMode {
    /// As whole snapshots, which get no reply.
    LatestOnly,
    /// With sync messages, to which the receiver must reply to get any changes.
    FullHistory,
}

/// The sync mode of each collection. Unlisted collections sync their full history.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Collections {
    latest_only: BTreeSet<String>,
}

impl Default for Collections {
    fn default() -> Self {
        Self::latest_only(LATEST_ONLY)
    }
}

impl Collections {
    /// Makes exactly these collections [`SyncMode::LatestOnly`].
    #[must_use]
    pub fn latest_only<T: Into<String>>(collections: impl IntoIterator<Item = T>) -> Self {
        Self { latest_only: collections.into_iter().map(Into::into).collect() }
    }

    /// Returns a document's sync mode.
    #[must_use]
    pub fn mode(&self, document_key: &str) -> SyncMode {
        let collection = split_key(document_key).map_or(document_key, |(collection, _)| collection);
        if self.latest_only.contains(collection) {
            SyncMode::LatestOnly
        } else {
            SyncMode::FullHistory
        }
    }
}

/// Splits a document's key into its collection and ID, at the first `:`.
#[must_use]
pub fn split_key(document_key: &str) -> Option<(&str, &str)> {
    document_key.split_once(':')
}
