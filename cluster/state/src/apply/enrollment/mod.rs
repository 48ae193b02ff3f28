//! Certificates, tokens and requests: how a device becomes a node of a mesh.
//!
//! ```text
//!   token ──────┐                      ┌─► node ID ─► certificate ─► expires ─► purged
//!   open policy ┼─► issue: one command ┼─► key ─► node ID
//!   request ────┘   with audit entry   └─► counters, hourly window, token use
//! ```
//!
//! This module neither creates nor verifies signatures: certificates arrive signed, and secrets arrive
//! hashed. It makes the decisions that need a total order: node ID ownership, token uses, and quotas.

mod deadlines;
mod issue;
mod relearn;
mod renew;
pub(super) mod replay;
mod request_rows;
mod requests;
mod revoke;
mod rotation;
mod tokens;

pub(super) use deadlines::{expire_at, rewind_deadlines};
pub(super) use issue::issue;
pub(super) use relearn::relearn;
pub(super) use renew::renew;
pub(super) use requests::{deny, reopen, request};
pub(super) use revoke::revoke;
pub(super) use rotation::change_trust;
pub(super) use tokens::{create_token, delete_token, revoke_token};

use super::work::{ApplyContext, Decided, echo, reject};
use crate::command::SignedCertificate;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::keys;
use crate::query;
use crate::record::{
    AdmissionBasis, CERTIFICATE_BYTES_MAX, Certificate, EnrollmentCounters, Formation,
    FormationStatus, REASON_BYTES_MAX, permission,
};
use crate::rejection::Message;
use crate::space::{ReadError, Space};

/// How far the signing node's clock may be ahead of the cluster's, in ms: 5 minutes.
const CLOCK_TOLERANCE_MS: u64 = 5 * 60 * 1000;

/// The formation that a command targets, which is the prefix of most keys.
#[derive(Clone, Copy)]
struct FormationScope<'p> {
    org: &'p OrgId,
    app: &'p AppId,
}

impl FormationScope<'_> {
    fn write_counters(
        self,
        work: &mut ApplyContext<'_>,
        counters: &EnrollmentCounters,
    ) -> Result<(), ReadError> {
        work.rows.put_record(
            Space::EnrollmentCounters,
            keys::formation(self.org, self.app),
            counters,
        )
    }

    /// Writes a certificate, its index row by key, and the row for its next deadline.
    fn write(
        self,
        work: &mut ApplyContext<'_>,
        certificate: &Certificate,
    ) -> Result<(), ReadError> {
        let FormationScope { org, app } = self;
        let node = &certificate.node_id;
        let subject = keys::subject(org, app, &certificate.subject);
        work.rows.put(Space::CertificateSubject, subject, node.as_str().as_bytes().to_vec())?;
        if let AdmissionBasis::Delegate(issuer) = &certificate.grounds {
            let key = keys::delegated(org, app, issuer, node);
            work.rows.put(Space::DelegatedCertificate, key, Vec::new())?;
        }
        let key = keys::certificate(org, app, node);
        work.rows.put_record(Space::Certificate, key, certificate)?;
        deadlines::schedule(work, self, certificate);
        Ok(())
    }

    /// Removes a certificate and all rows that [`FormationScope::write`] wrote. Any revocation is kept.
    fn remove(
        self,
        work: &mut ApplyContext<'_>,
        certificate: &Certificate,
    ) -> Result<(), ReadError> {
        let FormationScope { org, app } = self;
        deadlines::unschedule(work, self, certificate)?;
        let node = &certificate.node_id;
        if let AdmissionBasis::Delegate(issuer) = &certificate.grounds {
            let key = keys::delegated(org, app, issuer, node);
            work.rows.delete(Space::DelegatedCertificate, key)?;
        }
        let subject = keys::subject(org, app, &certificate.subject);
        work.rows.delete(Space::CertificateSubject, subject)?;
        work.rows.delete(Space::Certificate, keys::certificate(org, app, node))
    }
}

/// Returns the formation of an enrollment, unless the formation is missing or suspended.
fn active_formation(work: &ApplyContext<'_>, scope: FormationScope<'_>) -> Decided<Formation> {
    let formation = work.parent_formation(scope.org, scope.app)?;
    if formation.status == FormationStatus::Suspended {
        return reject(Message::FormationSuspended {
            org: scope.org.clone(),
            app: scope.app.clone(),
        });
    }
    Ok(formation)
}

/// Validates the fields of a signed certificate.
fn check_signed(work: &ApplyContext<'_>, signed: &SignedCertificate) -> Decided<()> {
    check_node_id(&signed.node_id)?;
    if signed.encoded.is_empty() || signed.encoded.len() > CERTIFICATE_BYTES_MAX {
        return reject(Message::CertificateSize);
    }
    if signed.permissions & !permission::ALL != 0 {
        return reject(Message::CertificatePermissions);
    }
    if signed.expires_at != 0 && signed.expires_at <= work.entry.now {
        return reject(Message::NewCertificateExpired);
    }
    if signed.issued_at > work.entry.now.saturating_add(CLOCK_TOLERANCE_MS) {
        // Devices would reject a certificate issued in the future, and it would be valid for too long.
        let ahead_ms = signed.issued_at - work.entry.now;
        return reject(Message::SignerClockAhead { ahead_ms });
    }
    Ok(())
}

/// Rejects a certificate that was signed just before a rotation replaced its authority.
fn check_authority(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: &SignedCertificate,
) -> Decided<()> {
    let replaced = query::rotation(&work.rows, scope.org, scope.app)?.previous_authority;
    if replaced == Some(signed.issuer) { reject(Message::AuthorityReplaced) } else { Ok(()) }
}

fn check_node_id(node: &MeshNodeId) -> Decided<()> {
    MeshNodeId::check(node.as_str()).or_else(|error| reject(Message::InvalidNodeId { error }))
}

fn check_reason(reason: &str) -> Decided<()> {
    if reason.len() <= REASON_BYTES_MAX {
        return Ok(());
    }
    reject(Message::ReasonLength { bytes: reason.len() })
}

/// Rejects a key that is revoked or bound to another node ID, and a node ID that belongs to another key.
///
/// Returns the certificate stored under the node ID: either the key's own, or a revoked certificate that
/// will be replaced.
fn check_identity(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    subject: &PublicKey,
    node: &MeshNodeId,
) -> Decided<Option<Certificate>> {
    let FormationScope { org, app } = scope;
    if query::revocation(&work.rows, org, app, subject)?.is_some() {
        return reject(Message::KeyRevoked { key: *subject });
    }
    if let Some(has) = query::node_of_key(&work.rows, org, app, subject)?
        && has != *node
    {
        return reject(Message::KeyTaken { key: *subject, node: has });
    }
    let stored_certificate = query::certificate(&work.rows, org, app, node)?;
    match &stored_certificate {
        Some(other) if other.subject != *subject && other.revoked_at.is_none() => {
            reject(Message::NodeIdTaken { node: echo(node.as_str()) })
        }
        _ => Ok(stored_certificate),
    }
}
