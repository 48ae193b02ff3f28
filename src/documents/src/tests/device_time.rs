//! Reads by the device's time agree with sorting all versions, whatever the clock does and however they are stored.

use peat_gateway_api_types::query::AsOfQuery;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{
    Arrival, CollectionPolicies, DEVICE_TIME_MIN, DeviceTime, PastVersion, ReportedTime, TimeOrder,
};

use super::past::CountedTurn;
use super::*;
use crate::query::tests::numbers;
use crate::query::{ContentCache, Source, VersionRange};

const START: u64 = DEVICE_TIME_MIN + 86_400_000;
const SECOND: u64 = 1000;

/// How a change has arrived. Its step is its document sequence.
#[derive(Clone)]
pub(super) struct Report {
    step: u64,
    arrived_at: u64,
    time: DeviceTime,
}

impl Report {
    fn new(step: u64, arrived_at: u64, unix_ms: Option<u64>) -> Self {
        let time = ReportedTime { field: "timestamp".into(), unix_ms }.judge(arrived_at);
        Self { step, arrived_at, time }
    }

    fn time(&self) -> u64 {
        self.time.reading.plausible().unwrap_or(self.arrived_at)
    }
}

/// Returns a write every 10 s, of which runs arrive together. One in `fault_odds` has a wrong time.
pub(super) fn reports(random: &mut impl FnMut(usize) -> usize, fault_odds: usize) -> Vec<Report> {
    let mut arrived_at = 0;
    let report = |step: u64| {
        let written_at = START + step * 10 * SECOND;
        if arrived_at < written_at {
            arrived_at = written_at + if random(8) == 0 { random(900_000) as u64 } else { 0 };
        }
        let reported = match random(fault_odds * 5) {
            0 => None,
            1 => Some(0),
            2 => Some(written_at + random(120_000) as u64),
            3 => Some(written_at - random(2_000_000) as u64),
            // Several versions have the same time.
            4 => Some(written_at - 10 * SECOND),
            _ => Some(written_at),
        };
        Report::new(step, arrived_at, reported)
    };
    (1..=CHANGES as u64).map(report).collect()
}

/// Stores a history as `apply` would, with the steps that a policy keeps.
fn stored(reports: &[Report], layout: Layout, is_kept: impl Fn(u64) -> bool) -> MemoryRows {
    let changes = history(|device, at| device.put(ROOT, "step", at as u64 + 1).unwrap());
    stored_history(&changes, reports, layout, is_kept)
}

/// Like [`stored`], for changes that each set `step`.
pub(super) fn stored_history(
    changes: &[Change],
    reports: &[Report],
    layout: Layout,
    is_kept: impl Fn(u64) -> bool,
) -> MemoryRows {
    let ((org, app), key) = names();
    let mut rows = store(changes, layout);
    let row = keys::document(&org, &app, &key);
    let mut head: Document = codec::decode_exact(&rows[&(Space::Document, row.clone())]).unwrap();
    let mut order = TimeOrder { latest: 0, disorder_ms: 0 };
    let mut past = PastVersion::default();
    for (report, change) in reports.iter().zip(changes) {
        let clock_reading = Some(report.time.reading);
        let arrival = Arrival { at: report.arrived_at, sender: PublicKey([1; 32]), clock_reading };
        let value = [&report.step.to_be_bytes()[..], &codec::encode(&arrival)].concat();
        let index = keys::change_index(&row, &Hash32(change.hash().0));
        rows.insert((Space::ChangeIndex, index), value);
        past.until = report.arrived_at;
        past.until_device_time = report.time.reading.plausible();
        if is_kept(past.document_sequence) {
            let kept = keys::past_version((&org, &app), &key, past.until, past.document_sequence);
            rows.insert((Space::DocumentCheckpoint, kept), codec::encode(&past));
        }
        past.from = report.arrived_at;
        past.document_sequence = report.step;
        past.clock_reading = clock_reading;
        past.content = json!({"step": report.step}).to_string().into_bytes();
        order = order.with(report.time());
        head.document_sequence = report.step;
        head.changes = report.step.saturating_sub(head.base_sequence);
        head.last_modified = report.arrived_at;
        head.device_time = Some(report.time.clone());
    }
    head.time_order = Some(order);
    rows.insert((Space::Document, row), codec::encode(&head));
    let mut policies = CollectionPolicies::default();
    policies.peat_defaults = Some(true);
    rows.insert((Space::Peer, keys::collection_policies(&org, &app)), codec::encode(&policies));
    rows
}

pub(super) fn step_of(version: &Version) -> u64 {
    let content: Value = serde_json::from_str(version.json.as_deref().unwrap_or("{}")).unwrap();
    content["step"].as_u64().unwrap_or(0)
}

