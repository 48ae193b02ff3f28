//! The fields that the single-node gateway's audit entries have, derived from an entry's hashed content.
//!
//! Verifying an export compares these fields with a new derivation, so existing entries must keep their values.

use peat_gateway_state::audit_text::{QualifiedName, TokenPrincipal};
use peat_gateway_state::record::{AuditAction, AuditEntry};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::TierName;

/// The outcome of an enrollment, in the single-node gateway's form.
// The variants have structs of their own, because openapi-python-client drops those whose fields are inline.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub enum AuditDecision {
    /// The device got a certificate.
    Approved(AuditDecisionApproved),
    /// The device got no certificate.
    Denied(AuditDecisionDenied),
}

/// The device got a certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditDecisionApproved {
    /// The tier that the certificate grants.
    pub tier: TierName,
    /// The permissions, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8 (administer).
    pub permissions: u32,
}

/// The device got no certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditDecisionDenied {
    /// The error code, or the reason that the single-node gateway recorded.
    pub reason: String,
}

/// Returns the formation that an entry's target belongs to.
///
/// Unlike `AuditTarget::formation`, this treats a note as part of the path, because existing exports have that result.
pub(super) fn app_id(entry: &AuditEntry) -> Option<String> {
    match entry.target.split('/').collect::<Vec<_>>()[..] {
        ["formation", _, app]
        | ["certificate" | "token" | "document" | "plaintext", _, app, _, ..] => {
            Some(app.to_owned())
        }
        _ => None,
    }
}

/// Returns the `idp_id` and `subject` of an enrollment.
pub(super) fn identity(entry: &AuditEntry) -> Option<(String, String)> {
    if entry.action == AuditAction::ImportedEnrollment {
        return Some((entry.detail("idp_id")?.to_owned(), entry.detail("subject")?.to_owned()));
    }
    if entry.action != AuditAction::IssueCertificate {
        return None;
    }
    let principal = entry.actor.principal.as_str();
    let person = QualifiedName::parse(principal).and_then(|person| {
        let (_org, idp_id) = person.provider.split_once(':')?;
        Some((person.name, idp_id))
    });
    Some(match (entry.detail("grounds"), person, TokenPrincipal::parse(principal)) {
        (Some("provider") | None, Some((name, idp_id)), _) => (idp_id.to_owned(), name.to_owned()),
        (_, _, Some(token)) => ("token".to_owned(), format!("token:{}", token.id)),
        _ => ("none".to_owned(), principal.to_owned()),
    })
}

/// Returns the outcome of an enrollment; `None` if the device only got its existing certificate again.
pub(super) fn decision(entry: &AuditEntry) -> Option<AuditDecision> {
    let is_imported = entry.action == AuditAction::ImportedEnrollment;
    if !is_imported && entry.action != AuditAction::IssueCertificate {
        return None;
    }
    if entry.result != "done" {
        let reason = entry.detail("denied").unwrap_or(&entry.result);
        return Some(AuditDecision::Denied(AuditDecisionDenied { reason: reason.to_owned() }));
    }
    let tier = match entry.detail("tier")?.to_ascii_lowercase().as_str() {
        "authority" => TierName::Authority,
        "infrastructure" => TierName::Infrastructure,
        "endpoint" => TierName::Endpoint,
        "edge" => TierName::Edge,
        _ => return None,
    };
    let listed = entry.detail("permissions").unwrap_or_default();
    let permissions = listed.parse().unwrap_or_else(|_| {
        let bits = [("relay", 1), ("emergency", 2), ("enroll", 4), ("admin", 8)];
        bits.into_iter().filter(|(name, _)| listed.contains(name)).map(|(_, bit)| bit).sum()
    });
    Some(AuditDecision::Approved(AuditDecisionApproved { tier, permissions }))
}
