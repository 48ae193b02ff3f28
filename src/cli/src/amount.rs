//! Parses and formats sizes and times, and abbreviates durations for tables.

use chrono::{DateTime, Local, TimeZone as _};
use peat_gateway_api_types::times;
use peat_gateway_config::duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The time units that are used for output, largest first, in milliseconds.
const OUTPUT_UNITS: &[(u64, &str)] =
    &[(DAY_MS, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s"), (1, "ms")];
/// Size units in bytes, with their accepted names.
const SIZES: &[(u64, &[&str])] = &[
    (1, &["", "b", "byte", "bytes"]),
    (1 << 10, &["k", "kib"]),
    (1 << 20, &["m", "mib"]),
    (1 << 30, &["g", "gib"]),
    (1 << 40, &["t", "tib"]),
    (1_000, &["kb"]),
    (1_000_000, &["mb"]),
    (1_000_000_000, &["gb"]),
    (1_000_000_000_000, &["tb"]),
];
const DAY_MS: u64 = 24 * 3600 * 1000;

/// Parses a timestamp into Unix milliseconds.
///
/// # Errors
/// The text is not a date or time, or it is [ambiguous](require_zone). The message completes "invalid value: …".
pub(super) fn timestamp(text: &str) -> Result<u64, String> {
    require_zone(text)?;
    times::parse(text).and_then(|nanos| u64::try_from(nanos / 1_000_000).ok()).ok_or_else(|| {
        "expected the year first, such as '2026-03-01 14:30 UTC' or 2026-03-01T14:30+01:00"
            .to_owned()
    })
}

/// Rejects a time without a zone, unless this machine's clock shows UTC at that time. Tables show UTC and the wall clock
/// doesn't, so either could be meant.
fn require_zone(text: &str) -> Result<(), String> {
    let without_zone = times::read(text).filter(|time| !time.has_zone);
    let ms = without_zone.and_then(|time| i64::try_from(time.unix_ns / 1_000_000).ok());
    let Some(written) = ms.and_then(DateTime::from_timestamp_millis) else { return Ok(()) };
    let written = written.naive_utc();
    let offset = Local.offset_from_local_datetime(&written).earliest();
    let offset = offset.unwrap_or_else(|| Local.offset_from_utc_datetime(&written));
    if offset.local_minus_utc() == 0 {
        return Ok(());
    }
    let time = written.format("%Y-%m-%dT%H:%M:%S%.f");
    Err(format!("the time has no zone; write {time}{offset} for local time, or {time}Z for UTC"))
}

/// Accepts a query's filter, unless it orders by a time that is [ambiguous](require_zone).
///
/// # Errors
/// The message completes "invalid value: …".
pub(super) fn filter(text: &str) -> Result<String, String> {
    // Quoted text and the rest alternate. An escaped quote or backslash isn't part of any time.
    let unescaped = text.replace(r"\\", "_").replace(r#"\""#, "_");
    let parts = Vec::from_iter(unescaped.split('"'));
    for pair in parts.as_chunks::<2>().0 {
        let before = pair[0].trim_end().to_ascii_lowercase();
        let orders = ["<", "<=", ">", ">=", " lt", " le", " gt", " ge"];
        if orders.iter().any(|operator| before.ends_with(operator)) {
            require_zone(pair[1])?;
        }
    }
    Ok(text.to_owned())
}

/// Parses a [`timestamp`], or a duration with a unit as that long ago.
///
/// # Errors
/// The text is neither. The message completes "invalid value: …".
pub(super) fn past(text: &str) -> Result<u64, String> {
    let ago = text.trim().trim_end_matches("ago").trim_end();
    match duration::parse(ago) {
        Ok(ms) if ago.ends_with(char::is_alphabetic) => {
            Ok(peat_gateway_host::clock::unix_ms().saturating_sub(ms))
        }
        Ok(_) | Err(duration::Error::Malformed) => {
            require_zone(text)?;
            timestamp(text).map_err(|expected| format!("{expected}; or how long ago, such as 24h"))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Parses a size into bytes.
///
/// # Errors
/// The text is not a size. The message completes "invalid value: …".
pub(super) fn bytes(text: &str) -> Result<u64, String> {
    let size = split(text).and_then(|(number, unit)| number.checked_mul(size_unit_bytes(&unit)?));
    size.ok_or_else(|| {
        "expected a number followed by KiB, MiB, GiB, kB, MB or GB, such as 512MiB".to_owned()
    })
}

/// Splits the text into an integer and its lowercased unit.
fn split(text: &str) -> Option<(u64, String)> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    Some((number.parse().ok()?, unit.trim().to_ascii_lowercase()))
}

fn size_unit_bytes(name: &str) -> Option<u64> {
    SIZES.iter().find(|(_, names)| names.contains(&name)).map(|(size, _)| *size)
}

/// Formats a duration in the largest unit, up to days, that divides it evenly. Zero means unlimited.
pub(super) fn format_duration(ms: u64) -> String {
    if ms == 0 {
        return "unlimited".to_owned();
    }
    let unit = OUTPUT_UNITS.iter().find(|(size, _)| ms.is_multiple_of(*size));
    let (size, name) = unit.expect("every duration is a multiple of one millisecond");
    format!("{}{name}", ms / size)
}

/// Formats a size in decimal units, in which links are rated and billed.
pub(super) fn format_size(bytes: u64) -> String {
    let units = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB")];
    match units.iter().find(|(size, _)| bytes as f64 >= *size) {
        Some((size, name)) => format!("{} {name}", (bytes as f64 / size * 10.0).round() / 10.0),
        None => format!("{bytes} B"),
    }
}

/// Formats Unix milliseconds as an RFC 3339 timestamp. Zero means never.
pub(super) fn format_timestamp(ms: u64) -> String {
    if ms == 0 {
        return "never".to_owned();
    }
    let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds).ok();
    // A timestamp outside the supported date range is shown as a number.
    at.and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_else(|| ms.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_timestamp_formats_parse_the_same() {
        for text in [
            "1970-01-02",
            " 1970/01/02 00:00",
            "1970-01-02t00:00:00z",
            "1970-01-02 01:00:00 +01:00",
        ] {
            assert_eq!(timestamp(text), Ok(DAY_MS), "{text}");
        }
        assert!(timestamp("02/01/1970").unwrap_err().contains("year first"));
    }

    #[test]
    fn time_in_the_past_is_a_timestamp_or_an_unambiguous_duration() {
        assert_eq!(past("1970-01-02T00:00:00Z"), Ok(DAY_MS));
        assert_eq!(past("1000y ago"), Ok(0));
        assert!(past("6M ago").unwrap_err().contains("180d"));
        for text in ["0", "8", "yesterday"] {
            assert!(past(text).unwrap_err().contains("how long ago"), "{text}");
        }
    }

    #[test]
    fn durations_are_formatted_with_their_unit() {
        for (ms, text) in
            [(30 * DAY_MS, "30d"), (DAY_MS / 2, "12h"), (1500, "1500ms"), (0, "unlimited")]
        {
            assert_eq!(format_duration(ms), text);
        }
    }

    #[test]
    fn sizes_are_parsed_with_their_unit() {
        for (text, size) in [
            ("512", 512),
            ("512MiB", 512 << 20),
            ("4 GiB", 4 << 30),
            ("1g", 1 << 30),
            ("5MB", 5_000_000),
        ] {
            assert_eq!(bytes(text), Ok(size), "{text}");
        }
        for text in ["", "MiB", "-5", "5 parsecs", "1.5GiB"] {
            assert!(bytes(text).is_err(), "{text}");
        }
    }

    #[test]
    fn timestamps_are_formatted_as_dates() {
        assert_eq!(format_timestamp(1_767_225_600_999), "2026-01-01T00:00:00Z");
        assert_eq!(format_timestamp(0), "never");
        assert_eq!(format_timestamp(u64::MAX), u64::MAX.to_string());
    }
}
