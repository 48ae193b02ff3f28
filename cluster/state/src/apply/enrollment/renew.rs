//! Renewing a certificate: the same key, node ID, tier and permissions with a new validity period.
//!
//! Each certificate is renewed at most once, regardless of how often its holder requests it.

use super::{FormationScope, check_signed, deadlines, issue::stored, open_formation};
use crate::apply::work::{ApplyContext, Decided, check_revision, found, refuse, shown};
use crate::command::RenewCertificate;
use crate::outcome::{Outcome, RefusalKind, code};
use crate::query;

/// Renews a certificate.
pub(in crate::apply) fn renew(
    work: &mut ApplyContext<'_>,
    principal: &str,
    command: RenewCertificate,
) -> Decided {
    let RenewCertificate { org_id, app_id, certificate: signed, current_serial } = command;
    let place = FormationScope { org: &org_id, app: &app_id };
    open_formation(work, place)?;
    check_signed(work, &signed)?;
    let counters = deadlines::settle(work, place)?;
    let current = query::certificate(&work.rows, &org_id, &app_id, &signed.node_id)?
        .filter(|current| current.subject == signed.subject);
    let current = found(current, || {
        format!(
            "certificate of '{}' for the key {}",
            shown(signed.node_id.as_str()),
            signed.subject
        )
    })?;
    if current.revoked_at.is_some() {
        let detail = format!("the certificate of '{}' is revoked", current.node_id);
        return refuse(RefusalKind::Conflict, code::CERTIFICATE_REVOKED, detail);
    }
    if current.is_expired_at(work.entry.now) {
        let detail = format!("the certificate of '{}' has expired; enrol again", current.node_id);
        return refuse(RefusalKind::Conflict, code::CERTIFICATE_EXPIRED, detail);
    }
    if !current.is_due_at(work.entry.now) {
        // The request is too early, or the response to the device's last renewal was lost.
        return Ok(Outcome::Certificate(Box::new(current)));
    }
    check_revision(Some(current_serial), current.serial)?;
    if (current.tier, current.permissions) != (signed.tier, signed.permissions) {
        let detail = "a renewal keeps tier and permissions";
        return refuse(RefusalKind::Invalid, code::INVALID_CERTIFICATE, detail);
    }
    let generation = current.generation.saturating_add(1);
    place.remove(work, &current)?;
    let renewed = stored(work, place, signed, generation, current.grounds, principal);
    place.write(work, &renewed)?;
    place.write_counters(work, &counters)?;
    Ok(Outcome::Certificate(Box::new(renewed)))
}
