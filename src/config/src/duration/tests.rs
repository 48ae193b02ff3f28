//! Tests the parser with the cases that it shares with the admin UI, and with generated durations.

use super::*;

/// Returns numbers of every magnitude.
fn numbers() -> impl Iterator<Item = u64> {
    (0..2000_u64).map(|index| index.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (index % 64))
}

#[test]
fn shared_cases_have_the_listed_results() {
    let lines = include_str!("cases.txt").lines();
    let cases: Vec<&str> = lines.filter_map(|line| line.strip_prefix('"')).collect();
    assert!(cases.len() > 90, "only {} cases were read", cases.len());
    for case in cases {
        let (text, expected) = case.split_once("\" ").unwrap();
        let result = match parse(text) {
            Ok(ms) => format!("= {ms} = {}", spell_out(ms)),
            Err(error) => format!("! {error}"),
        };
        assert_eq!(result, expected, "{text:?}");
    }
}

#[test]
fn a_spelled_out_duration_parses_to_itself() {
    for ms in numbers().chain([u64::MAX]) {
        assert_eq!(parse(&spell_out(ms)), Ok(ms));
    }
}

#[test]
fn capital_m_is_always_rejected_and_both_remedies_mean_what_they_say() {
    for count in numbers().map(|number| number % 1_000_000) {
        for (rest, rest_ms) in [("", 0), (" 30S", 30 * SECOND_MS), ("1y", 365 * DAY_MS)] {
            let text = format!("{count}M{rest}");
            let Err(Error::Ambiguous { as_minutes, as_months, .. }) = parse(&text) else {
                panic!("{text} is not rejected as ambiguous");
            };
            assert_eq!(parse(&as_minutes), Ok(count * MINUTE_MS + rest_ms), "{text}");
            assert_eq!(parse(&as_months), Ok(count * 30 * DAY_MS + rest_ms), "{text}");
        }
    }
}

#[test]
fn a_bare_number_has_the_unit_that_the_caller_names() {
    assert_eq!(parse_or(" 8 ", Unit::Days), Ok(8 * DAY_MS));
    assert_eq!(parse_or("8", Unit::Milliseconds), Ok(8));
    assert_eq!(parse_or("8h", Unit::Days), Ok(8 * HOUR_MS));
    assert_eq!(parse_or(&u64::MAX.to_string(), Unit::Days), Err(Error::TooLong));
    assert_eq!(parse_into(&u64::MAX.to_string(), Unit::Seconds), Ok(u64::MAX));
    assert_eq!(parse_into("5m", Unit::Seconds), Ok(300));
    assert_eq!(parse_into("1500ms", Unit::Seconds), Err(Error::NotWhole(Unit::Seconds)));
    assert_eq!(seconds_within(1..=60)("1m"), Ok(60));
    assert_eq!(seconds_within(1..=60)("61"), Err("expected 1 to 60 seconds".to_owned()));
}

#[test]
fn a_name_states_its_unit_at_the_end() {
    for (name, unit) in [
        ("max_age_ms", Some(Unit::Milliseconds)),
        ("journal-retention-ms", Some(Unit::Milliseconds)),
        ("cluster.election_timeout_ms_min", Some(Unit::Milliseconds)),
        ("backup.interval_s", Some(Unit::Seconds)),
        ("ack_wait_secs", Some(Unit::Seconds)),
        ("scrub_mib_per_s", None),
        ("max-age", None),
        ("attempts_max", None),
        ("s", None),
    ] {
        assert_eq!(Unit::of_name(name), unit, "{name}");
    }
}
