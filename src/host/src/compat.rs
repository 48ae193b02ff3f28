//! Names and signatures that earlier releases exported. They keep existing code compiling, and the workspace
//! doesn't use them.

use std::ops::Range;
use std::path::Path;
use std::time::SystemTime;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::kek::Kek;
use crate::notices::Notices;
use crate::secret::{Secret, SecretError};

impl Secret {
    /// Calls [`Secret::parse`] and returns the error as text.
    #[doc(hidden)]
    pub fn saved(text: &str) -> Result<Self, &'static str> {
        Self::parse(text).map_err(SecretError::as_str)
    }
}

#[doc(hidden)]
impl Notices {
    pub fn note(&self, name: &'static str, problem: Option<String>) -> bool {
        self.set(name, problem)
    }
}

/// Calls [`crate::pem::read_file`] and returns the error as text.
#[doc(hidden)]
pub fn read(path: &Path) -> Result<Vec<u8>, String> {
    crate::pem::read_file(path).map_err(|error| error.to_string())
}

/// Calls [`crate::pem::parse_certificates`] and returns the error as text.
#[doc(hidden)]
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    crate::pem::parse_certificates(pem).map_err(|error| error.to_string())
}

/// Calls [`crate::pem::parse_private_key`] and returns the error as text.
#[doc(hidden)]
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    crate::pem::parse_private_key(pem).map_err(|error| error.to_string())
}

/// Calls [`crate::pem::validity_period`] and returns the error as text.
#[doc(hidden)]
pub fn validity(certificate: &CertificateDer<'_>) -> Result<Range<SystemTime>, String> {
    crate::pem::validity_period(certificate).map_err(|error| error.to_string())
}

pub(crate) mod pem {
    pub use crate::pem::leaf_first as key_owner_first;
}

#[doc(hidden)]
impl Kek {
    pub fn generate() -> Result<Self, String> {
        Self::random().map_err(|error| error.to_string())
    }
}
