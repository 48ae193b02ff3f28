//! Revoked keys, and ejected mesh nodes with the certificates that they signed.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::*;
use peat_gateway_state::{Outcome, query};

use super::{counted, enroll, stored};
use crate::support::Cluster;
use crate::support::enroll::{eject, issue, key, node, revoke, signed};
use crate::support::make::{app, org};

fn delegated(cluster: &mut Cluster, node_id: &str, subject: u8, issuer: u8) {
    let permissions = permission::ENROLL;
    let certificate =
        SignedCertificate { permissions, issuer: key(issuer), ..signed(node_id, subject) };
    let entitlement = if issuer == 0xff { Entitlement::Operator } else { Entitlement::Delegate };
    cluster.done(issue("acme", "alpha", certificate, entitlement));
}

#[test]
fn a_revoked_key_is_never_certified_again_and_its_node_id_is_free_for_another() {
    let mut cluster = Cluster::with_acme();
    cluster.done(enroll("n1", 1, Entitlement::Operator));
    cluster.done(revoke("acme", "alpha", "n1", false));
    cluster.done(enroll("n1", 2, Entitlement::Operator));
    cluster.now += 2 * CERTIFICATE_RETENTION_MS;
    assert_eq!(cluster.rejected(enroll("n9", 1, Entitlement::Operator)), code::KEY_REVOKED);
    let revoked = query::revocations(&cluster.rows, &org("acme"), &app("alpha"), None, 10).unwrap();
    let [revocation] = revoked.as_slice() else { panic!("{revoked:?}") };
    assert_eq!((revocation.subject, revocation.reason.as_str()), (key(1), "it was stolen"));
    assert_eq!(revocation.revoked_by, "admin");
}

#[test]
fn ejecting_a_delegate_revokes_all_that_it_and_its_delegates_signed() {
    let mut cluster = Cluster::with_acme();
    let may_enroll = |node_id, subject, issuer| SignedCertificate {
        permissions: permission::ENROLL,
        issuer: key(issuer),
        ..signed(node_id, subject)
    };
    cluster.done(issue("acme", "alpha", may_enroll("n1", 1, 0xff), Entitlement::Operator));
    cluster.done(issue("acme", "alpha", may_enroll("n2", 2, 1), Entitlement::Delegate));
    let last = SignedCertificate { permissions: 0, ..may_enroll("n3", 3, 2) };
    cluster.done(issue("acme", "alpha", last, Entitlement::Delegate));
    cluster.done(enroll("n4", 4, Entitlement::Operator));
    // A delegate can't grant permissions that it lacks.
    let more =
        SignedCertificate { issuer: key(2), permissions: permission::ALL, ..signed("n5", 5) };
    let command = issue("acme", "alpha", more, Entitlement::Delegate);
    assert_eq!(cluster.rejected(command), code::ISSUER_REFUSED);

    // Revoking the delegate leaves the certificates that it signed; a later ejection revokes them.
    cluster.done(revoke("acme", "alpha", "n1", false));
    assert_eq!(counted(&cluster), 3);
    let outcome = cluster.done(revoke("acme", "alpha", "n1", true)).outcome;
    assert!(matches!(outcome, Outcome::Revoked { others: 2, .. }), "{outcome:?}");
    assert_eq!(counted(&cluster), 1);
    let gone = query::revocation(&cluster.rows, &org("acme"), &app("alpha"), &key(3)).unwrap();
    assert_eq!(gone.unwrap().ejected_with, Some(node("n1")));
    assert!(stored(&cluster, "n4").unwrap().revoked_at.is_none());
}

#[test]
fn what_a_revoked_delegate_signed_is_ejected_after_another_key_took_its_node_id() {
    let mut cluster = Cluster::with_acme();
    delegated(&mut cluster, "lead", 1, 0xff);
    delegated(&mut cluster, "n2", 2, 1);
    cluster.done(revoke("acme", "alpha", "lead", false));
    delegated(&mut cluster, "lead", 3, 0xff);
    delegated(&mut cluster, "n4", 4, 3);
    // Ejecting by node ID alone would eject the replacement's key.
    assert_eq!(cluster.rejected(revoke("acme", "alpha", "lead", true)), code::NODE_ID_TAKEN);
    let outcome = cluster.done(eject("acme", "alpha", "lead", 1)).outcome;
    assert_eq!(outcome, Outcome::Revoked { certificate: None, others: 1 });
    let is_revoked = |cluster: &Cluster, node| stored(cluster, node).unwrap().revoked_at.is_some();
    assert!(is_revoked(&cluster, "n2"));
    assert!(!is_revoked(&cluster, "lead") && !is_revoked(&cluster, "n4"));
    // The replacement can be ejected too, if its key is specified.
    cluster.done(eject("acme", "alpha", "lead", 3));
    assert!(is_revoked(&cluster, "lead") && is_revoked(&cluster, "n4"));
}

#[test]
fn ejection_continues_past_already_revoked_delegates() {
    let mut cluster = Cluster::with_acme();
    delegated(&mut cluster, "n1", 1, 0xff);
    delegated(&mut cluster, "n2", 2, 1);
    delegated(&mut cluster, "n3", 3, 2);
    cluster.done(revoke("acme", "alpha", "n2", false));
    let outcome = cluster.done(revoke("acme", "alpha", "n1", true)).outcome;
    assert!(matches!(outcome, Outcome::Revoked { others: 1, .. }), "{outcome:?}");
    assert!(stored(&cluster, "n3").unwrap().revoked_at.is_some());
}

#[test]
fn delegate_cannot_grant_a_higher_tier_than_its_own() {
    let mut cluster = Cluster::with_acme();
    delegated(&mut cluster, "n1", 1, 0xff);
    let of_tier = |tier| {
        let certificate = SignedCertificate { tier, issuer: key(1), ..signed("n2", 2) };
        let certificate = SignedCertificate { permissions: 0, ..certificate };
        issue("acme", "alpha", certificate, Entitlement::Delegate)
    };
    for higher in [Tier::Enterprise, Tier::Regional] {
        assert_eq!(cluster.rejected(of_tier(higher)), code::ISSUER_REFUSED);
    }
    cluster.done(of_tier(Tier::Edge));
}
