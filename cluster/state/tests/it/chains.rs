//! Where the head of an audit chain is stored, and that relocating it keeps the chain intact.

use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::{Space, keys};

use crate::support::Cluster;
use crate::support::make::{self, org};

/// Returns whether the head of acme's chain is in a separate row, and its entry number.
fn end(cluster: &Cluster) -> (bool, u64) {
    let acme = org("acme");
    let own = cluster.rows.0.contains_key(&(Space::AuditHead, keys::audit_head(Some(&acme))));
    let head = query::audit_head(&cluster.rows, Some(&acme)).expect("rows are read");
    let verdict = query::verify_audit(&cluster.rows, Some(&acme)).expect("rows are read");
    assert_eq!(verdict, AuditVerdict::Intact(head));
    (own, head.number)
}

#[test]
fn organization_row_holds_its_chain_head() {
    let mut cluster = Cluster::new();
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 1));
    cluster.done(make::create_formation("acme", "alpha", "00000001"));
    cluster.done(make::rename_organization("acme", "New"));
    cluster.rejected(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 4));
}

#[test]
fn chain_head_outlives_its_organization_and_moves_back_when_it_is_recreated() {
    let mut cluster = Cluster::with_acme();
    assert_eq!(end(&cluster), (false, 3));
    cluster.done(make::delete_organization("acme"));
    assert_eq!(end(&cluster), (true, 4));
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), (false, 5));
}
