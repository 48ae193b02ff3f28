//! HKDF-SHA256 (RFC 5869).

use zeroize::Zeroizing;

use crate::library;

/// The salt of a derivation that has none of its own. RFC 5869 §2.2 defines an absent salt as these bytes, so they
/// change no key. They only satisfy the FIPS module, which doesn't approve a derivation without a salt.
pub const ZERO_SALT: &[u8] = &[0; 32];

/// Derives `N` bytes from a secret. The parts of `info` are concatenated, and FIPS 140-3 requires that there is one.
///
/// The library always gets a salt: an empty one is replaced with [`ZERO_SALT`], which gives the same result.
pub fn derive<const N: usize>(salt: &[u8], secret: &[u8], info: &[&[u8]]) -> Zeroizing<[u8; N]> {
    const { assert!(N <= 255 * 32, "HKDF's output is limited to 255 blocks") };
    let mut derived = Zeroizing::new([0; N]);
    let salt = if salt.is_empty() { ZERO_SALT } else { salt };
    library::hmac::hkdf(salt, secret, info, derived.as_mut_slice());
    derived
}
