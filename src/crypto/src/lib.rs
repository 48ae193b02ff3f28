//! The gateway's cryptographic operations. No other crate calls a primitive or chooses a TLS provider (ADR 0076).
//!
//! ```text
//!   feature       modules                                                  libraries of the standard build
//!   (none)        sha256, checksum, mode                                   ring, sha2, blake3
//!   secrets       aead, kdf, mac, cluster_token, constant_time, random     aes-gcm, hkdf, hmac, blake3, subtle, getrandom
//!   ed25519       ed25519, released_key                                    ed25519-dalek
//!   signatures    signature, streamed_signature                            ring, rsa, p256, p384
//!   tls           tls                                                      rustls with ring
//! ```
//!
//! Those modules define the operations. `standard/` performs them, or `fips/` with the feature of that name (ADR 0077).
//!
//! Callers pass bytes and get bytes, so that a library can be replaced here alone. The only foreign types are those of
//! rustls, `Zeroizing`, and the two that released signatures name: `random::Error` and `released_key::SigningKey`.

#[cfg(feature = "secrets")]
mod aead;
mod checksum;
#[cfg(feature = "secrets")]
mod cluster_token;
#[cfg(feature = "secrets")]
mod constant_time;
#[cfg(feature = "ed25519")]
mod ed25519;
#[cfg(feature = "fips")]
mod fips;
#[cfg(feature = "secrets")]
mod kdf;
#[cfg(feature = "secrets")]
mod mac;
mod mode;
mod parameters;
#[cfg(feature = "secrets")]
mod random;
#[cfg(feature = "ed25519")]
mod released_key;
mod sha256;
#[cfg(feature = "signatures")]
mod signature;
#[cfg(not(feature = "fips"))]
mod standard;
#[cfg(feature = "signatures")]
mod streamed_signature;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
mod tls;

#[cfg(feature = "fips")]
use fips as library;
#[cfg(not(feature = "fips"))]
use standard as library;

/// Shared with the gateway's other crates. Not part of the API: anything here can change in any release.
pub mod internal {
    /// Authenticated encryption.
    #[cfg(feature = "secrets")]
    pub mod aead {
        pub use crate::aead::{
            DecryptionKey, Encrypted, KEY_BYTES, NONCE_BYTES, TAG_BYTES, decrypt, encrypt,
            encrypt_with_counter_nonce,
        };
    }

    /// Hashes that protect no secret and authenticate nobody.
    pub mod checksum {
        pub use crate::checksum::{BLAKE3_BYTES, Blake3, blake3, content_id, sha1_thumbprint};
    }

    /// Proofs of possession of the cluster token.
    #[cfg(feature = "secrets")]
    pub mod cluster_token {
        pub use crate::cluster_token::{Form, Proof, Token};
    }

    /// Comparison of secrets.
    #[cfg(feature = "secrets")]
    pub mod constant_time {
        pub use crate::constant_time::{contains, equal};
    }

    /// Signatures of meshes, devices and the audit log.
    #[cfg(feature = "ed25519")]
    pub mod ed25519 {
        pub use crate::ed25519::{KeyPair, SEED_BYTES, SIGNATURE_BYTES, is_valid_key, verify};
    }

    /// Key derivation.
    #[cfg(feature = "secrets")]
    pub mod kdf {
        pub use crate::kdf::{ZERO_SALT, derive};
    }

    /// Message authentication.
    #[cfg(feature = "secrets")]
    pub mod mac {
        pub use crate::mac::{Key, sign};
    }

    /// The FIPS mode.
    pub mod mode {
        pub use crate::mode::{IS_FIPS, NotInFipsMode, check_tls, fips_module, self_test};
    }

    /// Random bytes for keys, tokens and challenges.
    #[cfg(feature = "secrets")]
    pub mod random {
        pub use crate::random::{Error, fill, u64};
    }

    /// Ed25519 with the key type that released signatures name.
    #[cfg(feature = "ed25519")]
    pub mod released_key {
        pub use crate::released_key::{SigningKey, public_key, sign};
    }

    /// The general-purpose hash.
    pub mod sha256 {
        pub use crate::sha256::{DIGEST_BYTES, Hasher, digest, digest_parts};
    }

    /// Signatures that identity providers and CAs make or verify.
    #[cfg(feature = "signatures")]
    pub mod signature {
        pub use crate::signature::{Curve, Hash, RsaPadding, RsaSigner, verify_curve, verify_rsa};
        pub use crate::streamed_signature::{PublicKey, Scheme, StreamedMessage};
    }

    /// The cryptography behind rustls.
    #[cfg(feature = "tls")]
    pub mod tls {
        pub use crate::tls::{
            install_provider, mesh_provider, provider, signature_algorithms, signing_key,
        };
    }
}
