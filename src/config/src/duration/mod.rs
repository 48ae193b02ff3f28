//! The one parser for durations that people type, such as `30d`, `1.5h` and `1h 30min`.
//!
//! The admin UI has the same parser in `ui/src/lib/text/durations.ts`. Both are tested with `cases.txt`.

mod term;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use term::Term;

const SECOND_MS: u64 = 1000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The unit of a number that is typed without one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// For names with the unit `ms`, and for options such as `device mute --for`.
    Milliseconds,
    /// For names with the unit `s` or `secs`, and for the options of `mesh-node`.
    Seconds,
    /// For options that state a validity or an age, such as `--valid-for`.
    Days,
}

impl Unit {
    /// Returns the unit that the name of a setting, field or option states, as in `election_timeout_ms_max`.
    pub fn of_name(name: &str) -> Option<Self> {
        let mut words = name.rsplit(['_', '-']).skip_while(|word| matches!(*word, "min" | "max"));
        let unit = match words.next()? {
            "ms" => Self::Milliseconds,
            "s" | "secs" => Self::Seconds,
            _ => return None,
        };
        // `scrub_mib_per_s` is a rate.
        (words.next()? != "per").then_some(unit)
    }

    /// Returns the unit's length in milliseconds.
    pub const fn ms(self) -> u64 {
        match self {
            Self::Milliseconds => 1,
            Self::Seconds => SECOND_MS,
            Self::Days => DAY_MS,
        }
    }

    const fn plural(self) -> &'static str {
        match self {
            Self::Milliseconds => "milliseconds",
            Self::Seconds => "seconds",
            Self::Days => "days",
        }
    }
}

/// Why a text is rejected. The message completes "invalid value: …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text doesn't have the form of a duration.
    #[error("expected a number followed by ms, s, m (minutes), h, d, w or y, such as 12h or 30d")]
    Malformed,
    /// A unit means minutes to some people and months to others.
    #[error(
        "{unit} could mean minutes or months; write {as_minutes} for minutes or {as_months} for months"
    )]
    Ambiguous {
        /// The unit as it was typed.
        unit: String,
        /// The duration if minutes were meant.
        as_minutes: String,
        /// The duration if months of 30 days were meant.
        as_months: String,
    },
    /// The text has months.
    #[error("months vary in length; use days, such as {in_days}")]
    Months {
        /// The duration with months of 30 days.
        in_days: String,
    },
    /// The number of milliseconds doesn't fit in 64 bits.
    #[error("the duration is too long")]
    TooLong,
    /// The setting can't store a fraction of its unit.
    #[error("expected a whole number of {}", .0.plural())]
    NotWhole(Unit),
}

/// Parses a duration into milliseconds, rounded to the nearest. Only zero may omit the unit.
///
/// # Errors
/// The text is not a duration, or its meaning is uncertain.
pub fn parse(text: &str) -> Result<u64, Error> {
    if text.trim_matches(term::is_space) == "0" {
        return Ok(0);
    }
    let terms = term::split(text)?;
    // In `1y 6m`, people mean months even by a lowercase `m`.
    let has_years = terms.iter().any(Term::is_years);
    let is_ambiguous = |term: &Term<'_>| term.unit == "M" || (has_years && term.unit == "m");
    let in_days = |term: &Term<'_>| {
        if is_ambiguous(term) || term.is_months() { term.as_months() } else { term.to_string() }
    };
    if terms.iter().any(Term::is_months) {
        return Err(Error::Months { in_days: terms.iter().map(in_days).collect() });
    }
    if let Some(first) = terms.iter().find(|term| is_ambiguous(term)) {
        let minutes = if has_years { "min" } else { "m" };
        let in_minutes = |term: &Term<'_>| {
            if is_ambiguous(term) { term.with_unit(minutes) } else { term.to_string() }
        };
        return Err(Error::Ambiguous {
            unit: first.unit.to_owned(),
            as_minutes: terms.iter().map(in_minutes).collect(),
            as_months: terms.iter().map(in_days).collect(),
        });
    }
    term::sum_ms(&terms)
}

/// Returns the number if the text is a whole number without a unit.
pub fn bare_number(text: &str) -> Option<u64> {
    text.trim_matches(term::is_space).parse().ok()
}

/// Parses a duration into milliseconds. A bare number has the unit `bare`.
///
/// # Errors
/// As for [`parse`].
pub fn parse_or(text: &str, bare: Unit) -> Result<u64, Error> {
    match bare_number(text) {
        Some(number) => number.checked_mul(bare.ms()).ok_or(Error::TooLong),
        None => parse(text),
    }
}

/// Parses a duration into a number of `unit`. A bare number already has it.
///
/// # Errors
/// As for [`parse`], or the duration is not a multiple of the unit.
pub fn parse_into(text: &str, unit: Unit) -> Result<u64, Error> {
    if let Some(number) = bare_number(text) {
        return Ok(number);
    }
    let ms = parse(text)?;
    if ms.is_multiple_of(unit.ms()) { Ok(ms / unit.ms()) } else { Err(Error::NotWhole(unit)) }
}

/// Returns the value parser of an option that is a number of seconds within `range`.
pub fn seconds_within(
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<u64, String> + Clone + Send + Sync + 'static {
    move |text: &str| {
        let seconds = parse_into(text, Unit::Seconds).map_err(|error| error.to_string())?;
        if range.contains(&seconds) {
            Ok(seconds)
        } else {
            Err(format!("expected {} to {} seconds", range.start(), range.end()))
        }
    }
}

/// Formats a duration exactly and without abbreviations, such as `1 hour 30 minutes`.
pub fn spell_out(ms: u64) -> String {
    const UNITS: [(u64, &str); 5] = [
        (DAY_MS, "day"),
        (HOUR_MS, "hour"),
        (MINUTE_MS, "minute"),
        (SECOND_MS, "second"),
        (1, "millisecond"),
    ];
    let mut parts = Vec::new();
    let mut rest_ms = ms;
    for (unit_ms, name) in UNITS {
        match rest_ms / unit_ms {
            0 => {}
            1 => parts.push(format!("1 {name}")),
            count => parts.push(format!("{count} {name}s")),
        }
        rest_ms %= unit_ms;
    }
    if parts.is_empty() { "0 seconds".to_owned() } else { parts.join(" ") }
}
