//! Looks up values by their paths, with the operations that wrote them.

use automerge::ObjType;
use automerge::legacy::OpId;
use serde_json::Value;

use crate::document::{Document, root_id};
use crate::entry::{Content, Entry, Kind};
use crate::json::scalar;
use crate::object::{Body, Object};

/// A value that no operation has overwritten.
#[derive(Clone, Debug)]
pub struct Written {
    /// The operation that wrote the value. For an object, this is also the object's ID.
    pub id: OpId,
    /// A scalar, or the type of an object.
    pub value: automerge::Value<'static>,
}

impl Document {
    /// Returns the values at a path of keys and list indexes, the winner of a conflict last. Takes time
    /// proportional to the indexes.
    #[must_use]
    pub fn values_at(&self, path: &[Value]) -> Vec<Written> {
        let mut object = self.object(&root_id());
        let mut values = &[][..];
        for step in path {
            values = object.and_then(|object| slot_values(object, step)).unwrap_or_default();
            object = values.last().and_then(|winner| self.object(&winner.id));
        }
        values.iter().map(written).collect()
    }

    /// Returns the first `limit` keys of a map or indexes of a list; nothing for any other value. `None` is the
    /// root.
    #[must_use]
    pub fn steps_below(&self, parent: Option<&Written>, limit: usize) -> Vec<Value> {
        let id = parent.map_or_else(root_id, |parent| parent.id.clone());
        match self.object(&id).map(Object::body) {
            Some(Body::Map(map)) => map.keys().take(limit).map(|key| key.as_str().into()).collect(),
            Some(Body::Sequence(list)) if !list.is_text() => {
                (0..list.width().min(limit)).map(Value::from).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns a value of this document as JSON, with all its descendants.
    #[must_use]
    pub fn json_of(&self, written: &Written) -> Value {
        match &written.value {
            automerge::Value::Scalar(value) => scalar(value),
            automerge::Value::Object(_) => self.object_json(&written.id, &|_| false),
        }
    }
}

fn slot_values<'d>(object: &'d Object, step: &Value) -> Option<&'d [Entry]> {
    match object.body() {
        Body::Map(map) => map.get(step.as_str()?).map(Vec::as_slice),
        Body::Sequence(text) if text.is_text() => None,
        Body::Sequence(list) => Some(&list.visible().nth(step.as_u64()?.try_into().ok()?)?.values),
    }
}

fn written(entry: &Entry) -> Written {
    let value = match &entry.content {
        Content::Scalar(value) => value.clone().into(),
        Content::Object(Kind::Map) => ObjType::Map.into(),
        Content::Object(Kind::List) => ObjType::List.into(),
        Content::Object(Kind::Text) => ObjType::Text.into(),
    };
    Written { id: entry.id.clone(), value }
}
