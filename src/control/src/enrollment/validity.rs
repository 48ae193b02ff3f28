//! How long a renewed certificate is valid.
//!
//! A device renews without anybody's consent, so a renewal must not turn the hour that a token, an
//! operator or a rule gave into the formation's month.

use peat_gateway_state::query;
use peat_gateway_state::record::{Certificate, Formation, Grounds};

use super::authority::BACKDATED_MS;
use crate::meant::VALIDITY_MS;
use crate::{Error, Snapshot};

/// Returns the validity of the successor of `current`, in ms; 0 is for ever.
pub(super) fn of_renewal(
    snapshot: &Snapshot,
    formation: &Formation,
    current: &Certificate,
) -> Result<u64, Error> {
    let usual_ms = formation.enrollment_settings().certificate_validity_ms;
    // A delegate's certificate may not be backdated, and must not come out as 0.
    let span_ms = current.expires_at.saturating_sub(current.issued_at);
    let own_ms = span_ms.saturating_sub(BACKDATED_MS).max(*VALIDITY_MS.start());
    let shorter_ms = if usual_ms == 0 { own_ms } else { own_ms.min(usual_ms) };
    Ok(match &current.grounds {
        Grounds::Open => usual_ms,
        Grounds::Provider(_) => own_ms,
        Grounds::Token(id) => match query::token(snapshot.reader(), &formation.org_id, id)? {
            Some(token) if token.certificate_validity_ms.is_none() => usual_ms,
            _ => shorter_ms,
        },
        // The record doesn't say whether the validity was chosen or the formation's default.
        Grounds::Request | Grounds::Operator | Grounds::Delegate(_) => shorter_ms,
    })
}
