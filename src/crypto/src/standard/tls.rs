//! rustls with `ring`.

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
pub(crate) use rustls::crypto::ring::sign::any_supported_type as signing_key;

/// rustls's own order starts with P-384, which is the slowest. A client sends a key share only for its first group.
#[expect(deprecated, reason = "`ring` has no post-quantum key exchange")]
pub(crate) fn provider() -> CryptoProvider {
    let defaults = rustls::crypto::ring::default_provider();
    CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..defaults }
}
