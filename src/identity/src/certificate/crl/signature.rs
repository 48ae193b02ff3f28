//! Verifies a signature over content that is too large to hold in memory.

use peat_gateway_crypto::signature::{Hash, RsaPadding};
use peat_gateway_crypto::streamed_signature::{PublicKey, Scheme, StreamedMessage};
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
    /// The fields up to the issuer's name, which decides whose keys are tried.
    Head(Scheme, Hash, Vec<u8>),
    /// The positions of the signers whose keys the message has.
    Streamed(Box<StreamedMessage>, Vec<usize>),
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
        Ok(Self::Head(scheme, hash, Vec::new()))
    }

    /// Names the certificates that may have signed the content. Must be called before the entries are read.
    pub(super) fn expect_signers(&mut self, signers: &[&ParsedCertificate]) {
        let Self::Head(scheme, hash, head) = self else { return };
        let keys = signers.iter().enumerate();
        let keys = keys.filter_map(|(position, signer)| Some((position, public_key(signer)?)));
        let (positions, keys): (Vec<_>, Vec<_>) = keys.unzip();
        let mut message = StreamedMessage::new(*scheme, *hash, &keys);
        message.update(head);
        *self = Self::Streamed(Box::new(message), positions);
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Streamed(message, _) => message.update(bytes),
            Self::Head(.., content) | Self::Ed25519(content) => content.extend_from_slice(bytes),
        }
    }

    /// Returns the signer, out of those that [`Self::expect_signers`] was given.
    pub(super) fn signer<'s>(
        self,
        signers: &[&'s ParsedCertificate],
        signature: &[u8],
    ) -> Option<&'s ParsedCertificate> {
        match self {
            Self::Head(..) => None,
            Self::Streamed(message, positions) => {
                Some(signers[positions[message.signer(signature)?]])
            }
            Self::Ed25519(content) => {
                let algorithm = Some(alg_id::ED25519.as_ref());
                signers.iter().copied().find(|one| one.verifies(algorithm, &content, signature))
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
