//! Looks up changes in a document's committed history, for replicas that keep only the newest hashes. (ADR 0029)

use std::collections::{BTreeMap, HashSet};

use automerge::ChangeHash;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::Document;
use peat_gateway_state::space::{ReadError, Reader, Space};

/// How many events back the first of [`StoredHistory::earlier_heads`] is.
const FIRST_DISTANCE_EVENTS: u64 = 16;
/// How many times further back each following one is.
const DISTANCE_FACTOR: u64 = 4;

/// One document in one view of the committed state. Two views could disagree on what has been trimmed.
pub(crate) struct StoredHistory<'v> {
    view: &'v dyn Reader,
    formation: (&'v OrgId, &'v AppId),
    document: &'v DocumentKey,
    head: Document,
}

impl<'v> StoredHistory<'v> {
    pub(crate) fn open(
        view: &'v dyn Reader,
        formation: (&'v OrgId, &'v AppId),
        document: &'v DocumentKey,
    ) -> Result<Self, ReadError> {
        let head = query::document(view, formation.0, formation.1, document)?.unwrap_or_default();
        Ok(Self { view, formation, document, head })
    }

    /// Returns the heads of the trimmed part of the history, of which there are none if nothing is trimmed.
    pub(crate) fn floor_heads(&self) -> Vec<ChangeHash> {
        let heads = self.head.floor.iter().flat_map(|floor| &floor.heads);
        heads.map(|head| ChangeHash(head.0)).collect()
    }

    /// Returns those of `hashes` that are in the change index, by the sequence of the event that listed them.
    pub(crate) fn known(
        &self,
        hashes: impl Iterator<Item = ChangeHash>,
    ) -> Result<BTreeMap<u64, Vec<ChangeHash>>, ReadError> {
        let (org, app) = self.formation;
        let mut known = BTreeMap::<u64, Vec<ChangeHash>>::new();
        for hash in hashes {
            let row = query::change_sequence(self.view, org, app, self.document, &Hash32(hash.0))?;
            if let Some(sequence) = row {
                known.entry(sequence).or_default().push(hash);
            }
        }
        Ok(known)
    }

    /// Returns those of the `known` changes that are not part of the document.
    ///
    /// The index doesn't say which they are. A change is nearly always in the event that listed it, but an event
    /// that restores a replaced change stores it later.
    pub(crate) fn replaced(
        &self,
        known: &BTreeMap<u64, Vec<ChangeHash>>,
    ) -> Result<HashSet<ChangeHash>, ReadError> {
        let mut missing: HashSet<ChangeHash> = known.values().flatten().copied().collect();
        let floor_heads = self.floor_heads();
        missing.retain(|hash| !floor_heads.contains(hash));
        let first_change = self.head.base_sequence + 1;
        for (sequence, _) in known.range(first_change..) {
            self.scan(*sequence, |stored| {
                remove_all(&mut missing, stored);
                false
            })?;
        }
        let earliest_missing = |missing: &HashSet<ChangeHash>| {
            let is_missing = |hashes: &[ChangeHash]| hashes.iter().any(|one| missing.contains(one));
            known.iter().find(|(_, hashes)| is_missing(hashes)).map(|(sequence, _)| *sequence)
        };
        if floor_heads.is_empty() && earliest_missing(&missing).is_some_and(|at| at < first_change)
        {
            remove_all(&mut missing, hashes_of(Space::DocumentBase, &self.base()?)?);
        }
        if let Some(sequence) = earliest_missing(&missing) {
            self.scan(sequence, |stored| {
                remove_all(&mut missing, stored);
                !missing.is_empty()
            })?;
        }
        Ok(missing)
    }

    /// Returns points of the history at exponentially growing distances, newest first.
    pub(crate) fn earlier_heads(&self) -> Result<Vec<Vec<ChangeHash>>, ReadError> {
        let Document { document_sequence, base_sequence, .. } = self.head;
        let mut points = Vec::new();
        let mut distance = FIRST_DISTANCE_EVENTS;
        while document_sequence.saturating_sub(distance) > base_sequence {
            self.scan(document_sequence - distance, |stored| {
                points.extend(stored.last().map(|hash| vec![*hash]));
                false
            })?;
            distance = distance.saturating_mul(DISTANCE_FACTOR);
        }
        let floor_heads = self.floor_heads();
        points.extend(if floor_heads.is_empty() {
            chunks::heads(&self.base()?)
        } else {
            Some(floor_heads)
        });
        Ok(points)
    }

    fn base(&self) -> Result<Vec<u8>, ReadError> {
        query::document_base(self.view, self.formation.0, self.formation.1, self.document)
    }

    /// Visits the hashes of each stored event from sequence `from`, until `visit` returns `false`.
    fn scan(
        &self,
        from: u64,
        mut visit: impl FnMut(Vec<ChangeHash>) -> bool,
    ) -> Result<(), ReadError> {
        let mut failure = None;
        query::scan_changes(self.view, self.formation, self.document, from, &mut |_, stored| {
            let hashes = hashes_of(Space::DocumentChange, &stored.bytes);
            hashes.map_err(|error| failure = Some(error)).is_ok_and(&mut visit)
        })?;
        failure.map_or(Ok(()), Err)
    }
}

fn hashes_of(space: Space, stored: &[u8]) -> Result<Vec<ChangeHash>, ReadError> {
    let changes = peat_gateway_materialized::changes_of(stored)
        .map_err(|error| ReadError::Decode { space: space.name(), reason: error.to_string() })?;
    Ok(changes.iter().map(automerge::Change::hash).collect())
}

fn remove_all(set: &mut HashSet<ChangeHash>, hashes: Vec<ChangeHash>) {
    for hash in hashes {
        set.remove(&hash);
    }
}
