//! Which certificates a member trusts.
//!
//! ```text
//!   authority ──signs──► certificate                          trusted
//!   authority ──signs──► certificate with ENROLL ──signs──► certificate     trusted, in this order
//!   anybody   ──signs──► certificate of itself                refused
//! ```
//!
//! The last line differs from published libraries, which accept every certificate that is signed by
//! its own subject: anybody with a key would be an authority. Here such a certificate is accepted
//! only if its key was named as an authority from outside.

use std::collections::{BTreeSet, HashMap};

use crate::certificate::{CertificateError, MeshCertificate, Permissions};

/// The authorities of a mesh, and the certificates that lead back to them, one for each key.
///
/// A bundle doesn't check the mesh id: published nodes put their host's name there. So keep one
/// bundle per mesh, and remember that two meshes which were made of one seed share their authority.
#[derive(Clone, Debug, Default)]
pub struct CertificateBundle {
    authorities: BTreeSet<[u8; 32]>,
    by_subject: HashMap<[u8; 32], MeshCertificate>,
    subject_by_node_id: HashMap<String, [u8; 32]>,
}

/// A certificate was not added. The bundle is as it was.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Untrusted {
    /// The certificate's signature doesn't verify.
    #[error(transparent)]
    Forged(#[from] CertificateError),
    /// The issuer is neither an authority nor a member that may enrol others.
    #[error(
        "trust the certificate of {node_id:?}: its issuer {} is no authority and has no valid \
         certificate with the permission to enrol; add the issuer's certificate first",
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
    /// Returns a bundle that trusts what these keys sign, and has no certificates yet.
    #[must_use]
    pub fn new(authorities: impl IntoIterator<Item = [u8; 32]>) -> Self {
        Self { authorities: authorities.into_iter().collect(), ..Self::default() }
    }

    /// Adds a certificate, in place of an earlier one of the same key.
    ///
    /// The issuer must be an authority, or have a certificate in this bundle which is valid now and
    /// permits to enrol. So a chain is added from its top. An added certificate stays when its
    /// issuer's certificate expires. A certificate that has expired itself is added, but admits
    /// nobody.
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
        // A later device may have taken the name over.
        let node_id = &removed.claims().node_id;
        if self.subject_by_node_id.get(node_id) == Some(subject_key) {
            self.subject_by_node_id.remove(node_id);
        }
        true
    }

    /// Returns the certificate of a peer's key if there is one which is valid now.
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
        // Otherwise a member that may enrol could renew its own certificate for ever.
        issuer_key != subject_key
            && self
                .validate_peer(issuer_key, now_ms)
                .is_some_and(|issuer| issuer.claims().permissions.contains(Permissions::ENROLL))
    }
}
