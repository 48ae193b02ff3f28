//! A large deletion takes effect at once, and frees its rows in bounded steps that never touch a new owner.

use std::collections::BTreeSet;

use peat_gateway_state::command::ContinueDeletion;
use peat_gateway_state::query::{DELETION_IN_PROGRESS, deleting_organizations};
use peat_gateway_state::record::EventKind;
use peat_gateway_state::version_gates::DELETION_STEPS_FROM;
use peat_gateway_state::{Command, Outcome, Space, VERSION, keys, query};

use crate::support::make::{self, app, org};
use crate::support::{Cluster, replay};

/// More documents than one entry removes.
const DOCUMENTS: usize = 2_100;
/// The most rows that one entry may change: its limit, and a record of each removed document.
const CHANGED_ROWS_MAX: usize = 2 * 2_048 + 64;

fn append(cluster: &Cluster, org_id: &str, numbers: std::ops::Range<usize>) -> Command {
    let batch = |number| make::batch("alpha", &format!("a:{number}"), vec![make::change("c", &[])]);
    make::append(cluster.fence(), org_id, numbers.map(batch).collect())
}

/// Returns a cluster in which `acme` has many documents, and its neighbor in the key order has a few.
pub(crate) fn populated(version: u16) -> Cluster {
    let mut cluster = Cluster::with_acme_at(version);
    for first in (0..DOCUMENTS).step_by(100) {
        cluster.done(append(&cluster, "acme", first..first + 100));
    }
    cluster.done(make::create_organization("acme2"));
    cluster.done(make::create_formation("acme2", "alpha", "00000002"));
    cluster.done(append(&cluster, "acme2", 0..3));
    cluster
}

pub(crate) fn is_deleting(cluster: &Cluster) -> bool {
    !deleting_organizations(&cluster.rows).expect("rows in memory are read").is_empty()
}

pub(crate) fn step(cluster: &Cluster) -> Command {
    let step = ContinueDeletion { fence: cluster.fence(), org_id: org("acme") };
    Command::ContinueDeletion(step)
}

/// Applies a command, checks that its work was bounded, and returns whether it succeeded.
fn send_bounded(cluster: &mut Cluster, command: Command) -> bool {
    let before: BTreeSet<_> = cluster.rows.keys().cloned().collect();
    let outcome = cluster.send(command).outcome;
    let changed = before.symmetric_difference(&cluster.rows.keys().cloned().collect()).count();
    assert!(changed <= CHANGED_ROWS_MAX, "one entry added or removed {changed} rows");
    match outcome {
        Outcome::Rejected(rejection) => assert_eq!(rejection.code, DELETION_IN_PROGRESS),
        _ => return true,
    }
    false
}

/// Tries each command until it succeeds, between steps and changes of the leader. Then finishes the deletion.
fn interleave(cluster: &mut Cluster, seed: u64, commands: &[&dyn Fn(&Cluster) -> Command]) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut commands = commands.iter().peekable();
    for _ in 0..200 {
        match (rng.u8(0..4), commands.peek()) {
            (0, _) => {
                cluster.term += 1;
                cluster.claim();
            }
            (1 | 2, Some(command)) => {
                if send_bounded(cluster, command(cluster)) {
                    commands.next();
                }
            }
            (_, None) if !is_deleting(cluster) => return,
            _ => assert!(send_bounded(cluster, step(cluster))),
        }
    }
    panic!("seed {seed}: the deletion doesn't end");
}

fn documents(cluster: &Cluster, org_id: &str) -> usize {
    let (start, end) = keys::formation_range(&org(org_id), &app("alpha"));
    let rows = cluster.rows.of(Space::Document);
    rows.iter().filter(|(key, _)| (start.as_slice()..end.as_slice()).contains(key)).count()
}

#[test]
fn steps_remove_exactly_the_rows_that_one_entry_did() {
    for delete in [make::delete_organization("acme"), make::delete_formation("acme", "alpha")] {
        let mut old = populated(DELETION_STEPS_FROM - 1);
        // Later versions store further rows, which the old one can't have.
        let mut new = populated(peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM - 1);
        old.done(delete.clone());
        assert!(!is_deleting(&old));
        assert!(send_bounded(&mut new, delete));
        assert_eq!(query::formation(&new.rows, &org("acme"), &app("alpha")).unwrap(), None);
        assert!(is_deleting(&new));
        while is_deleting(&new) {
            let step = step(&new);
            assert!(send_bounded(&mut new, step));
        }
        assert!(old.rows.keys().eq(new.rows.keys()));
        assert_eq!(replay(&new.log, &[3]), (new.rows, new.hash));
    }
}

#[test]
fn a_new_organization_with_the_id_inherits_nothing_and_loses_nothing() {
    let start = populated(VERSION);
    for seed in 0..3 {
        let mut cluster = start.clone();
        cluster.done(make::delete_organization("acme"));
        assert_eq!(cluster.rejected(make::create_organization("acme")), DELETION_IN_PROGRESS);
        interleave(
            &mut cluster,
            seed,
            &[
                &|_| make::create_organization("acme"),
                &|_| make::create_formation("acme", "alpha", "00000003"),
                &|cluster| append(cluster, "acme", DOCUMENTS - 2..DOCUMENTS),
                // The previous leader's last step may arrive late.
                &step,
            ],
        );
        assert_eq!([documents(&cluster, "acme"), documents(&cluster, "acme2")], [2, 3], "{seed}");
        let events = query::journal_events(&cluster.rows, &org("acme"), 0, 10, usize::MAX).unwrap();
        assert_eq!(events.len(), 2, "{seed}");
    }
}

#[test]
fn sinks_get_every_deletion_before_the_first_event_of_a_new_formation_with_the_id() {
    let start = populated(VERSION);
    for seed in 0..3 {
        let mut cluster = start.clone();
        cluster.done(make::delete_formation("acme", "alpha"));
        interleave(
            &mut cluster,
            seed,
            &[&|_| make::create_formation("acme", "alpha", "00000003"), &|cluster| {
                append(cluster, "acme", DOCUMENTS - 1..DOCUMENTS)
            }],
        );
        let after = DOCUMENTS as u64;
        let events =
            query::journal_events(&cluster.rows, &org("acme"), after, usize::MAX, usize::MAX);
        let mut events: Vec<_> = events.unwrap().into_iter().map(|found| found.event).collect();
        assert_eq!(events.pop().map(|event| event.kind), Some(EventKind::Change), "{seed}");
        assert!(events.iter().all(|event| event.kind == EventKind::Tombstone), "{seed}");
        let deleted: BTreeSet<_> = events.iter().map(|event| &event.document).collect();
        assert_eq!([events.len(), deleted.len()], [DOCUMENTS; 2], "{seed}");
        assert_eq!(documents(&cluster, "acme"), 1, "{seed}");
    }
}
