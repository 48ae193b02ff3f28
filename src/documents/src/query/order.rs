//! The sort order of matches. A rank is also the cursor of the page that follows it.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use super::compare;
use super::filter::Candidate;

/// The number of characters of a text that decide its order, which bounds the size of a rank.
const SORTED_CHARACTERS: usize = 64;

/// A field that a query sorts by.
#[derive(Clone, Debug)]
pub(super) struct SortField {
    pub(super) path: String,
    pub(super) is_descending: bool,
}

/// A match's sort value, and its key, which orders equal values.
pub(super) type Rank = (SortValue, String);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum SortValue {
    Ascending(Scalar),
    Descending(Reverse<Scalar>),
    /// The document lacks the field, or the query doesn't sort.
    Absent,
    /// One for each field of a query that sorts by several.
    Several(Vec<SortValue>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Scalar {
    Boolean(bool),
    /// The float's bits in numeric order, and how far an integer is from that float.
    Number(i64, i64),
    /// In lowercase.
    Text(String),
}

pub(super) fn rank(candidate: &Candidate<'_>, sort: &[SortField]) -> Rank {
    let value = |field: &SortField| {
        let mut found = None;
        candidate.any(&field.path, &mut |value| {
            found = scalar(value);
            found.is_some()
        });
        match found {
            Some(scalar) if field.is_descending => SortValue::Descending(Reverse(scalar)),
            Some(scalar) => SortValue::Ascending(scalar),
            None => SortValue::Absent,
        }
    };
    let value = match sort {
        [] => SortValue::Absent,
        [only] => value(only),
        several => SortValue::Several(several.iter().map(value).collect()),
    };
    (value, candidate.key.to_string())
}

/// Returns the size of a rank's text.
pub(super) fn bytes(value: &SortValue, key: &str) -> usize {
    key.len() + value_bytes(value)
}

fn value_bytes(value: &SortValue) -> usize {
    match value {
        SortValue::Ascending(Scalar::Text(text))
        | SortValue::Descending(Reverse(Scalar::Text(text))) => text.len(),
        SortValue::Several(all) => {
            size_of_val(&all[..]) + all.iter().map(value_bytes).sum::<usize>()
        }
        _ => 0,
    }
}

pub(super) fn scalar(value: &Value) -> Option<Scalar> {
    // A time sorts as its Unix time in ms, the form that devices most often mix with it.
    let time = compare::written_time(value).and_then(|nanos| Number::from_f64(nanos as f64 / 1e6));
    if let Some(number) = time.or_else(|| compare::number(value)) {
        // Adding zero turns -0 into 0.
        let float = number.as_f64()? + 0.0;
        let bits = float.to_bits().cast_signed();
        let rest = number.as_i128().map_or(0, |exact| (exact - float as i128) as i64);
        return Some(Scalar::Number(if bits < 0 { bits ^ i64::MAX } else { bits }, rest));
    }
    match value {
        Value::Bool(flag) => Some(Scalar::Boolean(*flag)),
        Value::String(text) => Some(Scalar::Text(
            text.chars().take(SORTED_CHARACTERS).flat_map(char::to_lowercase).collect(),
        )),
        _ => None,
    }
}
