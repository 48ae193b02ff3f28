//! Documents with long histories, of which the observer keeps only the newest hashes, and retention the newest events.

use std::collections::BTreeSet;

use peat_gateway_state::ids::Hash32;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::fleet::Fleet;
use super::random::Below as _;
use crate::document::aging::Aging;
use crate::observation::versions::Transport;

const A: usize = 0;
const B: usize = 1;
/// More changes than a replica's window holds, and more events than retention always keeps.
const LONG: usize = 300;
const SEEDS: u64 = 12;

fn fleet(transport: Transport) -> Fleet {
    Fleet::new(2, transport, Aging::default())
}

/// Writes `LONG` events. A snapshot is one event however many changes it has.
fn write_long(fleet: &mut Fleet, transport: Transport, at: usize) {
    match transport {
        Transport::Sync => fleet.update_many(at, LONG),
        Transport::Snapshot => (0..LONG).for_each(|_| fleet.update_many(at, 1)),
    }
}

#[track_caller]
fn assert_agrees(fleet: &Fleet, at: usize) {
    let found = (fleet.current_value(), fleet.replayed(), fleet.is_diverged());
    assert_eq!(found, (fleet.held(at), fleet.held(at), false));
    assert_nothing_was_applied_twice(fleet);
}

#[track_caller]
fn assert_nothing_was_applied_twice(fleet: &Fleet) {
    let added = fleet.added();
    assert_eq!(added.iter().collect::<BTreeSet<_>>().len(), added.len());
}

#[test]
fn memory_of_a_replica_does_not_grow_with_its_history() {
    for transport in [Transport::Sync, Transport::Snapshot] {
        let mut fleet = fleet(transport);
        fleet.connect(A);
        let mut memory_after = |changes| {
            fleet.update_many(A, changes);
            (0..2).for_each(|_| fleet.update_many(A, 1));
            assert_agrees(&fleet, A);
            fleet.replica_bytes()
        };
        let young = memory_after(LONG);
        let old = memory_after(4 * LONG);
        assert!(old <= young + young / 10, "from {young} to {old} bytes");
    }
}

#[tokio::test]
async fn new_leader_receives_only_the_new_changes_of_a_trimmed_document() {
    let mut fleet = fleet(Transport::Sync);
    fleet.connect(A);
    fleet.update_many(A, 3 * LONG);
    fleet.trim().await;
    assert!(fleet.indexed() < LONG);
    fleet.fail_over();
    fleet.update_many(A, 5);
    fleet.changes_sent = 0;
    fleet.connect(A);
    assert_agrees(&fleet, A);
    assert_eq!((fleet.changes_sent, fleet.added().len()), (5, 3 * LONG + 5));
}

#[tokio::test]
async fn device_that_wrote_during_a_partition_resends_only_part_of_the_history() {
    let mut fleet = fleet(Transport::Sync);
    fleet.connect(A);
    fleet.update_many(A, 4 * LONG);
    fleet.copy(A, B);
    fleet.update_many(A, LONG / 2);
    fleet.update_many(B, 3);
    fleet.checkpoint().await;
    fleet.fail_over();
    fleet.changes_sent = 0;
    fleet.connect(B);
    assert_eq!(fleet.added().len(), 4 * LONG + LONG / 2 + 3);
    assert!(fleet.changes_sent < LONG, "{} changes", fleet.changes_sent);
    fleet.merge(B, A);
    assert_agrees(&fleet, A);
}

#[tokio::test]
async fn branch_from_before_a_trim_is_an_alternative_until_it_is_merged() {
    for transport in [Transport::Sync, Transport::Snapshot] {
        let mut fleet = fleet(transport);
        fleet.connect(A);
        fleet.update_many(A, 3);
        fleet.copy(A, B);
        fleet.update(B, "offline");
        write_long(&mut fleet, transport, A);
        fleet.trim().await;
        fleet.connect(B);
        fleet.settle();
        assert_eq!((fleet.current_value(), fleet.is_diverged()), (fleet.held(A), true));
        assert!(fleet.was_delivered("offline"));

        let offline = fleet.devices[B].heads();
        let events = fleet.change_events();
        fleet.merge(A, B);
        fleet.update(B, "merged");
        fleet.settle();
        assert_agrees(&fleet, B);
        assert!(fleet.added().contains(&Hash32(offline[0].0)));
        if transport == Transport::Sync {
            assert_eq!(fleet.change_events(), events + 2, "each change has its own event");
        }
    }
}

#[tokio::test]
async fn stale_copy_of_the_only_writer_never_rolls_a_trimmed_document_back() {
    for transport in [Transport::Sync, Transport::Snapshot] {
        let mut fleet = fleet(transport);
        fleet.connect(A);
        fleet.update_many(A, 3);
        fleet.copy(A, B);
        write_long(&mut fleet, transport, A);
        fleet.trim().await;
        let newest = fleet.held(A);
        // The device is restored from a backup.
        fleet.copy(B, A);
        fleet.settle();
        assert_eq!((fleet.current_value(), fleet.is_diverged()), (newest, true));
        assert_nothing_was_applied_twice(&fleet);
    }
}

#[tokio::test]
async fn write_that_crosses_a_tombstone_does_not_restore_a_trimmed_document() {
    let mut fleet = fleet(Transport::Sync);
    fleet.connect(A);
    fleet.update_many(A, LONG);
    fleet.update_many(A, 1);
    fleet.trim().await;
    let copy = fleet.devices[A].document.clone();
    fleet.delete(A);
    fleet.devices[B].document = copy;
    fleet.update(B, "late");
    fleet.connect(B);
    assert!(fleet.current_value().is_null());
}

#[tokio::test]
async fn every_change_is_applied_once_across_partitions_trims_and_failovers() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut random = SplitMix64::seed_from_u64(seed);
        let mut fleet = Fleet::new(3, Transport::Sync, Aging::default());
        fleet.connect(A);
        fleet.update(A, "first");
        (1..3).for_each(|at| fleet.copy(A, at));
        for _ in 0..25 {
            let [one, other] = [(); 2].map(|()| random.below(3) as usize);
            match random.below(14) {
                0..3 => fleet.connect(one),
                3 => fleet.disconnect(one),
                4 => fleet.fail_over(),
                5..7 => fleet.update_many(one, 1 + random.below(3) as usize),
                7..9 => fleet.update_many(one, LONG / 2),
                9..11 => fleet.merge(other, one),
                11 => fleet.checkpoint().await,
                _ => fleet.trim().await,
            }
            assert_eq!(fleet.replayed(), fleet.current_value());
        }
        (0..3).for_each(|at| fleet.connect(at));
        (0..6).for_each(|at| fleet.merge(at % 3, (at + 1) % 3));
        fleet.settle();
        assert_agrees(&fleet, A);
        assert_eq!(fleet.heads(), fleet.devices[A].heads());
    }
}
