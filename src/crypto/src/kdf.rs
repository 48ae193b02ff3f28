//! HKDF-SHA256 (RFC 5869).

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

/// The salt of a derivation that has none of its own. RFC 5869 §2.2 defines an absent salt as these bytes, so they
/// change no key.
pub const ZERO_SALT: &[u8] = &[0; 32];

/// Derives `N` bytes from a secret. The parts of `info` are concatenated.
///
/// The library always gets a salt: an empty one is replaced with [`ZERO_SALT`], which gives the same result.
pub fn derive<const N: usize>(salt: &[u8], secret: &[u8], info: &[&[u8]]) -> Zeroizing<[u8; N]> {
    const { assert!(N <= 255 * 32, "HKDF's output is limited to 255 blocks") };
    let mut derived = Zeroizing::new([0; N]);
    derive_into(salt, secret, info, derived.as_mut_slice());
    derived
}

/// Not generic, so that the libraries' code is compiled once, and with this crate's optimization level.
fn derive_into(salt: &[u8], secret: &[u8], info: &[&[u8]], derived: &mut [u8]) {
    let salt = if salt.is_empty() { ZERO_SALT } else { salt };
    Hkdf::<Sha256>::new(Some(salt), secret)
        .expand_multi_info(info, derived)
        .expect("the length is checked at compile time");
}
