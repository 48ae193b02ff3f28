//! Renewing a certificate: the same key, node ID, tier and permissions with a new validity period.
//!
//! Each certificate is renewed at most once, regardless of how often its holder requests it.

use super::{
    FormationScope, active_formation, check_authority, check_signed, deadlines, issue::stored,
    request_rows,
};
use crate::apply::work::{ApplyContext, Decided, check_revision, echo, found, reject};
use crate::command::RenewCertificate;
use crate::outcome::Outcome;
use crate::query;
use crate::rejection::Message;

/// Renews a certificate.
pub(in crate::apply) fn renew(
    work: &mut ApplyContext<'_>,
    principal: &str,
    command: RenewCertificate,
) -> Decided {
    let RenewCertificate { org_id, app_id, certificate: signed, current_serial } = command;
    let scope = FormationScope { org: &org_id, app: &app_id };
    active_formation(work, scope)?;
    check_signed(work, &signed)?;
    check_authority(work, scope, &signed)?;
    let mut counters = deadlines::settle(work, scope)?;
    let current = query::certificate(&work.rows, &org_id, &app_id, &signed.node_id)?
        .filter(|current| current.subject == signed.subject);
    let current = found(current, || Message::CertificateForKeyNotFound {
        node: echo(signed.node_id.as_str()),
        key: signed.subject,
    })?;
    if current.revoked_at.is_some() {
        return reject(Message::CertificateRevoked { node: current.node_id });
    }
    let now = work.entry.now;
    if !query::is_renewable(&work.rows, &current, now)? {
        return reject(Message::CertificateExpired { node: current.node_id });
    }
    if !current.is_due_at(now) && !query::rotation(&work.rows, &org_id, &app_id)?.outdates(&current)
    {
        // The request is too early, or the response to the device's last renewal was lost.
        return Ok(Outcome::Certificate(Box::new(current)));
    }
    check_revision(Some(current_serial), current.serial)?;
    if (current.tier, current.permissions) != (signed.tier, signed.permissions) {
        return reject(Message::RenewalChangesTerms);
    }
    if current.is_expired_at(now) {
        let max = work.parent_organization(&org_id)?.quotas.max_peers_per_formation;
        if counters.certificates >= max {
            return reject(Message::CertificateQuota { org: org_id, app: app_id, max });
        }
        counters.certificates += 1;
        // The grace may have been set after the device had returned.
        match query::enrollment_request(&work.rows, &org_id, &app_id, &current.subject)? {
            Some(request) if request.denied.is_some() => {
                return reject(Message::CertificateExpired { node: current.node_id });
            }
            Some(request) => request_rows::remove(work, scope, &request, &mut counters)?,
            None => {}
        }
    }
    let generation = current.generation.saturating_add(1);
    scope.remove(work, &current)?;
    let renewed = stored(work, scope, signed, generation, current.grounds, principal);
    scope.write(work, &renewed)?;
    scope.write_counters(work, &counters)?;
    Ok(Outcome::Certificate(Box::new(renewed)))
}
