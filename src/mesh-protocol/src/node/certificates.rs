//! Publishes a member's own certificate to the mesh ([`crate::announcement`]).

use super::document::DocumentError;
use super::{Change, NodeHandle};
use crate::announcement;
use crate::certificate::MeshCertificate;

/// Writes a certificate to the mesh, unless it already exists.
///
/// # Errors
/// A tombstone has deleted the certificate.
pub fn publish(
    node: &NodeHandle,
    certificate: &MeshCertificate,
    written_at_ms: u64,
) -> Result<(), DocumentError> {
    let key = announcement::key(certificate);
    let fields = announcement::fields(certificate, written_at_ms);
    // Rewriting the same content would create a change that every member has to sync.
    if node.document(&key).is_some_and(|known| known.json["cert_data"] == fields[0].1) {
        return Ok(());
    }
    let fields = fields.map(|(name, value)| (name.to_owned(), value)).into_iter().collect();
    node.write(&Change::Put { key, fields }).map(|_| ())
}
