//! A JSON tree that keeps numbers exactly as written.
//!
//! [`Value`] rounds numbers to 64 bits, and serde_json's `arbitrary_precision` feature would break
//! flattened and untagged types in every dependency.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// A JSON value. Compare only values that come from [`ExactJson::parse`].
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum ExactJson {
    /// An object, with its keys sorted.
    Object(BTreeMap<String, Self>),
    /// An array.
    Array(Vec<Self>),
    /// A number in its original notation.
    Number(NumberText),
    /// A value that loses nothing as a [`Value`].
    Plain(Value),
}

/// A number as it was written.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct NumberText(Box<RawValue>);

impl PartialEq for NumberText {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl NumberText {
    /// Returns whether the number is written without a fraction or an exponent.
    pub fn is_integer(&self) -> bool {
        !self.0.get().contains(['.', 'e', 'E'])
    }
}

impl ExactJson {
    /// Parses JSON; `None` if it is invalid or nested deeper than serde_json allows.
    pub fn parse(json: &[u8]) -> Option<Self> {
        // Raw values have no depth limit, so this pass bounds the recursion below.
        serde_json::from_slice::<Value>(json).ok()?;
        Self::from_raw(serde_json::from_slice(json).ok()?).ok()
    }

    fn from_raw(raw: &RawValue) -> serde_json::Result<Self> {
        let text = raw.get();
        Ok(match text.as_bytes().first() {
            Some(b'{') => Self::Object(
                serde_json::from_str::<BTreeMap<String, &RawValue>>(text)?
                    .into_iter()
                    .map(|(key, value)| Ok((key, Self::from_raw(value)?)))
                    .collect::<serde_json::Result<_>>()?,
            ),
            Some(b'[') => Self::Array(
                serde_json::from_str::<Vec<&RawValue>>(text)?
                    .into_iter()
                    .map(Self::from_raw)
                    .collect::<Result<_, _>>()?,
            ),
            Some(b'-' | b'0'..=b'9') => Self::Number(NumberText(raw.to_owned())),
            _ => Self::Plain(serde_json::from_str(text)?),
        })
    }

    /// Returns the items of an array, and none for any other value.
    pub fn into_items(self) -> Vec<Self> {
        match self {
            Self::Array(items) => items,
            _ => Vec::new(),
        }
    }
}

/// Formats as one line, or indented with `{:#}`, like [`Value`].
impl std::fmt::Display for ExactJson {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = if formatter.alternate() {
            serde_json::to_string_pretty(self)
        } else {
            serde_json::to_string(self)
        };
        formatter.write_str(&text.map_err(|_| std::fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits() {
        let json = br#" {"b": [ -0.10, 18446744073709551616 ], "a": "1"} "#;
        let expected = r#"{"a":"1","b":[-0.10,18446744073709551616]}"#;
        assert_eq!(ExactJson::parse(json).unwrap().to_string(), expected);
        assert_ne!(
            ExactJson::parse(b"18446744073709551616"),
            ExactJson::parse(b"18446744073709551617")
        );
    }

    #[test]
    fn deep_nesting_is_rejected() {
        let json = "[".repeat(100_000) + &"]".repeat(100_000);
        assert_eq!(ExactJson::parse(json.as_bytes()), None);
    }
}
