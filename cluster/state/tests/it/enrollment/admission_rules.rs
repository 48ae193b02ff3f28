//! Admission rules, and certificates issued for identity provider credentials.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::IDENTITY_FROM;
use peat_gateway_state::{Command, Space, query};

use super::{HOUR_MS, certificate, enroll, set_quotas};
use crate::support::Cluster;
use crate::support::enroll::{attestation, change_rule, issue, rule_terms, set_policy, signed};
use crate::support::make::{self, app, org};

fn put_provider(replaces_revision: Option<u64>, enabled: bool) -> Command {
    let name = ScopedId { org: Some(org("acme")), id: "sso".into() };
    ChangeAccess::PutProvider(PutProvider {
        name,
        replaces_revision,
        enabled,
        settings: "{}".into(),
        secret: None,
        ends_sessions: false,
    })
    .into()
}

/// Returns a cluster with the provider `sso` and the rule `R1`, and the provider's revision.
fn prepared() -> (Cluster, u64) {
    let mut cluster = Cluster::with_acme();
    let revision = cluster.done(put_provider(None, true)).index;
    cluster.done(create("R1", rule_terms()));
    (cluster, revision)
}

fn create(id: &str, terms: RuleTerms) -> Command {
    change_rule(id, RuleChange::Create(terms))
}

fn judged(cluster: &Cluster, proof: &str) -> Entitlement {
    let rules_revision = query::rules_revision(&cluster.rows, &org("acme")).expect("rows are read");
    Entitlement::Provider {
        attestation: attestation(proof),
        proof_ends_at: cluster.now + HOUR_MS,
        rules_revision,
    }
}

#[test]
fn one_credential_certifies_one_key_and_a_rejection_does_not_consume_it() {
    let (mut cluster, _) = prepared();
    let proof = judged(&cluster, "first");
    let short = SignedCertificate { expires_at: cluster.now + 1000, ..signed("n1", 1) };
    let first = certificate(&cluster.done(issue("acme", "alpha", short, proof.clone())));
    assert_eq!(first.grounds, AdmissionBasis::Provider(attestation("first")));
    assert_eq!(certificate(&cluster.done(enroll("n1", 1, proof.clone()))), first);
    assert_eq!(cluster.rejected(enroll("n2", 2, proof.clone())), code::PROOF_USED);
    cluster.now += 1000;
    assert_eq!(certificate(&cluster.done(enroll("n1", 1, proof.clone()))).generation, 2);

    cluster.now += 2 * HOUR_MS;
    let second = enroll("n2", 2, judged(&cluster, "second"));
    set_quotas(&mut cluster, 1, 100);
    assert_eq!(cluster.rejected(second.clone()), code::QUOTA_EXCEEDED);
    set_quotas(&mut cluster, 9, 100);
    cluster.done(second);
    assert_eq!(cluster.rows.of(Space::UsedProof).len(), 1, "the expired credential is purged");
    assert_eq!(cluster.rejected(enroll("n3", 3, proof)), code::PROOF_USED);
}

#[test]
fn rule_evaluation_is_valid_only_while_provider_rules_and_policy_are_unchanged() {
    let (mut cluster, provider_revision) = prepared();
    let proof = judged(&cluster, "proof");
    for (meanwhile, code) in [
        (create("R2", RuleTerms { allows: None, ..rule_terms() }), code::RULES_CHANGED),
        (change_rule("R1", RuleChange::Delete), code::RULES_CHANGED),
        (put_provider(Some(provider_revision), false), code::RULES_CHANGED),
        (set_policy("acme", "alpha", EnrollmentPolicy::Strict), code::POLICY_FORBIDS),
    ] {
        let mut cluster = cluster.clone();
        cluster.done(meanwhile);
        assert_eq!(cluster.rejected(enroll("n1", 1, proof.clone())), code);
    }
    let higher = SignedCertificate { tier: Tier::Enterprise, ..signed("n1", 1) };
    assert_eq!(
        cluster.rejected(issue("acme", "alpha", higher, proof.clone())),
        code::RULES_CHANGED
    );
    let mut older = Cluster::with_acme_at(IDENTITY_FROM - 1);
    assert_eq!(older.rejected(enroll("n1", 1, proof)), code::VERSION_NOT_ENABLED);
}

#[test]
fn rules_are_ordered_bounded_and_deleted_with_their_owner() {
    let (mut cluster, _) = prepared();
    let order = |cluster: &Cluster| {
        let rules = query::rules(&cluster.rows, &org("acme")).unwrap();
        rules.into_iter().map(|rule| rule.id.id).collect::<Vec<_>>()
    };
    let everywhere = RuleTerms { app_id: None, ..rule_terms() };
    cluster.done(create("R2", RuleTerms { allows: None, ..rule_terms() }));
    cluster.done(create("R3", RuleTerms { priority: 1, ..everywhere.clone() }));
    assert_eq!(order(&cluster), ["R3", "R2", "R1"]);
    for (terms, code) in [
        (
            RuleTerms { label: "x".repeat(RULE_LABEL_BYTES_MAX + 1), ..rule_terms() },
            code::INVALID_RULE,
        ),
        (
            RuleTerms { condition: "x".repeat(RULE_CONDITION_BYTES_MAX + 1), ..rule_terms() },
            code::INVALID_RULE,
        ),
        (RuleTerms { app_id: Some(app("ghost")), ..rule_terms() }, code::FORMATION_NOT_FOUND),
        (RuleTerms { idp_id: Some("ghost".into()), ..rule_terms() }, code::NOT_FOUND),
    ] {
        assert_eq!(cluster.rejected(change_rule("R1", RuleChange::Replace(terms))), code);
    }
    let deleted = cluster.done(make::delete_formation("acme", "alpha"));
    assert_eq!(order(&cluster), ["R3"]);
    assert_eq!(query::rules_revision(&cluster.rows, &org("acme")).unwrap(), deleted.index);
    for number in 1..RULES_MAX {
        cluster.done(create(&number.to_string(), everywhere.clone()));
    }
    assert_eq!(cluster.rejected(create("more", everywhere)), code::QUOTA_EXCEEDED);
    cluster.done(make::delete_organization("acme"));
    assert!(order(&cluster).is_empty() && cluster.rows.of(Space::RulesRevision).is_empty());
}
