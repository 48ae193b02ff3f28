//! Revokes certificates and, for an ejected mesh node, the certificates that the node signed.

use std::collections::BTreeSet;

use super::{FormationScope, check_node_id, check_reason, deadlines};
use crate::apply::work::{ApplyContext, Decided, echo, found, reject, truncated};
use crate::command::RevokeCertificate;
use crate::ids::{MeshNodeId, PublicKey};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{AdmissionBasis, Certificate, EnrollmentCounters, EnrollmentToken, Revocation};
use crate::rejection::Message;
use crate::space::{ReadError, Reader, Space};

/// Revokes a certificate. An ejection may follow a revocation, in which case it covers the certificates
/// that the key signed, even if the node ID has been reassigned to another key.
pub(in crate::apply) fn revoke(
    work: &mut ApplyContext<'_>,
    principal: &str,
    command: &RevokeCertificate,
) -> Decided {
    let RevokeCertificate { org_id, app_id, node_id, reason, eject, .. } = command;
    let scope = FormationScope { org: org_id, app: app_id };
    let formation = work.parent_formation(org_id, app_id)?;
    check_reason(reason)?;
    let mut counters = deadlines::settle(work, scope)?;
    let newest = query::certificate(&work.rows, org_id, app_id, node_id)?;
    if newest.is_none()
        && (formation.enrollment_settings().adopts()
            || query::relearning_since(&work.rows, work.entry.now)?.is_some())
        && revoke_before_contact(work, scope, principal, command)?
    {
        return Ok(Outcome::Revoked { certificate: None, others: 0 });
    }
    let subject = key_to_revoke(work, command, newest.as_ref())?;
    let mut certificate = newest.filter(|newest| newest.subject == subject);
    match &mut certificate {
        Some(valid) if valid.revoked_at.is_none() => {
            mark_revoked(work, scope, valid, &mut counters)?;
            record_revocation(work, scope, valid, principal, reason, None)?;
        }
        _ => {
            let before = query::revocation(&work.rows, org_id, app_id, &subject)?;
            let before = before.filter(|before| before.node_id == *node_id);
            found(before, || Message::KeyNotFound { key: subject, node: echo(node_id.as_str()) })?;
            if !eject {
                return reject(Message::AlreadyRevoked { node: node_id.clone() });
            }
        }
    }
    if command.revokes_token == Some(true)
        && let Some(Certificate { grounds: AdmissionBasis::Token(id), .. }) = &certificate
        && let Some(token) = query::token(&work.rows, org_id, id)?
    {
        let revoked = EnrollmentToken { revoked: true, ..token };
        work.rows.put_record(Space::EnrollmentToken, keys::token(org_id, id), &revoked)?;
    }
    let mut others = 0;
    let mut seen = BTreeSet::from([subject]);
    let mut ejected = if *eject { vec![subject] } else { Vec::new() };
    while let Some(delegate) = ejected.pop() {
        for node in signed_by(work, scope, &delegate)? {
            let Some(mut other) = query::certificate(&work.rows, org_id, app_id, &node)? else {
                continue;
            };
            if other.revoked_at.is_none() {
                mark_revoked(work, scope, &mut other, &mut counters)?;
                record_revocation(work, scope, &other, principal, reason, Some(node_id.clone()))?;
                others += 1;
            }
            // A node that was revoked earlier may still have signed other certificates.
            if seen.insert(other.subject) {
                ejected.push(other.subject);
            }
        }
    }
    scope.write_counters(work, &counters)?;
    work.effects.revocations = true;
    Ok(Outcome::Revoked { certificate: certificate.map(Box::new), others })
}

