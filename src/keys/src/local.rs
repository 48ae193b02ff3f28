//! The local provider: one key-encryption key (KEK), the same on every node of a cluster.
//!
//! Each wrap uses its own key, HKDF-SHA256(KEK, salt = 32 random bytes, info = context). The KEK therefore
//! never reaches GCM's limit of 2³² messages, no matter how long it is in use.
//!
//! ```text
//!   wrapped data key = salt (32) │ nonce (12) │ AES-256-GCM(wrap key, data key) (32) │ tag (16)
//! ```

pub use peat_gateway_host::kek::{Kek, KekFileError, NotAKek};
use zeroize::Zeroizing;

use super::envelope::{
    Envelope, Fault, KEY_BYTES, NONCE_BYTES, PROVIDER_LOCAL, decrypt, derive, encrypt, wrap_context,
};

/// Length of each wrap's salt, in bytes.
const SALT_BYTES: usize = 32;

/// The random values that one wrap needs.
pub(super) struct Random {
    pub(super) salt: [u8; SALT_BYTES],
    pub(super) nonce: [u8; NONCE_BYTES],
}

/// Wraps and unwraps data keys with a local key-encryption key.
pub(super) struct Local {
    kek: Kek,
    key_id: String,
}

impl Local {
    pub(super) fn new(kek: Kek) -> Self {
        let id: [u8; 8] = derive(kek.expose(), None, &[b"peat-gateway/kek/key id"]);
        Self { kek, key_id: hex::encode(id) }
    }

    pub(super) fn key_id(&self) -> &str {
        &self.key_id
    }

    /// Wraps a data key for this binding. The output is deterministic for the same arguments.
    pub(super) fn wrap(
        &self,
        binding: &[u8],
        data_key: &[u8; KEY_BYTES],
        random: &Random,
    ) -> Vec<u8> {
        let context = wrap_context(PROVIDER_LOCAL, self.key_id.as_bytes(), binding);
        let wrap_key = self.wrap_key(&random.salt, &context);
        let wrapped = encrypt(&wrap_key, &random.nonce, data_key, &context);
        [random.salt.as_slice(), &random.nonce, &wrapped].concat()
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
        data_key(decrypt(&wrap_key, nonce, wrapped, &context))
    }

    /// Unwraps the data key of a version 1 envelope: `nonce (12) │ AES-256-GCM(KEK, data key) (32) │ tag (16)`.
    pub(super) fn unwrap_v1(&self, wrapped: &[u8]) -> Result<Zeroizing<[u8; KEY_BYTES]>, Fault> {
        let (nonce, wrapped) = wrapped.split_first_chunk().ok_or(Fault::DataKey)?;
        data_key(decrypt(self.kek.expose(), nonce, wrapped, &[]))
    }

    fn wrap_key(&self, salt: &[u8; SALT_BYTES], context: &[u8]) -> Zeroizing<[u8; KEY_BYTES]> {
        let info: &[&[u8]] = &[b"peat-gateway/envelope/2/wrap", context];
        Zeroizing::new(derive(self.kek.expose(), Some(salt), info))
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
