//! One writer whose versions also travel through relays and couriers, late tombstones, and expiry. (INV-12)

use std::time::Duration;

use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::DocumentAction;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::fleet::Fleet;
use super::random::{Below as _, seeds};
use crate::document::aging::Aging;
use crate::observation::versions::{DECISION_DELAY, Transport};

const WRITER: usize = 0;
const BASE: usize = 1;
const COURIER: usize = 2;
const SEEDS: u64 = 1200;
/// The time of version 0, in Unix ms. It is in the past, so every tombstone is late.
const START_MS: u64 = 1_700_000_000_000;

/// Returns a fleet whose document has a version field, or none that the gateway knows of.
fn fleet(has_field: bool) -> Fleet {
    fleet_of(4, has_field)
}

fn fleet_of(devices: usize, has_field: bool) -> Fleet {
    let mut fleet = Fleet::new(devices, Transport::Snapshot, Aging::default());
    fleet.set_policy(|policy| policy.version_fields.extend(has_field.then(|| "v".into())));
    fleet
}

fn write(fleet: &mut Fleet, version: u64) {
    fleet.recreate(WRITER, &(START_MS + version).to_string());
}

fn number(value: &serde_json::Value) -> Option<u64> {
    value.as_str().map(|text| text.parse::<u64>().unwrap() - START_MS)
}

/// Returns the version that the API and the sinks show, and whether it is marked as diverged.
#[track_caller]
fn shown(fleet: &Fleet) -> (Option<u64>, bool) {
    assert_eq!(fleet.current_value(), fleet.replayed());
    (number(&fleet.current_value()), fleet.is_diverged())
}

fn expire(fleet: &mut Fleet, has_field: bool) {
    for expire_after_ms in [Some(1000), None] {
        fleet.set_policy(|policy| {
            policy.version_fields.extend(has_field.then(|| "v".into()));
            policy.expire_after_ms = expire_after_ms;
        });
        fleet.pass(Duration::from_secs(2));
    }
}

/// The gateway has version 4 from the writer, which has left. A courier hands version 2 to the base station.
fn with_stale_copy(has_field: bool) -> Fleet {
    let mut fleet = fleet(has_field);
    fleet.connect(WRITER);
    fleet.connect(BASE);
    write(&mut fleet, 1);
    fleet.copy(WRITER, BASE);
    fleet.disconnect(WRITER);
    write(&mut fleet, 2);
    fleet.copy(WRITER, COURIER);
    write(&mut fleet, 4);
    fleet.connect(WRITER);
    fleet.copy(WRITER, BASE);
    fleet.disconnect(WRITER);
    fleet.copy(COURIER, BASE);
    fleet.settle();
    fleet
}

#[test]
fn couriers_old_copy_does_not_displace_the_writers_version() {
    assert_eq!(shown(&with_stale_copy(true)), (Some(4), false));
    let mut fleet = with_stale_copy(false);
    assert_eq!(shown(&fleet), (Some(4), true));
    fleet.connect(WRITER);
    write(&mut fleet, 5);
    assert_eq!(shown(&fleet), (Some(5), false), "the relay's copy doesn't flag later writes");
}

#[test]
fn relay_that_delivered_the_first_version_is_not_taken_for_the_writer() {
    let mut fleet = fleet(false);
    fleet.connect(BASE);
    fleet.settle();
    write(&mut fleet, 1);
    fleet.copy(WRITER, BASE);
    write(&mut fleet, 2);
    fleet.copy(WRITER, COURIER);
    write(&mut fleet, 3);
    fleet.connect(WRITER);
    write(&mut fleet, 4);
    fleet.disconnect(WRITER);
    fleet.copy(COURIER, BASE);
    fleet.settle();
    assert_eq!(shown(&fleet), (Some(4), true));
    fleet.connect(WRITER);
    write(&mut fleet, 5);
    assert_eq!(shown(&fleet), (Some(5), false));
}

#[test]
fn resolution_ends_a_divergence_permanently() {
    let mut fleet = with_stale_copy(false);
    fleet.request(DocumentAction::Resolve(None));
    fleet.fail_over();
    fleet.connect(BASE);
    fleet.settle();
    assert_eq!(shown(&fleet), (Some(4), false));

    let mut fleet = with_stale_copy(false);
    let heads = fleet.devices[BASE].heads().iter().map(|head| Hash32(head.0)).collect();
    fleet.request(DocumentAction::Resolve(Some(heads)));
    fleet.settle();
    fleet.connect(WRITER);
    fleet.settle();
    assert_eq!(shown(&fleet), (Some(2), false));
}

