//! Replaces the peer certificates and the cluster token without a restart.

use std::sync::Arc;
use std::time::SystemTime;

use crate::blocking::blocking;
use crate::error::PeerTlsError;
use crate::transport::tls::{PeerCertificates, PeerFingerprints};
use crate::transport::token::TokenKey;

/// The certificates and the token with which this node authenticates to other nodes.
pub(crate) struct Credentials {
    pub(super) certificates: Option<Arc<PeerCertificates>>,
    pub(super) token: TokenKey,
}

impl Credentials {
    pub(crate) async fn reload_peer_tls(&self) -> Result<bool, PeerTlsError> {
        let Some(certificates) = self.certificates.clone() else { return Ok(false) };
        let reloading = blocking(move || certificates.reload());
        reloading.await.map_err(PeerTlsError::Interrupted)?
    }

    pub(crate) fn peer_certificate_expires(&self) -> Option<SystemTime> {
        self.certificates.as_ref().map(|certificates| certificates.expires())
    }

    pub(crate) fn peer_fingerprints(&self) -> Option<PeerFingerprints> {
        self.certificates.as_ref().map(|certificates| certificates.fingerprints())
    }

    pub(crate) fn replace_cluster_token(&self, token: &str) -> bool {
        self.token.replace(token)
    }
}
