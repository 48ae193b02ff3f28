//! Operators link the keys of a device, and undo that. (ADR 0072)

use std::collections::BTreeSet;

use peat_gateway_state::command::{
    ChangeLinks, ChangePresence, Entitlement, LinkChange, PresenceChange, ReportPresence,
    Transition,
};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{all_former_keys, current_key, device_keys};
use peat_gateway_state::record::{FORMER_KEYS_MAX, PresenceState};
use peat_gateway_state::{Command, Outcome, query};
use proptest::prelude::*;

use crate::support::make::{self, app, org};
use crate::support::{Cluster, enroll};

const KEYS: u32 = 20;

fn key(number: u32) -> PublicKey {
    PublicKey::from_hex(&make::peer(number, 0).peer_id).expect("the ID is hexadecimal")
}

fn cluster_with_devices(version: u16) -> Cluster {
    let mut cluster = Cluster::with_acme_at(version);
    let peers = (0..KEYS).map(|number| make::peer(number, cluster.now)).collect();
    cluster.done(make::remember(cluster.fence(), "acme", "alpha", peers));
    cluster
}

fn change(device: u32, change: PresenceChange) -> Command {
    let formation = (org("acme"), app("alpha"));
    Command::ChangePresence(ChangePresence::new(formation, Some(key(device)), vec![change]))
}

fn keys_of(cluster: &Cluster, device: u32) -> Vec<PublicKey> {
    device_keys(&cluster.rows, &org("acme"), &app("alpha"), &key(device)).expect("readable")
}

#[test]
fn keys_are_linked_only_at_version_10_and_only_if_both_are_known() {
    let replace = |old, new| change(new, PresenceChange::Replace(key(old)));
    assert_eq!(cluster_with_devices(9).rejected(replace(0, 1)), code::VERSION_NOT_ENABLED);
    let mut cluster = cluster_with_devices(10);
    assert_eq!(cluster.rejected(replace(KEYS, 1)), code::NOT_FOUND);
    assert_eq!(cluster.rejected(replace(0, KEYS)), code::NOT_FOUND);
    assert_eq!(cluster.rejected(replace(1, 1)), code::INVALID_SETTINGS);
    assert_eq!(cluster.rejected(change(1, PresenceChange::Unlink(key(0)))), code::NOT_FOUND);
}

#[test]
fn successor_inherits_the_settings_that_it_lacks_and_is_found_by_any_key() {
    let mut cluster = cluster_with_devices(10);
    let org = org("acme");
    let app = app("alpha");
    let budget = LinkChange::SetBudget(Some(7));
    let budget = ChangeLinks::new((org.clone(), app.clone()), Some(key(0)), budget);
    cluster.done(Command::ChangeLinks(budget));
    cluster.done(change(0, PresenceChange::Interval(Some(60_000))));
    cluster.done(change(2, PresenceChange::Interval(Some(20_000))));
    let settings = |cluster: &Cluster, number| {
        let presence = query::device_presence(&cluster.rows, (&org, &app), &key(number)).unwrap();
        let links = query::link_settings(&cluster.rows, &org, &app).unwrap();
        (presence.expectation.interval_ms, links.of(&key(number)).hourly_budget_bytes)
    };
    cluster.done(change(1, PresenceChange::Replace(key(0))));
    assert_eq!(settings(&cluster, 1), (Some(60_000), Some(7)));
    cluster.done(change(2, PresenceChange::Rekey(key(0))));
    assert_eq!(settings(&cluster, 2), (Some(20_000), Some(7)));
    cluster.done(change(0, PresenceChange::Interval(Some(30_000))));
    assert_eq!(settings(&cluster, 2).0, Some(30_000));
    assert_eq!(keys_of(&cluster, 0), [key(0), key(1), key(2)]);
    assert_eq!(query::peers(&cluster.rows, &org, &app).unwrap().len(), KEYS as usize);

    cluster.done(change(2, PresenceChange::Unlink(key(1))));
    assert_eq!((keys_of(&cluster, 0), keys_of(&cluster, 2)), (vec![key(0), key(1)], vec![key(2)]));
}

