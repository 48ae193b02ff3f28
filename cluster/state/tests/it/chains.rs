//! Where the head of an audit chain is stored, and that moving the head breaks no chain.

use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::{Space, keys};

use crate::support::Cluster;
use crate::support::make::{self, org};

/// Whether the end of acme's chain has a row of its own, and its number.
fn end(cluster: &Cluster) -> (bool, u64) {
    let acme = org("acme");
    let own = cluster.rows.0.contains_key(&(Space::AuditHead, keys::audit_head(Some(&acme))));
    let head = query::audit_head(&cluster.rows, Some(&acme)).expect("rows are read");
    let verdict = query::verify_audit(&cluster.rows, Some(&acme)).expect("rows are read");
    assert_eq!(verdict, AuditVerdict::Intact(head));
    (own, head.number)
}

#[test]
fn an_organization_carries_the_end_of_its_chain() {
    let mut cluster = Cluster::new();
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 1));
    cluster.done(make::create_formation("acme", "alpha", "00000001"));
    cluster.done(make::rename_organization("acme", "New"));
    cluster.refused(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 4));
}

#[test]
fn the_end_of_a_chain_outlives_its_organization_and_comes_back_with_it() {
    let mut cluster = Cluster::with_acme();
    assert_eq!(end(&cluster), (false, 3));
    cluster.done(make::delete_organization("acme"));
    assert_eq!(end(&cluster), (true, 4));
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 5));
}
