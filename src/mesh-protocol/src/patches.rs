//! Encodes the changes to a document as JSON patches.
//!
//! ```json
//! [
//!   {"action": "put", "path": ["a", 0], "value": 1},
//!   {"action": "delete", "path": ["b"]},
//!   {"action": "delete", "path": ["list", 3], "length": 2},
//!   {"action": "insert", "path": ["list", 0], "values": ["x", {}]},
//!   {"action": "splice_text", "path": ["note", 5], "value": "hello"},
//!   {"action": "increment", "path": ["count"], "value": 2},
//!   {"action": "conflict", "path": ["a"], "value": "lost"},
//!   {"action": "mark", "path": ["note"], "marks": [{"name": "bold", "start": 0, "end": 5, "value": true}]}
//! ]
//! ```
//!
//! peat-protocol's document API stores a document's JSON as bytes in one field. Such a document is unwrapped
//! into a single patch with an empty path and the field's name:
//!
//! ```json
//! [{"action": "put", "path": [], "value": {"a": 1}, "stored_in": "data"}]
//! ```
//!
//! Applied in order, the patches turn the old document into the new one. New objects appear empty
//! (`{}`, `[]`, `""`); their content follows in further patches. Text indexes count Unicode code
//! points. A block marker in rich text is the character U+FFFC, and its attributes cause no patches.
//!
//! A `conflict` patch doesn't change the document. Its `value` is what the change wrote and lost to a
//! concurrent change: a scalar, a whole map, list or text, or a whole wrapped document.

use std::collections::BTreeSet;

use automerge::{
    Automerge, Change, ObjType, Patch, PatchAction, Prop, ReadDoc as _, ScalarValueRef,
};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::conflicts::{Loser, losers};
use crate::counters::may_be_mispatched;
use crate::json::{self, WRAPPING_KEY, scalar};

/// What a text shows for an object in it, such as a block marker.
const OBJECT_IN_TEXT: &str = "\u{fffc}";

/// Returns patches as a JSON array, in the same order. Patches are serialized one at a time, so only the
/// output text is held in memory.
#[must_use]
pub fn to_json(patches: &[Patch]) -> String {
    array(patches.iter().map(|patch| patch_to_json(patch).to_string()))
}

/// Returns the patches of `change`, the last one applied to `document`, followed by a `conflict`
/// patch for each of its values that lost. `patches` are the ones that Automerge logged for it.
#[must_use]
pub fn of_change(document: &Automerge, change: &Change, patches: &[Patch]) -> String {
    let losers = losers(document, change);
    let wrapped = json::wrapped_text(document);
    let conflicts = losers.iter().map(|loser| conflict(document, change, loser, wrapped.is_some()));
    let whole = match &wrapped {
        Some(content) => Some(document_patch("put", Some(WRAPPING_KEY), content)),
        None if may_be_mispatched(document, change, patches) => {
            Some(document_patch("put", None, &json::content_text(document)))
        }
        None => None,
    };
    if let Some(whole) = whole {
        return array(std::iter::once(whole).chain(conflicts));
    }
    let paths: BTreeSet<&[Prop]> = losers.iter().map(|loser| loser.path.as_slice()).collect();
    let is_superseded = |patch: &Patch| {
        let PatchAction::Conflict { prop } = &patch.action else { return false };
        let path: Vec<Prop> =
            patch.path.iter().map(|(_, step)| step).chain([prop]).cloned().collect();
        paths.contains(path.as_slice())
    };
    let kept = patches.iter().filter(|patch| !is_superseded(patch));
    array(kept.filter_map(|patch| visible_patch(document, patch)).chain(conflicts))
}

/// Like [`to_json`], for patches of `document`, which tells texts from lists.
#[must_use]
pub fn of_document(document: &Automerge, patches: &[Patch]) -> String {
    array(patches.iter().filter_map(|patch| visible_patch(document, patch)))
}

/// Encodes a patch for the document's JSON, where an object in a text is one character without content.
fn visible_patch(document: &Automerge, patch: &Patch) -> Option<String> {
    let is_text = |object| matches!(document.object_type(object), Ok(ObjType::Text));
    if patch.path.iter().any(|(object, step)| matches!(step, Prop::Seq(_)) && is_text(object)) {
        return None;
    }
    let encoded = match &patch.action {
        PatchAction::Insert { index, values } if is_text(&patch.obj) => {
            let path: Value = patch
                .path
                .iter()
                .map(|(_, step)| prop_to_json(step))
                .chain([(*index).into()])
                .collect();
            let text: String =
                values.iter().map(|(value, ..)| value.as_str().unwrap_or(OBJECT_IN_TEXT)).collect();
            json!({"action": "splice_text", "path": path, "value": text})
        }
        _ => patch_to_json(patch),
    };
    Some(encoded.to_string())
}

