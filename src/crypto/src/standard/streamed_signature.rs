//! `ring` needs the whole message, so it only hashes here, and RustCrypto verifies the digest.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, Context};
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::PublicKeyParts;
use sha2::{Sha256, Sha384, Sha512};

use crate::parameters::streamed_signature::{PublicKey, RSA_BITS, Scheme};
use crate::signature::{Hash, RsaPadding};

pub(crate) struct Verifier {
    context: Context,
    hash: Hash,
    /// `None` for a key that doesn't suit the scheme.
    keys: Vec<Option<Key>>,
}

enum Key {
    P256(Vec<u8>),
    P384(Vec<u8>),
    Rsa(RsaPadding, Vec<u8>),
}

impl Verifier {
    pub(crate) fn new(scheme: Scheme, hash: Hash, keys: &[PublicKey<'_>]) -> Self {
        let algorithm = match hash {
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha384 => &digest::SHA384,
            Hash::Sha512 => &digest::SHA512,
        };
        let keys = keys.iter().map(|key| match (scheme, key) {
            (Scheme::Ecdsa, PublicKey::P256(point)) => Some(Key::P256(point.to_vec())),
            (Scheme::Ecdsa, PublicKey::P384(point)) => Some(Key::P384(point.to_vec())),
            (Scheme::Rsa(padding), PublicKey::Rsa(der)) => Some(Key::Rsa(padding, der.to_vec())),
            _ => None,
        });
        Self { context: Context::new(algorithm), hash, keys: keys.collect() }
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.context.update(bytes);
    }

    pub(crate) fn signer(self, signature: &[u8]) -> Option<usize> {
        let digest = self.context.finish();
        let digest = digest.as_ref();
        let verify = |key: &Key| match key {
            Key::P256(point) => verify_p256(point, digest, signature),
            Key::P384(point) => verify_p384(point, digest, signature),
            Key::Rsa(padding, der) => verify_rsa(*padding, self.hash, der, digest, signature),
        };
        self.keys.iter().position(|key| key.as_ref().and_then(verify).is_some())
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
