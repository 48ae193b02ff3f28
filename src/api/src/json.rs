//! Parses a JSON body, and points to the field that makes it invalid.

use peat_gateway_api_types::UnknownField;
use peat_gateway_control::{Error, Kind};
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;

pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    let mut parser = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut parser).map_err(|error| rejected(&error))?;
    parser.end().map_err(|error| malformed(error.to_string()))?;
    Ok(value)
}

pub(super) fn unknown_field(field: &UnknownField) -> Error {
    invalid(field.to_string(), field.path())
}

fn rejected(error: &serde_path_to_error::Error<serde_json::Error>) -> Error {
    let detail = without_found_text(error.to_string());
    if !error.inner().is_data() {
        return malformed(detail);
    }
    let path = error.path().iter().map(|segment| match segment {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(key.clone()),
        Segment::Enum { variant } => Some(variant.clone()),
        Segment::Unknown => None,
    });
    let path: Option<Vec<String>> = path.collect();
    invalid(detail, path.into_iter().flatten())
}

fn malformed(detail: String) -> Error {
    Error::new(Kind::Invalid, "malformed_json", detail)
}

/// Returns an error with the JSON pointer (RFC 6901) for `path`, unless that is empty.
fn invalid(detail: String, path: impl Iterator<Item = String>) -> Error {
    let escaped = path.map(|step| format!("/{}", step.replace('~', "~0").replace('/', "~1")));
    let pointer = escaped.reduce(|pointer, step| pointer + &step);
    Error { pointer, ..Error::new(Kind::Unprocessable, "invalid_body", detail) }
}

/// Removes the unexpected string value from a parser error, which Serde offers only as text. The value may be a secret
/// in the wrong field, and clients log responses.
fn without_found_text(detail: String) -> String {
    let found = detail.split_once(": string \"").and_then(|(before, rest)| {
        let (_, expected) = rest.rsplit_once("\", expected ")?;
        Some(format!("{before}: string, expected {expected}"))
    });
    found.unwrap_or(detail)
}
