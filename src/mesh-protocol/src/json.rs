//! Converts Automerge documents to JSON for users and sinks.
//!
//! | Automerge | JSON |
//! |---|---|
//! | map, table | object |
//! | list | array |
//! | text, string | string |
//! | integers, counter, timestamp (ms) | number |
//! | float | number; null if it is not finite, which JSON cannot represent |
//! | bytes, and values of unknown types | standard base64 string |
//! | boolean, null | themselves |
//!
//! A [`Value`] holds numbers in 64 bits, but a document that is stored as JSON text can have any
//! number of digits. The `_text` functions keep such numbers exactly as written.

use std::collections::BTreeMap;

use automerge::{ChangeHash, ObjId, ObjType, ROOT, ReadDoc, ScalarValueRef, ValueRef};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Number, Value};

/// Maximum nesting depth, including the root. Deeper objects become null. Common JSON parsers reject deeper
/// documents, and a malicious document must not exhaust the stack.
pub const JSON_DEPTH_MAX: usize = 100;

/// Returns a document as a JSON object. Conflicts resolve to the value that Automerge picks.
#[must_use]
pub fn document<D: ReadDoc>(document: &D) -> Value {
    View { document, heads: None }.object(&ROOT, ObjType::Map, JSON_DEPTH_MAX)
}

/// The key under which peat-protocol's document API stores a document, as the bytes of a JSON text.
pub const WRAPPING_KEY: &str = "data";
/// The keys that peat-protocol's document API adds when it marks a document as deleted.
pub const DELETION_KEYS: &[&str] = &["_deleted", "_deleted_at", "_deleted_reason"];

/// Returns a document's content like [`document`], but unwraps the JSON that peat-protocol's
/// document API stores.
#[must_use]
pub fn content<D: ReadDoc>(document: &D) -> Value {
    wrapped(document).unwrap_or_else(|| self::document(document))
}

/// Returns the JSON stored as bytes under [`WRAPPING_KEY`], with the document's deletion marks;
/// `None` if the key is missing or other keys exist.
#[must_use]
pub fn wrapped<D: ReadDoc>(document: &D) -> Option<Value> {
    let mut content = None;
    let mut deletion = Map::new();
    for item in document.map_range(&ROOT, ..) {
        match &item.value {
            ValueRef::Scalar(ScalarValueRef::Bytes(bytes)) if item.key == WRAPPING_KEY => {
                content = Some(json_in(bytes)?);
            }
            ValueRef::Scalar(value) if DELETION_KEYS.contains(&&*item.key) => {
                deletion.insert(item.key.into_owned(), scalar(value));
            }
            _ => return None,
        }
    }
    let mut content = content?;
    match &mut content {
        Value::Object(fields) => fields.append(&mut deletion),
        // An array can't hold the deletion marks.
        _ if !deletion.is_empty() => return None,
        _ => {}
    }
    Some(content)
}

/// Returns [`content`] as one line of JSON, with the numbers of wrapped JSON exactly as written.
#[must_use]
pub fn content_text<D: ReadDoc>(document: &D) -> String {
    wrapped_text(document).unwrap_or_else(|| self::document(document).to_string())
}

/// Returns [`wrapped`] as one line of JSON, with numbers exactly as written.
#[must_use]
pub fn wrapped_text<D: ReadDoc>(document: &D) -> Option<String> {
    let mut text = None;
    let mut deletion = BTreeMap::new();
    for item in document.map_range(&ROOT, ..) {
        match &item.value {
            ValueRef::Scalar(ScalarValueRef::Bytes(bytes)) if item.key == WRAPPING_KEY => {
                text = Some(text_in(bytes)?);
            }
            ValueRef::Scalar(value) if DELETION_KEYS.contains(&&*item.key) => {
                deletion.insert(item.key.into_owned(), to_raw_value(&scalar(value)).ok()?);
            }
            _ => return None,
        }
    }
    if deletion.is_empty() {
        return text;
    }
    // Fails for an array, which can't hold the marks.
    let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(&text?).ok()?;
    fields.append(&mut deletion);
    serde_json::to_string(&fields).ok()
}

/// Returns [`json_in`] as one line of JSON, with numbers exactly as written.
#[must_use]
pub fn text_in(bytes: &[u8]) -> Option<String> {
    json_in(bytes)?;
    Some(compact(str::from_utf8(bytes).ok()?))
}

