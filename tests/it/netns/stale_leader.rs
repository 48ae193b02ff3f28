//! A leader is deposed without knowing it while its deliveries are in flight (INV-3, INV-4,
//! INV-5).
//!
//! Sinks may receive duplicates, with the same ID and bytes. The old leader's later deliveries don't
//! count: only the new leader advances cursors, so every event is also delivered by another leader, or
//! was delivered before the leader change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;

use super::{finish, leader_of, scenario, start};
use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::deliveries::{
    CursorWatch, check_journal, check_sink, create_file_and_webhook, lines, sink_files, text,
};
use crate::support::device_fleet::DeviceFleet;
use crate::support::net::Network;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;
use crate::support::wait_for;
use crate::support::webhook::Receiver;

/// Number of changes that the devices write.
const CHANGES: usize = 1_200;
const DOCUMENTS: usize = 40;
/// Number of webhook deliveries that get a response before the leader is frozen or cut off.
const BEFORE: usize = 300;
/// Timeout for all events to arrive.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);

/// The fault injected into the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderFault {
    /// The process is suspended until it is thawed.
    Frozen,
    /// The leader runs and reaches the sinks, but is cut off from the other nodes.
    CutOff,
}

#[test]
fn a_leader_frozen_with_a_batch_in_flight_moves_no_cursor_when_it_thaws() {
    let test = "a_leader_frozen_with_a_batch_in_flight_moves_no_cursor_when_it_thaws";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        replaced(&network, LeaderFault::Frozen, &mut rng).await;
    });
}

#[test]
fn a_leader_cut_off_from_its_peers_but_not_from_its_sinks_moves_no_cursor() {
    let test = "a_leader_cut_off_from_its_peers_but_not_from_its_sinks_moves_no_cursor";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        replaced(&network, LeaderFault::CutOff, &mut rng).await;
    });
}

async fn replaced(network: &Network, fault: LeaderFault, rng: &mut Rng) {
    let cluster = start(network, |_| {}).await;
    let any = cluster.any();
    let receiver = Receiver::start_at(&Network::client()).await;
    let mut field =
        DeviceFleet::start_at(&any, &Network::client(), 2, CHANGES / 2, DOCUMENTS / 2).await;
    let sinks = create_file_and_webhook(&any, &receiver).await;
    let registers = Registers::start(&cluster, rng).await;
    let watch = CursorWatch::start(any.clone(), sinks.values().cloned().collect());
    let webhook = &sinks["webhook"];
    receiver.hold_after(BEFORE);
    field.begin_writing();
    wait_for("a delivery in flight", DRAIN_TIMEOUT, || async {
        if receiver.waiting() > 0 { Ok(()) } else { Err("none") }
    })
    .await;

    let (old, old_term) = leader_of(&cluster, &[1, 2, 3]).await;
    let others: Vec<_> = (1..=3).filter(|node| *node != old).collect();
    println!("node {old} leads in term {old_term}; it is {fault:?}");
    match fault {
        LeaderFault::Frozen => cluster.nodes[old - 1].freeze(),
        LeaderFault::CutOff => network.isolate(old),
    }
    let files_then = contents(&cluster);
    let api = Api::new(others.iter().map(|node| cluster.nodes[node - 1].url()).collect());
    let (new, new_term) = leader_of(&cluster, &others).await;
    assert!(new_term > old_term && new != old);
    receiver.release();
    // The new leader redelivers the events that the old leader had in flight, and advances the cursor
    // past them.
    let then = cursor(&api, webhook).await.expect("a cursor");
    wait_for("the new leader's deliveries", DRAIN_TIMEOUT, || async {
        let now = cursor(&api, webhook).await?;
        if now > then || now == CHANGES as u64 { Ok(()) } else { Err(format!("still at {now}")) }
    })
    .await;
    match fault {
        LeaderFault::Frozen => cluster.nodes[old - 1].thaw(),
        LeaderFault::CutOff => network.heal(),
    }

    let expected_changes = field.finish_writing().await;
    wait_for("all cursors at the end", DRAIN_TIMEOUT, || async {
        for (name, sink) in &sinks {
            let cursor = cursor(&any, sink).await?;
            if cursor != CHANGES as u64 {
                return Err(format!("{name}: {cursor} of {CHANGES}; {}", field.status()));
            }
        }
        Ok(())
    })
    .await;
    watch.finish().await;
    let journal = any.journal("acme").await;
    check_journal(&journal, &expected_changes.documents);
    let expected: BTreeMap<String, String> =
        journal.iter().map(|event| (text(event, "event_id"), text(event, "document_id"))).collect();
    let files_now = contents(&cluster);
    let file: Vec<_> = files_now.values().flat_map(|bytes| lines(bytes)).collect();
    let hooks: Vec<_> = receiver.accepted().into_iter().map(|(_, body)| body).collect();
    let mut bodies = BTreeMap::new();
    for (name, events) in [("file", &file), ("webhook", &hooks)] {
        check_sink(name, events, &expected, &mut bodies);
    }
    assert_eq!(receiver.rejected(), Vec::<String>::new(), "bad signatures");
    without_late_work(&files_then, &files_now, &expected);
    finish(&cluster, registers).await;
    println!(
        "{CHANGES} changes; file {} lines, webhook {} deliveries; the leader changed from {old} to {new}",
        file.len(),
        hooks.len()
    );
}

/// Checks that the file sink has every event even without the lines that the old leader wrote after it was frozen or
/// cut off.
fn without_late_work(
    then: &BTreeMap<String, Vec<u8>>,
    now: &BTreeMap<String, Vec<u8>>,
    expected: &BTreeMap<String, String>,
) {
    let counted: BTreeSet<String> = now
        .iter()
        .flat_map(|(name, bytes)| lines(then.get(name).unwrap_or(bytes)))
        .map(|line| text(&serde_json::from_slice(&line).expect("every line is JSON"), "event_id"))
        .collect();
    let missing: Vec<_> = expected.keys().filter(|id| !counted.contains(*id)).collect();
    assert!(missing.is_empty(), "only the deposed leader delivered {missing:?}; {:?}", now.keys());
}

/// Returns the contents of all file sink files, by path.
fn contents(cluster: &Cluster) -> BTreeMap<String, Vec<u8>> {
    let files = sink_files(&cluster.sinks).into_iter();
    files
        .map(|path| {
            let bytes = std::fs::read(&path).expect("a readable file");
            (path.display().to_string(), bytes)
        })
        .collect()
}

async fn cursor(api: &Api, sink: &str) -> Result<u64, String> {
    let cursor = api.get_json(&format!("/orgs/acme/sinks/{sink}/cursor")).await?;
    cursor["acknowledged"].as_u64().ok_or_else(|| format!("no number in {cursor}"))
}
