//! Peat's version fields and `_deleted`, as they apply without a policy: they order versions, and destroy nothing.

use std::time::Duration;

use peat_gateway_state::record::DocumentAction;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use serde_json::Value;

use super::fleet::Fleet;
use super::random::Below as _;
use crate::document::aging::Aging;
use crate::journal::pipeline::ITEM_BYTES_MAX;
use crate::observation::versions::Transport;

const START_MS: u64 = 1_700_000_000_000;

fn fleet(transport: Transport) -> Fleet {
    Fleet::new(3, transport, Aging::default())
}

#[test]
fn an_older_backlog_loses_but_reaches_sinks_and_a_losing_live_write_diverges() {
    let mut fleet = fleet(Transport::Snapshot);
    // A policy lies above the defaults, and doesn't replace them.
    fleet.set_policy(|policy| policy.version_fields.push("absent".into()));
    fleet.recreate_at(1, "courier", START_MS);
    fleet.connect(0);
    fleet.recreate_at(0, "unit", START_MS + 600_000);
    fleet.disconnect(0);
    fleet.fail_over();
    fleet.connect(1);
    fleet.settle();
    assert_eq!((fleet.replayed(), fleet.is_diverged()), ("unit".into(), false));
    assert!(fleet.was_delivered("courier"));

    fleet.recreate_at(1, "slow clock", START_MS + 1000);
    fleet.settle();
    assert_eq!((fleet.replayed(), fleet.is_diverged()), ("unit".into(), true));
}

/// Whatever the writers' clocks say, sinks get every version that a connected device has settled on.
#[test]
fn no_version_is_lost_to_a_wrong_clock() {
    for seed in 0..200 {
        let mut fleet = fleet(Transport::Snapshot);
        let mut random = SplitMix64::seed_from_u64(seed);
        for step in 0..20 {
            let device = random.below(3) as usize;
            let value = format!("version {step}");
            if random.below(2) == 0 {
                fleet.disconnect(device);
            }
            fleet.recreate_at(device, &value, START_MS + 1000 * random.below(30));
            fleet.connect(device);
            fleet.settle();
            assert!(fleet.was_delivered(&value), "seed {seed}: {value}");
        }
    }
}

/// Returns a fleet whose device has marked the document as deleted.
fn soft_deleted(transport: Transport) -> Fleet {
    let mut fleet = fleet(transport);
    fleet.connect(0);
    fleet.recreate_at(0, "kept", START_MS + 1000);
    fleet.put(0, "_deleted", true.into());
    fleet.settle();
    assert_eq!((fleet.replayed(), fleet.has_history()), (Value::Null, true));
    fleet
}

#[test]
fn a_soft_deletion_can_be_undone_even_after_a_failover_and_with_an_earlier_time() {
    for transport in [Transport::Snapshot, Transport::Sync] {
        let mut fleet = soft_deleted(transport);
        fleet.disconnect(0);
        fleet.fail_over();
        fleet.put(0, "timestamp", START_MS.into());
        fleet.put(0, "_deleted", false.into());
        fleet.connect(0);
        fleet.settle();
        assert_eq!((fleet.current_value(), fleet.is_diverged()), ("kept".into(), false));
    }
}

/// The mark and the deletion are two items, and a leader may commit only the first.
#[test]
fn a_soft_deletion_survives_failovers_at_any_point() {
    for transport in [Transport::Snapshot, Transport::Sync] {
        for (commits, bytes) in (0..3).flat_map(|commits| [(commits, 0), (commits, ITEM_BYTES_MAX)])
        {
            let mut fleet = fleet(transport);
            fleet.connect(0);
            fleet.recreate_at(0, "kept", START_MS);
            fleet.commits_left = commits;
            fleet.put_all(0, [("padding", "x".repeat(bytes).into()), ("_deleted", true.into())]);
            fleet.fail_over();
            fleet.fail_over();
            fleet.connect(0);
            fleet.settle();
            assert_eq!(fleet.replayed(), Value::Null, "{bytes} bytes, after {commits} commits");
        }
    }
}

#[test]
fn an_older_copy_does_not_undo_a_soft_deletion_but_is_shown() {
    let mut fleet = soft_deleted(Transport::Snapshot);
    fleet.recreate_at(1, "older", START_MS);
    fleet.connect(1);
    fleet.settle();
    assert_eq!((fleet.replayed(), fleet.is_diverged()), (Value::Null, true));
}

#[test]
fn erasure_and_expiry_end_the_history_that_a_soft_deletion_has_kept() {
    let mut erased = soft_deleted(Transport::Sync);
    erased.request(DocumentAction::Erase);
    let mut expired = soft_deleted(Transport::Sync);
    expired.set_policy(|policy| policy.expire_after_ms = Some(1000));
    for mut fleet in [erased, expired] {
        (0..3).for_each(|_| fleet.pass(Duration::from_secs(2)));
        assert!(!fleet.has_history());
    }
}
