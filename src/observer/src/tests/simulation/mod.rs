//! A simulation of devices, their links and the observer, on a virtual clock. A seed replays exactly. (INV-13, INV-18)
//!
//! ```text
//!   workload ──► script ──► devices ◄──► network ◄──► leader: links, outboxes, observation ──► journal
//!                              │                         │                                        │
//!                              └─── writes ──► ledger ◄──┴─ status ◄──────── stored versions ─────┘
//! ```
//!
//! The leader is the product's own code, down to `apply`. The devices and the network are models. Consensus and dialing
//! are reduced to their delays. docs/contributing/testing.md says how to replay a seed.

mod agenda;
mod device;
mod leader;
mod ledger;
mod network;
mod quota;
mod report;
mod script;
mod workloads;
mod world;

use std::panic::catch_unwind;
use std::time::Duration;

use device::Kind;
use network::Path;
use report::{Report, TABLE_HEADER};
use script::{Script, Step};
use world::{ELECTION_TIME, World};

type Workload = fn(u64) -> Script;

/// The longest time for which a formation may be complete without a write of a connected device. (INV-13)
const HIDDEN_TIME_MAX: Duration = Duration::from_secs(6 * 3600);

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

/// Runs a workload's first seeds, and prints its figures. `check` adds to what holds in every run.
fn explore(name: &str, workload: Workload, seeds: u64, check: fn(&Report)) {
    let traced = variable("PEAT_TEST_FLEET_SEED");
    let seeds = variable("PEAT_TEST_FLEET_SEEDS").unwrap_or(seeds);
    let mut total = Report::default();
    let mut failed = Vec::new();
    for seed in traced.map_or(0..seeds, |seed| seed..seed + 1) {
        let run = || {
            let script = workload(seed);
            // Its second offer of all documents comes sooner than a slow link's replies, whatever the peer does.
            let offers_twice = script.members.iter().any(|one| one.kind == Kind::PeatProtocol);
            let may_open_breaker = offers_twice || script.may_open_breaker;
            // A lost packet can reorder two versions that have nothing to order them by, which is a limit of INV-12.
            let mut uplinks = script.members.iter().filter_map(|one| one.uplink);
            let may_reorder = uplinks.any(|path| path.loss_percent > 0);
            let report = World::run(script, traced.is_some());
            assert!(report.overtaken == 0 || may_reorder, "{report:?}");
            assert!(report.hidden_max <= HIDDEN_TIME_MAX, "{report:?}");
            assert!(report.open_breakers == 0 || may_open_breaker, "{report:?}");
            check(&report);
            report
        };
        match catch_unwind(run) {
            Ok(report) => total.add(&report),
            Err(_) => failed.push(seed),
        }
    }
    println!(
        "
{TABLE_HEADER}
{}",
        total.row(name)
    );
    assert!(failed.is_empty(), "set PEAT_TEST_FLEET_SEED to trace one of the seeds {failed:?}");
}

/// For the workloads in which a write can fall into a cooldown that nothing reveals.
fn may_miss(_: &Report) {}

fn misses_nothing(report: &Report) {
    assert_eq!(report.missed, 0, "{report:?}");
}

fn is_never_late(report: &Report) {
    assert_eq!(report.late, 0, "{report:?}");
}

/// A lone write in the cooldown of a list gives no sign, which is a limit of INV-13.
fn misses_at_most_one(report: &Report) {
    assert_eq!(report.missed, report.missed_after_list, "{report:?}");
    assert!(report.missed <= 1, "{report:?}");
}

fn is_steady(report: &Report) {
    misses_nothing(report);
    assert!(report.complete_percent() >= 95.0, "{report:?}");
}

/// The first updates of many tracks are a bulk write, and so cause a check.
fn is_steady_despite_a_check(report: &Report) {
    misses_at_most_one(report);
    assert!(report.complete_percent() >= 95.0, "{report:?}");
}

fn reconnects_once(report: &Report) {
    misses_nothing(report);
    assert!(report.redials <= 1, "{report:?}");
    assert!(report.forgotten_max <= Duration::from_secs(15), "{report:?}");
}

/// A check that causes another would keep the formation from being `complete`.
fn ends_its_check(report: &Report) {
    misses_nothing(report);
    assert!(report.complete_percent() >= 50.0, "{report:?}");
}

/// Beyond a few checks, a device lists a document for each write, and once more if the list has met a write.
fn lists_in_proportion(report: &Report) {
    const CHECKS_MAX: u64 = 6;
    let checked_max = report.writes + CHECKS_MAX * workloads::BULK_DOCUMENTS;
    assert!(report.listed <= 2 * checked_max, "{report:?}");
}

/// Keys suffice to tell what a device holds. Only spot checks list a document.
fn lists_no_content(report: &Report) {
    assert!(report.listed < workloads::BULK_DOCUMENTS, "{report:?}");
}

/// Catching up takes no longer than the longest stall.
fn recovers(report: &Report) {
    misses_nothing(report);
    assert!(report.wait_max <= Duration::from_secs(60), "{report:?}");
}

fn arrives_or_reports_the_breaker(report: &Report) {
    is_never_late(report);
    let has_arrived = report.wait_max <= Duration::from_secs(15 * 60);
    assert!(has_arrived || report.open_breakers > 0, "{report:?}");
}

/// Only a spot check shows that a silent device has stopped pushing.
fn reports_the_breaker(report: &Report) {
    assert!(report.hidden_max <= Duration::from_secs(20 * 60), "{report:?}");
}

