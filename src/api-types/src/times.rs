//! Reads times as people and devices write them.

use std::ops::Range;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The number of nanoseconds in a second.
pub const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// Unix times in seconds that a number is taken for: the years 2001 to 2286. The ranges for finer units don't overlap.
const UNIX_SECONDS: Range<i128> = 1_000_000_000..10_000_000_000;
/// A longer text isn't a time, in bytes.
const TEXT_BYTES_MAX: usize = 64;

/// A date or a time as it was written.
pub struct WrittenTime {
    /// The Unix time in ns. Without a zone, the text counts as UTC.
    pub unix_ns: i128,
    /// Whether the text has an offset, `Z` or `UTC`.
    pub has_zone: bool,
}

/// Parses a date or a time that starts with its year into a Unix time in ns. Without an offset, it is UTC.
pub fn parse(text: &str) -> Option<i128> {
    read(text).map(|time| time.unix_ns)
}

/// Parses a date or a time that starts with its year.
pub fn read(text: &str) -> Option<WrittenTime> {
    let text = text.trim();
    if text.len() > TEXT_BYTES_MAX || !matches!(text.as_bytes().get(4), Some(b'-' | b'/')) {
        return None;
    }
    let text = text.to_ascii_uppercase().replace('/', "-").replace("UTC", "Z");
    let text = text.replacen(' ', "T", 1).replace(' ', "");
    let (date, rest) = text.split_once('T').unwrap_or((&text, "00:00"));
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let seconds = if clock.len() == "00:00".len() { ":00" } else { "" };
    let has_zone = !zone.is_empty();
    let zone = match (zone.len(), zone.split_at_checked(3)) {
        (0, _) => "Z".to_owned(),
        (3, _) => format!("{zone}:00"),
        (5, Some((hours, minutes))) => format!("{hours}:{minutes}"),
        _ => zone.to_owned(),
    };
    let time = OffsetDateTime::parse(&format!("{date}T{clock}{seconds}{zone}"), &Rfc3339);
    Some(WrittenTime { unix_ns: time.ok()?.unix_timestamp_nanos(), has_zone })
}

/// Converts a Unix time in s, ms, µs or ns to ns; `None` if the number isn't a recent time in any of these units.
pub fn of_unix_number(number: i128) -> Option<i128> {
    let mut units = [1, 1_000, 1_000_000, NANOS_PER_SECOND].into_iter();
    let per_second = units.find(|per| UNIX_SECONDS.contains(&(number / per)))?;
    Some(number * (NANOS_PER_SECOND / per_second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_time_are_equal() {
        let expected = of_unix_number(1_772_375_400);
        for text in [
            "2026-03-01T14:30:00Z",
            " 2026/03/01 14:30 ",
            "2026-03-01 14:30:00.000 utc",
            "2026-03-01t14:30z",
            "2026-03-01T16:30+02:00",
            "2026-03-01 16:30:00 +0200",
            "2026-03-01 09:30:00-05",
        ] {
            assert_eq!(parse(text), expected, "{text}");
        }
        assert_eq!(of_unix_number(1_772_375_400_000_000), expected);
        for text in ["", "2026-03", "01.03.2026", "unit-7", "2026-03-01 é+é1", "2026-13-01"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
