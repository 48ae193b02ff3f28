//! Unrelated histories of one document (INV-12), each scenario with snapshots and with sync messages.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use serde_json::{Value, json};

use super::fleet::Fleet;
use super::random::{Below as _, seeds};
use crate::document::aging::Aging;
use crate::observation::versions::Transport;

const A: usize = 0;
const B: usize = 1;
const SEEDS: u64 = 300;

/// Returns a fleet for each transport, with young documents, and with documents that are treated as old or large ones.
fn fleets(devices: usize) -> impl Iterator<Item = Fleet> {
    let old = Aging { short_changes_max: 0, window_changes: 1, ..Aging::default() };
    let large = Aging { operations_max: 0, ..Aging::default() };
    [Transport::Snapshot, Transport::Sync].into_iter().flat_map(move |transport| {
        [Aging::default(), old, large].map(|aging| Fleet::new(devices, transport, aging))
    })
}

#[track_caller]
fn assert_current(fleet: &Fleet, value: &str, is_diverged: bool) {
    let found = (fleet.current_value(), fleet.replayed(), fleet.is_diverged());
    assert_eq!(found, (json!(value), json!(value), is_diverged));
}

#[test]
fn returning_device_does_not_roll_back_to_a_superseded_version() {
    for mut fleet in fleets(2) {
        fleet.connect(A);
        fleet.recreate(A, "OLD");
        fleet.copy(A, B);
        fleet.recreate(A, "NEW");
        fleet.fail_over();
        fleet.connect(B);
        fleet.settle();
        assert_current(&fleet, "NEW", false);
    }
}

#[test]
fn unknown_version_in_a_backlog_diverges_until_the_devices_agree() {
    for mut fleet in fleets(2) {
        fleet.recreate(A, "OLD");
        fleet.copy(A, B);
        fleet.recreate(A, "NEW");
        fleet.connect(A);
        fleet.connect(B);
        fleet.settle();
        assert_current(&fleet, "NEW", true);
        let versions = fleet.summaries().pop().unwrap();
        let described =
            |at: usize| ["current", "held_by", "content"].map(|field| versions[at][field].clone());
        assert_eq!(described(0), [json!(true), json!(["device-0"]), json!({"v": "NEW"})]);
        assert_eq!(described(1), [json!(false), json!(["device-1"]), json!({"v": "OLD"})]);

        fleet.fail_over();
        fleet.connect(B);
        assert_current(&fleet, "NEW", true);
        assert_eq!(fleet.summaries().len(), 1, "a repeated report causes no event");
        fleet.copy(A, B);
        assert_current(&fleet, "NEW", false);
    }
}

#[test]
fn alternative_becomes_current_when_the_last_holder_moves_to_it() {
    for mut fleet in fleets(2) {
        fleet.recreate(A, "a");
        fleet.recreate(B, "b");
        fleet.connect(A);
        fleet.connect(B);
        fleet.settle();
        fleet.copy(B, A);
        assert_current(&fleet, "a", true);
        fleet.settle();
        assert_current(&fleet, "b", false);
    }
}

#[test]
fn last_write_of_a_single_writer_wins_and_every_value_is_delivered() {
    for mut fleet in fleets(1) {
        fleet.connect(A);
        ["1", "2", "3"].iter().for_each(|value| fleet.update(A, value));
        for value in ["4", "5", "6", "7", "8"] {
            fleet.recreate(A, value);
            assert_current(&fleet, value, false);
        }
        fleet.fail_over();
        fleet.recreate(A, "9");
        fleet.connect(A);
        assert_current(&fleet, "9", false);
        assert!((1..=9).all(|value| fleet.was_delivered(&value.to_string())));
    }
}

#[test]
fn values_that_lost_in_a_merge_on_a_relay_are_delivered() {
    for mut fleet in fleets(2) {
        fleet.connect(B);
        for value in ["1", "2", "3", "4", "5"] {
            fleet.recreate(A, value);
            fleet.merge(A, B);
            assert!(fleet.was_delivered(value), "{value}");
        }
        assert_eq!((fleet.current_value(), fleet.is_diverged()), (fleet.held(B), false));
    }
}

