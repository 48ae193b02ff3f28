//! The fields of a document that is stored as a single JSON string. Every change replaces the whole string, so a
//! field's last change is found by comparing versions.

use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_api_types::{ChangeOrigin, DocumentField, FieldValue};
use peat_gateway_mesh::json;
use serde_json::Value;

use super::{FIELDS_MAX, below, index};
use crate::Error;

/// Maximum number of versions to compare. A field last changed earlier has no `change`.
const VERSIONS_MAX: usize = 256;

/// One write of the string. `Id` identifies a write.
pub(super) struct Version<Id> {
    pub(super) origin: Option<ChangeOrigin>,
    /// The content that it replaced, if any, and the write of that.
    pub(super) earlier: Option<(ExactJson, Id)>,
}

/// Lists the fields of `content`. `concurrent` has the values that no write has replaced. `version` returns `None`
/// if it isn't known what a write replaced.
pub(super) fn list<Id>(
    content: &ExactJson,
    mut write: Id,
    concurrent: &[(ExactJson, Option<ChangeOrigin>)],
    version: impl Fn(Id) -> Result<Option<Version<Id>>, Error>,
) -> Result<Vec<DocumentField>, Error> {
    let mut fields = Vec::new();
    add_leaves(&mut fields, content, Vec::new());
    for (conflicting, origin) in concurrent {
        for field in &mut fields {
            let lost = at(conflicting, &field.path).filter(|lost| **lost != field.current.value);
            field.concurrent.extend(lost.map(|lost| plain(lost, origin.clone())));
        }
    }
    let is_open = |field: &DocumentField| field.current.change.is_none();
    for _ in 0..VERSIONS_MAX {
        let Some(Version { origin, earlier }) = version(write)? else { break };
        for field in fields.iter_mut().filter(|field| is_open(field)) {
            let before = earlier.as_ref().and_then(|(content, _)| at(content, &field.path));
            if before != Some(&field.current.value) {
                field.current.change = origin.clone();
                field.before = before.cloned();
            }
        }
        match earlier {
            Some((_, earlier)) if fields.iter().any(is_open) => write = earlier,
            _ => break,
        }
    }
    Ok(fields)
}

/// Parses a wrapper's bytes; `None` unless they are a JSON object or array.
pub(super) fn parse(bytes: &[u8]) -> Option<ExactJson> {
    ExactJson::parse(json::text_in(bytes)?.as_bytes())
}

fn add_leaves(fields: &mut Vec<DocumentField>, value: &ExactJson, path: Vec<Value>) {
    match value {
        _ if fields.len() > FIELDS_MAX => {}
        ExactJson::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                add_leaves(fields, value, below(&path, key.as_str()));
            }
        }
        ExactJson::Array(list) if !list.is_empty() => {
            for (index, value) in list.iter().enumerate() {
                add_leaves(fields, value, below(&path, index));
            }
        }
        _ => fields.push(DocumentField {
            path,
            current: plain(value, None),
            before: None,
            concurrent: Vec::new(),
        }),
    }
}

fn at<'v>(content: &'v ExactJson, path: &[Value]) -> Option<&'v ExactJson> {
    path.iter().try_fold(content, |value, step| match value {
        ExactJson::Object(map) => map.get(step.as_str()?),
        ExactJson::Array(list) => list.get(index(step)?),
        ExactJson::Number(_) | ExactJson::Plain(_) => None,
    })
}

fn plain(value: &ExactJson, change: Option<ChangeOrigin>) -> FieldValue {
    let kind = match value {
        ExactJson::Object(_) => "map",
        ExactJson::Array(_) => "list",
        ExactJson::Number(number) if number.is_integer() => "int",
        ExactJson::Number(_) => "float",
        ExactJson::Plain(Value::Bool(_)) => "boolean",
        ExactJson::Plain(Value::String(_)) => "string",
        ExactJson::Plain(_) => "null",
    };
    FieldValue { kind: kind.to_owned(), value: value.clone(), change }
}