/// Revokes a device whose certificate has not been adopted or relearned yet, by its node ID and, if known, its key. Returns
/// `false` if the formation already knows the key.
fn revoke_before_contact(
    work: &mut ApplyContext<'_>,
    FormationScope { org, app }: FormationScope<'_>,
    principal: &str,
    command: &RevokeCertificate,
) -> Decided<bool> {
    let RevokeCertificate { node_id, reason, subject, .. } = command;
    check_node_id(node_id)?;
    if let Some(subject) = *subject {
        if query::node_of_key(&work.rows, org, app, &subject)?.is_some()
            || query::revocation(&work.rows, org, app, &subject)?.is_some()
        {
            return Ok(false);
        }
        let revocation = Revocation {
            subject,
            node_id: node_id.clone(),
            serial: 0,
            revoked_at: work.entry.now,
            revoked_by: truncated(principal).to_owned(),
            reason: reason.clone(),
            ejected_with: None,
        };
        work.rows.put_record(Space::Revocation, keys::subject(org, app, &subject), &revocation)?;
    } else if query::revoked_key(&work.rows, org, app, node_id)?.is_some() {
        return reject(Message::AlreadyRevoked { node: node_id.clone() });
    }
    let key = subject.unwrap_or(Revocation::UNKNOWN_KEY);
    work.rows.put(Space::RevokedNode, keys::certificate(org, app, node_id), key.0.to_vec())?;
    work.effects.revocations = true;
    Ok(true)
}

/// Returns the key to revoke: the specified key, or otherwise the current holder of the node ID.
fn key_to_revoke(
    work: &ApplyContext<'_>,
    command: &RevokeCertificate,
    newest: Option<&Certificate>,
) -> Decided<PublicKey> {
    let RevokeCertificate { org_id, app_id, node_id, eject, subject, .. } = command;
    if let Some(subject) = subject {
        return Ok(*subject);
    }
    let newest = found(newest, || Message::CertificateNotFound { node: echo(node_id.as_str()) })?;
    let revoked = query::revoked_key(&work.rows, org_id, app_id, node_id)?;
    match revoked.filter(|revoked| *eject && *revoked != newest.subject) {
        // Ejecting a lost device after it was replaced would eject the replacement instead.
        Some(revoked) => reject(Message::AmbiguousEjection {
            node: node_id.clone(),
            key: newest.subject,
            revoked,
        }),
        None => Ok(newest.subject),
    }
}

/// The mesh nodes whose certificates a delegate signed.
fn signed_by(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    delegate: &PublicKey,
) -> Result<Vec<MeshNodeId>, ReadError> {
    let (start, end) = keys::delegated_range(scope.org, scope.app, delegate);
    let mut nodes = Vec::new();
    work.rows.scan(Space::DelegatedCertificate, &start, &end, false, &mut |key, _| {
        nodes.extend(keys::delegated_node(key));
        true
    })?;
    Ok(nodes)
}

/// Marks a certificate as revoked.
pub(super) fn mark_revoked(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    certificate: &mut Certificate,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    deadlines::unschedule(work, scope, certificate)?;
    if certificate.is_valid_at(work.entry.now) {
        counters.certificates = counters.certificates.saturating_sub(1);
    }
    certificate.revoked_at = Some(work.entry.now);
    scope.write(work, certificate)
}

/// Records the revocation of a key.
pub(super) fn record_revocation(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    certificate: &Certificate,
    principal: &str,
    reason: &str,
    ejected_with: Option<MeshNodeId>,
) -> Result<(), ReadError> {
    let FormationScope { org, app } = scope;
    let Certificate { subject, node_id, serial, .. } = certificate;
    let node = keys::certificate(org, app, node_id);
    work.rows.put(Space::RevokedNode, node, subject.0.to_vec())?;
    let revocation = Revocation {
        subject: *subject,
        node_id: node_id.clone(),
        serial: *serial,
        revoked_at: work.entry.now,
        revoked_by: truncated(principal).to_owned(),
        reason: reason.to_owned(),
        ejected_with,
    };
    work.rows.put_record(Space::Revocation, keys::subject(org, app, subject), &revocation)
}
