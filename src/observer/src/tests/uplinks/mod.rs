//! A document without a version field, whose versions reach the gateway through several uplinks. (INV-12)

mod mesh;

use super::random::{Below as _, seeds};
use crate::observation::versions::{DECISION_DELAY, Transport};
use mesh::{Mesh, WRITER};

const SEEDS: u64 = 100;
/// Number of random steps for each seed.
const STEPS: usize = 60;

fn meshes() -> impl Iterator<Item = Mesh> {
    let transports = [Transport::Snapshot, Transport::Sync];
    seeds(SEEDS).flat_map(move |seed| transports.into_iter().map(move |one| Mesh::new(seed, one)))
}

/// Gives every relay an uplink, and in half of the meshes the writer too.
fn connect_relays(mesh: &mut Mesh) {
    let first = usize::from(mesh.one_in(2));
    mesh.connect_all(first..mesh.devices().end);
}

/// Breaks the fastest uplink. The gateway may or may not notice.
fn fail_fastest_uplink(mesh: &mut Mesh) {
    mesh.fail_uplink(mesh.uplinks()[0]);
    if mesh.one_in(2) {
        mesh.time_out();
    }
}

#[test]
fn write_after_an_uplink_fails_is_shown_immediately_and_without_a_mark() {
    for mut mesh in meshes() {
        connect_relays(&mut mesh);
        mesh.write_some();
        while mesh.uplinks().len() > 1 {
            fail_fastest_uplink(&mut mesh);
            for _ in 0..=mesh.random.below(4) {
                mesh.write();
                assert_eq!(mesh.shown(), Some(mesh.written));
            }
            mesh.shuffle_speeds();
        }
        mesh.connect_all(mesh.devices());
        mesh.settle();
        assert_eq!(mesh.shown(), Some(mesh.written));
        assert_eq!(mesh.fleet.marked_events().0, 0);
    }
}

#[test]
fn write_through_a_second_uplink_is_marked_after_a_failover_until_more_follow() {
    for mut mesh in meshes() {
        connect_relays(&mut mesh);
        mesh.write_some();
        mesh.fail_over();
        connect_relays(&mut mesh);
        mesh.write_some();
        mesh.settle();
        fail_fastest_uplink(&mut mesh);
        mesh.write();
        mesh.settle();
        assert!(mesh.shown() == Some(mesh.written) || mesh.fleet.is_diverged());
        mesh.time_out();
        assert!(mesh.shown() == Some(mesh.written) || mesh.fleet.is_reported());
        (0..3).for_each(|_| mesh.write());
        assert_eq!(mesh.shown(), Some(mesh.written));
        assert!(!mesh.fleet.is_diverged());
    }
}

/// The writer loses its uplink, then its relays, and writes on. Then only its uplink returns.
fn return_with_unseen_version(mesh: &mut Mesh, fails_over: bool) {
    mesh.disconnect(WRITER);
    // Enough versions for a relay to take over even after a gap.
    (0..2).for_each(|_| mesh.write());
    mesh.write_some();
    if fails_over {
        mesh.fail_over();
        // The relays may bring the new leader a backlog, and live versions after it.
        (0..mesh.random.below(2)).for_each(|_| mesh.write());
        mesh.connect_all(1..mesh.devices().end);
        (0..mesh.random.below(4)).for_each(|_| mesh.write());
    }
    mesh.is_isolated[WRITER] = true;
    mesh.write_some();
    mesh.connect(WRITER);
    if mesh.one_in(3) {
        mesh.write();
    }
    mesh.settle();
}

#[test]
fn writer_that_returns_with_an_unseen_version_does_not_stay_behind_its_relays() {
    for fails_over in [false, true] {
        for mut mesh in meshes() {
            // The document may be older than the connections, and the leader younger.
            (0..mesh.random.below(2)).for_each(|_| mesh.write());
            for _ in 0..=mesh.random.below(2) {
                mesh.fail_over();
                mesh.connect_all(mesh.devices());
                mesh.write_some();
                mesh.settle();
            }
            return_with_unseen_version(&mut mesh, fails_over);
            assert_eq!(mesh.shown(), Some(mesh.written));
            assert!(mesh.fleet.marked_events().0 > 0);

            mesh.is_isolated[WRITER] = false;
            mesh.devices().for_each(|at| mesh.send(WRITER, at));
            mesh.settle();
            assert_eq!(mesh.shown(), Some(mesh.written));
            assert!(!mesh.fleet.is_diverged());
        }
    }
}

