//! Converts a document to the same JSON as [`peat_gateway_mesh::json`] and
//! [`peat_gateway_mesh::value_wrapper`] do.

use std::collections::BTreeMap;

use automerge::ScalarValue;
use automerge::legacy::OpId;
use peat_gateway_mesh::json::{self, DELETION_KEYS, JSON_DEPTH_MAX, WRAPPING_KEY, text_in};
use peat_gateway_mesh::value_wrapper;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use crate::document::{Document, root_id};
use crate::entry::{Content, Entry, Kind};
use crate::object::{Body, Object};

impl Document {
    /// Returns the document as it is stored in the mesh, like [`json::document`].
    #[must_use]
    pub fn to_json(&self) -> Value {
        self.object_json(&root_id(), &|_| false)
    }

    /// Returns the content without peat-protocol's wrapper, like [`json::content_text`].
    #[must_use]
    pub fn content_text(&self) -> String {
        self.wrapped_text().unwrap_or_else(|| self.to_json().to_string())
    }

    /// Returns the JSON in peat-protocol's wrapper, like [`json::wrapped_text`].
    #[must_use]
    pub fn wrapped_text(&self) -> Option<String> {
        let mut text = None;
        let mut deletion = BTreeMap::new();
        for (key, winner) in self.fields() {
            match &winner.content {
                Content::Scalar(ScalarValue::Bytes(bytes)) if key == WRAPPING_KEY => {
                    text = Some(text_in(bytes)?);
                }
                Content::Scalar(value) if DELETION_KEYS.contains(&key) => {
                    deletion.insert(key.to_owned(), to_raw_value(&scalar(value)).ok()?);
                }
                _ => return None,
            }
        }
        if deletion.is_empty() {
            return text;
        }
        // Fails for an array, which can't hold the deletion marks.
        let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(&text?).ok()?;
        fields.append(&mut deletion);
        serde_json::to_string(&fields).ok()
    }

    /// Returns the JSON in peat-node's wrapper, like [`value_wrapper::text`].
    #[must_use]
    pub fn value_text(&self) -> Option<String> {
        let mut fields = self.fields();
        let (_, winner) = fields.next().filter(|(key, _)| *key == value_wrapper::KEY)?;
        match &winner.content {
            Content::Scalar(ScalarValue::Str(text)) if fields.next().is_none() => {
                text_in(text.as_bytes())
            }
            _ => None,
        }
    }

    /// Returns the content without either wrapper, like [`value_wrapper::content_text`].
    #[must_use]
    pub fn unwrapped_text(&self) -> String {
        self.value_text().unwrap_or_else(|| self.content_text())
    }

    /// Returns the field that holds the whole content as JSON text, like [`value_wrapper::stored_in`].
    #[must_use]
    pub fn stored_in(&self) -> Option<&'static str> {
        let by_node = self.value_text().map(|_| value_wrapper::KEY);
        by_node.or_else(|| self.wrapped_text().map(|_| WRAPPING_KEY))
    }

    /// Whether the document has no fields.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fields().next().is_none()
    }

    /// Whether the document has an object below the deepest level that its JSON shows.
    #[must_use]
    pub fn is_too_deep(&self) -> bool {
        self.fields().any(|(_, winner)| self.exceeds(winner, JSON_DEPTH_MAX - 1))
    }

    /// Returns an object. A value for which `is_preferred` holds is shown even if it loses a conflict.
    pub(crate) fn object_json(&self, id: &OpId, is_preferred: &dyn Fn(&OpId) -> bool) -> Value {
        View { document: self, is_preferred }.object(id, JSON_DEPTH_MAX)
    }

    pub(crate) fn entry_json(&self, entry: &Entry) -> Value {
        View { document: self, is_preferred: &|_| false }.entry(entry, JSON_DEPTH_MAX)
    }

    /// Returns the root's keys and winning values.
    fn fields(&self) -> impl Iterator<Item = (&str, &Entry)> {
        let fields = self.object(&root_id()).into_iter().flat_map(fields);
        fields.filter_map(|(key, values)| Some((key, values.last()?)))
    }

    fn exceeds(&self, entry: &Entry, levels_left: usize) -> bool {
        match entry.content {
            Content::Scalar(_) => false,
            Content::Object(_) if levels_left == 0 => true,
            Content::Object(Kind::Text) => false,
            Content::Object(_) => self.object(&entry.id).is_some_and(|object| {
                let slots = fields(object).map(|(_, values)| values).chain(items(object));
                slots.filter_map(<[Entry]>::last).any(|child| self.exceeds(child, levels_left - 1))
            }),
        }
    }
}

/// A document with a rule for resolving conflicts.
struct View<'v> {
    document: &'v Document,
    is_preferred: &'v dyn Fn(&OpId) -> bool,
}

impl View<'_> {
    fn object(&self, id: &OpId, depth_left: usize) -> Value {
        let Some((object, depth_left)) = self.document.object(id).zip(depth_left.checked_sub(1))
        else {
            return Value::Null;
        };
        let render = |values| Some(self.entry(self.choose(values)?, depth_left));
        match object.kind() {
            Kind::Map => {
                fields(object).filter_map(|(key, values)| Some((key, render(values)?))).collect()
            }
            Kind::List => items(object).filter_map(render).collect(),
            Kind::Text => {
                let shown = items(object).filter_map(|values| self.choose(values));
                Value::String(shown.map(Entry::as_text).collect())
            }
        }
    }

    fn entry(&self, entry: &Entry, depth_left: usize) -> Value {
        match &entry.content {
            Content::Scalar(value) => scalar(value),
            Content::Object(_) => self.object(&entry.id, depth_left),
        }
    }

    fn choose<'e>(&self, values: &'e [Entry]) -> Option<&'e Entry> {
        values.iter().rfind(|entry| (self.is_preferred)(&entry.id)).or_else(|| values.last())
    }
}

/// Returns a map's keys and values; nothing for a sequence.
fn fields(object: &Object) -> impl Iterator<Item = (&str, &[Entry])> {
    let map = if let Body::Map(map) = object.body() { Some(map) } else { None };
    map.into_iter().flatten().map(|(key, values)| (key.as_str(), values.as_slice()))
}

/// Returns the values of a sequence's visible elements; nothing for a map.
fn items(object: &Object) -> impl Iterator<Item = &[Entry]> {
    let elements = object.sequence().into_iter().flat_map(|sequence| sequence.visible());
    elements.map(|element| element.values.as_slice())
}

pub(crate) fn scalar(value: &ScalarValue) -> Value {
    json::scalar(&value.clone().into())
}
