//! Features of cluster version 6: per-formation mesh access, case-insensitive uniqueness of organization
//! IDs, and restored clusters that are held until released.

use peat_gateway_state::command::{RaiseVersion, UpdateSettings};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::MeshAccess;
use peat_gateway_state::version_gates::{ACCESS_FROM, FIRST_VERSION};
use peat_gateway_state::{Command, Outcome, query};

use crate::support::Cluster;
use crate::support::make::{self, app, org};

fn access(cluster: &Cluster, id: &str) -> Option<MeshAccess> {
    let found = query::formation(&cluster.rows, &org("acme"), &app(id)).expect("readable");
    found.expect("the formation").enrollment_settings().mesh_access
}

fn raise(cluster: &mut Cluster, version: u16) {
    let fence = cluster.fence();
    cluster.done(Command::RaiseVersion(RaiseVersion { fence, version }));
}

fn rejection(cluster: &mut Cluster, command: Command) -> String {
    match cluster.send(command).outcome {
        Outcome::Rejected(rejection) => rejection.code,
        other => panic!("expected a rejection, got {other:?}"),
    }
}

#[test]
fn formations_created_before_mesh_access_keep_access_by_secret() {
    let mut cluster = Cluster::with_acme_at(FIRST_VERSION);
    raise(&mut cluster, ACCESS_FROM - 1);
    assert_eq!(access(&cluster, "alpha"), None);
    raise(&mut cluster, ACCESS_FROM);
    assert_eq!(access(&cluster, "alpha"), Some(MeshAccess::Secret));
    cluster.done(make::create_formation("acme", "new", "0A1B2C3D"));
    assert_eq!(access(&cluster, "new"), None);
}

#[test]
fn ids_that_differ_only_in_case_are_rejected_regardless_of_when_the_other_was_created() {
    let mut cluster = Cluster::with_acme_at(FIRST_VERSION);
    cluster.done(make::create_organization("ACME"));
    raise(&mut cluster, ACCESS_FROM);
    assert_eq!(rejection(&mut cluster, make::create_organization("Acme")), code::ALREADY_EXISTS);
    cluster.done(make::create_organization("SouthWest"));
    let other = make::create_organization("southWEST");
    assert_eq!(rejection(&mut cluster, other.clone()), code::ALREADY_EXISTS);
    cluster.done(make::delete_organization("SouthWest"));
    cluster.done(other);
}

#[test]
fn release_of_a_cluster_that_was_never_restored_changes_nothing() {
    let mut cluster = Cluster::with_acme();
    let release = UpdateSettings { releases_restored: Some(true), ..UpdateSettings::default() };
    cluster.done(Command::UpdateSettings(release));
    assert_eq!(query::origin(&cluster.rows).expect("readable"), None);
}
