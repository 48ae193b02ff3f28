//! Reads of certificates, revocations, enrollment tokens and requests.

use super::{corrupt, record, records, scan_records};
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey, TokenId};
use crate::keys;
use crate::record::{
    AdmissionBasis, Certificate, Due, EnrollmentCounters, EnrollmentRequest, EnrollmentToken,
    EnrollmentWindow, Identity, Revocation, source_network,
};
use crate::space::{ReadError, Reader, Space};

/// Returns a mesh node's newest certificate.
pub fn certificate(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    node: &MeshNodeId,
) -> Result<Option<Certificate>, ReadError> {
    record(reader, Space::Certificate, &keys::certificate(org, app, node))
}

/// Returns at most `limit` certificates of a formation, ordered by node ID and starting after `after`.
/// Expired and revoked certificates are included until they are purged.
pub fn certificates(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    after: Option<&MeshNodeId>,
    limit: usize,
) -> Result<Vec<Certificate>, ReadError> {
    let mut range = keys::formation_range(org, app);
    if let Some(last) = after {
        range = keys::after(range, &keys::certificate(org, app, last));
    }
    records(reader, Space::Certificate, &range, limit)
}

/// Returns at most `limit` valid certificates of a formation that expire after `from` and up to `until`
/// (Unix ms), ordered by expiration.
pub fn certificates_expiring(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    from: u64,
    until: u64,
    limit: usize,
) -> Result<Vec<Certificate>, ReadError> {
    let (start, end) = keys::enrollment_due_range(org, app, Due::Expiry, from, until);
    let mut nodes = Vec::new();
    if start < end && limit > 0 {
        reader.scan(Space::EnrollmentDue, &start, &end, false, &mut |key, _| {
            nodes.extend(keys::due_of(key).map(|(_, node)| MeshNodeId::from_trusted(node)));
            nodes.len() < limit
        })?;
    }
    let mut expiring = Vec::with_capacity(nodes.len());
    for node in nodes {
        expiring.extend(certificate(reader, org, app, &node)?);
    }
    Ok(expiring)
}

/// Counts the valid certificates of all formations that expire after `from` and up to `until` (Unix ms).
///
/// Reads every formation that has ever certified a key, and every counted row. Meant for metrics,
/// not for requests.
pub fn count_expiring(reader: &dyn Reader, from: u64, until: u64) -> Result<u64, ReadError> {
    let (start, end) = keys::full_range();
    let mut formations = Vec::new();
    reader.scan(Space::EnrollmentCounters, &start, &end, false, &mut |key, _| {
        formations.extend(keys::formation_of(key));
        true
    })?;
    let mut count = 0;
    for (org, app) in formations {
        let (start, end) = keys::enrollment_due_range(&org, &app, Due::Expiry, from, until);
        if start < end {
            reader.scan(Space::EnrollmentDue, &start, &end, false, &mut |_, _| {
                count += 1;
                true
            })?;
        }
    }
    Ok(count)
}

/// Returns the node ID that a key has in a formation.
pub fn node_of_key(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    subject: &PublicKey,
) -> Result<Option<MeshNodeId>, ReadError> {
    let space = Space::CertificateSubject;
    match reader.get(space, &keys::subject(org, app, subject))? {
        Some(node) => match String::from_utf8(node) {
            Ok(node) => Ok(Some(MeshNodeId::from_trusted(node))),
            Err(error) => Err(corrupt(space, error)),
        },
        None => Ok(None),
    }
}

/// Returns the revocation of a key in a formation.
pub fn revocation(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    subject: &PublicKey,
) -> Result<Option<Revocation>, ReadError> {
    record(reader, Space::Revocation, &keys::subject(org, app, subject))
}

/// Returns the most recently revoked key of a node ID, regardless of which key currently holds the ID.
pub fn revoked_key(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    node: &MeshNodeId,
) -> Result<Option<PublicKey>, ReadError> {
    let space = Space::RevokedNode;
    let Some(key) = reader.get(space, &keys::certificate(org, app, node))? else { return Ok(None) };
    match key.try_into() {
        Ok(key) => Ok(Some(PublicKey(key))),
        Err(_) => Err(corrupt(space, "a public key must be 32 bytes long")),
    }
}

