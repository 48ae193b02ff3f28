//! The hashes of a replica's changes: all of them, or for an old document, a window of the newest. (ADR 0029)
//!
//! The window drops changes in causal order. So if it has a change, it also has all of that change's descendants,
//! and a change that builds on the window without being in it can't have been applied.
//!
//! The window is most of a small document's memory, so each hash is stored once.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::slice;

use automerge::ChangeHash;
use hashbrown::HashTable;

use crate::document::graph::Node;

/// Minimum number of entries by which a full window grows. Doubling would waste up to half of it.
const GROWTH_MIN: usize = 4;
/// A full window grows by one part in this many.
const GROWTH_DIVISOR: usize = 16;
/// Approximate memory of an entry of [`Held::deps`], which typically has two hashes.
const DEPS_BYTES: usize = 112;

/// The changes that a replica is known to contain.
#[derive(Default)]
pub(super) struct Held {
    /// In causal order. The entries are numbered from `first`, with wrapping.
    window: VecDeque<ChangeHash>,
    first: u32,
    /// The numbers of the entries, by hash.
    index: HashTable<u32>,
    hasher: RandomState,
    /// The dependencies of the entries that don't depend on exactly the entry before them.
    deps: BTreeMap<u32, Box<[ChangeHash]>>,
    /// Whether the document has changes that the window lacks. All of those are committed.
    is_partial: bool,
    /// The number of the window's oldest changes that are committed once `mark_ticket` is.
    mark_changes: usize,
    mark_ticket: u64,
    /// Earlier changes that the current message mentions. They must not outlive it: after a trim, one of them could
    /// make its forgotten successor look new.
    pub(super) recalled: HashSet<ChangeHash>,
}

impl Held {
    /// Holds all changes of a document, which are in causal order.
    pub(super) fn of_nodes(nodes: &[Node]) -> Self {
        let mut held = Self { window: VecDeque::with_capacity(nodes.len()), ..Self::default() };
        nodes.iter().for_each(|node| held.push(node.hash, &node.deps));
        held
    }

    /// Holds only the heads of a committed document.
    pub(super) fn of_heads(heads: &[ChangeHash]) -> Self {
        let mut held = Self { is_partial: true, ..Self::default() };
        heads.iter().for_each(|head| held.push(*head, &[]));
        held
    }

    pub(super) fn contains(&self, hash: &ChangeHash) -> bool {
        self.is_in_window(hash) || self.recalled.contains(hash)
    }

    /// Whether a change is held, but is older than the window.
    pub(super) fn is_recalled(&self, hash: &ChangeHash) -> bool {
        self.recalled.contains(hash) && !self.is_in_window(hash)
    }

    fn is_in_window(&self, hash: &ChangeHash) -> bool {
        let is_match =
            |number: &u32| self.window[number.wrapping_sub(self.first) as usize] == *hash;
        self.index.find(self.hasher.hash_one(hash), is_match).is_some()
    }

    pub(super) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Returns the hashes that are in memory, apart from recalled ones.
    pub(super) fn hashes(&self) -> &VecDeque<ChangeHash> {
        &self.window
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.window.capacity() * size_of::<ChangeHash>()
            + self.index.allocation_size()
            + self.deps.len() * DEPS_BYTES
    }

    /// Adds a change that isn't in the window, and follows all of its dependencies that are.
    pub(super) fn push(&mut self, hash: ChangeHash, deps: &[ChangeHash]) {
        let Self { window, first, index, hasher, .. } = self;
        let number = first.wrapping_add(window.len() as u32);
        if window.back().is_some_and(|previous| deps != [*previous]) {
            self.deps.insert(number, deps.into());
        }
        if window.len() == window.capacity() {
            window.reserve_exact(GROWTH_MIN.max(window.len() / GROWTH_DIVISOR));
        }
        window.push_back(hash);
        let rehash = |number: &u32| hasher.hash_one(window[number.wrapping_sub(*first) as usize]);
        index.insert_unique(hasher.hash_one(hash), number, rehash);
    }

    fn pop(&mut self) -> Option<ChangeHash> {
        let hash = self.window.pop_front()?;
        let number = self.first;
        if let Ok(entry) =
            self.index.find_entry(self.hasher.hash_one(hash), |other| *other == number)
        {
            entry.remove();
        }
        self.deps.remove(&number);
        self.first = number.wrapping_add(1);
        Some(hash)
    }