/// Returns patches that replace the whole document with the JSON text `content`, followed by the
/// conflicts among `patches`. A change that adds or removes a wrapper needs this form, because its
/// own patches don't apply to the unwrapped document that a consumer has.
#[must_use]
pub fn replacing(content: &str, stored_in: Option<&str>, patches: &str) -> String {
    let is_conflict = |patch: &&RawValue| {
        serde_json::from_str::<Value>(patch.get()).is_ok_and(|patch| patch["action"] == "conflict")
    };
    let patches: Vec<&RawValue> = serde_json::from_str(patches).unwrap_or_default();
    let conflicts = patches.into_iter().filter(is_conflict).map(|patch| patch.get().to_owned());
    array(std::iter::once(document_patch("put", stored_in, content)).chain(conflicts))
}

/// Returns a patch about the whole document. `action` and `stored_in` must need no escaping.
pub(crate) fn document_patch(action: &str, stored_in: Option<&str>, content: &str) -> String {
    let stored_in = stored_in.map(|field| format!(r#""stored_in":"{field}","#)).unwrap_or_default();
    format!(r#"{{"action":"{action}","path":[],{stored_in}"value":{content}}}"#)
}

fn conflict(document: &Automerge, change: &Change, loser: &Loser<'_>, is_wrapped: bool) -> String {
    if is_wrapped
        && matches!(loser.path.as_slice(), [Prop::Map(key)] if key == WRAPPING_KEY)
        && let Some(content) = loser.value.as_bytes().and_then(json::text_in)
    {
        return document_patch("conflict", Some(WRAPPING_KEY), &content);
    }
    let path: Vec<Value> = loser.path.iter().map(prop_to_json).collect();
    let value = json::value_at(document, &loser.value, &loser.id, Some(&[change.hash()]));
    json!({"action": "conflict", "path": path, "value": value}).to_string()
}

pub(crate) fn array(items: impl Iterator<Item = String>) -> String {
    let mut json = String::from("[");
    for (at, item) in items.enumerate() {
        if at > 0 {
            json.push(',');
        }
        json.push_str(&item);
    }
    json.push(']');
    json
}

fn patch_to_json(patch: &Patch) -> Value {
    let object: Vec<Value> = patch.path.iter().map(|(_, prop)| prop_to_json(prop)).collect();
    let at = |step: Value| {
        let mut path = object.clone();
        path.push(step);
        path
    };
    match &patch.action {
        PatchAction::PutMap { key, value, .. } => {
            json!({"action": "put", "path": at(key.as_str().into()), "value": value_to_json(&value.0)})
        }
        PatchAction::PutSeq { index, value, .. } => {
            json!({"action": "put", "path": at((*index).into()), "value": value_to_json(&value.0)})
        }
        PatchAction::Insert { index, values } => {
            let values: Vec<Value> =
                values.iter().map(|(value, _, _)| value_to_json(value)).collect();
            json!({"action": "insert", "path": at((*index).into()), "values": values})
        }
        PatchAction::SpliceText { index, value, .. } => {
            json!({
                "action": "splice_text",
                "path": at((*index).into()),
                "value": value.make_string(),
            })
        }
        PatchAction::Increment { prop, value } => {
            json!({"action": "increment", "path": at(prop_to_json(prop)), "value": value})
        }
        PatchAction::Conflict { prop } => {
            json!({"action": "conflict", "path": at(prop_to_json(prop))})
        }
        PatchAction::DeleteMap { key } => {
            json!({"action": "delete", "path": at(key.as_str().into())})
        }
        PatchAction::DeleteSeq { index, length } => {
            json!({"action": "delete", "path": at((*index).into()), "length": length})
        }
        PatchAction::Mark { marks } => {
            let marks: Vec<Value> = marks
                .iter()
                .map(|mark| {
                    json!({
                        "name": mark.name(),
                        "start": mark.start,
                        "end": mark.end,
                        "value": scalar(&ScalarValueRef::from(mark.value().clone())),
                    })
                })
                .collect();
            json!({"action": "mark", "path": object, "marks": marks})
        }
    }
}

fn prop_to_json(prop: &Prop) -> Value {
    match prop {
        Prop::Map(key) => key.as_str().into(),
        Prop::Seq(index) => (*index).into(),
    }
}

fn value_to_json(value: &automerge::Value<'_>) -> Value {
    match value {
        automerge::Value::Object(ObjType::Map | ObjType::Table) => json!({}),
        automerge::Value::Object(ObjType::List) => json!([]),
        automerge::Value::Object(ObjType::Text) => json!(""),
        automerge::Value::Scalar(value) => scalar(&ScalarValueRef::from(value.as_ref().clone())),
    }
}

#[cfg(test)]
mod tests {
    use automerge::marks::{ExpandMark, Mark};
    use automerge::transaction::Transactable as _;
    use automerge::{ActorId, AutoCommit, ObjId, PatchLog, ROOT, ScalarValue};

    use super::*;

    #[test]
    fn block_marker_is_a_character_without_content() {
        let mut doc = AutoCommit::new();
        let text = doc.put_object(ROOT, "note", ObjType::Text).unwrap();
        doc.splice_text(&text, 0, 0, "ab").unwrap();
        let before = doc.get_heads();
        let block = doc.split_block(&text, 1).unwrap();
        doc.put(block, "type", "paragraph").unwrap();
        let after = doc.get_heads();
        let logged = doc.diff(&before, &after);
        let encoded: Value = serde_json::from_str(&of_document(doc.document(), &logged)).unwrap();
        assert_eq!(
            encoded,
            json!([{"action": "splice_text", "path": ["note", 1], "value": "\u{fffc}"}])
        );
        assert_eq!(json::document(doc.document()), json!({"note": "a\u{fffc}b"}));
    }

    /// Applies `change` to `doc` and returns the resulting patches.
    fn patches(doc: &mut AutoCommit, change: impl FnOnce(&mut AutoCommit)) -> Value {
        let before = doc.get_heads();
        change(doc);
        let after = doc.get_heads();
        serde_json::from_str(&to_json(&doc.diff(&before, &after))).unwrap()
    }

    #[test]
    fn every_kind_of_change_has_its_patch() {
        let mut doc = AutoCommit::new();
        let mut list = ROOT;
        let mut text = ROOT;
        let made = patches(&mut doc, |doc| {
            doc.put(ROOT, "count", ScalarValue::counter(1)).unwrap();
            list = doc.put_object(ROOT, "list", ObjType::List).unwrap();
            doc.insert(&list, 0, "x").unwrap();
            doc.insert_object(&list, 1, ObjType::Map).unwrap();
            text = doc.put_object(ROOT, "text", ObjType::Text).unwrap();
            doc.splice_text(&text, 0, 0, "hello").unwrap();
        });
        assert_eq!(
            made,
            json!([
                {"action": "put", "path": ["count"], "value": 1},
                {"action": "put", "path": ["list"], "value": []},
                {"action": "put", "path": ["text"], "value": ""},
                {"action": "insert", "path": ["list", 0], "values": ["x", {}]},
                {"action": "splice_text", "path": ["text", 0], "value": "hello"},
            ])
        );
        let changed = patches(&mut doc, |doc| {
            doc.increment(ROOT, "count", 2).unwrap();
            doc.put(&list, 0, true).unwrap();
            doc.delete(&list, 1).unwrap();
            let bold = Mark::new("bold".to_owned(), true, 0, 5);
            doc.mark(&text, bold, ExpandMark::None).unwrap();
        });
        assert_eq!(
            changed,
            json!([
                {"action": "increment", "path": ["count"], "value": 2},
                {"action": "put", "path": ["list", 0], "value": true},
                {"action": "delete", "path": ["list", 1], "length": 1},
                {"action": "mark", "path": ["text"], "marks": [
                    {"name": "bold", "start": 0, "end": 5, "value": true},
                ]},
            ])
        );
        let deleted = patches(&mut doc, |doc| doc.delete(ROOT, "list").unwrap());
        assert_eq!(deleted, json!([{"action": "delete", "path": ["list"]}]));
    }

    #[test]
    fn concurrent_values_show_as_a_conflict() {
        let mut doc = AutoCommit::new();
        doc.put(ROOT, "a", 1_i64).unwrap();
        let mut other = doc.fork();
        other.put(ROOT, "a", 2_i64).unwrap();
        doc.put(ROOT, "a", 3_i64).unwrap();
        let merged = patches(&mut doc, |doc| drop(doc.merge(&mut other).unwrap()));
        let actions: Vec<&Value> =
            merged.as_array().unwrap().iter().map(|patch| &patch["action"]).collect();
        assert!(actions == ["put"] || actions == ["conflict"], "{merged}");
    }

    /// A document with a map `m` and a list `l`.
    struct Base {
        document: AutoCommit,
        map: ObjId,
        list: ObjId,
    }

    impl Base {
        fn new() -> Self {
            let mut document = AutoCommit::new();
            let map = document.put_object(ROOT, "m", ObjType::Map).unwrap();
            let list = document.put_object(ROOT, "l", ObjType::List).unwrap();
            document.insert(&list, 0, 0_i64).unwrap();
            document.commit();
            Self { document, map, list }
        }
    }

    type Edit<'e> = &'e dyn Fn(&mut AutoCommit) -> Result<(), automerge::AutomergeError>;

    /// Applies concurrent edits, each losing against the earlier ones; returns the last one's patches.
    fn last_of(base: &AutoCommit, edits: &[Edit<'_>]) -> String {
        let mut merged = Automerge::load(&base.clone().save()).unwrap();
        let mut text = String::new();
        for (actor, edit) in (0..=u8::MAX).rev().zip(edits) {
            let mut fork = base.clone().fork().with_actor(ActorId::from([actor]));
            edit(&mut fork).unwrap();
            let change = fork.get_last_local_change().unwrap();
            let mut log = PatchLog::active();
            merged.apply_changes_log_patches([change.clone()], &mut log).unwrap();
            let patches = merged.make_patches(&mut log);
            text = of_change(&merged, &change, &patches);
        }
        text
    }

    #[test]
    fn losing_values_are_in_conflict_patches() {
        let Base { document, map, list } = Base::new();
        let check = |edits: &[Edit<'_>], path: Value, value: Value| {
            let patches: Value = serde_json::from_str(&last_of(&document, edits)).unwrap();
            assert_eq!(patches, json!([{"action": "conflict", "path": path, "value": value}]));
        };
        let put = |value: i64| {
            let map = &map;
            move |doc: &mut AutoCommit| doc.put(map, "a", value)
        };
        check(&[&put(1), &put(2)], json!(["m", "a"]), json!(2));
        check(&[&put(1), &put(2), &put(3)], json!(["m", "a"]), json!(3));
        check(
            &[&|doc| doc.put(&list, 0, 1_i64), &|doc| doc.put(&list, 0, 2_i64)],
            json!(["l", 0]),
            json!(2),
        );
        let nested = |doc: &mut AutoCommit| {
            let inner = doc.put_object(&map, "a", ObjType::Map)?;
            let items = doc.put_object(&inner, "items", ObjType::List)?;
            doc.insert(&items, 0, "x")
        };
        check(&[&put(1), &nested], json!(["m", "a"]), json!({"items": ["x"]}));
        check(&[&|doc| doc.put(ROOT, "m", 1_i64), &put(2)], json!(["m"]), json!({"a": 2}));
        check(
            &[&|doc| doc.delete(ROOT, "l"), &|doc| doc.insert(&list, 1, 5_i64)],
            json!(["l"]),
            json!([0, 5]),
        );
    }

    #[test]
    fn concurrent_changes_of_different_fields_do_not_conflict() {
        let Base { document, map, .. } = Base::new();
        let edits: [Edit<'_>; 2] =
            [&|doc| doc.put(&map, "a", 1_i64), &|doc| doc.put(&map, "b", 2_i64)];
        assert_eq!(last_of(&document, &edits), r#"[{"action":"put","path":["m","b"],"value":2}]"#);
    }

    #[test]
    fn a_losing_wrapped_document_follows_the_winner() {
        let put = |text: &'static str| {
            move |doc: &mut AutoCommit| doc.put(ROOT, "data", ScalarValue::Bytes(text.into()))
        };
        assert_eq!(
            last_of(&AutoCommit::new(), &[&put("[1.10]"), &put("[2.20]")]),
            concat!(
                r#"[{"action":"put","path":[],"stored_in":"data","value":[1.10]},"#,
                r#"{"action":"conflict","path":[],"stored_in":"data","value":[2.20]}]"#
            )
        );
    }
}
