//! Short constructors for enrollment commands.

use peat_gateway_state::Command;
use peat_gateway_state::command::*;
use peat_gateway_state::ids::{MeshNodeId, PublicKey, TokenId};
use peat_gateway_state::record::*;

use super::make::{app, hash, org};

pub(crate) fn key(number: u8) -> PublicKey {
    PublicKey([number; 32])
}

pub(crate) fn node(id: &str) -> MeshNodeId {
    MeshNodeId::from_trusted(id)
}

pub(crate) fn token_id(id: &str) -> TokenId {
    TokenId::from_trusted(id)
}

/// A certificate that never expires, signed by the authority, whose key is 0xff.
pub(crate) fn signed(node_id: &str, subject: u8) -> SignedCertificate {
    SignedCertificate {
        node_id: node(node_id),
        subject: key(subject),
        tier: Tier::Tactical,
        permissions: permission::RELAY,
        issued_at: 1,
        expires_at: 0,
        issuer: key(0xff),
        encoded: vec![subject; 4],
    }
}

pub(crate) fn issue(
    org_id: &str,
    app_id: &str,
    certificate: SignedCertificate,
    entitlement: Entitlement,
) -> Command {
    Command::IssueCertificate(IssueCertificate {
        org_id: org(org_id),
        app_id: app(app_id),
        certificate,
        entitlement,
    })
}

/// The entitlement by a token whose secret is its ID.
pub(crate) fn by_token(id: &str) -> Entitlement {
    Entitlement::Token { token_id: token_id(id), secret_hash: hash(id) }
}

pub(crate) fn renew(
    org_id: &str,
    app_id: &str,
    certificate: SignedCertificate,
    current_serial: u64,
) -> Command {
    Command::RenewCertificate(RenewCertificate {
        org_id: org(org_id),
        app_id: app(app_id),
        certificate,
        current_serial,
    })
}

pub(crate) fn revoke(org_id: &str, app_id: &str, node_id: &str, eject: bool) -> Command {
    Command::RevokeCertificate(RevokeCertificate {
        org_id: org(org_id),
        app_id: app(app_id),
        node_id: node(node_id),
        reason: "it was stolen".into(),
        eject,
        subject: None,
        revokes_token: None,
    })
}

/// Ejects a current or former key of the node ID.
pub(crate) fn eject(org_id: &str, app_id: &str, node_id: &str, subject: u8) -> Command {
    match revoke(org_id, app_id, node_id, true) {
        Command::RevokeCertificate(revoke) => {
            Command::RevokeCertificate(RevokeCertificate { subject: Some(key(subject)), ..revoke })
        }
        other => other,
    }
}

/// A token whose secret is its ID, for any number of uses.
pub(crate) fn new_token(org_id: &str, app_id: &str, id: &str) -> CreateToken {
    CreateToken {
        node_id: None,
        org_id: org(org_id),
        app_id: app(app_id),
        token_id: token_id(id),
        secret_hash: hash(id),
        label: "for the drones".into(),
        max_uses: None,
        expires_at: None,
        tier: Tier::Tactical,
        permissions: permission::RELAY,
        certificate_validity_ms: None,
    }
}

pub(crate) fn create_token(org_id: &str, app_id: &str, id: &str, max_uses: Option<u32>) -> Command {
    Command::CreateToken(CreateToken { max_uses, ..new_token(org_id, app_id, id) })
}

pub(crate) fn revoke_token(org_id: &str, id: &str) -> Command {
    Command::RevokeToken(RevokeToken { org_id: org(org_id), token_id: token_id(id) })
}

pub(crate) fn delete_token(org_id: &str, id: &str) -> Command {
    Command::DeleteToken(DeleteToken { org_id: org(org_id), token_id: token_id(id) })
}

pub(crate) fn request(org_id: &str, app_id: &str, node_id: &str, subject: u8) -> Command {
    Command::RequestEnrollment(RequestEnrollment {
        org_id: org(org_id),
        app_id: app(app_id),
        subject: key(subject),
        node_id: node(node_id),
        tier: Tier::Tactical,
    })
}

pub(crate) fn deny(org_id: &str, app_id: &str, subject: u8) -> Command {
    Command::DenyEnrollment(DenyEnrollment {
        org_id: org(org_id),
        app_id: app(app_id),
        subject: key(subject),
        reason: "nobody knows it".into(),
    })
}

pub(crate) fn set_policy(org_id: &str, app_id: &str, policy: EnrollmentPolicy) -> Command {
    Command::UpdateFormation(UpdateFormation {
        org_id: org(org_id),
        app_id: app(app_id),
        expected_revision: None,
        enrollment_policy: Some(policy),
        status: None,
        static_peers: None,
        enrollment: None,
    })
}

pub(crate) fn reopen(org_id: &str, app_id: &str, subject: u8) -> Command {
    Command::ReopenEnrollment(ReopenEnrollment {
        org_id: org(org_id),
        app_id: app(app_id),
        subject: key(subject),
    })
}

/// A rule definition that grants credentials from `sso` the tier and permissions of [`signed`] in `alpha`.
pub(crate) fn rule_terms() -> RuleTerms {
    RuleTerms {
        label: "pilots".into(),
        app_id: Some(app("alpha")),
        idp_id: Some("sso".into()),
        priority: 100,
        condition: r#"{"claim":"groups","equals":"pilots"}"#.into(),
        allows: Some(RuleGrant {
            tier: Tier::Tactical,
            permissions: permission::RELAY,
            certificate_validity_ms: Some(60_000),
        }),
    }
}

pub(crate) fn change_rule(id: &str, change: RuleChange) -> Command {
    Command::ChangeRule(ChangeRule {
        org_id: org("acme"),
        rule_id: id.into(),
        change,
        expected_revision: None,
    })
}

/// Attests that the rule `R1` admitted a credential from the provider `sso`.
pub(crate) fn attestation(proof: &str) -> Box<Attestation> {
    Box::new(Attestation {
        idp_id: "sso".into(),
        name: "ann@example.com".into(),
        method: "oidc".into(),
        proof_hash: hash(proof),
        rule_id: "R1".into(),
    })
}