/// Declares two tests for each workload: with a few seeds, and with many for `./task test --long`.
macro_rules! explore_all {
    ($($workload:ident: $few:literal, $many:literal, $check:ident;)*) => {
        mod few_seeds {
            $(#[test]
            fn $workload() {
                super::explore(stringify!($workload), super::workloads::$workload, $few, super::$check);
            })*
        }

        mod many_seeds {
            $(#[test]
            fn $workload() {
                super::explore(stringify!($workload), super::workloads::$workload, $many, super::$check);
            })*
        }
    };
}

explore_all! {
    idle: 1, 20, is_steady;
    unheld_policy: 2, 20, lists_no_content;
    rapid_rewrite: 2, 100, is_never_late;
    steady: 2, 50, is_steady;
    many_tracks: 2, 40, is_steady_despite_a_check;
    check_among_tracks: 1, 20, ends_its_check;
    burst_among_tracks: 2, 50, misses_nothing;
    burst_during_list: 4, 100, misses_nothing;
    bulk_writes: 1, 30, lists_in_proportion;
    overload: 2, 40, recovers;
    check_while_writing: 2, 50, misses_nothing;
    background_check_while_writing: 2, 50, is_never_late;
    check_without_a_pause: 1, 20, misses_nothing;
    write_during_list: 2, 100, may_miss;
    coincidences: 10, 600, may_miss;
    bursts: 2, 100, misses_nothing;
    slow_first_contact: 1, 50, misses_at_most_one;
    slow_polls: 2, 6, arrives_or_reports_the_breaker;
    open_breaker: 2, 40, reports_the_breaker;
    short_contacts: 3, 200, may_miss;
    loss: 2, 100, misses_nothing;
    deletions: 5, 300, misses_nothing;
    failover: 3, 200, reconnects_once;
    slow_failover: 2, 100, misses_nothing;
    failover_during_check: 4, 100, reconnects_once;
    persistent_stream: 6, 200, reconnects_once;
    polls: 2, 100, misses_nothing;
    echoes: 2, 100, misses_nothing;
    mission: 1, 40, misses_nothing;
}

/// The check that follows a connect skips the documents that the device has offered, unless a burst comes after them.
#[test]
fn burst_right_after_a_reconnect_is_found_although_its_documents_were_offered() {
    for (seed, delay_ms) in (0..).zip([100, 300, 500, 700, 900, 1100]) {
        let mut script = Script::new(seed, 2);
        let unit = script.add(Kind::PeatNode, Some(Path::MBIT_1));
        let keys = script.documents(unit, "reports", 100);
        script.at(0, Step::KillLeader);
        let connected_at = (ELECTION_TIME + Path::MBIT_1.handshake_time()).as_millis() as u64;
        script.burst(connected_at + delay_ms, unit, &keys, 1);
        let report = World::run(script, false);
        assert_eq!(report.late, 0, "{delay_ms} ms: {report:?}");
    }
}

/// The request for a document that the device has deleted meanwhile gets no response.
#[test]
fn unanswered_request_ends_while_large_positions_keep_arriving() {
    let mut script = Script::new(0, 6);
    let unit = script.add(Kind::PeatNode, Some(Path::KBIT_64));
    script.members[unit].padding_bytes = 850;
    let tracks = script.documents(unit, "tracks", 2);
    script.write_in_turn(unit, &tracks, 500, 360_000);
    script.at(5000, Step::Write(unit, "reports:gone".into()));
    script.at(5050, Step::Delete(unit, "reports:gone".into()));
    let report = World::run(script, false);
    assert!(report.complete >= Duration::from_secs(240), "{report:?}");
}

/// Each message from the gateway makes a device store the document.
#[test]
fn document_that_changes_every_second_costs_its_device_one_message_per_change() {
    for path in [Path::LOCAL, Path::MBIT_1, Path::KBIT_64] {
        let mut script = Script::new(0, 2);
        let unit = script.add(Kind::PeatNode, Some(path));
        let keys = script.documents(unit, "reports", 20);
        script.write_in_turn(unit, &keys[..1], 1000, 100_000);
        let report = World::run(script, false);
        assert!(report.load.writes <= report.writes + 5, "{path:?}: {report:?}");
        assert!(report.wait_max <= Duration::from_secs(1), "{path:?}: {report:?}");
    }
}

#[test]
fn seed_replays_exactly() {
    let run = |seed| {
        let mut script = workloads::mission(seed);
        // A condensed mission, with a tenth of its writes.
        script.steps.iter_mut().for_each(|(time, _)| *time /= 10);
        script.steps.retain(|(time, step)| time.as_secs() < 5 || !matches!(step, Step::Write(..)));
        script.duration = Duration::from_secs(120);
        World::run(script, false)
    };
    let first = run(1);
    assert_eq!(first, run(1));
    assert_ne!(first.digest, run(2).digest);
}

/// What a check adds to the traffic of the writes is a few lists, however often the writes disturb them.
#[test]
fn no_rhythm_of_writes_makes_a_check_recur() {
    const LISTS_MAX: u64 = 5;
    for seed in 0..3 {
        let bytes = |has_writes: bool, has_check: bool| {
            let mut script = workloads::check_while_writing(seed);
            script.steps.retain(|(_, step)| {
                if matches!(step, Step::RequestCheck) { has_check } else { has_writes }
            });
            World::run(script, false).bytes
        };
        let list = bytes(false, true) - bytes(false, false);
        let added = bytes(true, true) - bytes(true, false);
        assert!(added <= LISTS_MAX * list, "seed {seed}: {added} bytes, and one list takes {list}");
    }
}
