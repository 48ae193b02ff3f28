//! Where the head of an audit chain is stored, and that relocating it keeps the chain intact.

use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::{Space, keys};

use crate::support::Cluster;
use crate::support::make::{self, org};

/// The head of an audit chain.
#[derive(Debug, PartialEq)]
struct ChainEnd {
    has_own_row: bool,
    number: u64,
}

/// Verifies acme's chain, and returns its head.
fn end(cluster: &Cluster) -> ChainEnd {
    let acme = org("acme");
    let has_own_row = cluster.rows.contains_key(&(Space::AuditHead, keys::audit_head(Some(&acme))));
    let head = query::audit_head(&cluster.rows, Some(&acme)).expect("rows are read");
    let verdict = query::verify_audit(&cluster.rows, Some(&acme)).expect("rows are read");
    assert_eq!(verdict, AuditVerdict::Intact(head));
    ChainEnd { has_own_row, number: head.number }
}

#[test]
fn organization_row_holds_its_chain_head() {
    let mut cluster = Cluster::new();
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), ChainEnd { has_own_row: false, number: 1 });
    cluster.done(make::create_formation("acme", "alpha", "00000001"));
    cluster.done(make::rename_organization("acme", "New"));
    cluster.rejected(make::create_organization("acme"));
    assert_eq!(end(&cluster), ChainEnd { has_own_row: false, number: 4 });
}

#[test]
fn chain_head_outlives_its_organization_and_moves_back_when_it_is_recreated() {
    let mut cluster = Cluster::with_acme();
    assert_eq!(end(&cluster), ChainEnd { has_own_row: false, number: 3 });
    cluster.done(make::delete_organization("acme"));
    assert_eq!(end(&cluster), ChainEnd { has_own_row: true, number: 4 });
    cluster.done(make::create_organization("acme"));
    assert_eq!(end(&cluster), ChainEnd { has_own_row: false, number: 5 });
}
