//! AWS-LC's FIPS module. `standard` has the same items.
//!
//! The module also offers services that it doesn't approve, and often two functions for one algorithm, of which it
//! approves one. `tests/indicator.rs` asks its service indicator about each choice that is made here.

#[cfg(feature = "secrets")]
pub(crate) mod aead;
#[cfg(feature = "ecdh")]
pub(crate) mod ecdh;
#[cfg(feature = "ed25519")]
pub(crate) mod ed25519;
#[cfg(feature = "secrets")]
pub(crate) mod hmac;
#[cfg(feature = "signatures")]
pub(crate) mod streamed_signature;
#[cfg(feature = "tls")]
pub(crate) mod tls;

pub(crate) use aws_lc_rs::digest;
#[cfg(any(feature = "secrets", feature = "signatures"))]
pub(crate) use aws_lc_rs::rand;
#[cfg(feature = "signatures")]
pub(crate) use aws_lc_rs::signature;

#[cfg(feature = "secrets")]
pub(crate) fn fill_random(buffer: &mut [u8]) -> Result<(), getrandom::Error> {
    rand::fill(buffer).map_err(|_| getrandom::Error::UNEXPECTED)
}

pub(crate) fn module_version() -> Option<&'static str> {
    Some(aws_lc_rs::awslc_version())
}

/// The module has already checked its own integrity, when the program was loaded. It aborts the process if that check
/// or a known-answer test fails, so this returns `false` only if a test can't be run.
pub(crate) fn passes_self_test() -> bool {
    aws_lc_rs::try_fips_mode().is_ok() && aws_lc_rs::try_fips_self_test().is_ok()
}