#[test]
fn absent_holder_stops_counting_after_a_day() {
    let mut fleet = with_stale_copy(false);
    fleet.disconnect(BASE);
    fleet.pass(Duration::from_hours(23));
    assert_eq!(shown(&fleet), (Some(4), true));
    fleet.pass(Duration::from_hours(2));
    assert_eq!(shown(&fleet), (Some(4), false));
}

#[test]
fn relay_stands_in_for_a_writer_that_is_out_of_range() {
    for has_field in [true, false] {
        let mut fleet = fleet(has_field);
        fleet.connect(WRITER);
        fleet.connect(BASE);
        fleet.settle();
        for version in 1..8 {
            if version == 4 {
                fleet.disconnect(WRITER);
            }
            write(&mut fleet, version);
            fleet.copy(WRITER, BASE);
            // Version 1 came in a backlog, so version 4 may be one of its predecessors.
            assert_eq!(shown(&fleet), (Some(version), version == 4 && !has_field));
        }
    }
}

#[test]
fn stale_copy_on_the_only_relay_is_ignored_but_a_reset_clock_is_reported() {
    let mut fleet = fleet(true);
    fleet.connect(BASE);
    write(&mut fleet, 10);
    fleet.copy(WRITER, COURIER);
    for version in 11..15 {
        write(&mut fleet, version);
        fleet.copy(WRITER, BASE);
    }
    fleet.copy(COURIER, BASE);
    assert_eq!(shown(&fleet), (Some(14), false));
    fleet.copy(WRITER, BASE);
    for version in 1..4 {
        write(&mut fleet, version);
        fleet.copy(WRITER, BASE);
        fleet.pass(DECISION_DELAY);
        assert_eq!(shown(&fleet), (Some(14), version == 3));
    }
}

#[test]
fn reset_clock_is_reported_although_the_writer_never_pauses() {
    let mut fleet = fleet(true);
    fleet.connect(WRITER);
    write(&mut fleet, 100);
    for version in 1..=3 + DECISION_DELAY.as_secs() {
        write(&mut fleet, version);
        fleet.pass(Duration::from_secs(1));
    }
    assert_eq!(shown(&fleet), (Some(100), true));
}

#[test]
fn relay_that_passes_on_missed_versions_is_not_taken_for_a_reset_clock() {
    for (missed, catches_up) in (1..8).flat_map(|missed| [(missed, true), (missed, false)]) {
        let mut fleet = fleet_of(COURIER + missed, true);
        fleet.connect(BASE);
        for version in 0..missed {
            write(&mut fleet, version as u64);
            fleet.copy(WRITER, COURIER + version);
        }
        write(&mut fleet, 10);
        fleet.connect(WRITER);
        write(&mut fleet, 11);
        (0..missed).for_each(|version| fleet.copy(COURIER + version, BASE));
        if catches_up {
            fleet.copy(WRITER, BASE)
        } else {
            write(&mut fleet, 12)
        }
        fleet.pass(2 * DECISION_DELAY);
        assert_eq!(fleet.marked_events().0, 0, "{missed} versions, catches up: {catches_up}");
    }
}

#[test]
fn late_tombstone_does_not_delete_a_later_write() {
    for has_field in [true, false] {
        let mut fleet = fleet(has_field);
        write(&mut fleet, 1);
        fleet.delete_locally(COURIER, START_MS + 2);
        write(&mut fleet, 3);
        fleet.connect(WRITER);
        write(&mut fleet, 4);
        fleet.connect(COURIER);
        fleet.settle();
        assert_eq!(shown(&fleet), (Some(4), !has_field));
    }
}

#[test]
fn old_copy_does_not_bring_back_a_deleted_or_expired_document_but_a_write_does() {
    for (has_field, expires) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut fleet = fleet(has_field);
        fleet.connect(WRITER);
        write(&mut fleet, 1);
        fleet.copy(WRITER, COURIER);
        write(&mut fleet, 2);
        fleet.copy(WRITER, BASE);
        if expires {
            expire(&mut fleet, has_field)
        } else {
            fleet.delete_locally(WRITER, START_MS + 3)
        }
        fleet.settle();
        fleet.fail_over();
        [COURIER, BASE, WRITER].into_iter().for_each(|device| fleet.connect(device));
        fleet.settle();
        assert_eq!(shown(&fleet), (None, false));
        write(&mut fleet, 4);
        fleet.settle();
        assert_eq!(shown(&fleet), (Some(4), false));
    }
}

