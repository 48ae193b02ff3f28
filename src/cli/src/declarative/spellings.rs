//! The spellings that files share with the CLI's options: `controlled`, `30d` and `4GiB`.
//!
//! The rules depend only on the names of fields and variants, so they also cover those that the API gains later.

use peat_gateway_config::duration;
use serde_json::{Value, json};

use crate::amount;

/// The start of a top-level key that is ignored, so that it can hold YAML anchors.
pub(super) const EXTENSION_PREFIX: &str = "x-";

/// The unit of an integer field.
#[derive(Clone, Copy)]
pub(super) enum Unit {
    Milliseconds,
    Seconds,
    Bytes,
}

impl Unit {
    /// Returns the unit that a field's name ends with, as in `max_age_ms` or `request_bytes_max`.
    pub(super) fn of_field(name: &str) -> Option<Self> {
        match name.strip_suffix("_max").unwrap_or(name).rsplit_once('_')?.1 {
            "ms" => Some(Self::Milliseconds),
            "s" => Some(Self::Seconds),
            "bytes" => Some(Self::Bytes),
            _ => None,
        }
    }

    /// Converts a duration or a size to this unit. A bare number already has it.
    pub(super) fn parse(self, text: &str) -> Result<u64, String> {
        if let Ok(number) = text.trim().parse::<u64>() {
            return Ok(number);
        }
        let unit = match self {
            Self::Milliseconds => duration::Unit::Milliseconds,
            Self::Seconds => duration::Unit::Seconds,
            Self::Bytes => return amount::bytes(text),
        };
        duration::parse_into(text, unit).map_err(|why| why.to_string())
    }

    /// Describes the valid values, for an error message.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Self::Milliseconds => "a number of milliseconds, or a duration such as 30d",
            Self::Seconds => "a number of seconds, or a duration such as 5m",
            Self::Bytes => "a number of bytes, or a size such as 4GiB",
        }
    }
}

/// Adds the spellings to the JSON Schema of one type, so that editors accept them too.
pub(super) fn add_to_schema(definition: &mut Value) {
    if let Some(words) = definition.get_mut("enum").and_then(Value::as_array_mut) {
        let aliases: Vec<Value> =
            words.iter().filter_map(|word| lowercase(word.as_str()?)).map(Value::from).collect();
        words.extend(aliases);
    }
    if let Some(variants) = definition.get_mut("oneOf").and_then(Value::as_array_mut) {
        let aliases: Vec<Value> = variants.iter().filter_map(lowercase_variant).collect();
        variants.extend(aliases);
    }
    let fields = definition.get_mut("properties").and_then(Value::as_object_mut);
    for (name, field) in fields.into_iter().flatten() {
        if let Some(unit) = Unit::of_field(name) {
            let mut number = field.take();
            let description = number.as_object_mut().and_then(|own| own.remove("description"));
            let text = json!({ "type": "string", "pattern": "^[0-9]+ ?[A-Za-z]*$" });
            let mut forms = vec![number, text];
            if !matches!(unit, Unit::Bytes) {
                let sum = r"^([0-9]+(\.[0-9]+)? ?[A-Za-z]+ ?)+$";
                forms.push(json!({ "type": "string", "pattern": sum }));
            }
            *field = json!({ "anyOf": forms });
            if let Some(description) = description {
                field["description"] = description;
            }
        }
    }
}

/// Returns the schema of a variant such as `{Webhook: …}` with a lowercase key, unless it already has one.
fn lowercase_variant(variant: &Value) -> Option<Value> {
    let name = variant["required"][0].as_str()?;
    let alias = lowercase(name)?;
    let mut schema = json!({ "type": "object", "required": [alias] });
    schema["properties"][alias] = variant["properties"][name].clone();
    Some(schema)
}

fn lowercase(word: &str) -> Option<String> {
    Some(word.to_ascii_lowercase()).filter(|lowercase| lowercase != word)
}