/// Removes the whitespace between the tokens of valid JSON.
fn compact(json: &str) -> String {
    let mut in_string = false;
    let mut escaped = false;
    let mut text = json.to_owned();
    text.retain(|character| {
        in_string ^= character == '"' && !escaped;
        escaped = character == '\\' && !escaped;
        in_string || !character.is_ascii_whitespace()
    });
    text
}

/// Parses bytes as a JSON object or array within the depth limit. Other JSON values aren't accepted, because
/// binary data could parse as one by accident.
#[must_use]
pub fn json_in(bytes: &[u8]) -> Option<Value> {
    let value: Value = serde_json::from_slice(bytes).ok()?;
    ((value.is_object() || value.is_array()) && fits(&value, JSON_DEPTH_MAX)).then_some(value)
}

fn fits(value: &Value, depth_left: usize) -> bool {
    let Some(depth_left) = depth_left.checked_sub(1) else { return false };
    match value {
        Value::Array(items) => items.iter().all(|item| fits(item, depth_left)),
        Value::Object(fields) => fields.values().all(|field| fits(field, depth_left)),
        _ => true,
    }
}

/// Returns a document as it was at these heads.
#[must_use]
pub fn document_at<D: ReadDoc>(document: &D, heads: &[ChangeHash]) -> Value {
    View { document, heads: Some(heads) }.object(&ROOT, ObjType::Map, JSON_DEPTH_MAX)
}

/// Returns one value of a document with all its descendants, currently or at the given heads.
#[must_use]
pub fn value_at<D: ReadDoc>(
    document: &D,
    value: &automerge::Value<'_>,
    id: &ObjId,
    heads: Option<&[ChangeHash]>,
) -> Value {
    match value {
        automerge::Value::Object(kind) => {
            View { document, heads }.object(id, *kind, JSON_DEPTH_MAX)
        }
        automerge::Value::Scalar(value) => scalar(&value.clone().into_owned().into()),
    }
}

/// Returns a scalar value.
#[must_use]
pub fn scalar(value: &ScalarValueRef<'_>) -> Value {
    match value {
        ScalarValueRef::Bytes(bytes) | ScalarValueRef::Unknown { bytes, .. } => {
            Value::String(STANDARD.encode(bytes))
        }
        ScalarValueRef::Str(text) => Value::String(text.clone().into_owned()),
        ScalarValueRef::Int(number)
        | ScalarValueRef::Counter(number)
        | ScalarValueRef::Timestamp(number) => (*number).into(),
        ScalarValueRef::Uint(number) => (*number).into(),
        ScalarValueRef::F64(number) => Number::from_f64(*number).map_or(Value::Null, Value::Number),
        ScalarValueRef::Boolean(boolean) => (*boolean).into(),
        ScalarValueRef::Null => Value::Null,
    }
}

/// A document, either current or at the given heads.
struct View<'a, D> {
    document: &'a D,
    heads: Option<&'a [ChangeHash]>,
}

