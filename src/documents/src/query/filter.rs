//! Evaluates filters and text search on one document.
//!
//! As in SCIM, a path that passes through a list matches if any item does, and text is compared without regard to case.

use peat_gateway_scim::syntax::{Expression, Operator};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::ClockReading;
use serde_json::Value;

use super::compare::{self, compare};
use super::{InvalidQuery, Version, invalid};

/// The paths that describe a document instead of its content.
const METADATA: [&str; 6] = ["@key", "@collection", "@id", "@modified", "@device_time", "@sender"];
/// The path of content that isn't an object.
pub(super) const WHOLE_VALUE: &str = "value";

/// A document that is being examined.
pub(super) struct Candidate<'c> {
    pub key: &'c DocumentKey,
    pub modified: u64,
    /// The device's time if it is plausible, or else `modified`.
    pub device_time: u64,
    /// The sender's endpoint ID, and its node ID if it has one.
    pub sender: &'c [String],
    /// Null if the query doesn't read it.
    pub content: &'c Value,
}

pub(super) fn parse(text: &str) -> Result<Expression, InvalidQuery> {
    let checked = Expression::parse_with_symbols(text)
        .map_err(|error| error.to_string())
        .and_then(|mut filter| prepare(&mut filter).map(|()| filter));
    checked.map_err(|why| {
        invalid(
            "filter",
            format!("is invalid: {why} (an example: battery < 20 and status = \"ok\")"),
        )
    })
}

/// Rejects comparisons that could never match, and converts text to lowercase.
pub(super) fn prepare(filter: &mut Expression) -> Result<(), String> {
    match filter {
        Expression::Any(all) | Expression::All(all) => all.iter_mut().try_for_each(prepare),
        Expression::Not(inner) => prepare(inner),
        Expression::Present(path) => check_path(path),
        Expression::Within(path, inner) => check_path(path).and_then(|()| prepare(inner)),
        Expression::Compare(path, operator @ (Operator::Equal | Operator::Ordered(..)), value)
            if matches!(path.as_str(), "@modified" | "@device_time") && !value.is_null() =>
        {
            // A small number, such as 0, is a time in ms too.
            match compare::time(value) {
                // A date stays one, because it equals its whole day.
                Some(_) if *operator == Operator::Equal && value.is_string() => {}
                Some(nanos) => *value = i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX).into(),
                None if value.is_number() => {}
                None => {
                    return Err(format!("compare {path} with a time such as \"2026-03-01 14:30\""));
                }
            }
            Ok(())
        }
        Expression::Compare(path, operator, value) => {
            match (operator, value) {
                (_, Value::String(text)) => *text = text.to_lowercase(),
                (Operator::Equal, Value::Null | Value::Bool(_) | Value::Number(_))
                | (Operator::Ordered(..), Value::Number(_)) => {}
                _ => return Err(format!("put the value for {path:?} in double quotes")),
            }
            check_path(path)
        }
        _ => Err("queries don't support this kind of condition".to_owned()),
    }
}

/// Rejects a misspelled name of metadata, which would otherwise silently match nothing.
pub(super) fn check_path(path: &str) -> Result<(), String> {
    match path {
        "" => Err("needs the name of a field".to_owned()),
        _ if path.starts_with('@') && !is_metadata(path) => {
            Err(format!("has an unknown name with `@`; use one of {}", METADATA.join(", ")))
        }
        _ => Ok(()),
    }
}

pub(super) fn is_metadata(path: &str) -> bool {
    METADATA.contains(&path)
}

pub(super) fn reads_content(filter: &Expression) -> bool {
    match filter {
        Expression::Any(all) | Expression::All(all) => all.iter().any(reads_content),
        Expression::Not(inner) => reads_content(inner),
        Expression::Present(path) | Expression::Compare(path, ..) => !is_metadata(path),
        _ => true,
    }
}

impl<'c> Candidate<'c> {
    /// Wraps content of which nothing else is known.
    pub(super) fn of(key: &'c DocumentKey, content: &'c Value) -> Self {
        Self { key, modified: 0, device_time: 0, sender: &[], content }
    }

    pub(super) fn of_version(
        key: &'c DocumentKey,
        version: &Version,
        sender: &'c [String],
        content: &'c Value,
    ) -> Self {
        let modified = version.modified;
        let plausible = version.clock_reading.and_then(ClockReading::plausible);
        Self { key, modified, device_time: plausible.unwrap_or(modified), sender, content }
    }

    pub(super) fn matches(&self, filter: &Expression) -> bool {
        match filter {
            Expression::Any(all) => all.iter().any(|one| self.matches(one)),
            Expression::All(all) => all.iter().all(|one| self.matches(one)),
            Expression::Not(inner) => !self.matches(inner),
            Expression::Present(path) => {
                self.any(path, &mut |value| !value.is_null() && value != "")
            }
            Expression::Compare(path, _, Value::Null) => {
                !self.any(path, &mut |value| !value.is_null())
            }
            Expression::Compare(path, operator, wanted) => {
                self.any(path, &mut |value| compare(value, *operator, wanted) == Some(true))
            }
            Expression::Within(path, inner) => {
                self.any(path, &mut |content| Candidate { content, ..*self }.matches(inner))
            }
            // `prepare` has rejected these.
            _ => false,
        }
    }

    /// Whether `test` holds for any value at a path.
    pub(super) fn any(&self, path: &str, test: &mut dyn FnMut(&Value) -> bool) -> bool {
        let key = self.key.as_str();
        match path {
            "@key" => test(&key.into()),
            "@collection" => test(&self.key.collection().into()),
            "@id" => test(&key.split_once(':').map_or(key, |(_, id)| id).into()),
            "@modified" => test(&self.modified.into()),
            "@device_time" => test(&self.device_time.into()),
            "@sender" => self.sender.iter().rev().any(|name| test(&name.as_str().into())),
            WHOLE_VALUE if !self.content.is_object() => any_item(self.content, test),
            _ => any_at(self.content, path, test),
        }
    }

    /// Whether the key or the values contain each of these lowercase words.
    pub(super) fn contains(&self, words: &[String]) -> bool {
        let mut text = self.key.to_string();
        append_values(self.content, &mut text);
        let text = text.to_lowercase();
        words.iter().all(|word| text.contains(word.as_str()))
    }
}

fn any_at(value: &Value, path: &str, test: &mut dyn FnMut(&Value) -> bool) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| any_at(item, path, test)),
        Value::Object(members) => match members.get(path) {
            Some(found) => any_item(found, test),
            // A name may itself contain dots.
            None => splits(path)
                .find_map(|(name, rest)| Some((members.get(name)?, rest)))
                .is_some_and(|(inner, rest)| any_at(inner, rest, test)),
        },
        _ => false,
    }
}

fn any_item(value: &Value, test: &mut dyn FnMut(&Value) -> bool) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| any_item(item, test)),
        single => test(single),
    }
}

/// Returns every way to split a path into a first name and the rest.
pub(super) fn splits(path: &str) -> impl Iterator<Item = (&str, &str)> {
    path.match_indices('.').filter_map(|(at, _)| Some((path.get(..at)?, path.get(at + 1..)?)))
}

fn append_values(value: &Value, text: &mut String) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| append_values(item, text)),
        Value::Object(members) => members.values().for_each(|item| append_values(item, text)),
        Value::String(string) => text.extend(["\n", string]),
        Value::Number(number) => text.extend(["\n", &number.to_string()]),
        Value::Bool(_) | Value::Null => {}
    }
}
