//! The sizes and types that an operation shares with the libraries that perform it.

#[cfg(feature = "secrets")]
pub(crate) mod aead;
#[cfg(feature = "ed25519")]
pub(crate) mod ed25519;
#[cfg(feature = "signatures")]
pub(crate) mod streamed_signature;