/// The leader reports a revoked device as removed within seconds, which is usually before its successor is known.
#[test]
fn successor_inherits_the_same_whenever_the_leader_reports_the_removal() {
    let id = (org("acme"), app("alpha"));
    let old = enroll::key(1);
    let formation = (&id.0, &id.1);
    let report = |cluster: &Cluster, state| {
        let transitions = vec![Transition::new(old, state, Some(5))];
        Command::ReportPresence(ReportPresence::new(cluster.fence(), id.clone(), transitions))
    };
    for removed_before in 0..4 {
        let mut cluster = cluster_with_devices(10);
        let certificate = enroll::signed("unit-1", 1);
        let issued =
            cluster.send(enroll::issue("acme", "alpha", certificate, Entitlement::Operator));
        assert!(!matches!(issued.outcome, Outcome::Rejected(_)), "{issued:?}");
        cluster.done(report(&cluster, Some(PresenceState::Connected)));
        let interval = vec![PresenceChange::Interval(Some(60_000))];
        let steps = [
            Command::ChangePresence(ChangePresence::new(id.clone(), Some(old), interval)),
            enroll::revoke("acme", "alpha", "unit-1", false),
            change(0, PresenceChange::Replace(old)),
        ];
        for (step, command) in steps.into_iter().enumerate() {
            if step == removed_before {
                cluster.done(report(&cluster, None));
            }
            let applied = cluster.send(command);
            assert!(!matches!(applied.outcome, Outcome::Rejected(_)), "{applied:?}");
        }
        cluster.done(report(&cluster, None));
        let stored = query::device_presences(&cluster.rows, formation.0, formation.1).unwrap();
        let intervals: Vec<_> =
            stored.iter().map(|(key, one)| (*key, one.expectation.interval_ms)).collect();
        assert_eq!(intervals, [(key(0), Some(60_000))], "removed before step {removed_before}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_key_belongs_to_one_device_and_leads_to_its_current_key(
        steps in prop::collection::vec((0..5_usize, 0..KEYS, 0..KEYS), 0..60),
    ) {
        use PresenceChange::{Rekey, Replace, Unlink};
        let mut cluster = cluster_with_devices(10);
        let acme = org("acme");
        let alpha = app("alpha");
        for (kind, old, new) in steps {
            cluster.send(change(new, [Replace, Replace, Rekey, Rekey, Unlink][kind](key(old))));
            let mut linked = BTreeSet::new();
            for (current, former) in all_former_keys(&cluster.rows, &acme, &alpha).unwrap() {
                prop_assert!(former.0.len() <= FORMER_KEYS_MAX && linked.insert(current));
                for one in &former.0 {
                    prop_assert!(linked.insert(one.key));
                    prop_assert_eq!(current_key(&cluster.rows, &acme, &alpha, &one.key).unwrap(), current);
                    prop_assert_eq!(former.path(one.key).last().map(|last| last.successor), Some(current));
                }
            }
            for alone in (0..KEYS).filter(|number| !linked.contains(&key(*number))) {
                prop_assert_eq!(keys_of(&cluster, alone), [key(alone)]);
            }
        }
    }
}

#[test]
fn audit_entry_names_the_devices_of_its_keys_since_version_11() {
    for version in [10, 11] {
        let mut cluster = Cluster::with_acme_at(version);
        let names = |cluster: &Cluster| {
            let details = cluster.last_audit_entry().details.into_iter().flatten();
            let names = details.filter(|detail| detail.name == "device_name");
            names.map(|detail| detail.value).collect::<Vec<_>>().join(" ")
        };
        let expected = |names| if version == 11 { names } else { "" };
        for (node, subject) in [("old", 1), ("new", 2)] {
            let signed = enroll::signed(node, subject);
            cluster.done(enroll::issue("acme", "alpha", signed, Entitlement::Operator));
        }
        cluster.done(enroll::revoke("acme", "alpha", "old", false));
        let changes = vec![PresenceChange::Replace(enroll::key(1))];
        let mut replace =
            ChangePresence::new((org("acme"), app("alpha")), Some(enroll::key(2)), changes);
        cluster.done(Command::ChangePresence(replace.clone()));
        assert_eq!(names(&cluster), expected("new old"));

        replace.derived_names = Some(vec![MeshNodeId::from_trusted("derived")]);
        assert_eq!(Command::ChangePresence(replace).minimum_version(), 11);
    }
}
