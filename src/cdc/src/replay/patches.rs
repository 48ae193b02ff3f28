//! Applies a change's patches to a document's JSON. `peat_gateway_mesh::patches` defines the format.

use peat_gateway_mesh::json::JSON_DEPTH_MAX;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

#[derive(Deserialize)]
struct Patch<'a> {
    action: &'a str,
    path: Vec<Value>,
    /// Raw, because a whole document's numbers must stay as written. `None` for `null`.
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(default)]
    values: Vec<Value>,
    length: Option<usize>,
}

/// Returns the document after a change. Returns `None` if the patches don't fit `before`, or if the result might
/// differ from how the observer renders the document.
pub(super) fn apply(before: &[u8], patches: &[u8]) -> Option<Vec<u8>> {
    let mut patches: Vec<Patch<'_>> = serde_json::from_slice(patches).ok()?;
    patches.retain(|patch| !matches!(patch.action, "conflict" | "mark"));
    match patches.as_slice() {
        [] => Some(before.to_vec()),
        [Patch { action: "put", path, value, .. }] if path.is_empty() => {
            Some((*value)?.get().into())
        }
        _ => {
            let mut document = serde_json::from_slice(before).ok()?;
            patches.into_iter().try_for_each(|patch| apply_one(&mut document, patch))?;
            Some(document.to_string().into_bytes())
        }
    }
}

fn apply_one(document: &mut Value, patch: Patch<'_>) -> Option<()> {
    // The observer cuts off objects at this depth.
    let (last, parents) = patch.path.split_last().filter(|_| patch.path.len() < JSON_DEPTH_MAX)?;
    let parent = parents.iter().try_fold(document, child)?;
    let value = patch.value.map_or(Ok(Value::Null), |raw| serde_json::from_str(raw.get())).ok()?;
    let length = patch.length.unwrap_or(1);
    match (patch.action, parent) {
        ("put", Value::Object(fields)) => drop(fields.insert(last.as_str()?.to_owned(), value)),
        ("put", list @ Value::Array(_)) => *child(list, last)? = value,
        ("increment", parent) => {
            let counter = child(parent, last)?;
            *counter = counter.as_i64()?.checked_add(value.as_i64()?)?.into();
        }
        ("delete", Value::Object(fields)) => drop(fields.remove(last.as_str()?)),
        ("delete", Value::Array(items)) => {
            let start = index(last)?;
            let end = start.checked_add(length).filter(|end| *end <= items.len())?;
            items.drain(start..end);
        }
        ("delete", Value::String(text)) => {
            let start = index(last)?;
            text.drain(offset(text, start)?..offset(text, start.checked_add(length)?)?);
        }
        ("insert", Value::Array(items)) => {
            let at = index(last).filter(|at| *at <= items.len())?;
            items.splice(at..at, patch.values);
        }
        ("splice_text", Value::String(text)) => {
            text.insert_str(offset(text, index(last)?)?, value.as_str()?)
        }
        _ => return None,
    }
    Some(())
}

fn child<'v>(parent: &'v mut Value, step: &Value) -> Option<&'v mut Value> {
    match step {
        Value::String(key) => parent.get_mut(key),
        _ => parent.get_mut(index(step)?),
    }
}

fn index(step: &Value) -> Option<usize> {
    step.as_u64()?.try_into().ok()
}

