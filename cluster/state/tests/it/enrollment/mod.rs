//! Certificates, tokens and requests (INV-6).

mod admission_rules;
mod pending;
pub(crate) mod rejections;
mod revoking;

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use peat_gateway_state::{Applied, Command, Outcome};

use crate::support::enroll::{
    by_token, create_token, issue, key, node, renew, revoke, revoke_token, set_policy, signed,
    token_id,
};
use crate::support::make::{self, app, org};
use crate::support::{Cluster, replay};

const HOUR_MS: u64 = 3_600_000;

fn certificate(applied: &Applied) -> Certificate {
    match &applied.outcome {
        Outcome::Certificate(certificate) => (**certificate).clone(),
        other => panic!("expected a certificate, got {other:?}"),
    }
}

fn enroll(node_id: &str, subject: u8, entitlement: Entitlement) -> Command {
    issue("acme", "alpha", signed(node_id, subject), entitlement)
}

fn stored(cluster: &Cluster, node_id: &str) -> Option<Certificate> {
    let node = node(node_id);
    query::certificate(&cluster.rows, &org("acme"), &app("alpha"), &node).expect("rows are read")
}

fn uses(cluster: &Cluster, token: &str) -> u32 {
    let token = query::token(&cluster.rows, &org("acme"), &token_id(token));
    token.expect("rows are read").expect("the token exists").uses
}

fn counted(cluster: &Cluster) -> u32 {
    let counters = query::enrollment_counters(&cluster.rows, &org("acme"), &app("alpha"));
    counters.expect("rows are read").certificates
}

fn set_quotas(cluster: &mut Cluster, peers: u32, per_hour: u32) {
    let quotas = QuotaChanges {
        max_peers_per_formation: Some(peers),
        max_enrollments_per_hour: Some(per_hour),
        ..QuotaChanges::default()
    };
    cluster.done(make::set_quotas("acme", quotas));
}

#[test]
fn a_token_with_one_use_certifies_one_key() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", Some(1)));
    let mut enrolled = 0;
    for number in 1..=40 {
        let command = enroll(&format!("n{number}"), number, by_token("T1"));
        match cluster.send(command).outcome {
            Outcome::Certificate(_) => enrolled += 1,
            Outcome::Rejected(rejection) => assert_eq!(rejection.code, code::TOKEN_REFUSED),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!((enrolled, uses(&cluster, "T1")), (1, 1));
}

#[test]
fn key_that_retries_gets_its_existing_certificate_and_consumes_nothing() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", Some(1)));
    let first = certificate(&cluster.done(enroll("n1", 1, by_token("T1"))));
    assert_eq!((first.generation, &first.grounds), (1, &AdmissionBasis::Token(token_id("T1"))));
    let again = SignedCertificate { encoded: vec![7; 9], ..signed("n1", 1) };
    let command = issue("acme", "alpha", again, by_token("T1"));
    assert_eq!(certificate(&cluster.done(command)), first);
    assert_eq!((uses(&cluster, "T1"), counted(&cluster)), (1, 1));
    // An operator's request always issues a new certificate.
    let replaced = certificate(&cluster.done(enroll("n1", 1, Entitlement::Operator)));
    assert_eq!((replaced.generation, counted(&cluster)), (2, 1));
    assert!(replaced.serial > first.serial);
}

#[test]
fn state_hash_is_correct_after_replacing_a_certificate_with_one_of_the_same_expiry() {
    let mut cluster = Cluster::with_acme();
    let expires_at = cluster.now + HOUR_MS;
    let timed = |expires_at| {
        let certificate = SignedCertificate { expires_at, ..signed("n1", 1) };
        issue("acme", "alpha", certificate, Entitlement::Operator)
    };
    cluster.done(timed(expires_at));
    cluster.done(timed(expires_at));
    assert_eq!(cluster.hash, cluster.rows.hash());
    // The certificate is replaced at the moment of its expiry.
    cluster.now = expires_at;
    cluster.done(timed(expires_at + HOUR_MS));
    cluster.done(revoke("acme", "alpha", "n1", false));
    assert_eq!(cluster.hash, cluster.rows.hash());
    let in_one_batch = replay(&cluster.log, &[cluster.log.len()]);
    assert_eq!(in_one_batch, (cluster.rows, cluster.hash));
}

