//! Reads the fields that a collection's policy gives a meaning: version fields, and the mark of a soft deletion.

use std::cmp::Ordering;

use peat_gateway_api_types::times;
use peat_gateway_api_types::times::NANOS_PER_SECOND;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The field that Peat sets to `true` instead of sending a tombstone.
pub const DELETED: &str = "_deleted";
/// peat-protocol's document store keeps a document's fields in this map.
const ROOT: &str = "root";

/// The value of a version field.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stamp {
    /// Unix time in ns.
    Time(i128),
    Counter(i128),
    Fraction(f64),
}

impl Stamp {
    /// Reads a number, a number in a string, an RFC 3339 time, or a protobuf `Timestamp`.
    fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Number(number) => match number.as_i128() {
                Some(whole) => Some(Self::of_integer(whole)),
                None => number.as_f64().map(Self::of_float),
            },
            Value::String(text) => match text.trim().parse::<i128>() {
                Ok(whole) => Some(Self::of_integer(whole)),
                Err(_) => OffsetDateTime::parse(text.trim(), &Rfc3339)
                    .ok()
                    .map(|time| Self::Time(time.unix_timestamp_nanos())),
            },
            Value::Object(parts) => {
                let part = |name| {
                    parts
                        .get(name)
                        .and_then(|part| part.as_i64().or_else(|| part.as_str()?.parse().ok()))
                };
                Some(Self::Time(
                    i128::from(part("seconds")?) * NANOS_PER_SECOND
                        + i128::from(part("nanos").unwrap_or(0)),
                ))
            }
            _ => None,
        }
    }

    fn of_integer(number: i128) -> Self {
        times::of_unix_number(number).map_or(Self::Counter(number), Self::Time)
    }

    fn of_float(number: f64) -> Self {
        let fraction = number.fract();
        match Self::of_integer(number as i128) {
            Self::Time(nanos) => {
                Self::Time(nanos + (fraction * nanos as f64 / number.trunc()) as i128)
            }
            _ => Self::Fraction(number),
        }
    }

    /// Returns `None` for a time and a counter.
    fn compare(self, other: Self) -> Option<Ordering> {
        let float = |stamp| match stamp {
            Self::Counter(number) => Some(number as f64),
            Self::Fraction(number) => Some(number),
            Self::Time(_) => None,
        };
        match (self, other) {
            (Self::Time(one), Self::Time(other)) | (Self::Counter(one), Self::Counter(other)) => {
                Some(one.cmp(&other))
            }
            _ => float(self)?.partial_cmp(&float(other)?),
        }
    }
}

/// A version's content, without any wrapper.
pub struct Content(Value);

impl Content {
    /// Parses JSON text. Text that can't be parsed has no fields.
    pub fn parse(text: &str) -> Self {
        Self(serde_json::from_str(text).unwrap_or_default())
    }

    fn get(&self, path: &str) -> Option<&Value> {
        let find = |start| path.split('.').try_fold(start, Value::get);
        find(&self.0).or_else(|| find(self.0.get(ROOT)?))
    }

    fn stamp(&self, path: &str) -> Option<Stamp> {
        Stamp::of(self.get(path)?)
    }

    /// Whether the content marks its document as deleted.
    pub fn is_soft_deleted(&self) -> bool {
        self.get(DELETED) == Some(&Value::Bool(true))
    }

    /// Orders this version against another by the first of `fields` that both have.
    pub fn compare(&self, other: &Self, fields: &[String]) -> Option<Ordering> {
        fields.iter().find_map(|path| self.stamp(path)?.compare(other.stamp(path)?))
    }

    /// Orders this version against a Unix time in ms by the first of `fields` that holds a time.
    pub fn compare_with_time(&self, unix_ms: u64, fields: &[String]) -> Option<Ordering> {
        fields.iter().find_map(|path| {
            self.stamp(path)?.compare(Stamp::Time(i128::from(unix_ms) * 1_000_000))
        })
    }

    /// Returns the first of `fields` that holds a version, with its value in a form that has no other content.
    pub fn version(&self, fields: &[String]) -> Option<(String, String)> {
        fields.iter().find_map(|path| {
            let text = match self.stamp(path)? {
                Stamp::Time(nanos) => {
                    format!(
                        r#"{{"seconds":{},"nanos":{}}}"#,
                        nanos / NANOS_PER_SECOND,
                        nanos % NANOS_PER_SECOND
                    )
                }
                Stamp::Counter(number) => format!(r#""{number}""#),
                Stamp::Fraction(number) => Value::from(number).to_string(),
            };
            Some((path.clone(), text))
        })
    }

    /// Orders this version against the result of [`Content::version`].
    pub fn compare_with_version(&self, version: &(String, String)) -> Option<Ordering> {
        let (path, text) = version;
        self.stamp(path)?.compare(Stamp::of(&serde_json::from_str(text).ok()?)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(value: &str) -> Content {
        Content::parse(&format!(r#"{{"meta":{{"at":{value}}}}}"#))
    }

    #[test]
    fn every_spelling_of_a_time_orders_against_every_other() {
        let fields = ["missing".to_owned(), "meta.at".to_owned()];
        let earlier = [
            "1800000000",
            "1800000000000",
            r#""1800000000000000""#,
            r#""2027-01-15T09:00:00+01:00""#,
        ];
        let later = [
            "1800000000.5",
            "1800000000001",
            "1800000000000000001",
            r#"{"seconds":1800000000,"nanos":7}"#,
        ];
        for (one, other) in earlier.iter().flat_map(|one| later.map(|other| (at(one), at(other)))) {
            assert_eq!(one.compare(&other, &fields), Some(Ordering::Less), "{} {}", one.0, other.0);
            assert_eq!(one.compare_with_time(1_800_000_000_000, &fields), Some(Ordering::Equal));
            assert_eq!(
                one.compare_with_version(&other.version(&fields).unwrap()),
                Some(Ordering::Less)
            );
        }
    }

    #[test]
    fn counters_are_numbers_and_say_nothing_about_time() {
        let fields = ["meta.at".to_owned()];
        assert_eq!(at("10").compare(&at(r#""9""#), &fields), Some(Ordering::Greater));
        assert_eq!(at("2").compare(&at("2.5"), &fields), Some(Ordering::Less));
        assert_eq!(at("10").compare_with_time(1, &fields), None);
        for other in ["1800000000", "null", r#""soon""#, "[1]", "1e400"] {
            assert_eq!(at("10").compare(&at(other), &fields), None, "{other}");
        }
    }

    #[test]
    fn only_the_boolean_marks_a_deletion() {
        let marks = |text| Content::parse(text).is_soft_deleted();
        assert!(marks(r#"{"_deleted":true}"#) && marks(r#"{"root":{"_deleted":true}}"#));
        assert!(!marks(r#"{"_deleted":"true"}"#) && !marks(r#"{"item":{"_deleted":true}}"#));
    }
}
