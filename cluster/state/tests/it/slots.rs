//! Mesh slots: each formation's dedicated offset in a node's port range, since cluster version 5.

use peat_gateway_state::command::RaiseVersion;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{FormationStatus, MESH_SLOTS_MAX, OrganizationQuotas};
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, VERSION, query};

use crate::support::Cluster;
use crate::support::make::{self, app, org};

/// The slots of an organization's formations by ID.
fn slots(cluster: &Cluster, id: &str) -> Vec<(String, Option<u16>)> {
    let found = query::formations(&cluster.rows, &org(id), None, usize::MAX).expect("formations");
    found.into_iter().map(|found| (found.app_id.to_string(), found.mesh_slot)).collect()
}

fn named<const N: usize>(slots: [(&str, u16); N]) -> Vec<(String, Option<u16>)> {
    slots.map(|(id, slot)| (id.to_owned(), Some(slot))).into()
}

fn create(cluster: &mut Cluster, org_id: &str, app_id: &str, number: u32) {
    cluster.done(make::create_formation(org_id, app_id, &format!("{number:08X}")));
}

fn raise(cluster: &mut Cluster) -> peat_gateway_state::Applied {
    let fence = cluster.fence();
    cluster.done(Command::RaiseVersion(RaiseVersion { fence, version: VERSION }))
}

#[test]
fn new_formation_gets_the_lowest_free_slot() {
    let mut cluster = Cluster::new();
    for id in ["acme", "beta"] {
        cluster.done(make::create_organization(id));
    }
    create(&mut cluster, "acme", "a", 1);
    create(&mut cluster, "beta", "b", 2);
    create(&mut cluster, "acme", "c", 3);
    create(&mut cluster, "beta", "d", 4);
    assert_eq!(slots(&cluster, "acme"), named([("a", 0), ("c", 2)]));
    assert_eq!(slots(&cluster, "beta"), named([("b", 1), ("d", 3)]));

    cluster.done(make::delete_formation("acme", "c"));
    cluster.done(make::delete_formation("acme", "a"));
    create(&mut cluster, "acme", "e", 5);
    assert_eq!(slots(&cluster, "acme"), named([("e", 0)]));
    cluster.done(make::delete_organization("beta"));
    for (number, id) in (6..).zip(["f", "g", "h"]) {
        create(&mut cluster, "acme", id, number);
    }
    assert_eq!(slots(&cluster, "acme"), named([("e", 0), ("f", 1), ("g", 2), ("h", 3)]));
}

#[test]
fn formation_keeps_its_slot_across_changes() {
    let mut cluster = Cluster::with_acme();
    create(&mut cluster, "acme", "beta", 2);
    let before = slots(&cluster, "acme");
    let batch = make::batch("beta", "d", vec![make::change("1", &[])]);
    cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
    for status in [FormationStatus::Suspended, FormationStatus::Active] {
        cluster.done(make::update_formation("acme", "beta", Some(status)));
    }
    cluster.done(make::delete_formation("acme", "alpha"));
    assert_eq!(slots(&cluster, "acme"), before[1..]);
}

#[test]
fn rejected_formation_takes_no_slot() {
    let mut cluster = Cluster::with_acme();
    cluster.rejected(make::create_formation("acme", "beta", "00000001"));
    create(&mut cluster, "acme", "gamma", 2);
    assert_eq!(slots(&cluster, "acme"), named([("alpha", 0), ("gamma", 1)]));
}

