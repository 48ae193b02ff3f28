//! A version of a document that a device holds, with its whole history.

use std::collections::HashSet;

use automerge::{Automerge, Change, ChangeHash};
use peat_gateway_control::documents::version_fields::Content;
use peat_gateway_materialized::{Document, LONG_HISTORY_CHANGES, State, untrusted as chunks};
use peat_gateway_mesh::json;

use super::aging::Aging;
use super::graph::{self, Node};
use super::limits::{ApplyError, check_clocks};

/// A device's version, to be compared with the replica, and then merged into it or adopted.
pub(crate) struct Version {
    pub(super) state: State,
    /// In causal order.
    pub(super) nodes: Vec<Node>,
    pub(super) hashes: HashSet<ChangeHash>,
    pub(super) actors: usize,
    /// The changes of a materialized state, in causal order. Automerge keeps its own.
    changes: Vec<Change>,
    /// The bytes that a materialized state was read from.
    saved: Option<Vec<u8>>,
}

impl Version {
    pub(crate) fn of(document: Automerge) -> Self {
        let (nodes, actors) = graph::of_document(&document);
        Self::new(State::Automerge(Box::new(document)), nodes, actors)
    }

    fn new(state: State, nodes: Vec<Node>, actors: usize) -> Self {
        let hashes = nodes.iter().map(|node| node.hash).collect();
        Self { state, nodes, hashes, actors, changes: Vec::new(), saved: None }
    }

    /// Reads a saved document. That takes linear time however many actors it has.
    ///
    /// # Errors
    /// The bytes are invalid or exceed a limit.
    pub(crate) fn read(saved: &[u8], aging: Aging) -> Result<Self, chunks::ChunkError> {
        let changes = match chunks::small_history(saved, aging.operations_max) {
            None => chunks::long_history(saved)?,
            small => small,
        };
        let Some(changes) = changes else { return chunks::document(saved).map(Self::of) };
        let version = chunks::catch_panic(|| Self::of_changes(changes, Some(aging)))?;
        Ok(Self { saved: Some(saved.to_vec()), ..version })
    }

    /// Builds a version from its whole history, in causal order. Without `aging`, it isn't materialized.
    ///
    /// # Errors
    /// A change is invalid, or the history exceeds a limit.
    pub(crate) fn of_changes(
        changes: Vec<Change>,
        aging: Option<Aging>,
    ) -> Result<Self, ApplyError> {
        let document = match aging {
            Some(_) if changes.len() > LONG_HISTORY_CHANGES => Some(materialize(&changes)?),
            // Automerge may accept an irregular operation.
            Some(aging) if aging.admits(&changes) => materialize(&changes).ok(),
            _ => None,
        };
        let actors = count_actors(&changes);
        match document.filter(|document| document.is_compact(chunks::total_bytes(&changes), actors))
        {
            Some(document) => {
                let nodes = changes.iter().map(Node::of).collect();
                Ok(Self { changes, ..Self::new(State::Materialized(document), nodes, actors) })
            }
            None => Self::continuing(Automerge::new(), changes),
        }
    }

    pub(crate) fn is_materialized(&self) -> bool {
        matches!(self.state, State::Materialized(_))
    }

    /// Builds the version that consists of `start` and `changes`, which are in causal order.
    ///
    /// # Errors
    /// As [`Version::of_changes`].
    pub(super) fn continuing(
        mut start: Automerge,
        changes: Vec<Change>,
    ) -> Result<Self, ApplyError> {
        let (nodes, actors) = graph::of_document(&start);
        check_clocks(nodes.len() + changes.len(), actors + count_actors(&changes))?;
        start.apply_changes(changes).map_err(ApplyError::invalid)?;
        Ok(Self::of(start))
    }

    /// Returns the heads, sorted.
    pub(crate) fn heads(&self) -> Vec<ChangeHash> {
        self.state.heads()
    }

    /// Returns the changes without their operations, in causal order.
    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the first change of each history in the version.
    pub(crate) fn roots(&self) -> impl Iterator<Item = ChangeHash> {
        self.nodes.iter().filter(|node| node.deps.is_empty()).map(|node| node.hash)
    }

    /// Returns the content as it is delivered to sinks.
    pub(crate) fn content_text(&self) -> String {
        self.state.content_text()
    }

    /// Returns the content for reading the fields that a policy names.
    pub(crate) fn fields(&self) -> Content {
        Content::parse(&self.state.unwrapped_text())
    }

    /// Returns the content of the branch that ends in `head`.
    ///
    /// # Errors
    /// The branch is invalid on its own.
    pub(crate) fn content_text_at(&self, head: ChangeHash) -> Result<String, ApplyError> {
        if let State::Automerge(document) = &self.state {
            let branch = document.fork_at(&[head]).map_err(ApplyError::invalid)?;
            return Ok(json::content_text(&branch));
        }
        let branch = graph::ancestors(&self.nodes, |hash| *hash == head);
        let changes = self.changes.iter().filter(|change| branch.contains(&change.hash()));
        Ok(materialize(changes)?.content_text())
    }

    /// Returns the changes for which `is_held` is false, in causal order.
    pub(super) fn missing_changes(&self, is_held: impl Fn(&ChangeHash) -> bool) -> Vec<Change> {
        let State::Automerge(document) = &self.state else {
            let missing = self.changes.iter().filter(|change| !is_held(&change.hash()));
            return missing.cloned().collect();
        };
        let missing = self.nodes.iter().filter(|node| !is_held(&node.hash));
        let mut shared: Vec<ChangeHash> =
            missing.flat_map(|node| &node.deps).filter(|dep| is_held(dep)).copied().collect();
        shared.sort_unstable();
        shared.dedup();
        let mut changes = document.get_changes(&shared);
        changes.retain(|change| !is_held(&change.hash()));
        changes
    }

    /// Returns the version as Automerge chunks.
    pub(crate) fn save(&self) -> Vec<u8> {
        match (&self.state, &self.saved) {
            (State::Automerge(document), _) => document.save(),
            (State::Materialized(_), Some(saved)) => saved.clone(),
            (State::Materialized(_), None) => chunks::concatenated(&self.changes),
        }
    }
}

fn materialize<'c>(changes: impl IntoIterator<Item = &'c Change>) -> Result<Document, ApplyError> {
    let mut document = Document::default();
    changes.into_iter().try_for_each(|change| document.apply(change))?;
    Ok(document)
}

fn count_actors(changes: &[Change]) -> usize {
    changes.iter().filter(|change| change.seq() == 1).count()
}
