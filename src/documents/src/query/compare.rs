//! Compares a document's value with a filter's: numbers as numbers and times as times, however either is written.

use std::cmp::Ordering;

use peat_gateway_api_types::times;
use peat_gateway_api_types::times::NANOS_PER_SECOND;
use peat_gateway_scim::syntax::Operator;
use serde_json::{Number, Value};

const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;

/// Returns whether a comparison holds; `None` if the values can't be compared. The text in `wanted` is in lowercase.
pub(super) fn compare(value: &Value, operator: Operator, wanted: &Value) -> Option<bool> {
    let is_ordered = matches!(operator, Operator::Ordered(..));
    if is_ordered || operator == Operator::Equal {
        if written_time(value).is_some() || written_time(wanted).is_some() {
            match time(value).zip(time(wanted)) {
                Some((value, day)) if has_form(wanted, &["0000-00-00", "0000/00/00"]) => {
                    let start_of_day = value - value.rem_euclid(NANOS_PER_DAY);
                    return Some(operator.holds_for(start_of_day.cmp(&day)));
                }
                Some((value, wanted)) => return Some(operator.holds_for(value.cmp(&wanted))),
                // The start of a date is ordered correctly as text.
                None if is_ordered && has_form(wanted, &["0000", "0000-00"]) => {}
                None => return None,
            }
        // Two texts are equal only as texts, because the serial number 000408 isn't 408.
        } else if (is_ordered || value.is_number() || wanted.is_number())
            && let Some(wanted) = number(wanted)
        {
            return Some(operator.holds_for(order(&number(value)?, &wanted)?));
        }
    }
    match (value, wanted) {
        (Value::String(text), Value::String(wanted)) => {
            let text = text.to_lowercase();
            match quantity(&text).zip(quantity(wanted)) {
                Some((one, other)) if is_ordered && one.1 == other.1 => {
                    Some(operator.holds_for(one.0.total_cmp(&other.0)))
                }
                _ => Some(operator.holds_for_text(&text, wanted)),
            }
        }
        (Value::Number(_), Value::String(_)) if operator == Operator::Equal => None,
        (Value::Number(_) | Value::Bool(_), Value::String(wanted)) if !is_ordered => {
            Some(operator.holds_for_text(&value.to_string(), wanted))
        }
        (Value::Bool(value), Value::Bool(wanted)) => Some(value == wanted),
        (Value::String(text), Value::Bool(wanted)) => {
            text.trim().to_ascii_lowercase().parse().ok().map(|flag: bool| flag == *wanted)
        }
        _ => None,
    }
}

/// Whether a value is text in one of these forms, in which 0 stands for any digit.
fn has_form(value: &Value, forms: &[&str]) -> bool {
    let text = value.as_str().unwrap_or_default().trim();
    let form = || text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    forms.iter().any(|one| one.bytes().eq(form()))
}

/// Splits text such as `15 %` into its number and its unit.
fn quantity(text: &str) -> Option<(f64, &str)> {
    let (number, unit) =
        text.split_at(text.find(|one: char| !one.is_ascii_digit() && !"-.".contains(one))?);
    Some((number.parse().ok()?, unit.trim()))
}

/// Returns a value as a number. Devices also write numbers as text.
pub(super) fn number(value: &Value) -> Option<Number> {
    match value {
        Value::Number(number) => Some(number.clone()),
        Value::String(text) => {
            let text = text.trim();
            let whole = text
                .parse::<i64>()
                .map(Number::from)
                .or_else(|_| text.parse::<u64>().map(Number::from));
            whole.ok().or_else(|| Number::from_f64(text.parse().ok()?))
        }
        _ => None,
    }
}

/// Returns the Unix time in ns of a value that can only be a time: a date in text, or a protobuf `Timestamp`.
pub(super) fn written_time(value: &Value) -> Option<i128> {
    match value {
        Value::String(text) => times::parse(text),
        Value::Object(parts) => {
            let part = |name| number(parts.get(name)?)?.as_i128();
            Some(part("seconds")? * NANOS_PER_SECOND + part("nanos").unwrap_or(0))
        }
        _ => None,
    }
}

/// Like [`written_time`], and also takes a number for a Unix time in the unit that its size suggests.
pub(crate) fn time(value: &Value) -> Option<i128> {
    written_time(value).or_else(|| {
        let number = number(value)?;
        if let Some(whole) = number.as_i128() {
            return times::of_unix_number(whole);
        }
        let float = number.as_f64()?;
        let nanos = times::of_unix_number(float as i128)?;
        // A float has no more than microseconds.
        let fraction = float.fract() * (nanos / float as i128) as f64;
        Some(nanos + (fraction / 1000.0).round() as i128 * 1000)
    })
}

/// Compares integers exactly, because timestamps in nanoseconds exceed the precision of a float.
fn order(one: &Number, other: &Number) -> Option<Ordering> {
    match (one.as_i128(), other.as_i128()) {
        (Some(one), Some(other)) => Some(one.cmp(&other)),
        _ => one.as_f64()?.partial_cmp(&other.as_f64()?),
    }
}
