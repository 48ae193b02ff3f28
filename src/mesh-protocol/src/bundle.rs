//! The set of certificates that a member trusts.
//!
//! ```text
//!   authority ──signs──► certificate                          trusted
//!   authority ──signs──► certificate with ENROLL ──signs──► certificate     trusted, in this order
//!   any key   ──signs──► its own certificate                  rejected
//! ```
//!
//! The last case differs from released peat-mesh versions, which accept every self-signed certificate and so
//! let any key act as an authority. Here a self-signed certificate is accepted only if its key was explicitly
//! configured as an authority.

use std::collections::{BTreeSet, HashMap};

use crate::certificate::{CertificateError, MeshCertificate, Permissions};

/// A mesh's authorities and the certificates that chain to them, one per key.
///
/// A bundle doesn't check the mesh ID, because released peat-mesh versions put their hostname there. Keep one
/// bundle per mesh, and note that two meshes created from the same seed share their authority.
#[derive(Clone, Debug, Default)]
pub struct CertificateBundle {
    authorities: BTreeSet<[u8; 32]>,
    by_subject: HashMap<[u8; 32], MeshCertificate>,
    subject_by_node_id: HashMap<String, [u8; 32]>,
}

/// A certificate was rejected. The bundle is unchanged.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Untrusted {
    /// The certificate's signature doesn't verify.
    #[error(transparent)]
    Forged(#[from] CertificateError),
    /// The issuer is neither an authority nor a member that may enroll others.
    #[error(
        "untrusted certificate for {node_id:?}: its issuer {} is not an authority and has no valid \
         certificate with the enroll permission; add the issuer's certificate first",
        hex::encode(issuer_key)
    )]
    UnknownIssuer {
        /// The name in the certificate.
        node_id: String,
        /// The public key of the untrusted issuer.
        issuer_key: [u8; 32],
    },
}

impl CertificateBundle {
    /// Returns an empty bundle that trusts certificates signed by these keys.
    #[must_use]
    pub fn new(authorities: impl IntoIterator<Item = [u8; 32]>) -> Self {
        Self { authorities: authorities.into_iter().collect(), ..Self::default() }
    }

    /// Adds a certificate, replacing any earlier one for the same key.
    ///
    /// The issuer must be an authority, or have a currently valid certificate with the enroll permission in
    /// this bundle, so a chain must be added from the root down. A certificate stays in the bundle when its
    /// issuer's certificate expires. An expired certificate can be added, but doesn't admit anyone.
    ///
    /// # Errors
    /// See [`Untrusted`].
    pub fn add(&mut self, certificate: MeshCertificate, now_ms: u64) -> Result<(), Untrusted> {
        certificate.verify()?;
        let claims = certificate.claims();
        let issuer_key = certificate.issuer_key();
        if !self.may_issue(&issuer_key, &claims.subject_key, now_ms) {
            return Err(Untrusted::UnknownIssuer { node_id: claims.node_id.clone(), issuer_key });
        }
        let subject_key = claims.subject_key;
        self.remove(&subject_key);
        if !claims.node_id.is_empty() {
            self.subject_by_node_id.insert(claims.node_id.clone(), subject_key);
        }
        self.by_subject.insert(subject_key, certificate);
        Ok(())
    }

    /// Removes a key's certificate, as after a revocation, and returns whether a certificate
    /// existed. Certificates that the key issued stay.
    pub fn remove(&mut self, subject_key: &[u8; 32]) -> bool {
        let Some(removed) = self.by_subject.remove(subject_key) else { return false };
        // Another device may have taken over the name.
        let node_id = &removed.claims().node_id;
        if self.subject_by_node_id.get(node_id) == Some(subject_key) {
            self.subject_by_node_id.remove(node_id);
        }
        true
    }

    /// Returns the certificate for a peer's key, if it is currently valid.
    #[must_use]
    pub fn validate_peer(&self, subject_key: &[u8; 32], now_ms: u64) -> Option<&MeshCertificate> {
        self.by_subject.get(subject_key).filter(|certificate| certificate.valid_at(now_ms))
    }

    /// Returns the certificate that was last added with this name if it is valid now. The empty
    /// name matches nothing.
    #[must_use]
    pub fn validate_node_id(&self, node_id: &str, now_ms: u64) -> Option<&MeshCertificate> {
        self.validate_peer(self.subject_by_node_id.get(node_id)?, now_ms)
    }

    fn may_issue(&self, issuer_key: &[u8; 32], subject_key: &[u8; 32], now_ms: u64) -> bool {
        if self.authorities.contains(issuer_key) {
            return true;
        }
        // Otherwise a member with the enroll permission could renew its own certificate indefinitely.
        issuer_key != subject_key
            && self
                .validate_peer(issuer_key, now_ms)
                .is_some_and(|issuer| issuer.claims().permissions.contains(Permissions::ENROLL))
    }
}
