//! Lists a document's fields with their type, last change, previous value and concurrent values.

use std::cell::OnceCell;
use std::collections::HashMap;

use automerge::legacy::{ObjectId, OpId, OpType};
use automerge::{ChangeHash, ObjId, ObjType, Prop, ROOT, ReadDoc, ScalarValue, Value as Stored};
use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_api_types::{ChangeOrigin, DocumentField, FieldValue};
use peat_gateway_mesh::json::{self, JSON_DEPTH_MAX};
use peat_gateway_mesh::value_wrapper;
use serde_json::Value;

use super::{Form, LoadedDocument};
use crate::Error;

/// Maximum number of fields listed. The response indicates if there are more.
const FIELDS_MAX: usize = 2000;
/// Maximum number of versions of a wrapped document to compare. A field last changed earlier has no `change`.
const VERSIONS_MAX: usize = 256;

/// Returns a document's fields, and whether the list was truncated.
pub(super) fn list(
    loaded: &LoadedDocument<'_>,
    form: Form,
) -> Result<(Vec<DocumentField>, bool), Error> {
    let mut walk = Walk { loaded, fields: Vec::new(), edits: OnceCell::new() };
    let stored_in = value_wrapper::stored_in(&loaded.document).filter(|_| form == Form::Said);
    if let Some(wrapper) = stored_in {
        walk.wrapped(wrapper)?;
    }
    for key in loaded.document.keys(ROOT).filter(|key| Some(key.as_str()) != stored_in) {
        walk.stored(&ROOT, key.into(), &[])?;
    }
    let is_cut = walk.fields.len() > FIELDS_MAX;
    walk.fields.truncate(FIELDS_MAX);
    Ok((walk.fields, is_cut))
}

struct Walk<'w> {
    loaded: &'w LoadedDocument<'w>,
    fields: Vec<DocumentField>,
    /// The last change within each object and to each counter. Built lazily, because it decodes every change.
    edits: OnceCell<HashMap<OpId, ChangeHash>>,
}

