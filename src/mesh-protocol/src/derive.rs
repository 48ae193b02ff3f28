//! The protocol's only key derivation function: HKDF-SHA256 with 32 bytes of output (RFC 5869).

use peat_gateway_crypto::kdf;
use zeroize::Zeroizing;

/// Derives 32 bytes. An empty salt and an absent one are the same (RFC 5869 §2.2).
pub(crate) fn derive(salt: &[u8], input: &[u8], info: &[u8]) -> Zeroizing<[u8; 32]> {
    kdf::derive(salt, input, &[info])
}
