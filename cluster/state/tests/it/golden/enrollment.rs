//! Samples of the stored types for enrollment.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::*;
use peat_gateway_state::{Command, Outcome};

use super::Samples;
use crate::support::enroll::{self, by_token, key, node, signed, token_id};
use crate::support::make::{app, hash, org};

/// A sample of every enrollment command.
pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let token = CreateToken {
        node_id: None,
        max_uses: Some(3),
        expires_at: Some(1_800_000_000_000),
        certificate_validity_ms: Some(60_000),
        ..enroll::new_token("acme", "alpha", "T1")
    };
    let certificate = SignedCertificate { expires_at: 1_800_000_000_000, ..signed("n1", 1) };
    vec![
        (
            "IssueCertificate",
            enroll::issue("acme", "alpha", certificate.clone(), Entitlement::Operator),
        ),
        ("RenewCertificate", enroll::renew("acme", "alpha", certificate, 300)),
        ("RevokeCertificate", enroll::revoke("acme", "alpha", "n1", true)),
        ("RevokeCertificate-subject", enroll::eject("acme", "alpha", "n1", 2)),
        ("CreateToken", Command::CreateToken(token)),
        ("RevokeToken", enroll::revoke_token("acme", "T1")),
        ("DeleteToken", enroll::delete_token("acme", "T1")),
        ("ChangeRule", enroll::change_rule("R1", RuleChange::Create(enroll::rule_terms()))),
        ("RequestEnrollment", enroll::request("acme", "alpha", "n1", 1)),
        ("DenyEnrollment", enroll::deny("acme", "alpha", 1)),
    ]
}

pub(super) fn certificate() -> Certificate {
    Certificate {
        org_id: org("acme"),
        app_id: app("alpha"),
        node_id: node("n1"),
        subject: key(1),
        serial: 300,
        generation: 2,
        tier: Tier::Edge,
        permissions: permission::ALL,
        issued_at: 5,
        expires_at: 6,
        issuer: key(0xff),
        grounds: AdmissionBasis::Token(token_id("T1")),
        issued_by: "admin".into(),
        encoded: vec![1, 2, 3],
        revoked_at: Some(7),
    }
}

fn token() -> EnrollmentToken {
    EnrollmentToken {
        node_id: None,
        token_id: token_id("T1"),
        org_id: org("acme"),
        app_id: app("alpha"),
        secret_hash: hash("T1"),
        label: "for the drones".into(),
        max_uses: Some(3),
        uses: 2,
        expires_at: Some(9),
        tier: Tier::Tactical,
        permissions: permission::RELAY,
        certificate_validity_ms: Some(60_000),
        created_at: 5,
        created_by: "admin".into(),
        revoked: true,
    }
}

fn request() -> EnrollmentRequest {
    EnrollmentRequest {
        subject: key(1),
        node_id: node("n1"),
        tier: Tier::Tactical,
        source: "192.0.2.1".into(),
        requested_at: 5,
        forgotten_at: 9,
        denied: Some("nobody knows it".into()),
        revision: 300,
    }
}

