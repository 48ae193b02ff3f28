//! The signatures of tokens (RFC 7518 §3, RFC 8037) and of SAML requests.
//!
//! `aws-lc-rs` has the same interface as `ring`. The standard build uses `ring` because enrollment verifies thousands of
//! RSA signatures per second, and because the `rsa` crate must never get a private key: its timing leaks the key
//! (RUSTSEC-2023-0071).

use crate::library::rand::SystemRandom;
use crate::library::signature::{
    self, RsaKeyPair, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

/// The hash that a signature covers.
#[derive(Clone, Copy, Debug)]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
}

/// The padding of an RSA signature (RFC 8017 §8).
#[derive(Clone, Copy, Debug)]
pub enum RsaPadding {
    /// PKCS #1 v1.5.
    Pkcs1,
    /// PSS, with MGF1 and a salt as long as the hash.
    Pss,
}

/// A curve, with the algorithm that tokens use on it.
#[derive(Clone, Copy, Debug)]
pub enum Curve {
    /// ECDSA with SHA-256.
    P256,
    /// ECDSA with SHA-384.
    P384,
    /// Ed25519.
    Ed25519,
}

/// Whether the owner of an RSA key signed the message. Keys outside 2,048 to 8,192 bits are rejected.
///
/// The modulus and the exponent are big-endian, without leading zeros.
pub fn verify_rsa(
    padding: RsaPadding,
    hash: Hash,
    modulus: &[u8],
    exponent: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let parameters = match (padding, hash) {
        (RsaPadding::Pkcs1, Hash::Sha256) => &signature::RSA_PKCS1_2048_8192_SHA256,
        (RsaPadding::Pkcs1, Hash::Sha384) => &signature::RSA_PKCS1_2048_8192_SHA384,
        (RsaPadding::Pkcs1, Hash::Sha512) => &signature::RSA_PKCS1_2048_8192_SHA512,
        (RsaPadding::Pss, Hash::Sha256) => &signature::RSA_PSS_2048_8192_SHA256,
        (RsaPadding::Pss, Hash::Sha384) => &signature::RSA_PSS_2048_8192_SHA384,
        (RsaPadding::Pss, Hash::Sha512) => &signature::RSA_PSS_2048_8192_SHA512,
    };
    let key = RsaPublicKeyComponents { n: modulus, e: exponent };
    key.verify(parameters, message, signature).is_ok()
}

/// Whether the owner of a key on a curve signed the message.
///
/// For ECDSA, the point is uncompressed, and the signature is two numbers of fixed size rather than DER.
pub fn verify_curve(curve: Curve, point: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let algorithm: &dyn VerificationAlgorithm = match curve {
        Curve::P256 => &signature::ECDSA_P256_SHA256_FIXED,
        Curve::P384 => &signature::ECDSA_P384_SHA384_FIXED,
        Curve::Ed25519 => &signature::ED25519,
    };
    UnparsedPublicKey::new(algorithm, point).verify(message, signature).is_ok()
}

/// An RSA private key that signs with PKCS #1 v1.5 and SHA-256.
pub struct RsaSigner(RsaKeyPair);

impl RsaSigner {
    /// Parses a key. Returns `None` unless it is an RSA key with 2,048 to 4,096 bits.
    pub fn from_pkcs8(der: &[u8]) -> Option<Self> {
        RsaKeyPair::from_pkcs8(der).ok().map(Self)
    }

    /// Signs a message. Returns `None` if the library fails, which reports no reason.
    pub fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let mut signed = vec![0; self.signature_bytes()];
        self.0
            .sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signed)
            .ok()?;
        Some(signed)
    }

    fn signature_bytes(&self) -> usize {
        #[cfg(feature = "fips")]
        return self.0.public_modulus_len();
        #[cfg(not(feature = "fips"))]
        return self.0.public().modulus_len();
    }
}
