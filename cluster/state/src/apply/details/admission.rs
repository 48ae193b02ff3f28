//! The details of a certificate's audit entry, including the person responsible for the admission.

use super::fields::{permissions, tier};
use crate::query;
use crate::record::{AdmissionBasis, AuditDetail, Certificate};
use crate::space::{ReadError, Reader};

/// Returns what a certificate grants.
pub(super) fn terms(certificate: &Certificate) -> [AuditDetail; 3] {
    [
        AuditDetail::new("tier", tier(certificate.tier)),
        AuditDetail::new("permissions", permissions(certificate.permissions)),
        AuditDetail::new("expires_at", certificate.expires_at),
    ]
}

/// Returns why a device was admitted, and by whom. The entry preserves this after the token or the delegate
/// is deleted.
pub(super) fn grounds(
    reader: &dyn Reader,
    certificate: &Certificate,
) -> Result<Vec<AuditDetail>, ReadError> {
    let mut details = vec![AuditDetail::new("grounds", certificate.grounds.word())];
    match &certificate.grounds {
        AdmissionBasis::Token(token) => details.push(AuditDetail::new("token_id", token)),
        AdmissionBasis::Delegate(key) => details.push(AuditDetail::new("delegate", key)),
        AdmissionBasis::Provider(attestation) => details.extend([
            AuditDetail::new("proof_hash", attestation.proof_hash),
            AuditDetail::new("rule_id", &attestation.rule_id),
        ]),
        _ => {}
    }
    let person = query::admitted_by(reader, certificate, &certificate.issued_by)?;
    details.extend(person.map(|person| AuditDetail::new("admitted_by", person)));
    Ok(details)
}
