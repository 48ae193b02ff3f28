//! The hashes of a replica's changes: all of them, or for an old document, a window of the newest. (ADR 0049)
//!
//! The window drops changes in causal order. So if it has a change, it also has all of that change's descendants,
//! and a change that builds on the window without being in it can't have been applied.

use std::collections::{HashSet, VecDeque};

use automerge::ChangeHash;

use crate::document::graph::Node;

/// The changes that a replica is known to contain.
#[derive(Default)]
pub(super) struct Held {
    hashes: HashSet<ChangeHash>,
    /// The same changes in causal order. Empty unless the state is materialized: Automerge has its own graph.
    window: VecDeque<Node>,
    /// Whether the document has changes that `hashes` lacks. All of those are committed.
    is_partial: bool,
    /// The number of the window's oldest changes that are committed once `mark_ticket` is.
    mark_changes: usize,
    mark_ticket: u64,
    /// Earlier changes that the current message mentions. They must not outlive it: after a trim, one of them could
    /// make its forgotten successor look new.
    pub(super) recalled: HashSet<ChangeHash>,
}

impl Held {
    /// Holds the changes of an Automerge document.
    pub(super) fn of_hashes(hashes: HashSet<ChangeHash>) -> Self {
        Self { hashes, ..Self::default() }
    }

    /// Holds all changes of a materialized document, which are in causal order.
    pub(super) fn of_nodes(nodes: Vec<Node>) -> Self {
        let hashes = nodes.iter().map(|node| node.hash).collect();
        Self { hashes, window: nodes.into(), ..Self::default() }
    }

    /// Holds only the heads of a committed document.
    pub(super) fn of_heads(heads: Vec<ChangeHash>) -> Self {
        let nodes = heads.into_iter().map(|hash| Node { hash, deps: Box::default() });
        Self { is_partial: true, ..Self::of_nodes(nodes.collect()) }
    }

    pub(super) fn contains(&self, hash: &ChangeHash) -> bool {
        self.hashes.contains(hash) || self.recalled.contains(hash)
    }

    /// Whether a change is held, but is older than the window.
    pub(super) fn is_recalled(&self, hash: &ChangeHash) -> bool {
        self.recalled.contains(hash) && !self.hashes.contains(hash)
    }

    pub(super) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Returns the hashes that are in memory, apart from recalled ones.
    pub(super) fn hashes(&self) -> &HashSet<ChangeHash> {
        &self.hashes
    }

    /// Adds a change of an Automerge document.
    pub(super) fn insert(&mut self, hash: ChangeHash) {
        self.hashes.insert(hash);
    }

    /// Adds a change of a materialized document.
    pub(super) fn push(&mut self, node: Node) {
        self.hashes.insert(node.hash);
        self.window.push_back(node);
    }

    /// Drops the committed changes that precede the newest `keep`, except for `heads`, which are sorted.
    /// `newest_ticket` is the ticket of the newest change.
    pub(super) fn shrink(
        &mut self,
        keep: usize,
        heads: &[ChangeHash],
        (committed, newest_ticket): (u64, u64),
    ) {
        let droppable = match (newest_ticket <= committed, self.mark_ticket <= committed) {
            (true, _) => self.window.len(),
            // A busy document always has uncommitted changes.
            (false, true) => self.mark_changes,
            (false, false) => return,
        };
        let excess = self.window.len().saturating_sub(keep.max(heads.len()));
        for _ in 0..droppable.min(excess) {
            let Some(node) = self.window.pop_front() else { break };
            if heads.binary_search(&node.hash).is_ok() {
                self.window.push_back(node);
            } else {
                self.hashes.remove(&node.hash);
                self.is_partial = true;
            }
        }
        (self.mark_changes, self.mark_ticket) = (self.window.len(), newest_ticket);
        if self.window.capacity() > 4 * self.window.len() {
            self.window.shrink_to_fit();
            self.hashes.shrink_to_fit();
        }
    }

    /// Returns the changes in the window that aren't ancestors of `since`, visiting no more than it must.
    pub(super) fn after(&self, since: &[ChangeHash], heads: &[ChangeHash]) -> Vec<ChangeHash> {
        let mut ancestors: HashSet<&ChangeHash> = since.iter().collect();
        let mut pending: HashSet<&ChangeHash> =
            heads.iter().filter(|head| !ancestors.contains(head)).collect();
        let mut found = Vec::new();
        for Node { hash, deps } in self.window.iter().rev() {
            if pending.is_empty() {
                break;
            }
            pending.remove(hash);
            if ancestors.contains(hash) {
                for dep in deps {
                    ancestors.insert(dep);
                    pending.remove(dep);
                }
            } else {
                found.push(*hash);
                pending.extend(deps.iter().filter(|dep| !ancestors.contains(dep)));
            }
        }
        found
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
        let mut held = Held::of_nodes(vec![node(1, &[]), node(2, &[1]), node(3, &[1])]);
        held.shrink(1, &[hash(2), hash(3)], (0, 1));
        (4..=6).for_each(|number| held.push(node(number, &[number - 1])));
        let heads = [hash(2), hash(6)];
        held.shrink(1, &heads, (0, 2));
        assert_eq!((numbers(&held), held.is_partial()), (vec![1, 2, 3, 4, 5, 6], false));
        held.shrink(1, &heads, (1, 2));
        assert_eq!((numbers(&held), held.is_partial()), (vec![2, 4, 5, 6], true));
        held.shrink(1, &heads, (2, 2));
        assert_eq!(numbers(&held), [2, 6]);
    }

    #[test]
    fn changes_after_a_head_include_concurrent_earlier_ones() {
        let nodes = vec![node(1, &[]), node(2, &[1]), node(3, &[1]), node(4, &[2, 3])];
        let held = Held::of_nodes(nodes);
        assert_eq!(held.after(&[hash(3)], &[hash(4)]), [hash(4), hash(2)]);
        assert_eq!(held.after(&[hash(4)], &[hash(4)]), []);
        assert_eq!(held.after(&[], &[hash(4)]).len(), 4);
    }
}