impl<D: ReadDoc> View<'_, D> {
    fn object(&self, object: &ObjId, kind: ObjType, depth_left: usize) -> Value {
        let Some(depth_left) = depth_left.checked_sub(1) else { return Value::Null };
        match kind {
            ObjType::Map | ObjType::Table => self.map(object, depth_left),
            ObjType::List => self.list(object, depth_left),
            ObjType::Text => self.text(object),
        }
    }

    fn map(&self, object: &ObjId, depth_left: usize) -> Value {
        let items = match self.heads {
            None => self.document.map_range(object, ..),
            Some(heads) => self.document.map_range_at(object, .., heads),
        };
        let pairs = items.map(|item| {
            let value = self.value(&item.value, || item.id(), depth_left);
            (item.key.into_owned(), value)
        });
        Value::Object(pairs.collect::<Map<_, _>>())
    }

    fn list(&self, object: &ObjId, depth_left: usize) -> Value {
        let items = match self.heads {
            None => self.document.list_range(object, ..),
            Some(heads) => self.document.list_range_at(object, .., heads),
        };
        Value::Array(items.map(|item| self.value(&item.value, || item.id(), depth_left)).collect())
    }

    fn text(&self, object: &ObjId) -> Value {
        let text = match self.heads {
            None => self.document.text(object),
            Some(heads) => self.document.text_at(object, heads),
        };
        // The call fails only for objects that aren't text, and the document reported this one as text.
        text.map_or(Value::Null, Value::String)
    }

    fn value(
        &self,
        value: &ValueRef<'_>,
        object: impl FnOnce() -> ObjId,
        depth_left: usize,
    ) -> Value {
        match value {
            ValueRef::Object(kind) => self.object(&object(), *kind, depth_left),
            ValueRef::Scalar(value) => scalar(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ScalarValue};
    use serde_json::json;

    use super::*;

    #[test]
    fn every_kind_of_value_has_its_json() {
        let mut doc = AutoCommit::new();
        doc.put(ROOT, "null", ()).unwrap();
        doc.put(ROOT, "bool", true).unwrap();
        doc.put(ROOT, "int", -5_i64).unwrap();
        doc.put(ROOT, "uint", u64::MAX).unwrap();
        doc.put(ROOT, "float", 1.5).unwrap();
        doc.put(ROOT, "not a number", f64::NAN).unwrap();
        doc.put(ROOT, "counter", ScalarValue::counter(3)).unwrap();
        doc.increment(ROOT, "counter", 4).unwrap();
        doc.put(ROOT, "timestamp", ScalarValue::Timestamp(1_700_000_000_000)).unwrap();
        doc.put(ROOT, "bytes", ScalarValue::Bytes(vec![0, 255])).unwrap();
        let text = doc.put_object(ROOT, "text", ObjType::Text).unwrap();
        doc.splice_text(&text, 0, 0, "grüße").unwrap();
        let list = doc.put_object(ROOT, "list", ObjType::List).unwrap();
        doc.insert(&list, 0, "a").unwrap();
        let map = doc.insert_object(&list, 1, ObjType::Map).unwrap();
        doc.put(&map, "x", 1_i64).unwrap();
        assert_eq!(
            document(&doc),
            json!({
                "null": null, "bool": true, "int": -5, "uint": u64::MAX, "float": 1.5,
                "not a number": null, "counter": 7, "timestamp": 1_700_000_000_000_i64,
                "bytes": "AP8=", "text": "grüße", "list": ["a", {"x": 1}],
            })
        );
    }

    #[test]
    fn wrapped_json_includes_deletion_marks() {
        let mut doc = AutoCommit::new();
        doc.put(ROOT, "data", ScalarValue::Bytes(br#"{"speed":3}"#.to_vec())).unwrap();
        assert_eq!(content(&doc), json!({"speed": 3}));
        doc.put(ROOT, "_deleted", true).unwrap();
        doc.put(ROOT, "_deleted_at", 5_i64).unwrap();
        assert_eq!(content(&doc), json!({"speed": 3, "_deleted": true, "_deleted_at": 5}));
        doc.put(ROOT, "other", 1_i64).unwrap();
        assert_eq!(wrapped(&doc), None);
    }

    #[test]
    fn wrapped_text_keeps_numbers_and_strings_as_written() {
        let mut doc = AutoCommit::new();
        let sent =
            "{ \"n\": [123456789012345678901234567890, 1.10, 1E2],\r\n\t\"s\": \"a \\\" b\\\\\" }";
        doc.put(ROOT, "data", ScalarValue::Bytes(sent.into())).unwrap();
        let fields = r#""n":[123456789012345678901234567890,1.10,1E2],"s":"a \" b\\""#;
        assert_eq!(content_text(&doc), format!("{{{fields}}}"));
        doc.put(ROOT, "_deleted", true).unwrap();
        assert_eq!(content_text(&doc), format!(r#"{{"_deleted":true,{fields}}}"#));
        doc.put(ROOT, "data", ScalarValue::Bytes(b"[]".into())).unwrap();
        assert_eq!(content_text(&doc), r#"{"_deleted":true,"data":"W10="}"#);
    }

    #[test]
    fn document_can_be_read_at_earlier_heads() {
        let mut doc = AutoCommit::new();
        doc.put(ROOT, "n", 1_i64).unwrap();
        let list = doc.put_object(ROOT, "list", ObjType::List).unwrap();
        doc.insert(&list, 0, 1_i64).unwrap();
        let heads = doc.get_heads();
        doc.put(ROOT, "n", 2_i64).unwrap();
        doc.delete(&list, 0).unwrap();
        assert_eq!(document_at(&doc, &heads), json!({"n": 1, "list": [1]}));
        assert_eq!(document(&doc), json!({"n": 2, "list": []}));
    }

    #[test]
    fn objects_nested_too_deeply_become_null() {
        let mut doc = AutoCommit::new();
        let mut object = ROOT;
        for _ in 0..JSON_DEPTH_MAX + 10 {
            object = doc.put_object(&object, "o", ObjType::Map).unwrap();
        }
        let mut value = &document(&doc);
        for _ in 1..JSON_DEPTH_MAX {
            value = &value["o"];
        }
        assert_eq!(*value, json!({ "o": null }));
    }
}
