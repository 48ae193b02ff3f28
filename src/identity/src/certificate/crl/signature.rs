//! Verifies a signature over content that is too large to hold in memory.
//!
//! ring, which verifies all other signatures in this module's parent, needs the whole message. The algorithms and key
//! sizes here are the same as there.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, Context};
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::PublicKeyParts;
use rustls::pki_types::alg_id;
use sha2::{Sha256, Sha384, Sha512};
use x509_cert::der::Encode;

use crate::certificate::crl_error::CrlError;
use crate::certificate::x509::ParsedCertificate;

/// Maximum size of a CRL signed with Ed25519, which can't verify a digest. A larger one is rejected.
const ED25519_BYTES_MAX: u64 = 32 << 20;
const RSA_BITS: std::ops::RangeInclusive<u32> = 2048..=8192;
/// The encoding of absent algorithm parameters, which RSA signers may omit (RFC 4055 §5).
const NULL: &[u8] = &[5, 0];

#[derive(Clone, Copy)]
pub(super) enum Scheme {
    RsaPkcs1,
    RsaPss,
    Ecdsa,
}

/// As much of the signed content as verification needs.
pub(super) enum SignedContent {
    Digest(Scheme, Box<Context>),
    Ed25519(Vec<u8>),
}

impl SignedContent {
    /// Prepares for content of `length` bytes. `algorithm` is the content of an `AlgorithmIdentifier`.
    pub(super) fn new(algorithm: &[u8], length: u64) -> Result<Self, CrlError> {
        if algorithm == alg_id::ED25519.as_ref() {
            return if length <= ED25519_BYTES_MAX {
                Ok(Self::Ed25519(Vec::new()))
            } else {
                Err(CrlError::TooLargeForEd25519 { bytes_max: ED25519_BYTES_MAX })
            };
        }
        let known = [
            (alg_id::RSA_PKCS1_SHA256, Scheme::RsaPkcs1, &digest::SHA256),
            (alg_id::RSA_PKCS1_SHA384, Scheme::RsaPkcs1, &digest::SHA384),
            (alg_id::RSA_PKCS1_SHA512, Scheme::RsaPkcs1, &digest::SHA512),
            (alg_id::RSA_PSS_SHA256, Scheme::RsaPss, &digest::SHA256),
            (alg_id::RSA_PSS_SHA384, Scheme::RsaPss, &digest::SHA384),
            (alg_id::RSA_PSS_SHA512, Scheme::RsaPss, &digest::SHA512),
            (alg_id::ECDSA_SHA256, Scheme::Ecdsa, &digest::SHA256),
            (alg_id::ECDSA_SHA384, Scheme::Ecdsa, &digest::SHA384),
            (alg_id::ECDSA_SHA512, Scheme::Ecdsa, &digest::SHA512),
        ];
        let found = known.into_iter().find(|(id, ..)| {
            id.as_ref() == algorithm || id.as_ref().strip_suffix(NULL) == Some(algorithm)
        });
        let (_, scheme, hash) = found.ok_or(CrlError::UnsupportedAlgorithm)?;
        Ok(Self::Digest(scheme, Box::new(Context::new(hash))))
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Digest(_, context) => context.update(bytes),
            Self::Ed25519(content) => content.extend_from_slice(bytes),
        }
    }

    pub(super) fn is_signed_by(&self, signer: &ParsedCertificate, signature: &[u8]) -> bool {
        match self {
            Self::Digest(scheme, context) => {
                let digest = Context::clone(context).finish();
                verify(*scheme, signer, digest.as_ref(), signature).is_some()
            }
            Self::Ed25519(content) => {
                signer.verifies(Some(alg_id::ED25519.as_ref()), content, signature)
            }
        }
    }
}

fn verify(
    scheme: Scheme,
    signer: &ParsedCertificate,
    digest: &[u8],
    signature: &[u8],
) -> Option<()> {
    let key_algorithm = signer.fields.subject_public_key_info.algorithm.to_der().ok()?;
    let key_algorithm = key_algorithm.get(2..)?;
    let key = signer.key();
    match scheme {
        Scheme::Ecdsa if key_algorithm == alg_id::ECDSA_P256.as_ref() => {
            let signature = p256::ecdsa::Signature::from_der(signature).ok()?;
            let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
            key.verify_prehash(digest, &signature).ok()
        }
        Scheme::Ecdsa if key_algorithm == alg_id::ECDSA_P384.as_ref() => {
            let signature = p384::ecdsa::Signature::from_der(signature).ok()?;
            let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
            key.verify_prehash(digest, &signature).ok()
        }
        Scheme::RsaPkcs1 | Scheme::RsaPss if key_algorithm == alg_id::RSA_ENCRYPTION.as_ref() => {
            let key = rsa::PublicKey::from_pkcs1_der(key).ok()?;
            RSA_BITS.contains(&key.n().bit_width_vartime()).then_some(())?;
            let verified = match (scheme, digest.len()) {
                (Scheme::RsaPss, 32) => key.pss_verify_prehash::<Sha256>(digest, signature),
                (Scheme::RsaPss, 48) => key.pss_verify_prehash::<Sha384>(digest, signature),
                (Scheme::RsaPss, _) => key.pss_verify_prehash::<Sha512>(digest, signature),
                (_, 32) => key.pkcs1v15_verify_prehash::<Sha256>(digest, signature),
                (_, 48) => key.pkcs1v15_verify_prehash::<Sha384>(digest, signature),
                (_, _) => key.pkcs1v15_verify_prehash::<Sha512>(digest, signature),
            };
            verified.ok()
        }
        _ => None,
    }
}