#[test]
fn recreated_history_is_delivered_change_by_change() {
    let mut fleet = Fleet::new(1, Transport::Sync, Aging::default());
    fleet.connect(A);
    fleet.update(A, "old");
    fleet.disconnect(A);
    fleet.recreate(A, "first");
    fleet.update(A, "second");
    fleet.connect(A);
    assert_current(&fleet, "second", false);
    assert!(fleet.was_delivered("first"));
}

#[test]
fn document_that_is_written_again_after_its_tombstone_arrives() {
    for mut fleet in fleets(1) {
        fleet.connect(A);
        fleet.update(A, "old");
        fleet.delete(A);
        assert_eq!(fleet.current_value(), Value::Null);
        fleet.recreate(A, "new");
        fleet.settle();
        assert_current(&fleet, "new", false);
    }
}

#[test]
fn write_that_was_overtaken_by_a_later_one_does_not_stay() {
    for mut fleet in fleets(2) {
        // B stands in for a frame of A that is still in flight.
        fleet.recreate(A, "earlier");
        fleet.copy(A, B);
        fleet.connect(A);
        fleet.recreate(A, "later");
        let later = fleet.devices[A].document.clone();
        fleet.copy(B, A);
        assert_current(&fleet, "later", false);
        fleet.devices[A].document = later;
        fleet.settle();
        assert_current(&fleet, "later", false);
    }
}

/// Runs random steps. The first `writers` devices write. The relays of a single writer copy its version.
fn run(fleet: &mut Fleet, random: &mut SplitMix64, writers: u64, merges: bool) {
    let devices = fleet.devices.len() as u64;
    for step in 0..random.below(40) {
        let [one, other] = [(); 2].map(|()| random.below(devices) as usize);
        let writer = random.below(writers) as usize;
        let action = random.below(16);
        println!("step {step}: action {action}, devices {one} and {other}, writer {writer}");
        match action {
            0..3 => fleet.connect(one),
            3 => fleet.disconnect(one),
            4 => fleet.fail_over(),
            5..8 => fleet.recreate(writer, &step.to_string()),
            8..10 => fleet.update(writer, &step.to_string()),
            10..13 if writers == 1 => fleet.copy(writer, one),
            10..13 if merges => fleet.merge(other, one),
            // A device never goes back within one history, so only a different history is copied.
            10..13 if !fleet.shares_history(other, one) => fleet.copy(other, one),
            10..13 => fleet.merge(other, one),
            13 => fleet.delete(writer),
            _ => fleet.settle(),
        }
        assert_eq!(fleet.replayed(), fleet.current_value());
    }
    (0..fleet.devices.len()).for_each(|at| fleet.connect(at));
    fleet.settle();
}

#[test]
fn document_equals_what_the_devices_agree_on_or_is_diverged() {
    for seed in seeds(SEEDS) {
        for mut fleet in fleets(3) {
            println!("seed {seed}");
            let mut random = SplitMix64::seed_from_u64(seed);
            run(&mut fleet, &mut random, 3, seed % 2 == 0);
            let is_agreed = (1..3).all(|at| fleet.held(at) == fleet.held(0));
            assert!(!is_agreed || fleet.is_diverged() || fleet.current_value() == fleet.held(0));

            // Once the devices have merged, the divergence must clear.
            for _ in 0..2 {
                (0..3).for_each(|at| fleet.merge(at, (at + 1) % 3));
            }
            fleet.settle();
            let found = (fleet.current_value(), fleet.replayed(), fleet.is_diverged());
            assert_eq!(found, (fleet.held(0), fleet.held(0), false));
        }
    }
}

#[test]
fn lagging_relays_never_silently_hide_the_last_write_of_a_single_writer() {
    for seed in seeds(SEEDS) {
        for mut fleet in fleets(3) {
            println!("seed {seed}");
            run(&mut fleet, &mut SplitMix64::seed_from_u64(seed), 1, false);
            assert!(fleet.current_value() == fleet.held(A) || fleet.is_diverged());
        }
    }
}
