//! Verifies a signature over content that is too large to hold in memory.

use peat_gateway_crypto::internal::signature::{
    Hash, PublicKey, RsaPadding, Scheme, StreamedMessage,
};
use rustls::pki_types::alg_id;
use x509_cert::der::Encode;

use crate::certificate::crl_error::CrlError;
use crate::certificate::x509::ParsedCertificate;

/// Maximum size of a CRL signed with Ed25519, which can't verify a digest. A larger one is rejected.
const ED25519_BYTES_MAX: u64 = 32 << 20;
/// The encoding of absent algorithm parameters, which RSA signers may omit (RFC 4055 §5).
const NULL: &[u8] = &[5, 0];

/// As much of the signed content as verification needs.
pub(super) enum SignedContent {
    Digest(Box<StreamedMessage>),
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
            (alg_id::RSA_PKCS1_SHA256, Scheme::Rsa(RsaPadding::Pkcs1), Hash::Sha256),
            (alg_id::RSA_PKCS1_SHA384, Scheme::Rsa(RsaPadding::Pkcs1), Hash::Sha384),
            (alg_id::RSA_PKCS1_SHA512, Scheme::Rsa(RsaPadding::Pkcs1), Hash::Sha512),
            (alg_id::RSA_PSS_SHA256, Scheme::Rsa(RsaPadding::Pss), Hash::Sha256),
            (alg_id::RSA_PSS_SHA384, Scheme::Rsa(RsaPadding::Pss), Hash::Sha384),
            (alg_id::RSA_PSS_SHA512, Scheme::Rsa(RsaPadding::Pss), Hash::Sha512),
            (alg_id::ECDSA_SHA256, Scheme::Ecdsa, Hash::Sha256),
            (alg_id::ECDSA_SHA384, Scheme::Ecdsa, Hash::Sha384),
            (alg_id::ECDSA_SHA512, Scheme::Ecdsa, Hash::Sha512),
        ];
        let found = known.into_iter().find(|(id, ..)| {
            id.as_ref() == algorithm || id.as_ref().strip_suffix(NULL) == Some(algorithm)
        });
        let (_, scheme, hash) = found.ok_or(CrlError::UnsupportedAlgorithm)?;
        Ok(Self::Digest(Box::new(StreamedMessage::new(scheme, hash))))
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Digest(message) => message.update(bytes),
            Self::Ed25519(content) => content.extend_from_slice(bytes),
        }
    }

    pub(super) fn is_signed_by(&self, signer: &ParsedCertificate, signature: &[u8]) -> bool {
        match self {
            Self::Digest(message) => {
                public_key(signer).is_some_and(|key| message.is_signed_by(key, signature))
            }
            Self::Ed25519(content) => {
                signer.verifies(Some(alg_id::ED25519.as_ref()), content, signature)
            }
        }
    }
}

fn public_key(signer: &ParsedCertificate) -> Option<PublicKey<'_>> {
    let algorithm = signer.fields.subject_public_key_info.algorithm.to_der().ok()?;
    let algorithm = algorithm.get(2..)?;
    let known = [
        (alg_id::ECDSA_P256, PublicKey::P256(signer.key())),
        (alg_id::ECDSA_P384, PublicKey::P384(signer.key())),
        (alg_id::RSA_ENCRYPTION, PublicKey::Rsa(signer.key())),
    ];
    known.into_iter().find_map(|(id, key)| (id.as_ref() == algorithm).then_some(key))
}
