//! Orders and walks changes by their dependencies.

use std::collections::{HashMap, HashSet, VecDeque};

use automerge::{Automerge, Change, ChangeHash};

/// A change without its operations.
#[derive(Clone)]
pub(crate) struct Node {
    pub hash: ChangeHash,
    pub deps: Box<[ChangeHash]>,
}

impl Node {
    pub(crate) fn of(change: &Change) -> Self {
        Self { hash: change.hash(), deps: change.deps().into() }
    }
}

/// Returns a document's changes in causal order, and how many actors made them.
pub(crate) fn of_document(document: &Automerge) -> (Vec<Node>, usize) {
    let changes = document.get_changes_meta(&[]);
    let actors = changes.iter().filter(|change| change.seq == 1).count();
    let nodes =
        changes.into_iter().map(|change| Node { hash: change.hash, deps: change.deps.into() });
    (nodes.collect(), actors)
}

/// Returns the hashes for which `is_start` holds, and their ancestors. `nodes` must be in causal order.
pub(crate) fn ancestors(
    nodes: &[Node],
    is_start: impl Fn(&ChangeHash) -> bool,
) -> HashSet<ChangeHash> {
    let mut found = HashSet::new();
    for node in nodes.iter().rev() {
        if found.contains(&node.hash) || is_start(&node.hash) {
            found.insert(node.hash);
            found.extend(&node.deps);
        }
    }
    found
}

/// The end of a history, and the changes that it builds on.
pub(crate) struct HistorySuffix {
    /// Empty if `changes` is the whole history.
    pub base: Vec<ChangeHash>,
    /// In causal order.
    pub changes: Vec<Change>,
}

/// Walks back from `heads` to the changes for which `is_base` holds. Returns those, and the changes on the way;
/// `None` if `find` lacks one.
pub(crate) fn since_base<'c>(
    heads: &[ChangeHash],
    is_base: impl Fn(&ChangeHash) -> bool,
    find: impl Fn(&ChangeHash) -> Option<&'c Change>,
) -> Option<HistorySuffix> {
    let mut base = Vec::new();
    let mut changes = Vec::new();
    let mut visited = HashSet::new();
    let mut path = heads.to_vec();
    while let Some(hash) = path.pop() {
        if !visited.insert(hash) {
            continue;
        }
        if is_base(&hash) {
            base.push(hash);
        } else {
            let change = find(&hash)?;
            path.extend(change.deps());
            changes.push(change);
        }
    }
    let changes = causal_order(changes.into_iter().cloned().collect(), is_base).ready;
    Some(HistorySuffix { base, changes })
}

/// Returns the whole history of `heads` in causal order, if `changes` contains it.
pub(crate) fn whole_history(changes: &[Change], heads: &[ChangeHash]) -> Option<Vec<Change>> {
    if heads.is_empty() || !changes.iter().any(|change| change.deps().is_empty()) {
        return None;
    }
    let by_hash: HashMap<ChangeHash, &Change> =
        changes.iter().map(|change| (change.hash(), change)).collect();
    Some(since_base(heads, |_| false, |hash| by_hash.get(hash).copied())?.changes)
}

/// Changes, split by whether they can be applied.
pub(crate) struct CausalOrder {
    /// The applicable changes, in causal order.
    pub ready: Vec<Change>,
    /// The changes with missing ancestors.
    pub orphans: Vec<Change>,
}

/// Splits changes into two lists: applicable changes in causal order, and changes with missing
/// ancestors.
pub(crate) fn causal_order(
    changes: Vec<Change>,
    holds: impl Fn(&ChangeHash) -> bool,
) -> CausalOrder {
    let mut slots: Vec<Option<Change>> = Vec::with_capacity(changes.len());
    let mut seen = HashSet::new();
    slots.extend(changes.into_iter().filter(|change| seen.insert(change.hash())).map(Some));
    let mut missing = vec![0_usize; slots.len()];
    let mut dependents: HashMap<ChangeHash, Vec<usize>> = HashMap::new();
    let mut next = VecDeque::new();
    for (at, change) in slots.iter().flatten().enumerate() {
        for dep in change.deps().iter().filter(|dep| !holds(dep)) {
            dependents.entry(*dep).or_default().push(at);
            missing[at] += 1;
        }
        if missing[at] == 0 {
            next.push_back(at);
        }
    }
    let mut ready = Vec::with_capacity(slots.len());
    while let Some(at) = next.pop_front() {
        let Some(change) = slots[at].take() else { continue };
        for dependent in dependents.remove(&change.hash()).into_iter().flatten() {
            missing[dependent] -= 1;
            if missing[dependent] == 0 {
                next.push_back(dependent);
            }
        }
        ready.push(change);
    }
    CausalOrder { ready, orphans: slots.into_iter().flatten().collect() }
}
