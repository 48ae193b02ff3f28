//! Names and signatures that earlier releases exported. They keep existing code compiling, and the workspace
//! doesn't use them.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::PeerTls;
use crate::handle::Handle;
use crate::pem;
use crate::transport::tls;

impl Handle {
    /// Calls [`Handle::check_liveness`] and returns the error as text.
    #[doc(hidden)]
    pub fn alive(&self) -> Result<(), String> {
        self.check_liveness().map_err(|error| error.to_string())
    }

    /// Calls [`Handle::check_readiness`] and returns the error as text.
    #[doc(hidden)]
    pub fn ready(&self) -> Result<(), String> {
        self.check_readiness().map_err(|error| error.to_string())
    }

    /// Calls [`Handle::reload_peer_tls`] and returns the error as text.
    #[doc(hidden)]
    pub async fn reload_peer_certificates(&self) -> Result<bool, String> {
        self.reload_peer_tls().await.map_err(|error| error.to_string())
    }

    /// Calls [`Handle::max_common_version`] and returns the error as text.
    #[doc(hidden)]
    pub async fn common_version(&self, timeout: Duration) -> Result<u16, String> {
        self.max_common_version(timeout).await.map_err(|error| error.to_string())
    }
}

/// Calls [`pem::read_file`] and returns the error as text.
#[doc(hidden)]
pub fn read(path: &Path) -> Result<Vec<u8>, String> {
    pem::read_file(path).map_err(|error| error.to_string())
}

/// Calls [`pem::parse_certificates`] and returns the error as text.
#[doc(hidden)]
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    pem::parse_certificates(pem).map_err(|error| error.to_string())
}

/// Calls [`pem::parse_private_key`] and returns the error as text.
#[doc(hidden)]
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    pem::parse_private_key(pem).map_err(|error| error.to_string())
}

/// Calls [`pem::validity_period`] and returns the error as text.
#[doc(hidden)]
pub fn validity(certificate: &CertificateDer<'_>) -> Result<Range<SystemTime>, String> {
    pem::validity_period(certificate).map_err(|error| error.to_string())
}

/// Calls [`tls::validate`] and returns the error as text.
#[doc(hidden)]
pub fn check_peer_tls(files: &PeerTls, own_address: &str) -> Result<(), String> {
    tls::validate(files, own_address).map_err(|error| error.to_string())
}