#[test]
fn raising_the_version_assigns_slots_in_creation_order() {
    let mut cluster = Cluster::new_at(FIRST_VERSION);
    for id in ["acme", "beta"] {
        cluster.done(make::create_organization(id));
    }
    // The last two formations are created at the same time, so their IDs decide the order.
    for (number, (id, app_id)) in (1..).zip([("beta", "z"), ("acme", "y"), ("beta", "x")]) {
        cluster.now += 1;
        create(&mut cluster, id, app_id, number);
    }
    create(&mut cluster, "acme", "x", 4);
    assert!(slots(&cluster, "acme").iter().all(|(_, slot)| slot.is_none()));
    let revision = |cluster: &Cluster| {
        query::formation(&cluster.rows, &org("acme"), &app("y")).unwrap().unwrap().revision
    };
    let before = revision(&cluster);

    let effects = raise(&mut cluster).effects;
    assert!(effects.formations && effects.settings, "{effects:?}");
    assert_eq!(slots(&cluster, "acme"), named([("x", 2), ("y", 1)]));
    assert_eq!(slots(&cluster, "beta"), named([("x", 3), ("z", 0)]));
    assert_eq!(revision(&cluster), before, "a new revision would fail a client's If-Match");
    // Raising the version again doesn't reassign slots.
    cluster.done(make::delete_formation("beta", "z"));
    raise(&mut cluster);
    assert_eq!(slots(&cluster, "acme"), named([("x", 2), ("y", 1)]));
}

#[test]
fn upgrade_leaves_the_first_slot_to_an_active_formation_and_older_upgrades_replay_unchanged() {
    for (version, field, trial) in [(7, 1, 0), (VERSION, 0, 1)] {
        let mut cluster = Cluster::new_at(FIRST_VERSION);
        cluster.done(make::create_organization("acme"));
        create(&mut cluster, "acme", "trial", 1);
        cluster.done(make::update_formation("acme", "trial", Some(FormationStatus::Suspended)));
        cluster.now += 1;
        create(&mut cluster, "acme", "field", 2);
        cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version }));
        assert_eq!(slots(&cluster, "acme"), named([("field", field), ("trial", trial)]));
    }
}

#[test]
fn formations_beyond_the_last_slot_have_none() {
    let mut cluster = Cluster::new_at(FIRST_VERSION);
    let quotas = OrganizationQuotas { max_formations: u32::MAX, ..OrganizationQuotas::default() };
    cluster.done(make::create_organization_with("acme", quotas));
    let id = |number: u32| format!("a{number:05}");
    let surplus = u32::from(MESH_SLOTS_MAX) + 2;
    for number in 0..surplus {
        create(&mut cluster, "acme", &id(number), number);
    }
    raise(&mut cluster);
    let slot = |cluster: &Cluster, number: u32| {
        let app_id = AppId::from_trusted(id(number));
        query::formation(&cluster.rows, &org("acme"), &app_id).unwrap().unwrap().mesh_slot
    };
    assert_eq!(slot(&cluster, surplus - 3), Some(MESH_SLOTS_MAX - 1));
    assert_eq!((slot(&cluster, surplus - 2), slot(&cluster, surplus - 1)), (None, None));
    create(&mut cluster, "acme", &id(surplus), surplus);
    assert_eq!(slot(&cluster, surplus), None);

    // A freed slot goes to the next new formation.
    cluster.done(make::delete_formation("acme", &id(7)));
    cluster.done(make::delete_formation("acme", &id(surplus - 1)));
    create(&mut cluster, "acme", &id(surplus + 1), surplus + 1);
    assert_eq!(slot(&cluster, surplus + 1), Some(7));
    assert_eq!(slot(&cluster, surplus - 2), None);
}

#[test]
fn formations_on_the_shared_port_take_no_slot_and_keep_the_first_key() {
    let shared = |app_id: &str, number: u64| {
        make::create_formation_with("acme", app_id, &format!("{number:08X}"), |new| {
            new.shared_port_key = Some(make::sealed(number));
        })
    };
    assert_eq!(shared("a", 1).minimum_version(), 8);
    let mut cluster = Cluster::new();
    cluster.done(make::create_organization("acme"));
    cluster.done(shared("a", 1));
    cluster.done(make::delete_formation("acme", "a"));
    cluster.done(shared("b", 2));
    create(&mut cluster, "acme", "c", 3);
    assert_eq!(slots(&cluster, "acme"), [("b".to_owned(), None), ("c".to_owned(), Some(0))]);
    assert_eq!(query::shared_port_key(&cluster.rows).unwrap(), Some(make::sealed(1)));
}
