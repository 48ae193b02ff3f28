use automerge::sync::{State, SyncDoc as _};
use automerge::transaction::Transactable as _;
use automerge::{AutoCommit, ROOT};

use super::*;
use crate::memory::MemoryBudget;

fn orphan_budget() -> OrphanBudget {
    OrphanBudget::new(MemoryBudget::of_bytes(MemoryBudget::DEFAULT_BYTES))
}

/// Builds changes of 10 MiB each.
fn large_changes(count: usize) -> Vec<Change> {
    let mut document = AutoCommit::new();
    for number in 0..count {
        document.put(ROOT, format!("{number}"), "x".repeat(10 << 20)).unwrap();
        document.commit();
    }
    document.get_changes(&[])
}

fn report(message: Message) -> Announcement {
    Announcement {
        heads: message.heads,
        have: message.have,
        carried_changes: !message.changes.is_empty(),
        new_changes: 0,
        is_listed: false,
        is_wanted: false,
        is_receiving: false,
        round_trip: Duration::ZERO,
    }
}

#[test]
fn relayed_copy_gets_a_reply_only_if_the_device_could_run_out_of_messages_or_asks_again() {
    for keeps_state in [true, false] {
        let mut device = AutoCommit::new();
        let mut state = State::new();
        let mut exchange = Exchange::new(orphan_budget());
        let mut now = Instant::now();
        let mut offer = |device: &mut AutoCommit, state: &mut State| {
            let push = device.sync().generate_sync_message(state);
            let push = report(push.expect("having nothing to send counts as a failure"));
            now += POLL_INTERVAL;
            let reply = exchange.confirm_unchanged(&push, now)?;
            assert_eq!(reply.heads, device.get_heads());
            device.sync().receive_sync_message(state, reply).unwrap();
            Some(())
        };
        for version in 0..5 {
            device.put(ROOT, "n", version).unwrap();
            if !keeps_state {
                state = State::new();
            }
            let is_parked = keeps_state && version > 0;
            assert_eq!(offer(&mut device, &mut state).is_none(), is_parked, "version {version}");
        }
        let repeats = [(); 3].map(|()| offer(&mut device, &mut state).is_some());
        assert_eq!(repeats, [keeps_state, false, false], "each version is confirmed at most once");
    }
}

#[test]
fn device_can_always_push_after_a_probe_or_a_confirmation_of_an_unchanged_document() {
    let mut device = AutoCommit::new();
    device.put(ROOT, "n", 1).unwrap();
    let mut replica = Replica::load(None, Default::default()).unwrap();
    replica.apply_all(device.get_changes(&[]));
    let start = Instant::now();
    for is_probed in [true, false] {
        let mut exchange = Exchange::new(orphan_budget());
        let ours = if is_probed {
            exchange.document_probe(&replica)
        } else {
            let offer = device.sync().generate_sync_message(&mut State::new()).unwrap();
            let confirmation = exchange.reply(&replica, &report(offer), start).unwrap();
            assert_eq!(confirmation.heads, device.get_heads());
            confirmation
        };
        let mut state = State::new();
        device.sync().receive_sync_message(&mut state, ours).unwrap();
        // The response, its echo, and polls long afterwards.
        for seconds in [0, 0, 5, 10] {
            let push = device.sync().generate_sync_message(&mut state);
            let push = report(push.expect("having nothing to send counts as a failure"));
            let now = start + Duration::from_secs(seconds);
            assert_eq!(exchange.reply(&replica, &push, now), None, "the exchange must end");
        }
    }
}

#[test]
fn orphaned_changes_count_against_the_link_and_formation_budgets() {
    let changes = large_changes(4);
    let formation = orphan_budget();
    let mut links: Vec<Exchange> =
        (0..5).map(|_| Exchange::new(formation.of_another_link())).collect();
    for exchange in &mut links {
        exchange.keep_orphans(changes.clone());
    }
    let kept: Vec<usize> = links.iter().map(|exchange| exchange.orphans.len()).collect();
    assert_eq!(kept, [3, 3, 3, 3, 0]);
    drop(links.remove(0));
    links[3].keep_orphans(changes);
    assert_eq!(links[3].orphans.len(), 3, "a dropped link releases its budget");
}
