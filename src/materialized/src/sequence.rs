//! The elements of a list or text, in a B-tree that finds an element's index in logarithmic time.
//!
//! Deleted elements stay as tombstones, because a concurrent change may insert after them. Nothing is ever
//! removed, so elements and nodes refer to each other by their offsets in two vectors.

use std::collections::{BTreeMap, HashMap};

use automerge::ScalarValue;
use automerge::legacy::OpId;

use crate::entry::Entry;

/// Maximum number of children of a node. A node with more is split in half.
const CHILDREN_MAX: usize = 16;

/// One position in a sequence.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    pub(crate) id: OpId,
    /// Empty for a tombstone and for a mark's boundary.
    pub(crate) values: Vec<Entry>,
    /// How many indexes the element takes: 1 in a list, its code points in a text, and 0 without a value.
    pub(crate) width: usize,
    leaf: usize,
}

/// One end of a mark.
#[derive(Clone, Debug)]
pub(crate) enum Boundary {
    /// A null value removes earlier marks with this name.
    Begin {
        name: String,
        value: ScalarValue,
    },
    End,
}

/// Where an element is inserted.
#[derive(Clone, Copy)]
pub(crate) enum Anchor<'a> {
    /// At the start, but after concurrent insertions with higher IDs.
    Start,
    /// After this element and after concurrent insertions with higher IDs.
    After(&'a OpId),
    End,
}

/// The location of an element, or the size of a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// Counts elements, including tombstones.
    rank: usize,
    /// Counts widths, as patches do.
    pub(crate) index: usize,
}

impl Position {
    fn plus(self, other: Self) -> Self {
        Self { rank: self.rank + other.rank, index: self.index + other.index }
    }
}

#[derive(Clone, Debug, Default)]
struct Node {
    parent: Option<usize>,
    is_leaf: bool,
    /// Elements in a leaf, and nodes otherwise.
    children: Vec<usize>,
    size: Position,
    /// The element with the lowest ID in the subtree, which lets an insertion skip the subtree.
    lowest: usize,
}

/// What a node knows about one of its children.
struct Summary {
    size: Position,
    /// The element with the lowest ID.
    lowest: usize,
}

/// A list or text.
#[derive(Clone, Debug)]
pub(crate) struct Sequence {
    is_text: bool,
    elements: Vec<Element>,
    nodes: Vec<Node>,
    root: usize,
    by_id: HashMap<OpId, usize>,
    /// The elements at which marks begin and end.
    pub(crate) boundaries: BTreeMap<OpId, Boundary>,
}

impl Sequence {
    pub(crate) fn new(is_text: bool) -> Self {
        Self {
            is_text,
            elements: Vec::new(),
            nodes: vec![Node { is_leaf: true, ..Node::default() }],
            root: 0,
            by_id: HashMap::new(),
            boundaries: BTreeMap::new(),
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        self.is_text
    }

    /// Returns the number of elements, including tombstones.
    pub(crate) fn count(&self) -> usize {
        self.elements.len()
    }

    /// Returns the total width of the elements.
    pub(crate) fn width(&self) -> usize {
        self.nodes[self.root].size.index
    }

    pub(crate) fn get(&self, id: &OpId) -> Option<&Element> {
        self.by_id.get(id).map(|element| &self.elements[*element])
    }

    pub(crate) fn values(&self, id: &OpId) -> &[Entry] {
        self.get(id).map_or(&[], |element| &element.values)
    }

    /// Returns all elements in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Element> {
        self.walk(0)
    }

    /// Returns the elements that have a width, in order. Skips subtrees of tombstones.
    pub(crate) fn visible(&self) -> impl Iterator<Item = &Element> {
        self.walk(1)
    }

    fn walk(&self, width_min: usize) -> impl Iterator<Item = &Element> {
        let mut pending = vec![self.root];
        let leaves = std::iter::from_fn(move || {
            loop {
                let node = &self.nodes[pending.pop()?];
                if node.size.index < width_min {
                    continue;
                }
                if node.is_leaf {
                    return Some(&node.children);
                }
                pending.extend(node.children.iter().rev());
            }
        });
        leaves.flatten().map(|at| &self.elements[*at]).filter(move |one| one.width >= width_min)
    }

    /// Returns the size of everything before an element.
    pub(crate) fn position(&self, id: &OpId) -> Option<Position> {
        let mut child = *self.by_id.get(id)?;
        let mut next = Some(self.elements[child].leaf);
        let mut position = Position::default();
        while let Some(at) = next {
            let node = &self.nodes[at];
            let before = node.children.iter().take_while(|other| **other != child);
            position =
                before.fold(position, |sum, other| sum.plus(self.summary(node, *other).size));
            child = at;
            next = node.parent;
        }
        Some(position)
    }

