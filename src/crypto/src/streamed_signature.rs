//! Verifies an X.509 signature over a message that is too large to hold in memory.
//!
//! `ring` needs the whole message, so it only hashes here. The algorithms and key sizes are the same as in TLS.

use std::ops::RangeInclusive;

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, Context};
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::PublicKeyParts;
use sha2::{Sha256, Sha384, Sha512};

use crate::signature::{Hash, RsaPadding};

const RSA_BITS: RangeInclusive<u32> = 2048..=8192;

/// A signature scheme that signs a hash of the message.
#[derive(Clone, Copy, Debug)]
pub enum Scheme {
    /// RSA with a key of 2,048 to 8,192 bits.
    Rsa(RsaPadding),
    /// ECDSA, with the signature in DER.
    Ecdsa,
}

/// The `subjectPublicKey` of a certificate.
#[derive(Clone, Copy, Debug)]
pub enum PublicKey<'a> {
    /// An RSA key in PKCS #1 form.
    Rsa(&'a [u8]),
    /// A point on P-256 in SEC 1 form.
    P256(&'a [u8]),
    /// A point on P-384 in SEC 1 form.
    P384(&'a [u8]),
}

/// A signed message that arrives in parts.
pub struct StreamedMessage {
    scheme: Scheme,
    hash: Hash,
    context: Context,
}

impl StreamedMessage {
    /// Starts with an empty message.
    pub fn new(scheme: Scheme, hash: Hash) -> Self {
        let algorithm = match hash {
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha384 => &digest::SHA384,
            Hash::Sha512 => &digest::SHA512,
        };
        Self { scheme, hash, context: Context::new(algorithm) }
    }

    /// Appends to the message.
    pub fn update(&mut self, bytes: &[u8]) {
        self.context.update(bytes);
    }

    /// Whether the owner of the key signed the message so far. A key that doesn't suit the scheme is rejected.
    pub fn is_signed_by(&self, key: PublicKey<'_>, signature: &[u8]) -> bool {
        let digest = self.context.clone().finish();
        let digest = digest.as_ref();
        let verified = match (self.scheme, key) {
            (Scheme::Ecdsa, PublicKey::P256(point)) => verify_p256(point, digest, signature),
            (Scheme::Ecdsa, PublicKey::P384(point)) => verify_p384(point, digest, signature),
            (Scheme::Rsa(padding), PublicKey::Rsa(key)) => {
                verify_rsa(padding, self.hash, key, digest, signature)
            }
            _ => None,
        };
        verified.is_some()
    }
}

fn verify_p256(point: &[u8], digest: &[u8], signature: &[u8]) -> Option<()> {
    let signature = p256::ecdsa::Signature::from_der(signature).ok()?;
    let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
    key.verify_prehash(digest, &signature).ok()
}

fn verify_p384(point: &[u8], digest: &[u8], signature: &[u8]) -> Option<()> {
    let signature = p384::ecdsa::Signature::from_der(signature).ok()?;
    let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
    key.verify_prehash(digest, &signature).ok()
}

fn verify_rsa(
    padding: RsaPadding,
    hash: Hash,
    key: &[u8],
    digest: &[u8],
    signature: &[u8],
) -> Option<()> {
    let key = rsa::PublicKey::from_pkcs1_der(key).ok()?;
    if !RSA_BITS.contains(&key.n().bit_width_vartime()) {
        return None;
    }
    let verified = match (padding, hash) {
        (RsaPadding::Pss, Hash::Sha256) => key.pss_verify_prehash::<Sha256>(digest, signature),
        (RsaPadding::Pss, Hash::Sha384) => key.pss_verify_prehash::<Sha384>(digest, signature),
        (RsaPadding::Pss, Hash::Sha512) => key.pss_verify_prehash::<Sha512>(digest, signature),
        (RsaPadding::Pkcs1, Hash::Sha256) => {
            key.pkcs1v15_verify_prehash::<Sha256>(digest, signature)
        }
        (RsaPadding::Pkcs1, Hash::Sha384) => {
            key.pkcs1v15_verify_prehash::<Sha384>(digest, signature)
        }
        (RsaPadding::Pkcs1, Hash::Sha512) => {
            key.pkcs1v15_verify_prehash::<Sha512>(digest, signature)
        }
    };
    verified.ok()
}
