//! The provider of rustls: its cipher suites, groups, signature algorithms and private keys.

use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use crate::library::tls as library;

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(library::provider()));

/// Returns the provider for every TLS connection except those of meshes.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::clone(&PROVIDER)
}

/// Returns the provider for a mesh endpoint.
///
/// Unlike [`provider`], it must share a group with every released device. It must also have Ed25519 for endpoint IDs,
/// and AES-128-GCM for QUIC's initial packets (RFC 9001 §5.2).
pub fn mesh_provider() -> Arc<CryptoProvider> {
    provider()
}

/// Makes [`provider`] the default of the process, for libraries that can't be given one.
///
/// A default that already exists stays, because a program that uses the client may have chosen its own.
pub fn install_provider() {
    if CryptoProvider::get_default().is_none() {
        // This fails only if another thread has just installed one.
        drop(CryptoProvider::clone(&PROVIDER).install_default());
    }
}

/// Returns the signature algorithms of [`provider`], which exclude SHA-1 and RSA keys shorter than 2,048 bits.
pub fn signature_algorithms() -> WebPkiSupportedAlgorithms {
    PROVIDER.signature_verification_algorithms
}

/// Loads a private key.
///
/// # Errors
/// The key is malformed, or isn't RSA with 2,048 to 4,096 bits, P-256, P-384 or Ed25519. The FIPS build also accepts
/// P-521, and RSA with up to 8,192 bits.
pub fn signing_key(der: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
    library::signing_key(der)
}
