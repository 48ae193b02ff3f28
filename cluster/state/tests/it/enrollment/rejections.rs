//! Enrollment rejections, and the state needed to trigger them.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::*;
use peat_gateway_state::{Command, RejectionKind};

use crate::rejections::Case;
use crate::support::Cluster;
use crate::support::enroll::{
    by_token, create_token, deny, eject, issue, new_token, node, renew, request, revoke,
    revoke_token, signed, token_id,
};
use crate::support::make::{self, app, org};

use RejectionKind::{Conflict, Invalid, NotFound, PreconditionFailed, TooMany, Unavailable};

/// In `alpha`, whose policy is controlled: `n1` is valid, `n2` revoked, `n3` expired; `T1` is exhausted.
pub(crate) fn prepare(cluster: &mut Cluster) {
    let operator = Entitlement::Operator;
    cluster.done(issue("acme", "alpha", signed("n2", 2), operator.clone()));
    cluster.done(revoke("acme", "alpha", "n2", false));
    let short = SignedCertificate { expires_at: cluster.now + 1, ..signed("n3", 3) };
    cluster.done(issue("acme", "alpha", short, operator));
    cluster.now += 1;
    cluster.done(create_token("acme", "alpha", "T1", Some(1)));
    let lasting = SignedCertificate { expires_at: cluster.now + 1000, ..signed("n1", 1) };
    cluster.done(issue("acme", "alpha", lasting, by_token("T1")));
    let quotas = QuotaChanges { max_peers_per_formation: Some(1), ..QuotaChanges::default() };
    cluster.done(make::set_quotas("acme", quotas));
}

pub(crate) fn cases() -> Vec<Case> {
    let operator = |certificate| issue("acme", "alpha", certificate, Entitlement::Operator);
    let by = |entitlement| issue("acme", "alpha", signed("n9", 9), entitlement);
    let token = |change: &dyn Fn(&mut CreateToken)| {
        let mut new = new_token("acme", "alpha", "T9");
        change(&mut new);
        Command::CreateToken(new)
    };
    let long_reason = |command| match command {
        Command::RevokeCertificate(c) => {
            Command::RevokeCertificate(RevokeCertificate { reason: "x".repeat(1025), ..c })
        }
        other => other,
    };
    let wider = SignedCertificate { permissions: permission::ALL, ..signed("n1", 1) };
    let finish = ChangeTrust::new((org("acme"), app("alpha")), TrustChange::FinishRotation(1));
    vec![
        (code::ROTATION_CONFLICT, Conflict, Command::ChangeTrust(finish)),
        (code::QUOTA_EXCEEDED, TooMany, operator(signed("n9", 9))),
        (code::INVALID_NODE_ID, Invalid, operator(signed("", 9))),
        (code::INVALID_NODE_ID, Invalid, operator(signed("a\nb", 9))),
        (code::INVALID_NODE_ID, Invalid, operator(signed(&"n".repeat(256), 9))),
        (
            code::INVALID_CERTIFICATE,
            Invalid,
            operator(SignedCertificate { encoded: vec![], ..signed("n9", 9) }),
        ),
        (
            code::INVALID_CERTIFICATE,
            Invalid,
            operator(SignedCertificate { encoded: vec![0; 1025], ..signed("n9", 9) }),
        ),
        (
            code::INVALID_CERTIFICATE,
            Invalid,
            operator(SignedCertificate { permissions: 0x08, ..signed("n9", 9) }),
        ),
        (
            code::INVALID_CERTIFICATE,
            Invalid,
            operator(SignedCertificate { expires_at: 5, ..signed("n9", 9) }),
        ),
        (
            code::CLOCK_AHEAD,
            Unavailable,
            operator(SignedCertificate { issued_at: u64::MAX, ..signed("n9", 9) }),
        ),
        (code::NODE_ID_TAKEN, Conflict, operator(signed("n1", 9))),
        // An expired certificate reserves its node ID until it is purged.
        (code::NODE_ID_TAKEN, Conflict, operator(signed("n3", 9))),
        (code::KEY_TAKEN, Conflict, operator(signed("n9", 1))),
        (code::KEY_REVOKED, Conflict, operator(signed("n9", 2))),
        (code::POLICY_FORBIDS, Conflict, by(Entitlement::Open)),
        (code::POLICY_FORBIDS, Conflict, request("acme", "alpha", "n9", 9)),
        (code::TOKEN_REFUSED, Conflict, by(by_token("T1"))),
        (code::TOKEN_REFUSED, Conflict, by(by_token("ghost"))),
        (code::REQUEST_NOT_FOUND, NotFound, by(Entitlement::Request)),
        (code::REQUEST_NOT_FOUND, NotFound, deny("acme", "alpha", 9)),
        // The certificate's issuer is the mesh's authority, which is not a mesh node.
        (code::ISSUER_REFUSED, Conflict, by(Entitlement::Delegate)),
        (code::PRECONDITION_FAILED, PreconditionFailed, renew("acme", "alpha", signed("n1", 1), 1)),
        (code::NOT_FOUND, NotFound, renew("acme", "alpha", signed("n1", 9), 1)),
        (code::CERTIFICATE_REVOKED, Conflict, renew("acme", "alpha", signed("n2", 2), 1)),
        (code::CERTIFICATE_EXPIRED, Conflict, renew("acme", "alpha", signed("n3", 3), 1)),
        (
            code::INVALID_CERTIFICATE,
            Invalid,
            operator(SignedCertificate { expires_at: 1, ..wider }),
        ),
        (code::CERTIFICATE_REVOKED, Conflict, revoke("acme", "alpha", "n2", false)),
        (code::NOT_FOUND, NotFound, revoke("acme", "alpha", "ghost", true)),
        // The key belongs to another node ID, or is unknown.
        (code::NOT_FOUND, NotFound, eject("acme", "alpha", "n1", 2)),
        (code::NOT_FOUND, NotFound, eject("acme", "alpha", "n1", 9)),
        (code::INVALID_REASON, Invalid, long_reason(revoke("acme", "alpha", "n1", false))),
        (
            code::FORMATION_SUSPENDED,
            Conflict,
            issue("acme", "beta", signed("n9", 9), by_token("T1")),
        ),
        (code::FORMATION_NOT_FOUND, NotFound, revoke("acme", "ghost", "n1", false)),
        (code::ALREADY_EXISTS, Conflict, create_token("acme", "alpha", "T1", None)),
        (code::FORMATION_NOT_FOUND, NotFound, create_token("acme", "ghost", "T9", None)),
        (code::NOT_FOUND, NotFound, revoke_token("acme", "T9")),
        (
            code::NOT_FOUND,
            NotFound,
            Command::DeleteToken(DeleteToken { org_id: org("ghost"), token_id: token_id("T1") }),
        ),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.label = "  ".into())),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.label = "x".repeat(257))),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.max_uses = Some(0))),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.expires_at = Some(5))),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.permissions = 0x10)),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.certificate_validity_ms = Some(0))),
        (code::INVALID_TOKEN, Invalid, token(&|c| c.token_id = token_id("a b"))),
        (
            code::NOT_FOUND,
            NotFound,
            Command::RevokeCertificate(RevokeCertificate {
                org_id: org("acme"),
                app_id: app("alpha"),
                node_id: node("ghost"),
                reason: String::new(),
                eject: false,
                subject: None,
                revokes_token: None,
            }),
        ),
    ]
}
