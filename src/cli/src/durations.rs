//! Durations on the command line: the options that take one, and the fields that hold one.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command};
use peat_gateway_config::duration;
use peat_gateway_config::duration::Unit;
use serde_json::Value;

pub(crate) use duration::spell_out;

/// The value parser of an option whose bare number means days.
pub(crate) const DAYS: DurationParser = DurationParser { bare: Unit::Days };
/// The value parser of an option that needs a unit, unless its name says that it is in milliseconds.
pub(crate) const MILLISECONDS: DurationParser = DurationParser { bare: Unit::Milliseconds };

/// Parses an option into milliseconds, and rejects a bare number that would silently mean milliseconds.
///
/// The check is here, where clap supplies the option's definition, so that no command has to remember it.
#[derive(Clone, Copy)]
pub(crate) struct DurationParser {
    bare: Unit,
}

impl TypedValueParser for DurationParser {
    type Value = u64;

    fn parse_ref(
        &self,
        command: &Command,
        option: Option<&Arg>,
        value: &OsStr,
    ) -> Result<u64, clap::Error> {
        let bare = self.bare;
        let parse = move |text: &str| duration::parse_or(text, bare);
        let ms = parse.parse_ref(command, option, value)?;
        let name = option.and_then(Arg::get_long).unwrap_or_default();
        let is_unit_hidden = bare == Unit::Milliseconds && Unit::of_name(name) != Some(bare);
        let is_bare = value.to_str().and_then(duration::bare_number).is_some();
        // Zero is the same in every unit.
        if is_unit_hidden && is_bare && ms > 0 {
            let message = format!(
                "--{name} {ms} has no unit; write --{name} {ms}s for seconds, --{name} {ms}ms for milliseconds, or use \
                 m, h or d\n"
            );
            return Err(clap::Error::raw(ErrorKind::ValueValidation, message).with_cmd(command));
        }
        Ok(ms)
    }
}

/// Converts the VALUE of `NAME=VALUE` to JSON. A duration becomes a number in the unit that the name states, and other
/// text that isn't JSON becomes a string.
///
/// # Errors
/// The name states a unit of time, and the value is neither `null` nor a duration.
pub(crate) fn field_value(name: &str, text: &str) -> Result<Value, duration::Error> {
    let value = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
    match Unit::of_name(name).filter(|_| !value.is_null()) {
        Some(unit) => Ok(duration::parse_into(value.as_str().unwrap_or(text), unit)?.into()),
        None => Ok(value),
    }
}

/// Spells out a field's value if its name states a unit of time. Zero is left alone, because it often means "never".
pub(crate) fn spell_out_field(name: &str, value: &Value) -> Option<String> {
    let number = value.as_u64().filter(|number| *number > 0)?;
    Some(spell_out(number.checked_mul(Unit::of_name(name)?.ms())?))
}

/// Returns a phrase such as `policies[0].expire_after_ms is 6 minutes` for each duration in a field, at any depth.
pub(crate) fn spell_out_fields(path: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, field)| spell_out_fields(&format!("{path}.{name}"), field))
            .collect(),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .flat_map(|(index, item)| spell_out_fields(&format!("{path}[{index}]"), item))
            .collect(),
        _ => Vec::from_iter(spell_out_field(path, value).map(|words| format!("{path} is {words}"))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The unit lookup of release 0.1.1, which lowercased the unit and passed it to humantime.
    #[expect(clippy::disallowed_methods, reason = "the released behavior is the reference")]
    fn released_unit_ms(unit: &str) -> Option<u64> {
        let day_ms = Unit::Days.ms();
        let length = humantime::parse_duration(&format!("1{}", unit.to_ascii_lowercase())).ok()?;
        let ms = u64::try_from(length.as_millis()).ok()?;
        if ms >= 365 * day_ms {
            return Some(365 * day_ms);
        }
        (1..=7 * day_ms).contains(&ms).then_some(ms)
    }

    #[test]
    fn released_units_keep_their_meaning_except_capital_m() {
        let names = "millis msec ms seconds second secs sec s minutes minute mins min m hours hour hrs hr h \
                     days day d weeks week wks wk w years year yrs yr y";
        for name in names.split(' ') {
            // Each bit of the mask capitalizes one letter.
            for mask in 0..1_u32 << name.len() {
                let capitalize = |(at, letter): (usize, char)| match (mask >> at) & 1 {
                    0 => letter,
                    _ => letter.to_ascii_uppercase(),
                };
                let unit: String = name.char_indices().map(capitalize).collect();
                let released = released_unit_ms(&unit).unwrap() * 12;
                for text in [format!("12{unit}"), format!(" 012 {unit}\n")] {
                    let parsed = duration::parse_or(&text, Unit::Days).ok();
                    assert_eq!(parsed, (unit != "M").then_some(released), "{text:?}");
                }
            }
        }
    }

    #[test]
    fn field_takes_a_duration_if_its_name_states_a_unit() {
        for (name, text, value) in [
            ("max_age_s", "5m", json!(300)),
            ("max_age_s", "\"5m\"", json!(300)),
            ("max_age_s", "5", json!(5)),
            ("max_age_s", "null", Value::Null),
            ("offline_grace_ms", "1h", json!(3_600_000)),
            ("name_claim", "6M", json!("6M")),
        ] {
            assert_eq!(field_value(name, text), Ok(value), "{name}={text}");
        }
        assert!(field_value("max_age_s", "6M").unwrap_err().to_string().contains("180d"));
    }

    #[test]
    fn nested_durations_are_spelled_out() {
        let value = json!([{ "expire_after_ms": 360_000, "absence_ms": 0, "priority": 7 }]);
        assert_eq!(
            spell_out_fields("policies", &value),
            ["policies[0].expire_after_ms is 6 minutes"]
        );
        assert_eq!(spell_out_fields("oidc.max_age_s", &json!(60)), ["oidc.max_age_s is 1 minute"]);
    }
}
