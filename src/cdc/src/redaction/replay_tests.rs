//! Replays the redacted patches of random, concurrent Automerge changes.

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::Transactable as _;
use automerge::{
    ActorId, AutoCommit, Automerge, AutomergeError, ObjId, ObjType, PatchLog, Prop, ROOT, ReadDoc,
    ScalarValue,
};
use fastrand::Rng;
use peat_gateway_mesh::{json, patches};
use serde_json::Value;

use super::tests::redactor;

const KEYS: [&str; 3] = ["a", "b", "c"];
/// Every string in a redacted field consists of this character, and no other string contains it.
const SECRET: &str = "§";
/// Pairs of dropped and hashed fields.
const REDACTIONS: [(&[&str], &[&str]); 4] = [
    (&["a"], &["b"]),
    (&["a.a"], &["a.b", "b.*"]),
    (&["*.c"], &["*.a", "b.b.b"]),
    (&["a.b.c", "c"], &["a.b", "b.a"]),
];

/// Makes one random edit at a random depth.
fn edit(document: &mut AutoCommit, rng: &mut Rng, fields: &[&str]) -> Result<(), AutomergeError> {
    let mut object: ObjId = ROOT;
    let mut kind = ObjType::Map;
    let mut keys: Vec<&str> = Vec::new();
    loop {
        let length = document.length(&object);
        let prop = match kind {
            ObjType::Map | ObjType::Table => {
                let key = KEYS[rng.usize(..KEYS.len())];
                keys.push(key);
                Prop::from(key)
            }
            ObjType::List | ObjType::Text => Prop::Seq(rng.usize(..=length)),
        };
        let covers = |field: &&str| {
            field.split('.').count() <= keys.len()
                && field.split('.').zip(&keys).all(|(step, key)| step == "*" || step == *key)
        };
        let text = if fields.iter().any(covers) { SECRET } else { "x" }.repeat(rng.usize(1..4));
        if kind == ObjType::Text
            && let Prop::Seq(at) = &prop
        {
            if *at > 0 && rng.u8(..4) == 0 {
                let mark = Mark::new("note".to_owned(), text, 0, *at);
                return document.mark(&object, mark, ExpandMark::None);
            }
            return document.splice_text(
                &object,
                *at,
                isize::from(*at < length && rng.bool()),
                &text,
            );
        }
        let found =
            document.get(&object, prop.clone())?.map(|(value, id)| (value.into_owned(), id));
        match &found {
            Some((automerge::Value::Object(inner), id)) if rng.u8(..8) > 0 => {
                object = id.clone();
                kind = *inner;
                continue;
            }
            Some((value, _)) if value.is_counter() && rng.bool() => {
                return document.increment(&object, prop, 2);
            }
            Some(_) if rng.u8(..3) == 0 => return document.delete(&object, prop),
            _ => {}
        }
        let scalar = match rng.u8(..4) {
            0 => ScalarValue::counter(1),
            1 => ScalarValue::Null,
            _ => text.into(),
        };
        let inner = [ObjType::Map, ObjType::Map, ObjType::List, ObjType::Text].get(rng.usize(..6));
        return match (prop, inner) {
            (Prop::Seq(at), Some(inner)) if found.is_none() || rng.bool() => {
                document.insert_object(&object, at, *inner).map(drop)
            }
            (Prop::Seq(at), None) if found.is_none() || rng.bool() => {
                document.insert(&object, at, scalar)
            }
            (prop, Some(inner)) => document.put_object(&object, prop, *inner).map(drop),
            (prop, None) => document.put(&object, prop, scalar),
        };
    }
}