    /// Edits an element's values; `None` if the element is unknown.
    pub(crate) fn update<T>(
        &mut self,
        id: &OpId,
        edit: impl FnOnce(&mut Vec<Entry>) -> T,
    ) -> Option<T> {
        let element = &mut self.elements[*self.by_id.get(id)?];
        let result = edit(&mut element.values);
        let width = match element.values.last() {
            Some(winner) if self.is_text => winner.as_text().chars().count(),
            Some(_) => 1,
            None => {
                element.values = Vec::new();
                0
            }
        };
        let previous = std::mem::replace(&mut element.width, width);
        let mut next = (previous != width).then_some(element.leaf);
        while let Some(at) = next {
            let node = &mut self.nodes[at];
            node.size.index = node.size.index + width - previous;
            next = node.parent;
        }
        Some(result)
    }

    /// Adds an element without values. Its ID must be new.
    ///
    /// Insertions after the same element are ordered by descending ID, and an element has a higher ID than the
    /// one that it was inserted after. The new element therefore precedes the next one with a lower ID (RGA).
    pub(crate) fn insert(&mut self, id: OpId, anchor: Anchor<'_>) {
        let successor = match anchor {
            Anchor::Start => self.first_lower(self.root, 0, &id),
            Anchor::After(other) => self.by_id.get(other).and_then(|at| self.next_lower(*at, &id)),
            Anchor::End => None,
        };
        let leaf = successor.map_or_else(|| self.last_leaf(), |at| self.elements[at].leaf);
        let element = self.elements.len();
        let offset = successor.map_or(self.nodes[leaf].children.len(), |at| self.offset(leaf, at));
        self.nodes[leaf].children.insert(offset, element);
        self.by_id.insert(id.clone(), element);
        self.elements.push(Element { id, values: Vec::new(), width: 0, leaf });
        let mut next = Some(leaf);
        while let Some(at) = next {
            let node = &mut self.nodes[at];
            node.size.rank += 1;
            if self.elements[element].id < self.elements[node.lowest].id {
                node.lowest = element;
            }
            next = node.parent;
            if node.children.len() > CHILDREN_MAX {
                self.split(at);
            }
        }
    }

    /// Returns the first element after `child` whose ID is lower than `id`.
    fn next_lower(&self, mut child: usize, id: &OpId) -> Option<usize> {
        let mut at = self.elements[child].leaf;
        loop {
            if let Some(found) = self.first_lower(at, self.offset(at, child) + 1, id) {
                return Some(found);
            }
            child = at;
            at = self.nodes[at].parent?;
        }
    }

    /// Returns the first element whose ID is lower than `id` in a subtree, without its first `skip` children.
    fn first_lower(&self, at: usize, skip: usize, id: &OpId) -> Option<usize> {
        let node = &self.nodes[at];
        let has_lower = |child: &&usize| self.elements[self.summary(node, **child).lowest].id < *id;
        let child = *node.children.iter().skip(skip).find(has_lower)?;
        if node.is_leaf { Some(child) } else { self.first_lower(child, 0, id) }
    }

    fn last_leaf(&self) -> usize {
        let mut at = self.root;
        while !self.nodes[at].is_leaf
            && let Some(last) = self.nodes[at].children.last()
        {
            at = *last;
        }
        at
    }

    fn offset(&self, at: usize, child: usize) -> usize {
        self.nodes[at].children.iter().take_while(|other| **other != child).count()
    }

    fn summary(&self, node: &Node, child: usize) -> Summary {
        if node.is_leaf {
            Summary { size: Position { rank: 1, index: self.elements[child].width }, lowest: child }
        } else {
            Summary { size: self.nodes[child].size, lowest: self.nodes[child].lowest }
        }
    }

    fn split(&mut self, at: usize) {
        let sibling = self.nodes.len();
        let Node { parent, is_leaf, .. } = self.nodes[at];
        let children = self.nodes[at].children.split_off(CHILDREN_MAX / 2);
        self.nodes.push(Node { parent, is_leaf, children, ..Node::default() });
        self.adopt_children(at);
        self.adopt_children(sibling);
        if let Some(parent) = parent {
            let offset = self.offset(parent, at) + 1;
            self.nodes[parent].children.insert(offset, sibling);
        } else {
            self.root = self.nodes.len();
            self.nodes.push(Node { children: vec![at, sibling], ..Node::default() });
            self.adopt_children(self.root);
        }
    }

    /// Points a node's children to it, and recomputes its summary.
    fn adopt_children(&mut self, at: usize) {
        let mut node = std::mem::take(&mut self.nodes[at]);
        node.size = Position::default();
        for (offset, child) in node.children.iter().enumerate() {
            let Summary { size, lowest } = self.summary(&node, *child);
            node.size = node.size.plus(size);
            if offset == 0 || self.elements[lowest].id < self.elements[node.lowest].id {
                node.lowest = lowest;
            }
            if node.is_leaf {
                self.elements[*child].leaf = at;
            } else {
                self.nodes[*child].parent = Some(at);
            }
        }
        self.nodes[at] = node;
    }
}
