//! rustls with `ring`.

use rustls::crypto::CryptoProvider;
pub(crate) use rustls::crypto::ring::sign::any_supported_type as signing_key;

#[expect(
    deprecated,
    reason = "it lacks a post-quantum key exchange, which needs another library than `ring`"
)]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