#[test]
fn a_revoked_or_expired_token_admits_nobody() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", None));
    cluster.done(revoke_token("acme", "T1"));
    assert_eq!(cluster.rejected(enroll("n1", 1, by_token("T1"))), code::TOKEN_REFUSED);
    let expires_at = Some(cluster.now + 10);
    let new = crate::support::enroll::new_token("acme", "alpha", "T2");
    cluster.done(Command::CreateToken(CreateToken { expires_at, ..new }));
    cluster.now += 9;
    cluster.done(enroll("n1", 1, by_token("T2")));
    cluster.now += 1;
    assert_eq!(cluster.rejected(enroll("n2", 2, by_token("T2"))), code::TOKEN_REFUSED);
}

#[test]
fn a_tokens_tier_and_permissions_are_those_of_its_certificates() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", None));
    let more = SignedCertificate { permissions: permission::ALL, ..signed("n1", 1) };
    let higher = SignedCertificate { tier: Tier::Enterprise, ..signed("n1", 1) };
    for wished in [more, higher] {
        let command = issue("acme", "alpha", wished, by_token("T1"));
        assert_eq!(cluster.rejected(command), code::TOKEN_REFUSED);
    }
}

#[test]
fn tokens_and_certificates_are_deleted_with_their_formation() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", None));
    cluster.done(enroll("n1", 1, by_token("T1")));
    cluster.done(make::delete_formation("acme", "alpha"));
    cluster.done(make::create_formation("acme", "alpha", "00000002"));
    assert_eq!(cluster.rejected(enroll("n2", 2, by_token("T1"))), code::TOKEN_REFUSED);
    assert_eq!((stored(&cluster, "n1"), counted(&cluster)), (None, 0));
}

#[test]
fn the_quota_counts_certificates_that_are_valid_now() {
    let mut cluster = Cluster::with_acme();
    set_quotas(&mut cluster, 2, 1000);
    let short = SignedCertificate { expires_at: cluster.now + 10, ..signed("n1", 1) };
    cluster.done(issue("acme", "alpha", short, Entitlement::Operator));
    cluster.done(enroll("n2", 2, Entitlement::Operator));
    cluster.now += 9;
    assert_eq!(cluster.rejected(enroll("n3", 3, Entitlement::Operator)), code::QUOTA_EXCEEDED);
    cluster.now += 1;
    cluster.done(enroll("n3", 3, Entitlement::Operator));
    assert_eq!(counted(&cluster), 2);
    cluster.done(revoke("acme", "alpha", "n2", false));
    cluster.done(enroll("n4", 4, Entitlement::Operator));
    assert_eq!(cluster.rejected(enroll("n5", 5, Entitlement::Operator)), code::QUOTA_EXCEEDED);
    // A node whose certificate expired counts against the quota again when it returns.
    assert_eq!(cluster.rejected(enroll("n1", 1, Entitlement::Operator)), code::QUOTA_EXCEEDED);
}

