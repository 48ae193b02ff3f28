//! peat-node's wrapper: before June 2026, it stored each document as `{"value": "<JSON text>"}`.
//!
//! A document counts as wrapped if `value` is its only field and holds a JSON object or array.
//! Encrypted values (`ENC:v1:…`) and ordinary strings are therefore left alone. Numbers stay exactly
//! as written.

use automerge::{ROOT, ReadDoc, ScalarValueRef, ValueRef};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::{json, patches};

/// The field that holds the JSON text.
pub const KEY: &str = "value";

/// Returns the JSON in a wrapped document as one line; `None` if the document isn't wrapped.
#[must_use]
pub fn text<D: ReadDoc>(document: &D) -> Option<String> {
    let mut fields = document.map_range(&ROOT, ..);
    let field = fields.next().filter(|field| field.key == KEY)?;
    match &field.value {
        ValueRef::Scalar(ScalarValueRef::Str(text)) if fields.next().is_none() => {
            json::text_in(text.as_bytes())
        }
        _ => None,
    }
}

/// Returns a document's content as one line of JSON, without peat-node's or peat-protocol's wrapper.
#[must_use]
pub fn content_text<D: ReadDoc>(document: &D) -> String {
    text(document).unwrap_or_else(|| json::content_text(document))
}

/// Returns the field that holds a document's whole content as JSON text, for either wrapper.
#[must_use]
pub fn stored_in<D: ReadDoc>(document: &D) -> Option<&'static str> {
    text(document).map(|_| KEY).or_else(|| json::wrapped(document).map(|_| json::WRAPPING_KEY))
}

/// Like [`text`], for a document that is already JSON text.
#[must_use]
pub fn unwrap_content(content: &[u8]) -> Option<String> {
    let content: Value = serde_json::from_slice(content).ok()?;
    let fields = content.as_object().filter(|fields| fields.len() == 1)?;
    json::text_in(fields.get(KEY)?.as_str()?.as_bytes())
}

/// Rewrites the patches of a wrapped document so that they replace it with the JSON in [`KEY`].
/// Returns `None` if `patches` isn't a JSON array.
#[must_use]
pub fn unwrap_patches(patches: &[u8]) -> Option<String> {
    let patches: Vec<&RawValue> = serde_json::from_slice(patches).ok()?;
    let unwrapped = |patch: &RawValue| {
        let patch: Value = serde_json::from_str(patch.get()).ok()?;
        let action =
            patch["action"].as_str().filter(|action| ["put", "conflict"].contains(action))?;
        let text = patch["value"].as_str().filter(|_| patch["path"] == Value::from([KEY]))?;
        Some(patches::document_patch(action, Some(KEY), &json::text_in(text.as_bytes())?))
    };
    let rewrite = |patch: &RawValue| unwrapped(patch).unwrap_or_else(|| patch.get().to_owned());
    Some(patches::array(patches.into_iter().map(rewrite)))
}

#[cfg(test)]
mod tests {
    use automerge::AutoCommit;
    use automerge::transaction::Transactable as _;

    use super::*;

    #[test]
    fn only_a_sole_field_with_a_json_object_or_array_is_a_wrapper() {
        let mut document = AutoCommit::new();
        for plain in ["ENC:v1:AAAA", "42", "\"text\"", "{broken"] {
            document.put(ROOT, KEY, plain).unwrap();
            assert_eq!(text(&document), None, "{plain}");
        }
        document.put(ROOT, KEY, "{ \"n\": 123456789012345678901234567890.10 }").unwrap();
        let exact = r#"{"n":123456789012345678901234567890.10}"#;
        assert_eq!(content_text(&document), exact);
        assert_eq!(unwrap_content(json::content_text(&document).as_bytes()).unwrap(), exact);
        for other in ["unit", "weight"] {
            document.put(ROOT, other, "m").unwrap();
            assert_eq!(text(&document), None);
            assert_eq!(unwrap_content(json::content_text(&document).as_bytes()), None);
            document.delete(ROOT, other).unwrap();
        }
    }

    #[test]
    fn puts_and_conflicts_are_unwrapped() {
        let stored = br#"[{"action":"put","path":["value"],"value":"{\"n\":1.10}"},
            {"action":"conflict","path":["value"],"value":"[2]"},{"action":"conflict","path":["value"]}]"#;
        let expected = concat!(
            r#"[{"action":"put","path":[],"stored_in":"value","value":{"n":1.10}},"#,
            r#"{"action":"conflict","path":[],"stored_in":"value","value":[2]},"#,
            r#"{"action":"conflict","path":["value"]}]"#
        );
        assert_eq!(unwrap_patches(stored).unwrap(), expected);
    }
}