/// Returns whether a formation has revoked a device, or has certified any key other than `own`. Adopted
/// certificates don't count, because no operator caused them.
pub fn has_admitted_by_certificate(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    own: &PublicKey,
) -> Result<bool, ReadError> {
    let range = keys::formation_range(org, app);
    let mut found = !revocations(reader, org, app, None, 1)?.is_empty();
    reader.scan(Space::RevokedNode, &range.0, &range.1, false, &mut |_, _| {
        found = true;
        false
    })?;
    scan_records(reader, Space::Certificate, &range, false, &mut |_, one: Certificate| {
        found |= one.subject != *own && one.grounds != AdmissionBasis::Adopted;
        !found
    })?;
    Ok(found)
}

/// Returns at most `limit` revocations of a formation, ordered by key, starting after `after`.
pub fn revocations(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    after: Option<&PublicKey>,
    limit: usize,
) -> Result<Vec<Revocation>, ReadError> {
    records(reader, Space::Revocation, &by_key_after(org, app, after), limit)
}

/// Returns an enrollment token.
pub fn token(
    reader: &dyn Reader,
    org: &OrgId,
    token: &TokenId,
) -> Result<Option<EnrollmentToken>, ReadError> {
    record(reader, Space::EnrollmentToken, &keys::token(org, token))
}

/// Returns who is accountable for an enrollment token; `None` if it was created before cluster version 9.
pub fn token_creator(
    reader: &dyn Reader,
    token: &EnrollmentToken,
) -> Result<Option<Identity>, ReadError> {
    let key = keys::formation_token(&token.org_id, &token.app_id, &token.token_id);
    let value = reader.get(Space::FormationToken, &key)?.filter(|value| !value.is_empty());
    value.map(|value| super::decode(Space::FormationToken, &value)).transpose()
}

/// Returns at most `limit` tokens of a formation, ordered by ID, starting after `after`.
pub fn tokens(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    after: Option<&TokenId>,
    limit: usize,
) -> Result<Vec<EnrollmentToken>, ReadError> {
    let mut range = keys::formation_range(org, app);
    if let Some(last) = after {
        range = keys::after(range, &keys::formation_token(org, app, last));
    }
    let mut ids = Vec::new();
    if limit > 0 {
        reader.scan(Space::FormationToken, &range.0, &range.1, false, &mut |key, _| {
            ids.extend(keys::token_of_formation(key));
            ids.len() < limit
        })?;
    }
    let mut tokens = Vec::with_capacity(ids.len());
    for id in ids {
        tokens.extend(token(reader, org, &id)?);
    }
    Ok(tokens)
}

/// Returns a key's pending or denied enrollment request.
pub fn enrollment_request(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    subject: &PublicKey,
) -> Result<Option<EnrollmentRequest>, ReadError> {
    record(reader, Space::EnrollmentRequest, &keys::subject(org, app, subject))
}

/// Returns at most `limit` requests of a formation, ordered by key, starting after `after`.
pub fn enrollment_requests(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    after: Option<&PublicKey>,
    limit: usize,
) -> Result<Vec<EnrollmentRequest>, ReadError> {
    records(reader, Space::EnrollmentRequest, &by_key_after(org, app, after), limit)
}

/// Returns the number of pending requests from an address's network.
pub fn requests_of_source(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    address: &str,
) -> Result<u32, ReadError> {
    let key = keys::enrollment_source(org, app, &source_network(address));
    Ok(record(reader, Space::EnrollmentSource, &key)?.unwrap_or_default())
}

/// Returns a formation's running totals.
pub fn enrollment_counters(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<EnrollmentCounters, ReadError> {
    let counters = record(reader, Space::EnrollmentCounters, &keys::formation(org, app))?;
    Ok(counters.unwrap_or_default())
}

/// Returns an organization's enrollments of the last hour.
pub fn enrollment_window(reader: &dyn Reader, org: &OrgId) -> Result<EnrollmentWindow, ReadError> {
    let window = record(reader, Space::EnrollmentWindow, &keys::organization(org))?;
    Ok(window.unwrap_or_default())
}

fn by_key_after(org: &OrgId, app: &AppId, after: Option<&PublicKey>) -> keys::KeyRange {
    let range = keys::formation_range(org, app);
    match after {
        Some(last) => keys::after(range, &keys::subject(org, app, last)),
        None => range,
    }
}
