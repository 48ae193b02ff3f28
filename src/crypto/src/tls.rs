//! The provider of rustls: its cipher suites, groups, signature algorithms and private keys.

use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));

/// The library behind [`provider`], for a client that takes its name instead of a provider, such as the AWS SDK.
pub const BACKEND: Backend = Backend::Ring;

/// A library that can be behind [`provider`]. Match it without a wildcard, so that a new one can't be missed.
#[derive(Clone, Copy, Debug)]
pub enum Backend {
    /// `ring`.
    Ring,
}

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
/// The key is malformed, or isn't RSA with 2,048 to 4,096 bits, P-256, P-384 or Ed25519.
pub fn signing_key(der: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
    rustls::crypto::ring::sign::any_supported_type(der)
}
