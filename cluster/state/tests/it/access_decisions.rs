//! An older state that replays the access decisions loses what has ended since, and no later grant.

use std::cmp::Reverse;

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;
use peat_gateway_state::{Space, query};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use crate::callers::{grant, id, person, prepared, story};
use crate::support::Cluster;
use crate::support::make::{self, hash};

#[derive(Clone, Copy, Debug)]
enum Step {
    Grant,
    Withdraw,
    Offboard,
    SetActive(bool),
}

fn grantee() -> Grantee {
    Grantee::person(id("acme:login"), "one")
}

fn user(cluster: &Cluster) -> Option<DirectoryEntry> {
    query::directory_entry(&cluster.rows, &id("acme:login"), EntryKind::User, "U").expect("rows")
}

/// Takes a step. One that changes nothing may be rejected.
fn take(cluster: &mut Cluster, step: Step) {
    let provider = id("acme:login");
    let command = match step {
        Step::Grant => ChangeAccess::GrantRole { grantee: grantee(), grant: grant() }.into(),
        Step::Withdraw => ChangeAccess::WithdrawRole(grantee().binding_id(&grant())).into(),
        Step::Offboard => ChangeLifecycle::Offboard { provider, name: "sub:one".into() }.into(),
        Step::SetActive(is_active) => ChangeLifecycle::PutEntry(PutEntry {
            provider,
            kind: EntryKind::User,
            id: "U".into(),
            replaces_revision: user(cluster).map(|user| user.stamp.revision),
            content: EntryContent {
                name: "one".into(),
                external_id: None,
                aliases: Vec::new(),
                is_active,
                attributes: "{}".into(),
            },
            added: Vec::new(),
            removed: Vec::new(),
        })
        .into(),
    };
    cluster.send(command);
}

/// Returns a cluster in which `one` has a session, a role and an active user.
fn admitted() -> Cluster {
    let mut cluster = prepared();
    let provider = id("acme:login");
    let enable = ChangeLifecycle::EnableScim { provider, secret_hash: hash("t"), valid_for_ms: 9 };
    cluster.done(enable.into());
    cluster.done(ChangeLifecycle::Confirm { person: person("one"), at: cluster.now }.into());
    take(&mut cluster, Step::Grant);
    take(&mut cluster, Step::SetActive(true));
    assert_eq!(access(&cluster), [true; 3]);
    cluster
}

/// Returns whether `one` has the role, an active user and the session.
fn access(cluster: &Cluster) -> [bool; 3] {
    [
        !query::bindings_of(&cluster.rows, &grantee()).expect("rows").is_empty(),
        user(cluster).is_some_and(|user| user.content.is_active),
        !cluster.rows.of(Space::Session).is_empty(),
    ]
}

fn records(cluster: &Cluster) -> Vec<AccessDecision> {
    query::access_decisions(&cluster.rows).expect("rows")
}

fn replay(cluster: &mut Cluster, mut log: Vec<AccessDecision>) {
    log.sort_by_key(|record| Reverse(record.order));
    for record in log {
        cluster.done(Command::ChangeRecovery(ChangeRecovery::ReplayAccess(record)));
    }
}

#[test]
fn a_replay_ends_exactly_what_has_ended_and_never_a_later_grant() {
    use Step::*;
    let step =
        prop::sample::select(vec![Grant, Withdraw, Offboard, SetActive(true), SetActive(false)]);
    // Several steps can have the same time.
    let steps = prop::collection::vec((step, 0..3_u64), 1..10);
    let held = TestRunner::deterministic().run(&steps, |steps| {
        let mut lost = admitted();
        let mut backups = vec![lost.clone()];
        // Nodes that have left keep outdated files.
        let mut log = Vec::new();
        for (step, later_ms) in steps {
            lost.now += later_ms;
            take(&mut lost, step);
            backups.push(lost.clone());
            log.extend(records(&lost));
        }
        // Each backup's clock is behind the lost cluster's.
        for mut restored in backups {
            let before = access(&restored);
            replay(&mut restored, log.clone());
            let expected = [0, 1, 2].map(|part| before[part] && access(&lost)[part]);
            prop_assert_eq!(access(&restored), expected);

            take(&mut restored, Grant);
            take(&mut restored, SetActive(true));
            for record in &log {
                prop_assert!(!query::lacks_access_decision(&restored.rows, record).unwrap());
            }
            replay(&mut restored, log.clone());
            prop_assert_eq!(&access(&restored)[..2], &[true; 2]);
        }
        Ok(())
    });
    held.unwrap();
}

#[test]
fn a_grant_that_precedes_a_late_replay_stays() {
    let mut restored = prepared();
    let mut lost = restored.clone();
    take(&mut lost, Step::Grant);
    take(&mut lost, Step::Withdraw);
    restored.now += 1_000;
    take(&mut restored, Step::Grant);
    replay(&mut restored, records(&lost));
    assert!(access(&restored)[0]);
}

#[test]
fn a_deleted_provider_or_user_stays_without_access_but_a_restored_organization_keeps_its_roles() {
    let delete_user = ChangeLifecycle::DeleteEntry {
        provider: id("acme:login"),
        kind: EntryKind::User,
        id: "U".into(),
    };
    let delete_provider = story().pop().unwrap();
    for (deletion, expected) in [
        (delete_user.into(), [true, false]),
        (delete_provider.into(), [false, true]),
        (make::delete_organization("acme"), [true, true]),
    ] {
        let mut restored = admitted();
        let mut lost = restored.clone();
        lost.done(deletion);
        replay(&mut restored, records(&lost));
        assert_eq!(access(&restored)[..2], expected);
    }
}

#[test]
fn no_record_is_stored_before_version_12() {
    let mut cluster = Cluster::with_acme_at(11);
    for change in story() {
        cluster.send(change.into());
    }
    assert_eq!(records(&cluster), []);
}