#[test]
fn writer_that_was_always_relayed_is_shown_when_it_first_connects() {
    for fails_over in [false, true] {
        for mut mesh in meshes() {
            mesh.connect_all(1..mesh.devices().end);
            return_with_unseen_version(&mut mesh, fails_over);
            assert_eq!(mesh.shown(), Some(mesh.written));
            assert!(mesh.fleet.marked_events().0 > 0);
        }
    }
}

#[test]
fn writer_that_was_always_first_wins_whether_it_returns_before_or_after_its_relays() {
    for mut mesh in meshes() {
        mesh.by_speed.sort_unstable();
        mesh.connect_all(mesh.devices());
        mesh.write_some();
        mesh.disconnect(WRITER);
        (0..mesh.random.below(5)).for_each(|_| mesh.write());
        mesh.devices().for_each(|at| mesh.disconnect(at));
        mesh.write_some();
        mesh.is_isolated[WRITER] = true;
        mesh.write_some();
        mesh.shuffle_speeds();
        for at in mesh.by_speed.clone() {
            mesh.connect_all([at]);
        }
        mesh.settle();
        assert_eq!(mesh.shown(), Some(mesh.written));
    }
}

/// Takes one random step, and calls `check` whenever the gateway may have decided. A device only moves to later versions.
fn step(mesh: &mut Mesh, mut check: impl FnMut(&Mesh)) {
    let action = mesh.random.below(24);
    let at = mesh.any_device();
    println!("action {action}, device {at}, written {}", mesh.written);
    match action {
        0..5 => mesh.connect(at),
        5 => mesh.disconnect(at),
        6..8 => mesh.fail_uplink(at),
        8 => mesh.time_out(),
        9 if mesh.one_in(2) => mesh.fail_over(),
        9..12 => mesh.is_isolated[at] ^= true,
        12 => mesh.shuffle_speeds(),
        13..18 => {
            mesh.write_silently();
            for to in mesh.reached_from(WRITER) {
                // A push may be suppressed or lost.
                if to == WRITER || !mesh.one_in(6) {
                    mesh.send(WRITER, to);
                    check(mesh);
                }
            }
        }
        18..21 => {
            for to in mesh.reached_from(at) {
                if mesh.held(to) < mesh.held(at) {
                    mesh.send(at, to);
                    check(mesh);
                }
            }
        }
        _ => mesh.fleet.pass(DECISION_DELAY),
    }
    check(mesh);
    println!("shows {:?}, diverged: {}", mesh.shown(), mesh.fleet.is_diverged());
}

#[test]
fn lagging_relays_never_roll_a_document_back_without_the_mark() {
    for mut mesh in meshes() {
        let mut previous = None;
        for _ in 0..STEPS {
            step(&mut mesh, |mesh| {
                let shown = mesh.shown();
                assert!(shown >= previous || mesh.fleet.is_diverged(), "{shown:?}, {previous:?}");
                previous = shown;
            });
        }
    }
}

#[test]
fn latest_version_that_all_connected_devices_hold_is_shown_or_reported() {
    for mut mesh in meshes() {
        for count in 1..=STEPS {
            step(&mut mesh, |_| {});
            if count % 10 > 0 {
                continue;
            }
            mesh.time_out();
            mesh.settle();
            let mut held: Vec<_> = mesh.uplinks().into_iter().map(|at| mesh.held(at)).collect();
            held.dedup();
            if let [agreed] = held[..] {
                let shown = mesh.shown();
                assert!(shown >= agreed || mesh.fleet.is_reported(), "{shown:?}, {agreed:?}");
            }
        }
    }
}

#[test]
fn old_copy_does_not_displace_a_version_that_the_writer_returned_with() {
    for mut mesh in meshes() {
        mesh.by_speed.sort_unstable();
        let courier = mesh.devices().end - 1;
        let connected = if mesh.one_in(2) { courier } else { courier + 1 };
        mesh.connect_all(0..connected);
        mesh.write_some();
        mesh.devices().for_each(|at| mesh.disconnect(at));
        mesh.write_some();
        mesh.is_isolated[courier] = true;
        mesh.write_some();
        mesh.connect_all(0..courier);
        (0..mesh.random.below(4)).for_each(|_| mesh.write());
        if mesh.one_in(2) {
            mesh.disconnect(WRITER);
        }
        if mesh.one_in(2) {
            mesh.connect(courier);
        } else {
            (1..courier).for_each(|at| mesh.send(courier, at));
        }
        mesh.settle();
        assert_eq!(mesh.shown(), Some(mesh.written));
        assert!(mesh.merges || mesh.fleet.is_diverged());
    }
}
