//! Checks that the values of a change that loses are reported.

use automerge::transaction::Transactable as _;
use automerge::{ActorId, AutoCommit, AutomergeError, ObjId, ObjType, ROOT};
use peat_gateway_materialized::Document;
use serde_json::{Value, json};

use crate::replay::parse;

type Edit<'e> = &'e dyn Fn(&mut AutoCommit, &ObjId, &ObjId) -> Result<(), AutomergeError>;

/// Applies concurrent edits of a map `m` and a list `l`, each losing against the earlier ones. Returns the last
/// one's patches.
fn last_of(padding_bytes: usize, edits: &[Edit<'_>]) -> Result<Value, Box<dyn std::error::Error>> {
    let mut base = AutoCommit::new().with_actor(ActorId::from([1]));
    let map = base.put_object(ROOT, "m", ObjType::Map)?;
    let list = base.put_object(ROOT, "l", ObjType::List)?;
    base.insert(&list, 0, 0)?;
    if padding_bytes > 0 {
        base.put(&map, "padding", vec![0; padding_bytes])?;
        base.insert(&list, 1, vec![0; padding_bytes])?;
    }
    let mut document = Document::default();
    let mut patches = String::new();
    document.apply(&base.get_changes(&[])[0])?;
    for (actor, edit) in (0..=u8::MAX).rev().zip(edits) {
        let mut fork = base.fork().with_actor(ActorId::from([actor]));
        edit(&mut fork, &map, &list)?;
        document = Document::from_checkpoint(&document.to_checkpoint())?;
        patches = document.apply_with_patches(&fork.get_changes(&[])[1], usize::MAX)?;
    }
    Ok(parse(&patches).into())
}

#[test]
fn losing_values_are_in_conflict_patches() {
    let check = |edits: &[Edit<'_>], path: Value, value: Value| {
        let expected = json!([{"action": "conflict", "path": path, "value": value}]);
        assert_eq!(last_of(0, edits).unwrap(), expected);
    };
    let put =
        |value: i64| move |doc: &mut AutoCommit, map: &ObjId, _: &ObjId| doc.put(map, "a", value);
    check(&[&put(1), &put(2), &put(3)], json!(["m", "a"]), json!(3));
    check(
        &[&|doc, _, list| doc.put(list, 0, 1), &|doc, _, list| doc.put(list, 0, 2)],
        json!(["l", 0]),
        json!(2),
    );
    check(&[&|doc, _, _| doc.put(ROOT, "m", 1), &put(2)], json!(["m"]), json!({"a": 2}));
    check(
        &[&|doc, _, _| doc.delete(ROOT, "l"), &|doc, _, list| doc.insert(list, 1, 5)],
        json!(["l"]),
        json!([0, 5]),
    );
}

#[test]
fn edit_of_a_dropped_object_is_reported_without_its_value() {
    let delete: Edit<'_> = &|doc, _, _| doc.delete(ROOT, "m").and_then(|()| doc.delete(ROOT, "l"));
    let write: Edit<'_> = &|doc, map, list| {
        let inner = doc.put_object(map, "inner", ObjType::Map)?;
        doc.put(inner, "a", 2)?;
        doc.put(list, 0, 7)?;
        doc.insert(list, 2, 8)
    };
    assert_eq!(
        last_of(1 << 20, &[delete, write]).unwrap(),
        json!([{"action": "conflict", "path": []}])
    );
}
