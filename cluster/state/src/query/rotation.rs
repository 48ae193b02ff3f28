//! Reads of a formation's rotation, and of the terms on which its certificates are renewed.

use super::{certificate, node_of_key, record};
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::keys;
use crate::record::{Certificate, Rotation, SealedSecret};
use crate::space::{ReadError, Reader, Space};

/// Returns a formation's latest rotation.
pub fn rotation(reader: &dyn Reader, org: &OrgId, app: &AppId) -> Result<Rotation, ReadError> {
    Ok(record(reader, Space::Peer, &keys::rotation(org, app))?.unwrap_or_default())
}

/// Returns the encrypted genesis with the secret that a formation had before the current one.
pub fn previous_genesis(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::Genesis, &keys::previous_genesis(org, app))
}

/// Returns how long after its expiration a formation's certificate can be renewed, in ms.
pub fn renewal_grace(reader: &dyn Reader, org: &OrgId, app: &AppId) -> Result<u64, ReadError> {
    Ok(record(reader, Space::Peer, &keys::renewal_grace(org, app))?.unwrap_or_default())
}

/// Whether a certificate is valid at a time (Unix ms), or has expired within its formation's renewal grace.
pub fn is_renewable(
    reader: &dyn Reader,
    certificate: &Certificate,
    now: u64,
) -> Result<bool, ReadError> {
    if certificate.is_valid_at(now) {
        return Ok(true);
    }
    let grace_ms = renewal_grace(reader, &certificate.org_id, &certificate.app_id)?;
    Ok(certificate.is_valid_at(now.saturating_sub(grace_ms)))
}

/// Returns the node ID of a key whose certificate has expired at a time (Unix ms) without being revoked.
pub fn returning_node(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    subject: &PublicKey,
    now: u64,
) -> Result<Option<MeshNodeId>, ReadError> {
    let (org, app) = formation;
    let Some(node) = node_of_key(reader, org, app, subject)? else {
        return record(reader, Space::Peer, &keys::purged_key(org, app, subject));
    };
    let own = certificate(reader, org, app, &node)?.filter(|own| own.subject == *subject);
    Ok(own.filter(|own| own.revoked_at.is_none() && own.is_expired_at(now)).map(|own| own.node_id))
}