pub(super) fn add(samples: &mut Samples) {
    samples.add("full", &signed("n1", 1));
    samples.add_variants(&[
        Entitlement::Open,
        by_token("T1"),
        Entitlement::Request,
        Entitlement::Operator,
        Entitlement::Delegate,
        Entitlement::Adopted,
        Entitlement::Unsigned(Box::new(Entitlement::Open)),
    ]);
    samples.add("full", &certificate());
    samples.add("full", &token());
    samples.add("full", &request());
    samples.add_variants(&[Tier::Enterprise, Tier::Regional, Tier::Tactical, Tier::Edge]);
    samples.add_variants(&[
        AdmissionBasis::Open,
        AdmissionBasis::Token(token_id("T1")),
        AdmissionBasis::Request,
        AdmissionBasis::Operator,
        AdmissionBasis::Delegate(key(2)),
        AdmissionBasis::Adopted,
    ]);
    samples.add(
        "full",
        &Revocation {
            subject: key(1),
            node_id: node("n1"),
            serial: 300,
            revoked_at: 7,
            revoked_by: "admin".into(),
            reason: "it was stolen".into(),
            ejected_with: Some(node("n2")),
        },
    );
    let counters = EnrollmentCounters {
        listed: 0,
        certificates: 1,
        tokens: 2,
        requests: 3,
        expired_until: 300,
        certificates_forgotten_until: 5,
        requests_forgotten_until: 6,
        denied: 0,
    };
    samples.add("full", &counters);
    samples.add("listed", &EnrollmentCounters { listed: 8, ..counters });
    samples.add("bound", &EnrollmentToken { node_id: Some(node("n1")), ..token() });
    samples.add(
        "bound",
        &CreateToken { node_id: Some(node("n1")), ..enroll::new_token("acme", "alpha", "T1") },
    );
    samples.add("denied", &EnrollmentCounters { denied: 7, ..counters });
    let minute = EnrollmentMinute { minute: 28_000_000, enrollments: 3, openly: 0 };
    samples.add("full", &minute);
    samples.add("openly", &EnrollmentMinute { openly: 2, ..minute });
    samples.add("full", &EnrollmentWindow { minutes: vec![minute] });
    samples.add(
        "full",
        &EnrollmentSettings {
            certificate_validity_ms: 60_000,
            shares_secret: false,
            ..EnrollmentSettings::default()
        },
    );
    samples.add_variants(&[MeshAccess::Automatic, MeshAccess::Certified, MeshAccess::Secret]);
    samples.add(
        "with access",
        &EnrollmentSettings {
            mesh_access: Some(MeshAccess::Secret),
            ..EnrollmentSettings::default()
        },
    );
    samples.add(
        "migrating",
        &EnrollmentSettings {
            adopts_certificates: Some(true),
            unsigned_until: Some(300),
            ..EnrollmentSettings::default()
        },
    );
    add_rules(samples);
    use AuditAction as Action;
    samples.add_variants(&[
        Action::IssueCertificate,
        Action::RenewCertificate,
        Action::RevokeCertificate,
        Action::EjectNode,
    ]);
    samples.add_variants(&[Action::CreateToken, Action::RevokeToken, Action::DeleteToken]);
    samples.add_variants(&[
        Action::RequestEnrollment,
        Action::DenyEnrollment,
        Action::ReopenEnrollment,
    ]);
    samples.add_variants(&[
        Outcome::Certificate(Box::new(certificate())),
        Outcome::Token(Box::new(token())),
        Outcome::EnrollmentRequest(Box::new(request())),
        Outcome::Revoked { certificate: Some(Box::new(certificate())), others: 2 },
    ]);
    samples.add("Revoked-former", &Outcome::Revoked { certificate: None, others: 2 });
}

fn add_rules(samples: &mut Samples) {
    let terms = enroll::rule_terms();
    let attestation = enroll::attestation("proof");
    let stamp = Stamp { revision: 300, changed_by: "admin".into(), changed_at: 1_700_000_000_000 };
    let id = ScopedId { org: Some(org("acme")), id: "R1".into() };
    let rule = AdmissionRule { id, terms: terms.clone(), stamp };
    samples.add("full", &rule);
    samples.add("full", &terms);
    samples.add("full", &terms.allows.expect("the sample is an allow rule"));
    samples.add("full", &*attestation);
    samples.add_variants(&[
        RuleChange::Create(terms.clone()),
        RuleChange::Replace(terms),
        RuleChange::Delete,
    ]);
    samples.add_variants(&[AdmissionBasis::Provider(attestation.clone())]);
    samples.add_variants(&[Entitlement::Provider {
        attestation,
        proof_ends_at: 1_800_000_000_000,
        rules_revision: 300,
    }]);
    samples.add_variants(&[
        AuditAction::CreateRule,
        AuditAction::ReplaceRule,
        AuditAction::DeleteRule,
    ]);
    samples.add_variants(&[Outcome::Rule(Box::new(rule))]);
}
