//! The envelope's binary format and its AES-256-GCM encryption.
//!
//! ```text
//!   "PENV" │ 2 │ algorithm │ provider │ u8 n │ key id (n) │ u16 LE n │ wrapped data key (n)
//!          │ nonce (12) │ commitment (32) │ ciphertext │ tag (16)
//! ```
//!
//! * The ciphertext's additional authenticated data (AAD) is the magic, version, algorithm and binding.
//!   Rewrapping with another key or provider therefore leaves the ciphertext unchanged.
//! * The wrapped data key's AAD is the version, provider, key ID and binding.
//! * The commitment is HKDF-SHA256 of the data key, and is verified before decryption. GCM alone would allow
//!   one ciphertext to decrypt under two different keys.

use peat_gateway_crypto::{aead, constant_time, kdf, random};
use thiserror::Error;
use zeroize::Zeroizing;

/// The magic bytes that start an envelope of any version.
pub const MAGIC: &[u8; 4] = b"PENV";
/// The format version that this build writes.
pub const VERSION: u8 = 2;
/// The format version of the earlier single-node gateway. It is read only during an import.
const VERSION_1: u8 = 1;
/// AES-256-GCM with a 12-byte random nonce and key commitment. This is the only supported algorithm.
pub const ALGORITHM_AES_256_GCM: u8 = 1;
/// The provider ID for [`crate::local`].
pub const PROVIDER_LOCAL: u8 = 1;
/// The provider ID for `crate::transit`.
pub const PROVIDER_VAULT: u8 = 2;
/// The provider ID for `crate::kms`.
pub const PROVIDER_AWS_KMS: u8 = 3;
/// Length of a nonce, in bytes.
pub const NONCE_BYTES: usize = 12;
/// Length of a key or commitment, in bytes.
pub const KEY_BYTES: usize = 32;
/// Length of an authentication tag, in bytes.
pub const TAG_BYTES: usize = 16;

/// The type of `aead::encrypt`. Tests substitute a function with a fixed nonce, to compare envelopes with golden bytes.
pub(super) type Encrypt =
    fn(&[u8; KEY_BYTES], &[u8], &[u8]) -> Result<aead::Encrypted, random::Error>;

/// The reason that an envelope could not be decrypted.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Fault {
    /// The bytes aren't an envelope.
    #[error("it is not an envelope")]
    NotAnEnvelope,
    /// The envelope ends in the middle of a field.
    #[error("it is truncated")]
    Truncated,
    /// The format version isn't supported by this code path.
    #[error("it has format version {0}, which is not supported here")]
    Version(u8),
    /// The algorithm isn't supported by this build.
    #[error("it uses algorithm {0}, which this build does not support")]
    Algorithm(u8),
    /// The data key could not be unwrapped.
    #[error(
        "its data key could not be unwrapped: it is corrupt, or belongs to another record or cluster"
    )]
    DataKey,
    /// The envelope was encrypted with a different data key.
    #[error("its data key does not match the one that it was encrypted with")]
    Commitment,
    /// The ciphertext failed authentication.
    #[error("it is corrupt, or belongs to another record or cluster")]
    Data,
}

/// A parsed version 2 envelope that borrows from its bytes.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a> {
    /// The ID of the provider that wrapped the data key.
    pub provider: u8,
    /// The provider's ID for the key that wrapped the data key.
    pub key_id: &'a [u8],
    /// The wrapped data key.
    pub wrapped_key: &'a [u8],
    /// The ciphertext's nonce.
    pub nonce: &'a [u8; NONCE_BYTES],
    /// The commitment that the unwrapped data key must match.
    pub commitment: &'a [u8; KEY_BYTES],
    /// The ciphertext with its tag.
    pub ciphertext: &'a [u8],
}

