//! The libraries of the standard build. `fips` has the same items.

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

#[cfg(feature = "secrets")]
pub(crate) use getrandom::fill as fill_random;
pub(crate) use ring::digest;
#[cfg(feature = "signatures")]
pub(crate) use ring::{rand, signature};

pub(crate) fn module_version() -> Option<&'static str> {
    None
}

pub(crate) fn passes_self_test() -> bool {
    true
}
