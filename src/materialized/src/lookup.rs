//! Reads one value of a document, without rendering the rest.

use automerge::{Automerge, ObjType, ROOT, ReadDoc as _};
use serde_json::{Map, Value};

use crate::State;
use crate::document::{Document, root_id};
use crate::entry::{Content, Kind};
use crate::json::scalar;
use crate::object::Body;

impl State {
    /// Returns what [`State::to_json`] has at a dotted path of keys, except that a map or a list is empty.
    #[must_use]
    pub fn shallow_value(&self, path: &str) -> Option<Value> {
        match self {
            Self::Automerge(document) => of_automerge(document, path),
            Self::Materialized(document) => of_materialized(document, path),
        }
    }
}

fn of_automerge(document: &Automerge, path: &str) -> Option<Value> {
    let mut found = (automerge::Value::Object(ObjType::Map), ROOT);
    for key in path.split('.') {
        found = document.get(&found.1, key).ok()??;
    }
    let (value, id) = found;
    Some(match value {
        automerge::Value::Scalar(value) => scalar(&value),
        automerge::Value::Object(ObjType::Text) => document.text(&id).ok()?.into(),
        automerge::Value::Object(ObjType::List) => Value::Array(Vec::new()),
        automerge::Value::Object(ObjType::Map | ObjType::Table) => Map::new().into(),
    })
}

fn of_materialized(document: &Document, path: &str) -> Option<Value> {
    let root = root_id();
    let mut id = &root;
    let mut found = None;
    for key in path.split('.') {
        let Body::Map(fields) = document.object(id)?.body() else { return None };
        let winner = fields.get(key)?.last()?;
        id = &winner.id;
        found = Some(winner);
    }
    let winner = found?;
    Some(match winner.content {
        Content::Object(Kind::Map) => Map::new().into(),
        Content::Object(Kind::List) => Value::Array(Vec::new()),
        Content::Object(Kind::Text) | Content::Scalar(_) => document.entry_json(winner),
    })
}
