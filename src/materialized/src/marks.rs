//! Finds the ranges of a text whose marks a change has altered.
//!
//! A mark is a pair of invisible elements with consecutive IDs. If marks with the same name overlap, the one
//! with the highest ID applies.

use std::collections::{BTreeMap, BTreeSet};

use automerge::ScalarValue;
use automerge::legacy::OpId;

use crate::sequence::{Boundary, Sequence};

/// A range of a text in which a mark has a new value.
#[derive(Clone, Copy)]
pub(crate) struct Span<'d> {
    pub(crate) name: &'d str,
    pub(crate) value: &'d ScalarValue,
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// Returns the spans that differ because of the marks for which `is_new` holds, by name and then by position.
/// Takes time proportional to the number of marks in the text.
pub(crate) fn changed(text: &Sequence, is_new: impl Fn(&OpId) -> bool) -> Vec<Span<'_>> {
    let begins = text.boundaries.iter().filter_map(|(id, boundary)| match boundary {
        Boundary::Begin { name, value } => Some((id, name.as_str(), value)),
        Boundary::End => None,
    });
    let names: BTreeSet<&str> =
        begins.clone().filter(|(id, ..)| is_new(id)).map(|(_, name, _)| name).collect();
    let index =
        |id: &OpId| text.position(id).map_or_else(|| text.width(), |position| position.index);
    let mut edges = Vec::new();
    for (id, name, value) in begins.filter(|(_, name, _)| names.contains(name)) {
        let start = index(id);
        let end = index(&OpId::new(id.counter().saturating_add(1), id.actor()));
        if start < end {
            edges.extend([(name, start, id, Some(value)), (name, end, id, None)]);
        }
    }
    edges.sort_by_key(|(name, index, ..)| (*name, *index));
    let mut before = BTreeMap::new();
    let mut after = BTreeMap::new();
    let mut spans: Vec<Span<'_>> = Vec::new();
    for (&(name, start, id, value), &(_, end, ..)) in edges.iter().zip(edges.iter().skip(1)) {
        if let Some(value) = value {
            after.insert(id, value);
            before.extend((!is_new(id)).then_some((id, value)));
        } else {
            after.remove(id);
            before.remove(id);
        }
        let Some(&value) = after.values().next_back() else { continue };
        if start == end || before.values().next_back() == Some(&value) {
            continue;
        }
        match spans.last_mut() {
            Some(last) if (last.name, last.value, last.end) == (name, value, start) => {
                last.end = end;
            }
            _ => spans.push(Span { name, value, start, end }),
        }
    }
    spans
}
