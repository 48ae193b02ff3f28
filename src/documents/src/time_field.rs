//! Reads the device's time from a version. The observer does this once for each event. (ADR 0080)

use peat_gateway_materialized::State;
use peat_gateway_state::record::ReportedTime;
use serde_json::{Value, json};

use crate::query::compare;

/// peat-protocol's document store keeps a document's fields in this map.
const ROOT: &str = "root";
const NANOS_PER_MS: i128 = 1_000_000;

/// Returns the time in the first of `fields` that has a value; `None` if there are no fields.
pub fn reported_time(document: &State, fields: &[String]) -> Option<ReportedTime> {
    let first = fields.first()?;
    let content = Content::of(document);
    let has_root = content.get(ROOT).is_some();
    let read = |path: &str| {
        let unix_ms = content.unix_ms(path)?;
        Some(ReportedTime { field: path.to_owned(), unix_ms: Some(unix_ms) })
    };
    let in_root = |field: &str| has_root.then(|| read(&format!("{ROOT}.{field}")))?;
    let found = fields.iter().find_map(|field| read(field).or_else(|| in_root(field)));
    Some(found.unwrap_or_else(|| ReportedTime { field: first.clone(), unix_ms: None }))
}

/// A version's content, without any wrapper.
enum Content<'d> {
    Unwrapped(Value),
    /// Rendering it would make every change cost as much as the whole document.
    Fields(&'d State),
}

impl<'d> Content<'d> {
    fn of(document: &'d State) -> Self {
        match document.value_text().or_else(|| document.wrapped_text()) {
            Some(text) => Self::Unwrapped(serde_json::from_str(&text).unwrap_or_default()),
            None => Self::Fields(document),
        }
    }

    /// Returns the value at a dotted path. A map may lack its members.
    fn get(&self, path: &str) -> Option<Value> {
        let value = match self {
            Self::Unwrapped(content) => path.split('.').try_fold(content, Value::get).cloned(),
            Self::Fields(document) => document.shallow_value(path),
        };
        value.filter(|value| !value.is_null())
    }

    /// Returns [`ReportedTime::unix_ms`].
    fn unix_ms(&self, path: &str) -> Option<u64> {
        let mut value = self.get(path)?;
        if value.is_object() {
            let part = |name| self.get(&format!("{path}.{name}"));
            value = json!({"seconds": part("seconds"), "nanos": part("nanos")});
        }
        let unix_ms = compare::time(&value).and_then(|ns| u64::try_from(ns / NANOS_PER_MS).ok());
        Some(unix_ms.unwrap_or(0))
    }
}