fn range(from: u64, until: u64, limit: usize) -> VersionRange {
    VersionRange {
        from,
        until,
        clock: Clock::Device,
        cursor: None,
        limit,
        bytes_max: usize::MAX,
        ahead: 0,
    }
}

/// Lists the steps of all pages.
fn track(source: &mut Source<'_>, mut range: VersionRange) -> Vec<u64> {
    let (_, key) = names();
    let head = source.head(&key).unwrap().unwrap();
    let mut steps = Vec::new();
    loop {
        let (versions, cursor) = source
            .versions(&key, &head, range)
            .unwrap()
            .next_page(range.limit, range.bytes_max)
            .unwrap();
        assert!(versions.len() <= range.limit);
        steps.extend(versions.iter().map(step_of));
        range.cursor = serde_json::from_value(json!(cursor)).unwrap();
        if cursor.is_none() {
            return steps;
        }
    }
}

fn step_at(source: &mut Source<'_>, at: u64, clock: Clock) -> Option<u64> {
    let (_, key) = names();
    let head = source.head(&key).unwrap().unwrap();
    let version = source.version_as_of(&key, &head, AsOfQuery::new(Some(at), Some(clock)));
    version.unwrap().as_ref().map(step_of)
}

/// Returns the steps of a period, latest first, by sorting all of them.
pub(super) fn expected(reports: &[Report], from: u64, until: u64) -> Vec<u64> {
    let mut ranks = Vec::from_iter(reports.iter().map(|one| (one.time(), one.step)));
    ranks.retain(|(time, _)| *time <= until);
    ranks.sort_unstable();
    let first = ranks.iter().rposition(|(time, _)| *time <= from).unwrap_or(0);
    ranks[first..].iter().rev().map(|(_, step)| *step).collect()
}

#[test]
fn tracks_and_reads_as_of_a_time_agree_with_sorting_every_version() {
    let ((org, app), _) = names();
    let layouts = [
        (Base::Empty, None, 0..0),
        (Base::Empty, Some(200), 150..160),
        (Base::Saved(100), Some(280), 0..20),
        (Base::Trimmed(CHANGES), Some(CHANGES), 0..300),
    ];
    for (seed, (base, checkpoint, kept)) in (1..).zip(layouts.iter().cycle().take(12)) {
        let mut random = numbers(seed);
        let reports = reports(&mut random, [1_000_000, 60, 3][seed as usize % 3]);
        let layout = Layout { base: *base, checkpoint: *checkpoint };
        let rows = stored(&reports, layout, |step| kept.contains(&step));
        let mut cache = ContentCache::default();
        let mut source = Source::new(&rows, (&org, &app), &mut cache).unwrap();
        let all = track(&mut source, range(0, u64::MAX, 70));
        assert_eq!(all, expected(&reports, 0, u64::MAX), "seed {seed}");
        let small_pages = VersionRange { bytes_max: 900, ..range(0, u64::MAX, 1000) };
        assert_eq!(track(&mut source, small_pages), all, "seed {seed}");
        let latest = reports.iter().map(Report::time).max().unwrap();
        for _ in 0..10 {
            let from = START - 100 * SECOND + random(320) as u64 * 10 * SECOND;
            let until = from + random(600_000) as u64;
            let found = track(&mut source, range(from, until, 10 + random(40)));
            assert_eq!(found, expected(&reports, from, until), "seed {seed}: {from}..{until}");

            let step = expected(&reports, from, from).pop().unwrap_or(0);
            let step = if from >= latest { CHANGES as u64 } else { step };
            assert_eq!(
                step_at(&mut source, from, Clock::Device),
                Some(step),
                "seed {seed}: {from}"
            );
            let arrived = reports.iter().filter(|one| one.arrived_at <= from).count() as u64;
            assert_eq!(step_at(&mut source, from, Clock::Gateway), Some(arrived), "seed {seed}");
        }
        assert_eq!(step_at(&mut source, DEVICE_TIME_MIN, Clock::Device), Some(0), "seed {seed}");
    }
}

/// Returns a write every 10 s, all of which arrive `delay_ms` late.
fn steady(delay_ms: u64) -> Vec<Report> {
    let report = |step| {
        let written_at = START + step * 10 * SECOND;
        Report::new(step, written_at + delay_ms, Some(written_at))
    };
    (1..=CHANGES as u64).map(report).collect()
}

#[test]
fn a_version_that_was_not_kept_is_unknown_instead_of_an_older_one() {
    let ((org, app), _) = names();
    let layout = Layout { base: Base::Trimmed(CHANGES), checkpoint: Some(CHANGES) };
    for wrong_time in [None, Some(START + 2500 * SECOND)] {
        let mut reports = steady(3_600_000);
        if wrong_time.is_some() {
            reports[279] = Report::new(280, reports[279].arrived_at, wrong_time);
        }
        let rows = stored(&reports, layout, |step| (50..100).contains(&step) || step >= 200);
        let mut cache = ContentCache::default();
        let mut source = Source::new(&rows, (&org, &app), &mut cache).unwrap();
        let at = |step: u64| step_at(&mut source, START + step * 10 * SECOND + 1, Clock::Device);
        assert_eq!([10, 99, 100, 150, 200].map(at), [None, Some(99), None, None, Some(200)]);
    }
}

