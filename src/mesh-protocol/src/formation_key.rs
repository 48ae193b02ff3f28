//! Challenge-response authentication of formation membership.
//!
//! ```text
//!   key      = HKDF(salt = formation id, secret, "peat-protocol-v1-formation")
//!   response = HMAC-SHA256(key, nonce ‖ formation id)
//! ```

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::{constant_time, mac, sha256};
use zeroize::Zeroizing;

use crate::derive::derive;

/// Length of a challenge's nonce in bytes.
pub const NONCE_BYTES: usize = 32;
/// Length of the response to a challenge in bytes.
pub const RESPONSE_BYTES: usize = 32;
/// Maximum length of a formation ID in bytes. At this length, a challenge exactly fills the 1024 bytes that
/// connectors accept.
pub const FORMATION_ID_BYTES_MAX: usize = 990;

/// The key with which a peer proves its membership. `Debug` omits the key.
#[derive(Clone)]
pub struct FormationKey {
    formation_id: String,
    key: Zeroizing<[u8; 32]>,
}

/// A formation key could not be derived.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum FormationKeyError {
    /// The ID does not fit in a challenge.
    #[error(
        "failed to derive formation key: the formation ID has {bytes} bytes, but at most \
         {FORMATION_ID_BYTES_MAX} fit in a challenge; choose a shorter one"
    )]
    IdTooLong {
        /// The length of the rejected ID.
        bytes: usize,
    },
    /// The shared key is not base64.
    #[error("failed to derive formation key: the shared key is not standard base64")]
    NotBase64,
}

impl FormationKey {
    /// Derives the key of a formation from its 32-byte secret.
    ///
    /// # Errors
    /// The ID is longer than [`FORMATION_ID_BYTES_MAX`] bytes, so it wouldn't fit in a challenge.
    pub fn from_secret(
        formation_id: impl Into<String>,
        secret: &[u8; 32],
    ) -> Result<Self, FormationKeyError> {
        let formation_id = formation_id.into();
        if formation_id.len() > FORMATION_ID_BYTES_MAX {
            return Err(FormationKeyError::IdTooLong { bytes: formation_id.len() });
        }
        let key = derive(formation_id.as_bytes(), secret, b"peat-protocol-v1-formation");
        Ok(Self { formation_id, key })
    }

    /// Derives the key from a shared key as configured on devices: standard base64, with surrounding whitespace
    /// ignored. A key that doesn't decode to 32 bytes is hashed first, as in peat-mesh.
    ///
    /// # Errors
    /// Same as [`Self::from_secret`], or the text is not base64. Fix the configuration.
    pub fn from_base64(
        formation_id: impl Into<String>,
        shared_key: &str,
    ) -> Result<Self, FormationKeyError> {
        let decoded = Zeroizing::new(
            STANDARD.decode(shared_key.trim()).map_err(|_| FormationKeyError::NotBase64)?,
        );
        Self::from_secret(formation_id, &secret_of(&decoded))
    }

    /// Returns the formation ID.
    #[must_use]
    pub fn formation_id(&self) -> &str {
        &self.formation_id
    }

    /// Returns the response to a nonce.
    #[must_use]
    pub fn respond(&self, nonce: &[u8; NONCE_BYTES]) -> [u8; RESPONSE_BYTES] {
        mac::sign(self.key.as_slice(), &[nonce, self.formation_id.as_bytes()])
    }

    /// Whether `response` is valid for `nonce`. Runs in constant time.
    #[must_use]
    pub fn verify(&self, nonce: &[u8; NONCE_BYTES], response: &[u8; RESPONSE_BYTES]) -> bool {
        constant_time::equal(&self.respond(nonce), response)
    }
}

/// Returns the formation secret for a shared key: the key itself if it has 32 bytes, or else its hash.
pub(crate) fn secret_of(shared_key: &[u8]) -> Zeroizing<[u8; 32]> {
    Zeroizing::new(shared_key.try_into().unwrap_or_else(|_| sha256::digest(shared_key)))
}

impl fmt::Debug for FormationKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("FormationKey")
            .field("formation_id", &self.formation_id)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_verify_only_for_their_nonce_formation_and_secret() {
        let key = FormationKey::from_secret("acme", &[1; 32]).unwrap();
        let response = key.respond(&[9; 32]);
        assert!(key.verify(&[9; 32], &response));
        assert!(!key.verify(&[8; 32], &response));
        for other in [("acme2", [1; 32]), ("acme", [2; 32])] {
            let other = FormationKey::from_secret(other.0, &other.1).unwrap();
            assert!(!other.verify(&[9; 32], &response));
        }
    }

    #[test]
    fn overlong_ids_and_invalid_base64_are_rejected() {
        assert!(FormationKey::from_secret("i".repeat(FORMATION_ID_BYTES_MAX), &[0; 32]).is_ok());
        let error = FormationKey::from_secret("i".repeat(991), &[0; 32]).unwrap_err();
        assert_eq!(error, FormationKeyError::IdTooLong { bytes: 991 });
        let error = FormationKey::from_base64("i", "not base64!").unwrap_err();
        assert_eq!(error, FormationKeyError::NotBase64);
    }
}