    /// Drops the committed changes that precede the newest `keep`, except for `heads`, which are sorted.
    /// `newest_ticket` is the ticket of the newest change.
    pub(super) fn shrink(
        &mut self,
        keep: usize,
        heads: &[ChangeHash],
        committed: u64,
        newest_ticket: u64,
    ) {
        let droppable = if newest_ticket <= committed {
            self.window.len()
        } else if self.mark_ticket <= committed {
            // A busy document always has uncommitted changes.
            self.mark_changes
        } else {
            return;
        };
        let excess = self.window.len().saturating_sub(keep.max(heads.len()));
        for _ in 0..droppable.min(excess) {
            match self.pop() {
                Some(hash) if heads.binary_search(&hash).is_ok() => self.push(hash, &[]),
                _ => self.is_partial = true,
            }
        }
        self.mark_changes = self.window.len();
        self.mark_ticket = newest_ticket;
        let Self { window, first, index, hasher, .. } = self;
        if window.capacity() > GROWTH_MIN + window.len() * 3 / 2 {
            window.shrink_to_fit();
            index.shrink_to_fit(|number| {
                hasher.hash_one(window[number.wrapping_sub(*first) as usize])
            });
        }
    }

    /// Returns the changes in the window that aren't ancestors of `since`, visiting no more than it must.
    pub(super) fn after(&self, since: &[ChangeHash], heads: &[ChangeHash]) -> Vec<ChangeHash> {
        let mut ancestors: HashSet<&ChangeHash> = since.iter().collect();
        let mut pending: HashSet<&ChangeHash> =
            heads.iter().filter(|head| !ancestors.contains(head)).collect();
        let mut found = Vec::new();
        for (at, hash) in self.window.iter().enumerate().rev() {
            if pending.is_empty() {
                break;
            }
            pending.remove(hash);
            if ancestors.contains(hash) {
                for dep in self.deps_at(at) {
                    ancestors.insert(dep);
                    pending.remove(dep);
                }
            } else {
                found.push(*hash);
                pending.extend(self.deps_at(at).iter().filter(|dep| !ancestors.contains(dep)));
            }
        }
        found
    }

    /// Returns at least those dependencies of an entry that are in the window.
    fn deps_at(&self, at: usize) -> &[ChangeHash] {
        match (self.deps.get(&self.first.wrapping_add(at as u32)), at.checked_sub(1)) {
            (Some(deps), _) => deps,
            (None, Some(previous)) => slice::from_ref(&self.window[previous]),
            (None, None) => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(number: u8) -> ChangeHash {
        ChangeHash([number; 32])
    }

    fn node(number: u8, deps: &[u8]) -> Node {
        Node { hash: hash(number), deps: deps.iter().copied().map(hash).collect() }
    }

    fn numbers(held: &Held) -> Vec<u8> {
        (0..20).filter(|number| held.contains(&hash(*number))).collect()
    }

    #[test]
    fn window_keeps_heads_and_uncommitted_changes() {
        // Change 2 is a branch that is never merged.
        let mut held = Held::of_nodes(&[node(1, &[]), node(2, &[1]), node(3, &[1])]);
        held.shrink(1, &[hash(2), hash(3)], 0, 1);
        (4..=6).for_each(|number| held.push(hash(number), &[hash(number - 1)]));
        let heads = [hash(2), hash(6)];
        held.shrink(1, &heads, 0, 2);
        assert_eq!((numbers(&held), held.is_partial()), (vec![1, 2, 3, 4, 5, 6], false));
        held.shrink(1, &heads, 1, 2);
        assert_eq!((numbers(&held), held.is_partial()), (vec![2, 4, 5, 6], true));
        held.shrink(1, &heads, 2, 2);
        assert_eq!(numbers(&held), [2, 6]);
    }

    #[test]
    fn changes_after_a_head_include_concurrent_earlier_ones() {
        let nodes = [node(1, &[]), node(2, &[1]), node(3, &[1]), node(4, &[2, 3])];
        let held = Held::of_nodes(&nodes);
        assert_eq!(held.after(&[hash(3)], &[hash(4)]), [hash(4), hash(2)]);
        assert_eq!(held.after(&[hash(4)], &[hash(4)]), []);
        assert_eq!(held.after(&[], &[hash(4)]).len(), 4);
    }

    #[test]
    fn window_stays_small_and_complete_while_it_slides() {
        let hash = |number: u32| ChangeHash(std::array::from_fn(|at| number.to_le_bytes()[at % 4]));
        // The numbers of the entries wrap around during the test.
        let mut held = Held { first: u32::MAX - 500, ..Held::default() };
        for number in 1..2000 {
            held.push(hash(number), &[hash(number - 1)]);
            held.shrink(128, &[hash(number)], 0, 0);
            let oldest = number.saturating_sub(127).max(1);
            assert!(
                (oldest..=number).all(|kept| held.contains(&hash(kept)))
                    && !held.contains(&hash(oldest - 1))
            );
            assert_eq!(held.after(&[hash(oldest)], &[hash(number)]).len() as u32, number - oldest);
            assert!(held.memory_bytes() < 8 << 10, "{} bytes", held.memory_bytes());
        }
    }
}
