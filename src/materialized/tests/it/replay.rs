//! Applies patches to JSON, as a consumer does.

use serde_json::Value;

/// Applies a JSON array of patches. Panics if a patch doesn't fit.
pub(crate) fn replay(document: &mut Value, patches: &str) {
    for patch in parse(patches) {
        apply(document, &patch).unwrap_or_else(|| panic!("{patch} doesn't fit {document}"));
    }
}

pub(crate) fn parse(patches: &str) -> Vec<Value> {
    serde_json::from_str(patches).expect("patches are a JSON array")
}

fn apply(document: &mut Value, patch: &Value) -> Option<()> {
    let action = patch["action"].as_str()?;
    let value = patch["value"].clone();
    if matches!(action, "conflict" | "mark") {
        return Some(());
    }
    let Some((last, parents)) = patch["path"].as_array()?.split_last() else {
        *document = value;
        return Some(());
    };
    let parent = parents.iter().try_fold(document, child)?;
    let at = last.as_u64().unwrap_or(0) as usize;
    let end = at + patch["length"].as_u64().unwrap_or(0) as usize;
    match (action, parent) {
        ("put", Value::Object(fields)) => drop(fields.insert(last.as_str()?.to_owned(), value)),
        ("put", list) => *child(list, last)? = value,
        ("increment", parent) => {
            let counter = child(parent, last)?;
            *counter = (counter.as_i64()? + value.as_i64()?).into();
        }
        ("delete", Value::Object(fields)) => drop(fields.remove(last.as_str()?)?),
        ("delete", Value::Array(items)) => drop(items.drain(at..end)),
        ("insert", Value::Array(items)) => {
            drop(items.splice(at..at, patch["values"].as_array()?.clone()))
        }
        ("splice_text" | "delete", Value::String(text)) => {
            let mut characters: Vec<char> = text.chars().collect();
            characters.splice(at..end, value.as_str().unwrap_or_default().chars());
            *text = characters.into_iter().collect();
        }
        _ => return None,
    }
    Some(())
}

fn child<'v>(parent: &'v mut Value, step: &Value) -> Option<&'v mut Value> {
    match step {
        Value::String(key) => parent.get_mut(key),
        _ => parent.get_mut(step.as_u64()? as usize),
    }
}
