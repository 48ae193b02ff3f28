//! AES-256-GCM with `aes-gcm`.

use aes_gcm::aead::{Aead, AeadInOut, KeyInit, Payload};
use aes_gcm::{Aes256Gcm, Nonce};

use crate::parameters::aead::{Encrypted, KEY_BYTES, NONCE_BYTES};
use crate::random;

pub(crate) struct Key(Aes256Gcm);

impl Key {
    pub(crate) fn new(key: &[u8; KEY_BYTES]) -> Self {
        Self(Aes256Gcm::new(key.into()))
    }

    /// Replaces the ciphertext with the plaintext. Returns `None` if authentication fails.
    pub(crate) fn decrypt_in_place(
        &self,
        nonce: &[u8; NONCE_BYTES],
        buffer: &mut Vec<u8>,
        context: &[u8],
    ) -> Option<()> {
        self.0.decrypt_in_place(&Nonce::from(*nonce), context, buffer).ok()
    }
}

pub(crate) fn encrypt(
    key: &[u8; KEY_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Result<Encrypted, random::Error> {
    let mut nonce = [0; NONCE_BYTES];
    random::fill(&mut nonce)?;
    Ok(Encrypted { nonce, ciphertext: encrypt_with_nonce(key, &nonce, plaintext, context) })
}

pub(crate) fn encrypt_with_nonce(
    key: &[u8; KEY_BYTES],
    nonce: &[u8; NONCE_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Vec<u8> {
    Aes256Gcm::new(key.into())
        .encrypt(&Nonce::from(*nonce), Payload { msg: plaintext, aad: context })
        .expect("secrets and chunks are far below GCM's size limit")
}