#[test]
fn a_track_replays_no_more_than_by_the_gateways_time() {
    let ((org, app), _) = names();
    let work = |reports: &[Report], clock, first_step: u64| {
        let rows = stored(reports, Layout::default(), |_| false);
        let mut turn =
            CountedTurn { cache: ContentCache::default(), offers: 0, offers_max: usize::MAX };
        let mut source = Source::in_turns(&rows, (&org, &app), &mut turn).unwrap();
        let from = START + first_step * 10 * SECOND;
        let period = range(from, from + 300 * SECOND, 1000);
        assert_eq!(track(&mut source, VersionRange { clock, ..period }).len(), 31);
        drop(source);
        turn.offers
    };
    let mut reports = steady(0);
    let by_arrival = work(&reports, Clock::Gateway, 100);
    assert_eq!(work(&reports, Clock::Device, 100), by_arrival);
    assert_eq!(work(&steady(86_400_000), Clock::Device, 100), by_arrival);
    // After a clock has gone back, there is still one replay, which reads on to the end.
    let to_the_end = work(&reports, Clock::Gateway, 270);
    reports[249] = Report::new(250, reports[249].arrived_at, Some(DEVICE_TIME_MIN));
    assert!(work(&reports, Clock::Device, 200) < to_the_end * 3 / 2);
}

#[test]
fn a_time_is_read_in_every_spelling_wrapper_and_representation() {
    let fields = ["absent".to_owned(), "gps.time".to_owned()];
    let time = 1_800_000_000_250;
    for (value, unix_ms) in [
        (json!(1_800_000_000.25), Some(time)),
        (json!(time), Some(time)),
        (json!(time * 1000), Some(time)),
        (json!((time * 1_000_000).to_string()), Some(time)),
        (json!("2027-01-15T09:00:00.250+01:00"), Some(time)),
        (json!({"seconds": 1_800_000_000, "nanos": 250_000_000}), Some(time)),
        (json!({"seconds": "1800000000"}), Some(time - 250)),
        (json!(42), Some(0)),
        (json!("1969-07-20 20:17"), Some(0)),
        (json!("soon"), Some(0)),
        (json!([time]), Some(0)),
        (json!({"seconds": u64::MAX}), Some(0)),
        (Value::Null, None),
    ] {
        let content = json!({"gps": {"time": value}});
        for (root, field) in [
            (content.clone(), "gps.time"),
            (json!({"value": content.to_string()}), "gps.time"),
            (json!({"root": content}), "root.gps.time"),
            (Value::Null, "gps.time"),
        ] {
            let mut device = AutoCommit::new();
            match root.as_object() {
                Some(members) => put_members(&mut device, &ROOT, members),
                None => device.put(ROOT, "data", content.to_string().into_bytes()).unwrap(),
            }
            let saved = device.save();
            let materialized = materialized::Document::load(&saved, std::iter::empty()).unwrap();
            let whole = Automerge::load(&saved).unwrap().into();
            let field = if unix_ms.is_some() { field } else { "absent" }.to_owned();
            for state in [State::Automerge(whole), State::Materialized(materialized)] {
                let expected = ReportedTime { field: field.clone(), unix_ms };
                assert_eq!(reported_time(&state, &fields), Some(expected), "{root}");
                assert_eq!(reported_time(&state, &[]), None);
            }
        }
    }
}

fn put_members(
    device: &mut AutoCommit,
    parent: &automerge::ObjId,
    members: &serde_json::Map<String, Value>,
) {
    for (key, value) in members {
        match value {
            Value::Object(inner) => {
                let map = device.put_object(parent, key, ObjType::Map).unwrap();
                put_members(device, &map, inner);
            }
            Value::Array(_) => drop(device.put_object(parent, key, ObjType::List).unwrap()),
            // Automerge for JavaScript stores a string as a text object.
            Value::String(text) if key == "time" => {
                let object = device.put_object(parent, key, ObjType::Text).unwrap();
                device.splice_text(&object, 0, 0, text).unwrap();
            }
            Value::String(text) => device.put(parent, key, text.as_str()).unwrap(),
            Value::Number(number) => match number.as_u64() {
                Some(whole) => device.put(parent, key, whole).unwrap(),
                None => device.put(parent, key, number.as_f64().unwrap()).unwrap(),
            },
            Value::Null | Value::Bool(_) => device.put(parent, key, ScalarValue::Null).unwrap(),
        }
    }
}