#[test]
fn no_hour_has_more_enrollments_than_the_quota_and_operators_are_not_locked_out() {
    let mut cluster = Cluster::with_acme();
    // An open formation gets half of the hourly quota.
    set_quotas(&mut cluster, 1000, 6);
    cluster.done(set_policy("acme", "alpha", EnrollmentPolicy::Open));
    let mut enrolled: Vec<u64> = Vec::new();
    for number in 1..=200u8 {
        cluster.now += HOUR_MS / 20;
        let command = enroll(&format!("n{number}"), number, Entitlement::Open);
        match cluster.send(command).outcome {
            Outcome::Certificate(_) => enrolled.push(cluster.now),
            Outcome::Rejected(rejection) => {
                assert_eq!(rejection.code, code::ENROLLMENT_QUOTA_EXCEEDED);
                cluster.done(enroll(&format!("n{number}"), number, Entitlement::Operator));
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(enrolled.windows(4).all(|four| four[3] - four[0] >= HOUR_MS), "{enrolled:?}");
    assert!(enrolled.len() >= 25, "the quota window should slide: {}", enrolled.len());
}

#[test]
fn flooding_an_open_formation_leaves_half_of_the_quota_for_others() {
    let mut cluster = Cluster::with_acme();
    set_quotas(&mut cluster, 1000, 10);
    cluster.done(make::create_formation("acme", "beta", "00000002"));
    cluster.done(set_policy("acme", "alpha", EnrollmentPolicy::Open));
    cluster.done(create_token("acme", "beta", "T1", None));
    for number in 1..=50 {
        cluster.send(enroll(&format!("n{number}"), number, Entitlement::Open));
    }
    assert_eq!(counted(&cluster), 5);
    for number in 101..=105 {
        cluster.done(issue("acme", "beta", signed(&format!("n{number}"), number), by_token("T1")));
    }
    // The organization's total quota is still enforced exactly.
    let one_more = issue("acme", "beta", signed("n106", 106), by_token("T1"));
    assert_eq!(cluster.rejected(one_more), code::ENROLLMENT_QUOTA_EXCEEDED);
}

#[test]
fn expired_certificate_reserves_its_node_id_until_it_is_purged() {
    let mut cluster = Cluster::with_acme();
    let short = SignedCertificate { expires_at: cluster.now + 10, ..signed("n1", 1) };
    cluster.done(issue("acme", "alpha", short, Entitlement::Operator));
    cluster.now += CERTIFICATE_RETENTION_MS;
    assert_eq!(cluster.rejected(enroll("n1", 2, Entitlement::Operator)), code::NODE_ID_TAKEN);
    cluster.now += 2 * 60_000;
    cluster.done(enroll("n1", 2, Entitlement::Operator));
    assert_eq!(stored(&cluster, "n1").unwrap().subject, key(2));
}

#[test]
fn a_renewal_keeps_the_identity_and_counts_generations() {
    let mut cluster = Cluster::with_acme();
    let until = |expires_at| SignedCertificate { expires_at, ..signed("n1", 1) };
    let first = until(cluster.now + 10);
    let mut current =
        certificate(&cluster.done(issue("acme", "alpha", first, Entitlement::Operator)));
    for generation in 2..=4 {
        cluster.now += 9;
        let renewed = until(cluster.now + 10);
        let command = renew("acme", "alpha", renewed, current.serial);
        let before = current.serial;
        current = certificate(&cluster.done(command.clone()));
        assert_eq!((current.generation, counted(&cluster)), (generation, 1));
        assert!(current.serial > before);
        assert_eq!(cluster.rejected(command), code::PRECONDITION_FAILED);
    }
    let more = SignedCertificate { permissions: permission::ALL, ..until(cluster.now + 99) };
    let command = renew("acme", "alpha", more, current.serial);
    assert_eq!(cluster.rejected(command), code::INVALID_CERTIFICATE);
    let soon = |until| {
        let org = org("acme");
        let app = app("alpha");
        query::certificates_expiring(&cluster.rows, &org, &app, cluster.now, until, 9).unwrap()
    };
    assert_eq!(soon(current.expires_at), vec![current.clone()]);
    assert!(soon(current.expires_at - 1).is_empty());
    let count = |until| query::count_expiring(&cluster.rows, cluster.now, until).unwrap();
    assert_eq!((count(current.expires_at), count(current.expires_at - 1)), (1, 0));
}

#[test]
fn certificate_is_renewed_once_after_two_thirds_of_its_lifetime() {
    let mut cluster = Cluster::with_acme();
    let lasting = |from: u64| SignedCertificate {
        issued_at: from,
        expires_at: from + 300,
        ..signed("n1", 1)
    };
    let first = lasting(cluster.now);
    let first = certificate(&cluster.done(issue("acme", "alpha", first, Entitlement::Operator)));
    let renewal = |cluster: &Cluster| renew("acme", "alpha", lasting(cluster.now), first.serial);
    cluster.now += 199;
    let too_early = renewal(&cluster);
    assert_eq!(certificate(&cluster.done(too_early)), first);
    cluster.now += 1;
    let in_time = renewal(&cluster);
    let second = certificate(&cluster.done(in_time.clone()));
    assert_eq!((second.generation, second.expires_at), (2, cluster.now + 300));
    // The renewal's response was lost, or the holder retries in a loop.
    assert_eq!(certificate(&cluster.done(in_time)), second);
    assert_eq!(stored(&cluster, "n1"), Some(second));
}

#[test]
fn every_decision_on_a_certificate_has_its_audit_entry() {
    let mut cluster = Cluster::with_acme();
    let issued = cluster.done(enroll("n1", 1, Entitlement::Operator));
    cluster.rejected(enroll("n1", 2, Entitlement::Operator));
    cluster.done(revoke("acme", "alpha", "n1", true));
    let entries = query::audit_entries(&cluster.rows, Some(&org("acme")), None, 3).unwrap();
    let seen: Vec<_> =
        entries.iter().rev().map(|entry| (entry.action, entry.result.as_str())).collect();
    let expected = [
        (AuditAction::IssueCertificate, "done"),
        (AuditAction::IssueCertificate, code::NODE_ID_TAKEN),
        (AuditAction::EjectNode, "done"),
    ];
    assert_eq!(seen, expected);
    assert!(entries.iter().all(|entry| entry.target == "certificate/acme/alpha/n1"));
    assert!(entries.iter().any(|entry| entry.index == issued.index));
}
