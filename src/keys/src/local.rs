//! The local provider: one key-encryption key (KEK), the same on every node of a cluster.
//!
//! Each wrap uses its own key, HKDF-SHA256(KEK, salt = 32 random bytes, info = context). The KEK therefore
//! never reaches GCM's limit of 2³² messages, no matter how long it is in use.
//!
//! ```text
//!   wrapped data key = salt (32) │ nonce (12) │ AES-256-GCM(wrap key, data key) (32) │ tag (16)
//! ```

use peat_gateway_crypto::{aead, kdf, random};
pub use peat_gateway_host::kek::{Kek, KekFileError, NotAKek};
use zeroize::Zeroizing;

use super::envelope::{Encrypt, Envelope, Fault, KEY_BYTES, PROVIDER_LOCAL, wrap_context};

/// Length of each wrap's salt, in bytes.
pub(super) const SALT_BYTES: usize = 32;

/// Wraps and unwraps data keys with a local key-encryption key.
pub(super) struct Local {
    kek: Kek,
    key_id: String,
}

impl Local {
    pub(super) fn new(kek: Kek) -> Self {
        let id: [u8; 8] = *kdf::derive(kdf::ZERO_SALT, kek.expose(), &[b"peat-gateway/kek/key id"]);
        Self { kek, key_id: hex::encode(id) }
    }

    pub(super) fn key_id(&self) -> &str {
        &self.key_id
    }

    /// Wraps a data key for this binding. `salt` must be random. Fails only if the random number generator does.
    pub(super) fn wrap(
        &self,
        binding: &[u8],
        data_key: &[u8; KEY_BYTES],
        salt: &[u8; SALT_BYTES],
        encrypt: Encrypt,
    ) -> Result<Vec<u8>, random::Error> {
        let context = wrap_context(PROVIDER_LOCAL, self.key_id.as_bytes(), binding);
        let wrap_key = self.wrap_key(salt, &context);
        let wrapped = encrypt(&wrap_key, data_key, &context)?;
        Ok([salt.as_slice(), &wrapped.nonce, &wrapped.ciphertext].concat())
    }

    /// Unwraps the data key of an envelope that was encrypted with this key.
    pub(super) fn unwrap(
        &self,
        binding: &[u8],
        envelope: &Envelope<'_>,
    ) -> Result<Zeroizing<[u8; KEY_BYTES]>, Fault> {
        let (salt, rest) = envelope.wrapped_key.split_first_chunk().ok_or(Fault::DataKey)?;
        let (nonce, wrapped) = rest.split_first_chunk().ok_or(Fault::DataKey)?;
        let context = wrap_context(PROVIDER_LOCAL, envelope.key_id, binding);
        let wrap_key = self.wrap_key(salt, &context);
        data_key(aead::decrypt(&wrap_key, nonce, wrapped, &context))
    }

    /// Unwraps the data key of a version 1 envelope: `nonce (12) │ AES-256-GCM(KEK, data key) (32) │ tag (16)`.
    pub(super) fn unwrap_v1(&self, wrapped: &[u8]) -> Result<Zeroizing<[u8; KEY_BYTES]>, Fault> {
        let (nonce, wrapped) = wrapped.split_first_chunk().ok_or(Fault::DataKey)?;
        data_key(aead::decrypt(self.kek.expose(), nonce, wrapped, &[]))
    }

    fn wrap_key(&self, salt: &[u8; SALT_BYTES], context: &[u8]) -> Zeroizing<[u8; KEY_BYTES]> {
        let info: &[&[u8]] = &[b"peat-gateway/envelope/2/wrap", context];
        kdf::derive(salt, self.kek.expose(), info)
    }
}

/// Converts decrypted bytes into a data key.
pub(super) fn data_key(
    opened: Option<Zeroizing<Vec<u8>>>,
) -> Result<Zeroizing<[u8; KEY_BYTES]>, Fault> {
    let opened = opened.ok_or(Fault::DataKey)?;
    let key: &[u8; KEY_BYTES] = opened.as_slice().try_into().map_err(|_| Fault::DataKey)?;
    Ok(Zeroizing::new(*key))
}
