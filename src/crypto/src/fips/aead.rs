//! AES-256-GCM. The module approves an encryption only if it has chosen the nonce itself.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, RandomizedNonceKey, UnboundKey};
use zeroize::Zeroizing;

use crate::parameters::aead::{Encrypted, KEY_BYTES, NONCE_BYTES, TAG_BYTES};
use crate::random;

pub(crate) struct Key(RandomizedNonceKey);

impl Key {
    pub(crate) fn new(key: &[u8; KEY_BYTES]) -> Self {
        Self(RandomizedNonceKey::new(&AES_256_GCM, key).expect("the key has the right length"))
    }

    /// Replaces the ciphertext with the plaintext. Returns `None` if authentication fails.
    pub(crate) fn decrypt_in_place(
        &self,
        nonce: &[u8; NONCE_BYTES],
        buffer: &mut Vec<u8>,
        context: &[u8],
    ) -> Option<()> {
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let length = self.0.open_in_place(nonce, Aad::from(context), buffer).ok()?.len();
        buffer.truncate(length);
        Some(())
    }
}

pub(crate) fn encrypt(
    key: &[u8; KEY_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Result<Encrypted, random::Error> {
    let mut buffer = with_room_for_tag(plaintext);
    let sealed = Key::new(key).0.seal_in_place_append_tag(Aad::from(context), &mut *buffer);
    let nonce = sealed.map_err(|_| random::Error::UNEXPECTED)?;
    Ok(Encrypted { nonce: *nonce.as_ref(), ciphertext: std::mem::take(&mut buffer) })
}

/// Not approved. Only tests need it.
pub(crate) fn encrypt_with_nonce(
    key: &[u8; KEY_BYTES],
    nonce: &[u8; NONCE_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Vec<u8> {
    let key = UnboundKey::new(&AES_256_GCM, key).expect("the key has the right length");
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let mut buffer = with_room_for_tag(plaintext);
    LessSafeKey::new(key)
        .seal_in_place_append_tag(nonce, Aad::from(context), &mut *buffer)
        .expect("secrets and chunks are far below GCM's size limit");
    std::mem::take(&mut buffer)
}

/// A buffer that had to grow would leave a copy of the plaintext in freed memory.
fn with_room_for_tag(plaintext: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut buffer = Zeroizing::new(Vec::with_capacity(plaintext.len() + TAG_BYTES));
    buffer.extend_from_slice(plaintext);
    buffer
}
