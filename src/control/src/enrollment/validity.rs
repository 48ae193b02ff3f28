//! Determines when a certificate may be renewed, and the lifetime of its successor.
//!
//! Devices renew without approval, so a renewal must not extend a short lifetime set by a token, operator or
//! rule (for example, an hour) to the formation's default (for example, a month).

use peat_gateway_state::record::{AdmissionBasis, Certificate, Formation};
use peat_gateway_state::{Reader, query};

use super::authority::BACKDATED_MS;
use crate::requests::unit_checks::VALIDITY_MS;
use crate::{Error, Snapshot};

/// Returns the lifetime of the successor of `current`, in ms. With 0, it never expires.
pub(super) fn of_renewal(
    snapshot: &Snapshot,
    formation: &Formation,
    current: &Certificate,
) -> Result<u64, Error> {
    let default_ms = formation.enrollment_settings().certificate_validity_ms;
    // Only a rotation makes such a certificate due.
    if current.expires_at == 0 {
        return Ok(0);
    }
    // A delegate's certificate might not be backdated, and the result must not be 0.
    let span_ms = current.expires_at.saturating_sub(current.issued_at);
    let own_ms = span_ms.saturating_sub(BACKDATED_MS).max(*VALIDITY_MS.start());
    let shorter_ms = if default_ms == 0 { own_ms } else { own_ms.min(default_ms) };
    Ok(match &current.grounds {
        AdmissionBasis::Open => default_ms,
        AdmissionBasis::Provider(_) => own_ms,
        AdmissionBasis::Token(id) => {
            match query::token(snapshot.reader(), &formation.org_id, id)? {
                Some(token) if token.certificate_validity_ms.is_none() => default_ms,
                _ => shorter_ms,
            }
        }
        // The record doesn't show whether the lifetime was set explicitly or was the formation's default.
        AdmissionBasis::Request
        | AdmissionBasis::Operator
        | AdmissionBasis::Delegate(_)
        | AdmissionBasis::Adopted => shorter_ms,
    })
}

/// Whether a certificate may be renewed at a time (Unix ms).
pub(super) fn is_due(
    reader: &dyn Reader,
    certificate: &Certificate,
    now: u64,
) -> Result<bool, Error> {
    let rotation = query::rotation(reader, &certificate.org_id, &certificate.app_id)?;
    Ok(certificate.is_due_at(now) || rotation.outdates(certificate))
}
