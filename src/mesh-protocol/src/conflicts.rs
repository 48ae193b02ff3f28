//! Finds the values of a change that lost against concurrent changes.
//!
//! Automerge's patches describe only the merged document, so they omit these values.

use std::collections::{BTreeMap, BTreeSet};

use automerge::legacy::{Key, ObjectId, OpType};
use automerge::{Automerge, Change, ObjId, Prop, ROOT, ReadDoc as _, Value};

/// A value that a change wrote or edited, and that the merged document doesn't show.
pub(crate) struct Loser<'d> {
    pub(crate) path: Vec<Prop>,
    pub(crate) value: Value<'d>,
    pub(crate) id: ObjId,
}

/// Returns the losing values of `change`, which must be the last one applied to `document`.
pub(crate) fn losers<'d>(document: &'d Automerge, change: &Change) -> Vec<Loser<'d>> {
    // A change that has seen everything else can't lose.
    if document.get_heads().len() < 2 {
        return Vec::new();
    }
    let mut losers = Vec::new();
    let mut reported = BTreeSet::new();
    for (object, keys) in written(change) {
        let Ok(parents) = document.parents(&object) else { continue };
        let ancestors = parents.path();
        let mut path: Vec<Prop> = ancestors.iter().map(|(_, prop)| prop.clone()).collect();
        if let Some((depth, id)) = outermost_hidden(document, &ancestors, &object) {
            // The whole object is reported, because paths into it don't exist for a consumer.
            if let Ok(kind) = document.object_type(id)
                && reported.insert(id.clone())
            {
                path.truncate(depth + 1);
                losers.push(Loser { path, value: Value::Object(kind), id: id.clone() });
            }
            continue;
        }
        for prop in keys.props(document, &object) {
            let mut values = document.get_all(&object, prop.clone()).unwrap_or_default();
            // Automerge lists the winner last.
            values.pop();
            for (value, id) in values.into_iter().filter(|(_, id)| is_from(change, id)) {
                let path = path.iter().chain([&prop]).cloned().collect();
                losers.push(Loser { path, value, id });
            }
        }
    }
    losers
}

/// What a change overwrote in one object.
#[derive(Default)]
struct Overwritten {
    keys: BTreeSet<String>,
    list_elements: bool,
}

impl Overwritten {
    fn props(self, document: &Automerge, object: &ObjId) -> Vec<Prop> {
        if !self.list_elements {
            return self.keys.into_iter().map(Prop::Map).collect();
        }
        // Operations name list elements by ID, which Automerge doesn't resolve to an index.
        let conflicting = document.list_range(object, ..).filter(|item| item.conflict);
        conflicting.map(|item| Prop::Seq(item.index)).collect()
    }
}

/// Returns the objects that existed before the change and that it writes values into.
fn written(change: &Change) -> BTreeMap<ObjId, Overwritten> {
    let mut objects = BTreeMap::<ObjId, Overwritten>::new();
    for operation in change.decode().operations {
        let object = match operation.obj {
            ObjectId::Root => ROOT,
            // The actor's index is only a lookup hint.
            ObjectId::Id(id) => ObjId::Id(id.0, id.1, 0),
        };
        if is_from(change, &object) || !matches!(operation.action, OpType::Put(_) | OpType::Make(_))
        {
            continue;
        }
        let overwritten = objects.entry(object).or_default();
        match operation.key {
            Key::Map(key) => drop(overwritten.keys.insert(key.to_string())),
            Key::Seq(_) => overwritten.list_elements |= !operation.insert,
        }
    }
    objects
}

/// Returns the first object on the path to `object` that was deleted or replaced, and its depth.
fn outermost_hidden<'p>(
    document: &Automerge,
    ancestors: &'p [(ObjId, Prop)],
    object: &'p ObjId,
) -> Option<(usize, &'p ObjId)> {
    let children = ancestors.iter().skip(1).map(|(id, _)| id).chain([object]);
    ancestors.iter().zip(children).enumerate().find_map(|(depth, ((parent, prop), child))| {
        let visible = document.get(parent, prop.clone()).ok().flatten();
        visible.is_none_or(|(_, id)| id != *child).then_some((depth, child))
    })
}

pub(crate) fn is_from(change: &Change, id: &ObjId) -> bool {
    matches!(id, ObjId::Id(counter, actor, _)
        if actor == change.actor_id() && *counter >= change.start_op().get())
}
