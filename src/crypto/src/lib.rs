//! The gateway's cryptographic operations. No other crate calls a primitive or chooses a TLS provider (ADR 0076).
//!
//! ```text
//!   feature       modules                                                  libraries of the standard build
//!   (none)        sha256, checksum, mode                                   ring, sha2, blake3
//!   secrets       aead, kdf, mac, cluster_token, constant_time, random     aes-gcm, hkdf, hmac, subtle, getrandom
//!   ecdh          ecdh                                                     p256
//!   ed25519       ed25519                                                  ed25519-dalek
//!   signatures    signature, streamed_signature                            ring, rsa, p256, p384
//!   tls           tls                                                      rustls with ring
//! ```
//!
//! Those modules define the operations. `standard/` performs them, or `fips/` with the feature of that name (ADR 0077).
//!
//! Callers pass bytes and get bytes, so that a library can be replaced here alone. The only foreign types are those of
//! rustls, `Zeroizing`, and `random::Error`.

#[cfg(feature = "secrets")]
pub mod aead;
pub mod checksum;
#[cfg(feature = "secrets")]
pub mod cluster_token;
#[cfg(feature = "secrets")]
pub mod constant_time;
#[cfg(feature = "ecdh")]
pub mod ecdh;
#[cfg(feature = "ed25519")]
pub mod ed25519;
#[cfg(feature = "fips")]
mod fips;
#[cfg(feature = "secrets")]
pub mod kdf;
#[cfg(feature = "secrets")]
pub mod mac;
pub mod mode;
mod parameters;
#[cfg(feature = "secrets")]
pub mod random;
pub mod sha256;
#[cfg(feature = "signatures")]
pub mod signature;
#[cfg(not(feature = "fips"))]
mod standard;
#[cfg(feature = "signatures")]
pub mod streamed_signature;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
pub mod tls;

#[cfg(feature = "fips")]
use fips as library;
#[cfg(not(feature = "fips"))]
use standard as library;
