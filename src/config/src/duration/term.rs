//! The terms of a duration: `1h 30min` has two, each a number and a unit.

use std::fmt;

use super::{DAY_MS, Error, HOUR_MS, MINUTE_MS, SECOND_MS};

const YEAR_MS: u64 = 365 * DAY_MS;
/// Each unit's length in milliseconds, and its names.
const UNITS: [(u64, &[&str]); 7] = [
    (1, &["ms", "msec", "millis", "millisecond", "milliseconds"]),
    (SECOND_MS, &["s", "sec", "secs", "second", "seconds"]),
    (MINUTE_MS, &["m", "min", "mins", "minute", "minutes"]),
    (HOUR_MS, &["h", "hr", "hrs", "hour", "hours"]),
    (DAY_MS, &["d", "day", "days"]),
    (7 * DAY_MS, &["w", "wk", "wks", "week", "weeks"]),
    (YEAR_MS, &["y", "yr", "yrs", "year", "years"]),
];
/// Months are recognized only to suggest a number of days.
const MONTH_NAMES: [&str; 5] = ["mo", "mos", "mon", "month", "months"];
const DAYS_PER_MONTH: u128 = 30;
/// Numbers are fixed-point, because floating point would round long durations. Further decimals are ignored.
const DECIMALS: usize = 15;
const SCALE: u128 = 10_u128.pow(DECIMALS as u32);

/// A number and its unit.
pub(super) struct Term<'a> {
    /// The number times [`SCALE`].
    scaled: u128,
    /// The unit as it was typed.
    pub(super) unit: &'a str,
}

/// Splits a text into one or more terms, each of which has a known unit or months.
pub(super) fn split(text: &str) -> Result<Vec<Term<'_>>, Error> {
    let mut terms = Vec::new();
    let mut rest = text;
    loop {
        let number = take(&mut rest, |c| c.is_ascii_digit() || c == '.');
        let unit = take(&mut rest, |c| c.is_ascii_alphabetic());
        let term = Term { scaled: scale(number)?, unit };
        if term.unit_ms().is_none() && !term.is_months() {
            return Err(Error::Malformed);
        }
        terms.push(term);
        if rest.chars().all(is_space) {
            return Ok(terms);
        }
    }
}

/// Adds up terms, and rounds to the nearest millisecond.
pub(super) fn sum_ms(terms: &[Term<'_>]) -> Result<u64, Error> {
    let mut sum = SCALE / 2;
    for term in terms {
        let unit_ms = term.unit_ms().ok_or(Error::Malformed)?;
        let length = term.scaled.checked_mul(unit_ms.into()).ok_or(Error::TooLong)?;
        sum = sum.checked_add(length).ok_or(Error::TooLong)?;
    }
    u64::try_from(sum / SCALE).map_err(|_| Error::TooLong)
}

/// Returns whether a character is whitespace, or the byte order mark that editors add.
pub(super) fn is_space(character: char) -> bool {
    character.is_whitespace() || character == '\u{feff}'
}

/// Skips spaces, then removes and returns the leading characters that match.
fn take<'a>(rest: &mut &'a str, matches: fn(char) -> bool) -> &'a str {
    let text = rest.trim_start_matches(is_space);
    let (taken, after) = text.split_at(text.find(|c| !matches(c)).unwrap_or(text.len()));
    *rest = after;
    taken
}

/// Converts digits with an optional decimal point to fixed-point.
fn scale(number: &str) -> Result<u128, Error> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if whole.is_empty() || fraction.is_empty() || fraction.contains('.') {
        return Err(Error::Malformed);
    }
    let whole: u64 = whole.parse().map_err(|_| Error::TooLong)?;
    let fraction = format!("{fraction:0<DECIMALS$.DECIMALS$}");
    let fraction: u128 = fraction.parse().map_err(|_| Error::Malformed)?;
    Ok(u128::from(whole) * SCALE + fraction)
}

fn format_number(scaled: u128) -> String {
    let text = format!("{}.{:0DECIMALS$}", scaled / SCALE, scaled % SCALE);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

impl Term<'_> {
    pub(super) fn is_years(&self) -> bool {
        self.unit_ms() == Some(YEAR_MS)
    }

    pub(super) fn is_months(&self) -> bool {
        self.has_one_of(&MONTH_NAMES)
    }

    /// Formats the number with another unit.
    pub(super) fn with_unit(&self, unit: &str) -> String {
        format!("{}{unit}", format_number(self.scaled))
    }

    /// Takes the number for months, and formats it in days.
    pub(super) fn as_months(&self) -> String {
        format!("{}d", format_number(self.scaled * DAYS_PER_MONTH))
    }

    fn unit_ms(&self) -> Option<u64> {
        UNITS.iter().find(|(_, names)| self.has_one_of(names)).map(|(ms, _)| *ms)
    }

    fn has_one_of(&self, names: &[&str]) -> bool {
        names.iter().any(|name| name.eq_ignore_ascii_case(self.unit))
    }
}

impl fmt::Display for Term<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.with_unit(self.unit))
    }
}
