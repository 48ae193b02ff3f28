//! What all connected devices agree on is shown or reported, unless it is older: through restored disks, changed keys
//! and short contacts, and despite late tombstones. (INV-12)

use std::time::Duration;

use peat_gateway_state::command::PresenceChange;
use peat_gateway_state::record::DocumentAction;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::fleet::Fleet;
use super::random::{Below as _, seeds};
use crate::document::aging::Aging;
use crate::observation::versions::Transport;

const WRITER: usize = 0;
const RELAY: usize = 1;
const DEVICES: usize = 3;
const SEEDS: u64 = 250;
/// The time of version 0, in Unix ms. It is in the past, so every tombstone is late.
const START_MS: u64 = 1_700_000_000_000;

type Write = fn(&mut Fleet, usize, &str);

/// Returns a fleet for each transport, and for writes that continue a history or start one.
fn fleets() -> impl Iterator<Item = (Fleet, Write)> {
    [Transport::Snapshot, Transport::Sync].into_iter().flat_map(|transport| {
        [Fleet::update as Write, Fleet::recreate]
            .map(|write| (Fleet::new(DEVICES, transport, Aging::default()), write))
    })
}

fn number(value: &serde_json::Value) -> Option<u64> {
    value.as_str().map(|text| text.parse().unwrap())
}

/// Returns the version that the API and the sinks show once the mesh is quiet, and whether a gap names the document.
#[track_caller]
fn shown(fleet: &mut Fleet) -> (Option<u64>, bool) {
    fleet.settle();
    assert_eq!(fleet.current_value(), fleet.replayed());
    (number(&fleet.current_value()), fleet.is_reported())
}

#[test]
fn restored_disk_rolls_nothing_back_and_its_next_write_is_shown() {
    for (mut fleet, write) in fleets() {
        fleet.connect(WRITER);
        write(&mut fleet, WRITER, "1");
        fleet.copy_disk(WRITER);
        (2..10).for_each(|version| write(&mut fleet, WRITER, &version.to_string()));
        fleet.restore_disk(WRITER);
        fleet.connect(WRITER);
        assert_eq!(shown(&mut fleet), (Some(9), false));
        for version in 100..103 {
            write(&mut fleet, WRITER, &version.to_string());
            assert_eq!((shown(&mut fleet), fleet.is_diverged()), ((Some(version), false), false));
        }
    }
}

#[test]
fn old_tombstone_deletes_neither_another_devices_document_nor_its_own_later_one() {
    for author in [RELAY, WRITER] {
        for (mut fleet, write) in fleets() {
            fleet.connect(WRITER);
            write(&mut fleet, WRITER, "1");
            fleet.disconnect(WRITER);
            fleet.delete_locally(WRITER, START_MS + 2);
            if author == RELAY {
                fleet.connect(RELAY);
                fleet.settle();
                fleet.pass(Duration::from_secs(10));
            }
            write(&mut fleet, author, "3");
            fleet.connect(WRITER);
            if author == RELAY {
                fleet.disconnect(WRITER);
            }
            assert_eq!(shown(&mut fleet), (Some(3), false));
        }
    }
}

#[test]
fn writer_with_short_contacts_is_reported_and_then_believed() {
    let mut fleet = Fleet::new(DEVICES, Transport::Snapshot, Aging::default());
    fleet.recreate(WRITER, "1");
    fleet.copy(WRITER, RELAY);
    fleet.connect(RELAY);
    for (version, expected) in [(2, (Some(1), true)), (3, (Some(3), false)), (4, (Some(4), false))]
    {
        (0..DEVICES).for_each(|at| fleet.disconnect(at));
        assert!(!fleet.is_reported(), "no connected device disagrees");
        fleet.recreate(WRITER, &version.to_string());
        fleet.connect(WRITER);
        assert_eq!(shown(&mut fleet), expected);
    }
}

#[test]
fn alternative_counts_again_when_its_holder_returns_after_days() {
    let mut fleet = Fleet::new(DEVICES, Transport::Snapshot, Aging::default());
    for (at, value) in [(RELAY, "1"), (WRITER, "2")] {
        fleet.recreate(at, value);
        fleet.connect(at);
        fleet.disconnect(at);
    }
    fleet.pass(Duration::from_hours(25));
    assert!(!fleet.is_diverged());
    fleet.connect(WRITER);
    assert_eq!(shown(&mut fleet), (Some(1), true));
}

#[test]
fn alternative_to_a_deletion_counts_again_after_days_unless_it_was_erased() {
    for is_erased in [false, true] {
        let mut fleet = Fleet::new(DEVICES, Transport::Snapshot, Aging::default());
        fleet.connect(WRITER);
        ["1", "2"].into_iter().for_each(|value| fleet.recreate(WRITER, value));
        fleet.disconnect(WRITER);
        fleet.recreate(WRITER, "3");
        fleet.copy(WRITER, RELAY);
        fleet.recreate(WRITER, "4");
        fleet.connect(WRITER);
        fleet.delete_locally(WRITER, START_MS + 5);
        fleet.settle();
        fleet.connect(RELAY);
        assert_eq!((shown(&mut fleet), fleet.is_diverged()), ((None, false), true));
        (0..DEVICES).for_each(|at| fleet.disconnect(at));
        fleet.pass(Duration::from_hours(25));
        assert!(!fleet.is_diverged());
        if is_erased {
            fleet.request(DocumentAction::Erase);
        }
        fleet.connect(RELAY);
        assert_eq!(shown(&mut fleet), (None, !is_erased));
    }
}