/// A wrapped data key, and the key that wrapped it.
pub(super) struct Wrapped<'a> {
    pub(super) provider: u8,
    pub(super) key_id: &'a [u8],
    pub(super) wrapped_key: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Parses an envelope, checking only its structure.
    ///
    /// # Errors
    /// The envelope is malformed, or has an unsupported version or algorithm.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Fault> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(Fault::NotAnEnvelope)?;
        let (&[version, algorithm, provider, key_id_bytes], rest) =
            rest.split_first_chunk().ok_or(Fault::Truncated)?;
        if version != VERSION {
            return Err(Fault::Version(version));
        }
        if algorithm != ALGORITHM_AES_256_GCM {
            return Err(Fault::Algorithm(algorithm));
        }
        let (key_id, rest) = rest.split_at_checked(key_id_bytes.into()).ok_or(Fault::Truncated)?;
        let (wrapped_bytes, rest) = rest.split_first_chunk().ok_or(Fault::Truncated)?;
        let wrapped_bytes = u16::from_le_bytes(*wrapped_bytes).into();
        let (wrapped_key, rest) = rest.split_at_checked(wrapped_bytes).ok_or(Fault::Truncated)?;
        let (nonce, rest) = rest.split_first_chunk().ok_or(Fault::Truncated)?;
        let (commitment, ciphertext) = rest.split_first_chunk().ok_or(Fault::Truncated)?;
        if ciphertext.len() < TAG_BYTES {
            return Err(Fault::Truncated);
        }
        Ok(Self { provider, key_id, wrapped_key, nonce, commitment, ciphertext })
    }

    /// Encodes the envelope for storage.
    ///
    /// # Panics
    /// If the key ID exceeds 255 bytes or the wrapped key exceeds 65,535 bytes. No provider produces either.
    pub fn encode(&self) -> Vec<u8> {
        let key_id_bytes = u8::try_from(self.key_id.len()).expect("key ids are short");
        let wrapped_bytes = u16::try_from(self.wrapped_key.len()).expect("wrapped keys are short");
        [
            MAGIC.as_slice(),
            &[VERSION, ALGORITHM_AES_256_GCM, self.provider, key_id_bytes],
            self.key_id,
            &wrapped_bytes.to_le_bytes(),
            self.wrapped_key,
            self.nonce,
            self.commitment,
            self.ciphertext,
        ]
        .concat()
    }

    /// Encrypts a secret. Fails only if the random number generator does.
    pub(super) fn seal(
        wrapped: &Wrapped<'_>,
        data_key: &[u8; KEY_BYTES],
        binding: &[u8],
        secret: &[u8],
        encrypt: Encrypt,
    ) -> Result<Vec<u8>, random::Error> {
        let encrypted = encrypt(data_key, secret, &data_context(binding))?;
        let envelope = Envelope {
            provider: wrapped.provider,
            key_id: wrapped.key_id,
            wrapped_key: wrapped.wrapped_key,
            nonce: &encrypted.nonce,
            commitment: &commitment(data_key),
            ciphertext: &encrypted.ciphertext,
        };
        Ok(envelope.encode())
    }

    /// Decrypts with the unwrapped data key.
    ///
    /// # Errors
    /// The key, ciphertext or binding doesn't match what was used for encryption.
    pub fn decrypt(
        &self,
        data_key: &[u8; KEY_BYTES],
        binding: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, Fault> {
        if !constant_time::equal(&commitment(data_key), self.commitment) {
            return Err(Fault::Commitment);
        }
        aead::decrypt(data_key, self.nonce, self.ciphertext, &data_context(binding))
            .ok_or(Fault::Data)
    }
}

/// A parsed version 1 envelope that borrows from its bytes. It has no binding.
///
/// ```text
///   "PENV" │ 1 │ u16 LE n │ wrapped data key (n) │ nonce (12) │ ciphertext │ tag (16)
/// ```
pub(super) struct EnvelopeV1<'a> {
    /// The wrapped data key.
    pub(super) wrapped_key: &'a [u8],
    nonce: &'a [u8; NONCE_BYTES],
    ciphertext: &'a [u8],
}

impl<'a> EnvelopeV1<'a> {
    /// Parses an envelope, checking only its structure.
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, Fault> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(Fault::NotAnEnvelope)?;
        let (&version, rest) = rest.split_first().ok_or(Fault::Truncated)?;
        if version != VERSION_1 {
            return Err(Fault::Version(version));
        }
        let (wrapped_bytes, rest) = rest.split_first_chunk().ok_or(Fault::Truncated)?;
        let wrapped_bytes = u16::from_le_bytes(*wrapped_bytes).into();
        let (wrapped_key, rest) = rest.split_at_checked(wrapped_bytes).ok_or(Fault::Truncated)?;
        let (nonce, ciphertext) = rest.split_first_chunk().ok_or(Fault::Truncated)?;
        Ok(Self { wrapped_key, nonce, ciphertext })
    }

    /// Returns the provider that wrapped the data key. Version 1 doesn't record the provider, but each
    /// provider's wrapped keys have a distinct format.
    pub(super) fn provider(&self) -> u8 {
        if self.wrapped_key.starts_with(b"vault:") {
            PROVIDER_VAULT
        } else if self.wrapped_key.len() == NONCE_BYTES + KEY_BYTES + TAG_BYTES {
            PROVIDER_LOCAL
        } else {
            PROVIDER_AWS_KMS
        }
    }

    /// Decrypts with the unwrapped data key.
    pub(super) fn decrypt(&self, data_key: &[u8; KEY_BYTES]) -> Result<Zeroizing<Vec<u8>>, Fault> {
        aead::decrypt(data_key, self.nonce, self.ciphertext, &[]).ok_or(Fault::Data)
    }
}

/// Derives the commitment of a data key.
pub(super) fn commitment(data_key: &[u8; KEY_BYTES]) -> [u8; KEY_BYTES] {
    *kdf::derive(kdf::ZERO_SALT, data_key, &[b"peat-gateway/envelope/2/commit"])
}

/// Returns the AAD for the ciphertext.
pub(super) fn data_context(binding: &[u8]) -> Vec<u8> {
    [MAGIC.as_slice(), &[VERSION, ALGORITHM_AES_256_GCM], binding].concat()
}

/// Returns the AAD for the wrapped data key.
pub(super) fn wrap_context(provider: u8, key_id: &[u8], binding: &[u8]) -> Vec<u8> {
    let key_id_bytes = (key_id.len() as u64).to_be_bytes();
    [MAGIC.as_slice(), &[VERSION, provider], &key_id_bytes, key_id, binding].concat()
}
