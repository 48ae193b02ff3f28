//! A document in either representation.

use automerge::{Automerge, ChangeHash, ObjId, ObjType, ROOT, ReadDoc as _};
use peat_gateway_mesh::json::{self, JSON_DEPTH_MAX};
use peat_gateway_mesh::value_wrapper;
use serde_json::Value;

use crate::document::Document;

/// A document's current state. Both representations return the same results.
#[derive(Clone, Debug)]
pub enum State {
    /// With its whole history.
    Automerge(Box<Automerge>),
    /// Without its history.
    Materialized(Document),
}

impl Default for State {
    fn default() -> Self {
        Self::Automerge(Box::default())
    }
}

impl State {
    /// Returns the heads, sorted.
    #[must_use]
    pub fn heads(&self) -> Vec<ChangeHash> {
        match self {
            Self::Automerge(document) => document.get_heads(),
            Self::Materialized(document) => document.heads.iter().map(|head| head.hash).collect(),
        }
    }

    /// Returns the document as it is stored in the mesh, like [`json::document`].
    #[must_use]
    pub fn to_json(&self) -> Value {
        match self {
            Self::Automerge(document) => json::document(&**document),
            Self::Materialized(document) => document.to_json(),
        }
    }

    /// Returns the content without peat-protocol's wrapper, like [`json::content_text`].
    #[must_use]
    pub fn content_text(&self) -> String {
        self.wrapped_text().unwrap_or_else(|| self.to_json().to_string())
    }

    /// Returns the JSON in peat-protocol's wrapper, like [`json::wrapped_text`].
    #[must_use]
    pub fn wrapped_text(&self) -> Option<String> {
        match self {
            Self::Automerge(document) => json::wrapped_text(&**document),
            Self::Materialized(document) => document.wrapped_text(),
        }
    }

    /// Returns the JSON in peat-node's wrapper, like [`value_wrapper::text`].
    #[must_use]
    pub fn value_text(&self) -> Option<String> {
        match self {
            Self::Automerge(document) => value_wrapper::text(&**document),
            Self::Materialized(document) => document.value_text(),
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
        match self {
            Self::Automerge(document) => value_wrapper::stored_in(&**document),
            Self::Materialized(document) => document.stored_in(),
        }
    }

    /// Whether the document has no fields.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Automerge(document) => document.keys(ROOT).next().is_none(),
            Self::Materialized(document) => document.is_empty(),
        }
    }

    /// Whether the document has an object below the deepest level that its JSON shows.
    #[must_use]
    pub fn is_too_deep(&self) -> bool {
        match self {
            Self::Automerge(document) => exceeds(document, &ROOT, JSON_DEPTH_MAX - 1),
            Self::Materialized(document) => document.is_too_deep(),
        }
    }
}

fn exceeds(document: &Automerge, object: &ObjId, levels_left: usize) -> bool {
    document.values(object).any(|(value, id)| match value {
        automerge::Value::Scalar(_) => false,
        automerge::Value::Object(_) if levels_left == 0 => true,
        automerge::Value::Object(ObjType::Text) => false,
        automerge::Value::Object(_) => exceeds(document, &id, levels_left - 1),
    })
}
