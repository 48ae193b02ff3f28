//! Stores the certificates and revocations that a restored cluster finds in its meshes (ADR 0007).
//!
//! The result doesn't depend on the order in which they are found: a revocation wins over any certificate of its key,
//! and otherwise the newest certificate of a node ID wins.

use super::revoke::{mark_revoked, record_revocation};
use super::{FormationScope, check_node_id, check_reason, deadlines, issue::stored, request_rows};
use crate::apply::work::{ApplyContext, Decided, echo, reject, truncated};
use crate::command::{Relearn, Relearned, SignedCertificate};
use crate::ids::PublicKey;
use crate::outcome::Outcome;
use crate::record::{AdmissionBasis, EnrollmentCounters, Revocation};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::RECOVERY_LOG_FROM;
use crate::{keys, query};

/// The reason of a revocation that a newer certificate implies: a node ID gets another key only after one.
const REPLACED: &str = "its node ID was given to another key after the backup";

pub(in crate::apply) fn relearn(
    work: &mut ApplyContext<'_>,
    principal: &str,
    Relearn { org_id, app_id, signed }: Relearn,
) -> Decided {
    let scope = FormationScope { org: &org_id, app: &app_id };
    work.parent_formation(&org_id, &app_id)?;
    let mut counters = deadlines::settle(work, scope)?;
    let outcome = match signed {
        Relearned::Certificate(signed) => certify(work, scope, signed, principal, &mut counters)?,
        Relearned::Revocation { subject, node_id, revoked_at, reason } => {
            check_node_id(&node_id)?;
            check_reason(&reason)?;
            let revoked_by = truncated(principal).to_owned();
            let serial = 0;
            let ejected_with = None;
            let revocation = Revocation {
                subject,
                node_id,
                serial,
                revoked_at,
                revoked_by,
                reason,
                ejected_with,
            };
            revoke(work, scope, revocation, &mut counters)?
        }
    };
    scope.write_counters(work, &counters)?;
    Ok(outcome)
}

fn certify(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: SignedCertificate,
    principal: &str,
    counters: &mut EnrollmentCounters,
) -> Decided {
    let FormationScope { org, app } = scope;
    let now = work.entry.now;
    let SignedCertificate { subject, node_id, .. } = &signed;
    check_node_id(node_id)?;
    super::check_authority(work, scope, &signed)?;
    if query::relearning_since(&work.rows, now)?.is_none() {
        return reject(Message::IssuerRejected { key: signed.issuer });
    }
    if query::revocation(&work.rows, org, app, subject)?.is_some() {
        return reject(Message::KeyRevoked { key: *subject });
    }
    if query::revoked_key(&work.rows, org, app, node_id)? == Some(Revocation::UNKNOWN_KEY) {
        return reject(Message::CertificateRevoked { node: node_id.clone() });
    }
    let holder = query::node_of_key(&work.rows, org, app, subject)?;
    match holder {
        Some(node) if node != *node_id => return reject(Message::KeyTaken { key: *subject, node }),
        None if work.has_version(RECOVERY_LOG_FROM)? => mark_unconfirmed(work, scope, subject)?,
        _ => {}
    }
    let mut generation = 1;
    let mut grounds = AdmissionBasis::Adopted;
    if let Some(mut known) = query::certificate(&work.rows, org, app, node_id)? {
        let is_own = known.subject == *subject;
        if known.issued_at >= signed.issued_at {
            return if is_own {
                Ok(Outcome::Certificate(Box::new(known)))
            } else {
                reject(Message::NodeIdTaken { node: echo(node_id.as_str()) })
            };
        }
        if !is_own && known.revoked_at.is_none() {
            mark_revoked(work, scope, &mut known, counters)?;
            record_revocation(work, scope, &known, principal, REPLACED, None)?;
            work.effects.revocations = true;
        }
        counters.certificates = counters.certificates.saturating_sub(known.is_valid_at(now).into());
        scope.remove(work, &known)?;
        if is_own {
            generation = known.generation.saturating_add(1);
            grounds = known.grounds;
        }
    }
    if let Some(decided) = query::enrollment_request(&work.rows, org, app, subject)? {
        request_rows::remove(work, scope, &decided, counters)?;
    }
    // The certificate already exists in the mesh, so no quota rejects it.
    let certificate = stored(work, scope, signed, generation, grounds, principal);
    counters.certificates += u32::from(certificate.is_valid_at(now));
    scope.write(work, &certificate)?;
    Ok(Outcome::Certificate(Box::new(certificate)))
}

/// Keeps rotated secrets from a key that the backup lacks. It may also lack that key's revocation.
pub(super) fn mark_unconfirmed(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    subject: &PublicKey,
) -> Decided<()> {
    Ok(work.rows.put_record(
        Space::Peer,
        keys::recovery::unconfirmed(scope.org, scope.app, subject),
        &0_u64,
    )?)
}

pub(super) fn revoke(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    mut revocation: Revocation,
    counters: &mut EnrollmentCounters,
) -> Decided {
    let FormationScope { org, app } = scope;
    let subject = revocation.subject;
    if query::revocation(&work.rows, org, app, &subject)?.is_some() {
        return reject(Message::AlreadyRevoked { node: revocation.node_id });
    }
    let mut certificate = match query::node_of_key(&work.rows, org, app, &subject)? {
        Some(node) => query::certificate(&work.rows, org, app, &node)?,
        None => None,
    };
    certificate = certificate.filter(|certificate| certificate.subject == subject);
    if let Some(certificate) = &mut certificate {
        mark_revoked(work, scope, certificate, counters)?;
        revocation.serial = certificate.serial;
    }
    // An operator's revocation of the node ID covers all of its keys, and must stay.
    if query::revoked_key(&work.rows, org, app, &revocation.node_id)?
        != Some(Revocation::UNKNOWN_KEY)
    {
        let node = keys::certificate(org, app, &revocation.node_id);
        work.rows.put(Space::RevokedNode, node, subject.0.to_vec())?;
    }
    work.rows.put_record(Space::Revocation, keys::subject(org, app, &subject), &revocation)?;
    work.effects.revocations = true;
    Ok(Outcome::Revoked { certificate: certificate.map(Box::new), others: 0 })
}