/// Applies a patch as a consumer would. Returns `None` if it doesn't fit the document.
fn apply(document: &mut Value, patch: &Value) -> Option<()> {
    let action = patch["action"].as_str()?;
    let value = &patch["value"];
    if ["conflict", "mark"].contains(&action) {
        return Some(());
    }
    let index = |step: &Value| usize::try_from(step.as_u64()?).ok();
    let Some((last, parents)) = patch["path"].as_array()?.split_last() else {
        *document = value.clone();
        return (action == "put").then_some(());
    };
    let parent = parents.iter().try_fold(document, |at, step| match step.as_str() {
        Some(key) => at.get_mut(key),
        None => at.get_mut(index(step)?),
    })?;
    let removed = index(&patch["length"]).unwrap_or(0);
    let sum = |old: &Value| Some(Value::from(old.as_i64()? + value.as_i64()?));
    match (parent, action) {
        (Value::Object(map), "put") => drop(map.insert(last.as_str()?.to_owned(), value.clone())),
        (Value::Object(map), "delete") => drop(map.remove(last.as_str()?)),
        (Value::Object(map), "increment") => {
            let counter = map.get_mut(last.as_str()?)?;
            *counter = sum(counter)?;
        }
        (Value::Array(list), "put") => *list.get_mut(index(last)?)? = value.clone(),
        (Value::Array(list), "increment") => {
            let counter = list.get_mut(index(last)?)?;
            *counter = sum(counter)?;
        }
        (Value::Array(list), "insert" | "delete") => {
            let values = patch["values"].as_array().cloned().unwrap_or_default();
            let at = index(last).filter(|at| at + removed <= list.len())?;
            list.splice(at..at + removed, values);
        }
        (Value::String(text), "splice_text" | "delete") => {
            let at = index(last)?;
            let old = text.chars();
            let inserted = value.as_str().unwrap_or_default().chars();
            *text = old.clone().take(at).chain(inserted).chain(old.skip(at + removed)).collect();
        }
        _ => return None,
    }
    Some(())
}

fn replay(mut document: Value, patches: &[u8]) -> Option<Value> {
    let patches: Vec<Value> = serde_json::from_slice(patches).ok()?;
    patches.iter().try_for_each(|patch| apply(&mut document, patch))?;
    Some(document)
}

#[test]
fn replaying_redacted_patches_yields_the_redacted_document_and_reveals_nothing() {
    let mut all_patches = String::new();
    for (seed, (drop, hash)) in (0..80).zip(REDACTIONS.iter().cycle()) {
        let mut rng = Rng::with_seed(seed);
        let fields = [*drop, *hash].concat();
        let redactor = redactor(drop, hash);
        let redacted = |document: &Value| -> Value {
            serde_json::from_slice(&redactor.document(document.to_string().as_bytes())).unwrap()
        };
        let mut devices = [1_u8, 2].map(|id| AutoCommit::new().with_actor(ActorId::from([id])));
        let mut gateway = Automerge::new();
        let mut materialized = peat_gateway_materialized::Document::default();
        for round in 0..30 {
            devices.rotate_left(rng.usize(..2));
            let [device, other] = &mut devices;
            if rng.bool() {
                device.merge(other).unwrap();
            }
            for _ in 0..rng.usize(1..8) {
                edit(device, &mut rng, &fields).unwrap();
            }
            if device.commit().is_none() {
                continue;
            }
            let change = device.get_last_local_change().unwrap();
            let mut log = PatchLog::active();
            let before = json::document(&gateway);
            gateway.apply_changes_log_patches([change.clone()], &mut log).unwrap();
            let plain = patches::of_change(&gateway, &change, &gateway.make_patches(&mut log));
            let after = json::document(&gateway);
            let other = materialized.apply_with_patches(&change, usize::MAX).unwrap();
            for plain in [plain, other] {
                let sent = redactor.patches(plain.as_bytes(), after.to_string().as_bytes());

                let shown = format!("{} {}", String::from_utf8_lossy(&sent), redacted(&after));
                let context =
                    format!("seed {seed}, round {round}: {before} {plain} became {shown}");
                assert!(!shown.contains(SECRET), "{context}");
                assert_eq!(
                    replay(before.clone(), plain.as_bytes()).as_ref(),
                    Some(&after),
                    "{context}"
                );
                assert_eq!(replay(redacted(&before), &sent), Some(redacted(&after)), "{context}");
                all_patches.push_str(&plain);
            }
        }
    }
    for expected in ["insert", "splice_text", "increment", "conflict", "mark", "length", SECRET] {
        assert!(all_patches.contains(expected), "no patch contains {expected}");
    }
}