/// A writer in a ring of twenty devices writes once a second. Each device is offline for 8 s in every 30 to 50.
#[test]
fn relaying_devices_rarely_cause_a_divergence_or_an_extra_event() {
    const DEVICES: usize = 20;
    const WRITES: usize = 400;
    for (has_field, percent_max) in [(true, 1), (false, 5)] {
        let mut fleet = fleet_of(DEVICES, has_field);
        let mut random = SplitMix64::seed_from_u64(1);
        let periods = [(); DEVICES].map(|()| 30 + random.below(20));
        for time in 1..=WRITES as u64 {
            spread(&mut fleet, time, &periods, &mut random);
            fleet.pass(Duration::from_secs(1));
        }
        let (marked, events) = fleet.marked_events();
        assert!(events > WRITES / 2 && events * 100 <= WRITES * 105, "{events} events");
        assert!(marked * 100 <= events * percent_max, "{marked} of {events} events are diverged");
    }
}

/// Writes a version, and spreads it around the ring. The devices that it reaches report it in any order.
fn spread(fleet: &mut Fleet, time: u64, periods: &[u64], random: &mut SplitMix64) {
    let is_online = |at: &usize| (time + 7 * *at as u64) % periods[*at] < periods[*at] - 8;
    for at in 0..periods.len() {
        match (is_online(&at), fleet.devices[at].link) {
            (true, None) => fleet.connect(at),
            (false, Some(_)) => fleet.disconnect(at),
            _ => {}
        }
    }
    let link = fleet.devices[WRITER].link.take();
    write(fleet, time);
    fleet.devices[WRITER].link = link;
    let sides = (0..periods.len())
        .take_while(is_online)
        .chain((1..periods.len()).rev().take_while(is_online));
    let mut reached: Vec<usize> = sides.filter(|_| is_online(&WRITER)).collect();
    // The writer's own frame takes the shortest path, but doesn't always win.
    if random.below(4) == 0 {
        reached.sort_by_cached_key(|_| random.below(100));
    }
    reached.into_iter().for_each(|at| fleet.copy(WRITER, at));
}

/// Takes one random step. Versions reach the other devices in any order, and overwrite whatever those have.
fn step(fleet: &mut Fleet, random: &mut SplitMix64, time: u64, has_field: bool) -> u64 {
    let action = random.below(24);
    let from = random.below(4) as usize;
    let to = 1 + random.below(3) as usize;
    println!("time {time}: action {action}, from {from} to {to}");
    match action {
        0..5 => fleet.connect(from),
        5..7 => fleet.disconnect(from),
        7 => fleet.fail_over(),
        8..13 => write(fleet, time),
        13..18 => fleet.copy(from, to),
        18 => fleet.delete_locally(WRITER, START_MS + time),
        19 => fleet.copy_tombstone(from, to),
        20 => expire(fleet, has_field),
        _ => fleet.settle(),
    }
    println!("shows {:?}", shown(fleet));
    action
}

#[test]
fn version_field_keeps_a_document_from_ever_going_back() {
    for seed in seeds(SEEDS) {
        println!("seed {seed}");
        let mut fleet = fleet(true);
        let mut random = SplitMix64::seed_from_u64(seed);
        let mut previous = None;
        let mut newest = None;
        let mut expired = None;
        for time in 1..40 {
            if step(&mut fleet, &mut random, time, true) == 20 {
                expired = newest;
            }
            let (current, is_diverged) = shown(&fleet);
            assert!(
                current.is_none() || current == previous || current > newest,
                "{current:?} after {newest:?}"
            );
            assert!(!is_diverged);
            previous = current;
            newest = newest.max(current);
        }
        fleet.connect(WRITER);
        fleet.settle();
        let written = number(&fleet.held(WRITER)).filter(|version| Some(*version) > expired);
        assert_eq!(shown(&fleet), (written, false));
    }
}

#[test]
fn without_a_version_field_the_writers_state_is_shown_or_the_document_is_diverged() {
    for seed in seeds(SEEDS) {
        println!("seed {seed}");
        let mut fleet = fleet(false);
        let mut random = SplitMix64::seed_from_u64(seed);
        // The gateway can only learn who writes from a writer that it has seen.
        fleet.connect(WRITER);
        write(&mut fleet, 1);
        write(&mut fleet, 2);
        let mut has_expired = false;
        for time in 3..40 {
            has_expired |= step(&mut fleet, &mut random, time, false) == 20;
        }
        (0..4).for_each(|device| fleet.connect(device));
        fleet.settle();
        let (current, is_diverged) = shown(&fleet);
        assert!(
            is_diverged || has_expired || current == number(&fleet.held(WRITER)),
            "{current:?}"
        );
        // Even if it has been taken for a relay, its third version in a row proves otherwise.
        for version in 40..43 {
            write(&mut fleet, version);
            fleet.settle();
            assert!(shown(&fleet).0 == Some(version) || (shown(&fleet).1 && version < 42));
        }
        write(&mut fleet, 43);
        assert_eq!(shown(&fleet), (Some(43), false));
    }
}