#[test]
fn device_with_a_new_key_does_not_compete_with_its_earlier_version() {
    let changes: [fn(&mut Fleet); 2] =
        [|fleet| fleet.change_key(WRITER, PresenceChange::Rekey), |fleet| fleet.replace(WRITER)];
    for (change, fails_over) in changes.into_iter().flat_map(|one| [(one, false), (one, true)]) {
        for (mut fleet, _) in fleets() {
            fleet.connect(WRITER);
            ["1", "2"].into_iter().for_each(|value| fleet.recreate(WRITER, value));
            change(&mut fleet);
            if fails_over {
                fleet.fail_over();
            }
            fleet.recreate(WRITER, "3");
            fleet.connect(WRITER);
            assert_eq!((shown(&mut fleet), fleet.is_diverged()), ((Some(3), false), false));
        }
    }
}

/// Gives a relay another device's version. Within one history, it keeps its own changes.
fn pass_on(fleet: &mut Fleet, from: usize, to: usize) {
    if to == WRITER {
        return;
    }
    if fleet.shares_history(from, to) {
        fleet.merge(from, to);
    } else {
        fleet.copy(from, to);
    }
}

/// Returns what all connected devices hold; `None` if they differ, or none is connected.
fn agreed(fleet: &Fleet) -> Option<Option<u64>> {
    let connected = (0..DEVICES).filter(|at| fleet.devices[*at].link.is_some());
    let held: Vec<_> = connected.map(|at| number(&fleet.held(at))).collect();
    held.first().copied().filter(|first| held.iter().all(|one| one == first))
}

/// Takes one random step. A version's value is the time at which it was written.
fn step(fleet: &mut Fleet, write: Write, random: &mut SplitMix64, time: u64) {
    let action = random.below(28);
    let [one, other] = [(); 2].map(|()| random.below(DEVICES as u64) as usize);
    println!("time {time}: action {action}, devices {one} and {other}");
    match action {
        0..4 => fleet.connect(one),
        4..6 => fleet.disconnect(one),
        6..8 => {
            fleet.connect(one);
            fleet.disconnect(one);
        }
        8 => fleet.fail_over(),
        9..15 => write(fleet, WRITER, &time.to_string()),
        15..19 => pass_on(fleet, one, other),
        19..21 => fleet.copy_disk(one),
        21..23 => fleet.restore_disk(one),
        23 => fleet.change_key(one, PresenceChange::Rekey),
        24 => fleet.replace(one),
        25 => fleet.pass(Duration::from_hours(25)),
        _ => fleet.settle(),
    }
}

#[test]
fn what_the_connected_devices_agree_on_is_shown_or_reported_unless_it_is_older() {
    for seed in seeds(SEEDS) {
        for (kind, (mut fleet, write)) in fleets().enumerate() {
            println!("seed {seed}, fleet {kind}");
            let mut random = SplitMix64::seed_from_u64(seed);
            for time in 1..30 {
                step(&mut fleet, write, &mut random, time);
                if time % 10 != 9 {
                    continue;
                }
                let (current, is_reported) = shown(&mut fleet);
                let agreed = agreed(&fleet);
                println!("shows {current:?}, the connected devices agree on {agreed:?}");
                // An old version that the gateway has never seen looks like a write, which makes the others known copies.
                let seen = |version: Option<u64>| fleet.first_event(&version?.to_string());
                let is_older = |agreed: Option<u64>| {
                    agreed <= current || (seen(agreed).is_some() && seen(agreed) < seen(current))
                };
                assert!(agreed.is_none_or(is_older) || is_reported);
                assert!(!is_reported || agreed != Some(current));
            }
        }
    }
}

#[test]
fn old_tombstone_never_silently_hides_a_later_version_that_the_connected_devices_agree_on() {
    for seed in seeds(2 * SEEDS) {
        for (kind, (mut fleet, write)) in fleets().enumerate() {
            println!("seed {seed}, fleet {kind}");
            let mut random = SplitMix64::seed_from_u64(seed);
            let mut deleted_at = None;
            for time in 1..10 + seed % 24 {
                let action = random.below(20);
                let [one, other] = [(); 2].map(|()| random.below(DEVICES as u64) as usize);
                match action {
                    0..4 => fleet.connect(one),
                    4..6 => fleet.disconnect(one),
                    6 => fleet.fail_over(),
                    7..11 => write(&mut fleet, WRITER, &time.to_string()),
                    11..14 => pass_on(&mut fleet, one, other),
                    14..16 => {
                        fleet.delete_locally(WRITER, START_MS + time);
                        deleted_at = Some(time);
                    }
                    16..18 => fleet.copy_tombstone(one, other),
                    _ => fleet.settle(),
                }
            }
            let (current, is_reported) = shown(&mut fleet);
            assert!(agreed(&fleet).flatten() <= current.or(deleted_at) || is_reported);
        }
    }
}