impl Walk<'_> {
    /// Lists the fields at and below one property of an Automerge object.
    fn stored(&mut self, object: &ObjId, prop: Prop, parent: &[Value]) -> Result<(), Error> {
        if self.fields.len() > FIELDS_MAX || parent.len() >= JSON_DEPTH_MAX {
            return Ok(());
        }
        let document = &self.loaded.document;
        let mut values = document.get_all(object, prop.clone()).map_err(Error::internal)?;
        // Automerge lists the winner last.
        let Some((value, id)) = values.pop() else { return Ok(()) };
        let path = match &prop {
            Prop::Map(key) => below(parent, key.as_str()),
            Prop::Seq(index) => below(parent, *index),
        };
        let children: Vec<Prop> = match value {
            Stored::Object(ObjType::Map | ObjType::Table) => {
                document.keys(&id).take(FIELDS_MAX + 1).map(Prop::Map).collect()
            }
            Stored::Object(ObjType::List) => {
                (0..document.length(&id)).take(FIELDS_MAX + 1).map(Prop::Seq).collect()
            }
            _ => Vec::new(),
        };
        if children.is_empty() || !values.is_empty() {
            let concurrent =
                values.iter().map(|(value, id)| self.value(value, id)).collect::<Result<_, _>>()?;
            let before =
                self.last_change(&value, &id).and_then(|change| self.before(change, &path));
            self.fields.push(DocumentField {
                path: path.clone(),
                current: self.value(&value, &id)?,
                before,
                concurrent,
            });
        }
        children.into_iter().try_for_each(|child| self.stored(&id, child, &path))
    }

    fn value(&self, value: &Stored<'_>, id: &ObjId) -> Result<FieldValue, Error> {
        let change = self.origin(self.last_change(value, id))?;
        Ok(FieldValue {
            kind: stored_kind(value).to_owned(),
            value: ExactJson::Plain(json::value_at(&self.loaded.document, value, id, None)),
            change,
        })
    }

    /// Returns the value at a path before a change. Resolves the path from the root, because writers replace
    /// whole maps.
    fn before(&self, change: ChangeHash, path: &[Value]) -> Option<ExactJson> {
        let document = &self.loaded.document;
        let heads = document.get_change_meta_by_hash(&change)?.deps;
        let (value, id) = path.iter().try_fold((Stored::map(), ROOT), |(_, object), step| {
            let prop = step.as_str().map(Prop::from).or_else(|| index(step).map(Prop::Seq))?;
            document.get_at(object, prop, &heads).ok()?
        })?;
        Some(ExactJson::Plain(json::value_at(document, &value, &id, Some(&heads))))
    }

    /// Counters and objects keep the ID of the operation that created them, so later edits need a lookup.
    fn last_change(&self, value: &Stored<'_>, id: &ObjId) -> Option<ChangeHash> {
        if let ObjId::Id(counter, actor, _) = id
            && (value.is_counter() || value.is_object())
            && let Some(edit) =
                self.edits.get_or_init(|| self.find_edits()).get(&OpId(*counter, actor.clone()))
        {
            return Some(*edit);
        }
        self.loaded.document.hash_for_opid(id)
    }

    fn find_edits(&self) -> HashMap<OpId, ChangeHash> {
        let mut edits = HashMap::new();
        for change in self.loaded.document.get_changes(&[]) {
            for operation in change.decode().operations {
                if matches!(operation.action, OpType::Increment(_)) {
                    edits.extend(
                        operation.pred.iter().map(|counter| (counter.clone(), change.hash())),
                    );
                }
                if let ObjectId::Id(object) = operation.obj {
                    edits.insert(object, change.hash());
                }
            }
        }
        edits
    }

    fn origin(&self, change: Option<ChangeHash>) -> Result<Option<ChangeOrigin>, Error> {
        let change = change.and_then(|hash| self.loaded.document.get_change_meta_by_hash(&hash));
        change.map(|change| self.loaded.origin(&change)).transpose()
    }

    /// Lists the fields of a document that is stored as a single JSON string. Every change replaces the whole
    /// string, so a field's last change is found by comparing versions.
    fn wrapped(&mut self, wrapper: &str) -> Result<(), Error> {
        let document = &self.loaded.document;
        let Some((content, mut change)) = self.version(wrapper, &document.get_heads()) else {
            return Ok(());
        };
        self.leaves(&content, Vec::new());
        for (value, id) in document.get_all(ROOT, wrapper).map_err(Error::internal)? {
            let Some(conflicting) =
                super::history::wrapped_bytes(&value).and_then(ExactJson::parse)
            else {
                continue;
            };
            let origin = self.origin(document.hash_for_opid(&id))?;
            for field in &mut self.fields {
                let lost =
                    at(&conflicting, &field.path).filter(|lost| **lost != field.current.value);
                field.concurrent.extend(lost.map(|lost| plain(lost, origin.clone())));
            }
        }
        for _ in 0..VERSIONS_MAX {
            let origin = self.origin(Some(change))?;
            let earlier = document
                .get_change_meta_by_hash(&change)
                .and_then(|change| self.version(wrapper, &change.deps));
            for field in self.fields.iter_mut().filter(|field| field.current.change.is_none()) {
                let before = earlier.as_ref().and_then(|(content, _)| at(content, &field.path));
                if before != Some(&field.current.value) {
                    (field.current.change, field.before) = (origin.clone(), before.cloned());
                }
            }
            match earlier {
                Some((_, writer))
                    if self.fields.iter().any(|field| field.current.change.is_none()) =>
                {
                    change = writer
                }
                _ => break,
            }
        }
        Ok(())
    }

    fn version(&self, wrapper: &str, heads: &[ChangeHash]) -> Option<(ExactJson, ChangeHash)> {
        let (text, writer) = self.loaded.wrapped_at(wrapper, heads)?;
        Some((ExactJson::parse(text.as_bytes())?, writer))
    }

    fn leaves(&mut self, value: &ExactJson, path: Vec<Value>) {
        match value {
            _ if self.fields.len() > FIELDS_MAX => {}
            ExactJson::Object(map) if !map.is_empty() => {
                map.iter().for_each(|(key, value)| self.leaves(value, below(&path, key.as_str())));
            }
            ExactJson::Array(list) if !list.is_empty() => {
                list.iter()
                    .enumerate()
                    .for_each(|(index, value)| self.leaves(value, below(&path, index)));
            }
            _ => self.fields.push(DocumentField {
                path,
                current: plain(value, None),
                before: None,
                concurrent: Vec::new(),
            }),
        }
    }
}

fn below(path: &[Value], step: impl Into<Value>) -> Vec<Value> {
    [path, &[step.into()]].concat()
}

fn index(step: &Value) -> Option<usize> {
    step.as_u64()?.try_into().ok()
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

fn stored_kind(value: &Stored<'_>) -> &'static str {
    match value {
        Stored::Object(ObjType::Map | ObjType::Table) => "map",
        Stored::Object(ObjType::List) => "list",
        Stored::Object(ObjType::Text) => "text",
        Stored::Scalar(scalar) => match **scalar {
            ScalarValue::Bytes(_) => "bytes",
            ScalarValue::Str(_) => "string",
            ScalarValue::Int(_) => "int",
            ScalarValue::Uint(_) => "uint",
            ScalarValue::F64(_) => "float",
            ScalarValue::Counter(_) => "counter",
            ScalarValue::Timestamp(_) => "timestamp",
            ScalarValue::Boolean(_) => "boolean",
            ScalarValue::Unknown { .. } => "unknown",
            ScalarValue::Null => "null",
        },
    }
}