/// Converts an index in code points to one in bytes.
fn offset(text: &str, index: usize) -> Option<usize> {
    text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(index)
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{
        ActorId, AutoCommit, Automerge, ObjType, PatchLog, ROOT, ReadDoc as _, ScalarValue,
    };
    use fastrand::Rng;
    use peat_gateway_mesh::{json, patches};

    use super::*;

    fn edit(device: &mut AutoCommit, random: &mut Rng) {
        let key = ["a", "b", "c"][random.usize(..3)];
        let found = device.get(ROOT, key).unwrap();
        let found = found.map(|(value, id)| (value.to_objtype(), value.is_counter(), id));
        let number = random.f64() * 1e3;
        match (found, random.u8(..8)) {
            (Some((Some(ObjType::Text), _, id)), 0..6) => {
                let length = device.length(&id);
                let at = random.usize(..=length);
                device
                    .splice_text(&id, at, isize::from(at < length && random.bool()), "ü𝄞\"")
                    .unwrap();
            }
            (Some((Some(ObjType::List), _, id)), roll @ 0..6) => match (device.length(&id), roll) {
                (length @ 1.., 0) => device.delete(&id, random.usize(..length)).unwrap(),
                (length @ 1.., 1) => device.put(&id, random.usize(..length), ()).unwrap(),
                (length, 2) => {
                    device.insert(&id, random.usize(..=length), ScalarValue::counter(1)).unwrap()
                }
                (1.., 3) if device.get(&id, 0).unwrap().unwrap().0.is_counter() => {
                    device.increment(&id, 0, 2).unwrap();
                    device.insert(&id, 1, number).unwrap();
                }
                (length, _) => device.insert(&id, random.usize(..=length), number).unwrap(),
            },
            (Some((Some(ObjType::Map), _, id)), 0..6) => device.put(&id, key, number).unwrap(),
            (Some((None, true, _)), 0..6) => {
                device.increment(ROOT, key, 2).unwrap();
            }
            _ => match random.u8(..6) {
                0 => device.delete(ROOT, key).unwrap(),
                1 => device.put(ROOT, key, ScalarValue::counter(1)).unwrap(),
                2 => device.put(ROOT, key, number).unwrap(),
                roll => {
                    let kind = [ObjType::Text, ObjType::List, ObjType::Map][usize::from(roll - 3)];
                    device.put_object(ROOT, key, kind).unwrap();
                }
            },
        }
        device.commit();
    }

    #[test]
    fn replay_has_the_bytes_that_the_observer_renders() {
        for seed in 0..200 {
            let mut random = Rng::with_seed(seed);
            let mut devices = [1, 2].map(|id| AutoCommit::new().with_actor(ActorId::from([id])));
            let mut gateway = Automerge::new();
            let mut replayed = b"{}".to_vec();
            let mut materialized = peat_gateway_materialized::Document::default();
            for _ in 0..40 {
                devices.swap(0, random.usize(..2));
                let [device, other] = &mut devices;
                if random.u8(..4) == 0 {
                    device.merge(other).unwrap();
                }
                edit(device, &mut random);
                for change in gateway.get_changes_added(device.document()) {
                    let mut log = PatchLog::active();
                    gateway.apply_changes_log_patches([change.clone()], &mut log).unwrap();
                    let patches =
                        patches::of_change(&gateway, &change, &gateway.make_patches(&mut log));
                    let other = materialized.apply_with_patches(&change, usize::MAX).unwrap();
                    let expected = apply(&replayed, other.as_bytes());
                    replayed = apply(&replayed, patches.as_bytes()).unwrap();
                    assert_eq!(expected.as_ref(), Some(&replayed), "seed {seed}: {other}");
                    assert_eq!(
                        String::from_utf8_lossy(&replayed),
                        json::content_text(&gateway),
                        "seed {seed}: {patches}"
                    );
                }
            }
        }
    }

    #[test]
    fn whole_documents_keep_their_numbers_and_unfit_patches_fail() {
        let put = br#"[{"action":"put","path":[],"stored_in":"data","value":{"n":1.10}}]"#;
        assert_eq!(apply(b"{}", put).unwrap(), br#"{"n":1.10}"#);
        assert_eq!(apply(b"{}", br#"[{"action":"put","path":["a","b"],"value":1}]"#), None);
        assert_eq!(apply(br#"{"a":[]}"#, br#"[{"action":"delete","path":["a",0]}]"#), None);
    }
}
