//! The text format of API tokens and session cookies.
//!
//! ```text
//!   peatapi_acme.01JG…_9f3c…(64 digits)_1a2b3c4d
//!   purpose owner id    256 random bits  CRC-32C of the preceding text
//! ```
//!
//! The prefix and checksum let secret scanners detect a leaked token without contacting the gateway.

use std::fmt;

use peat_gateway_crypto::{random, sha256};
use peat_gateway_state::ids::{Hash32, ScopedId};
use zeroize::Zeroizing;

use crate::Error;

/// The type of credential that a secret represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// An API token, which carries its own role.
    ApiToken,
    /// A session in the replicated state.
    Session,
    /// An admin session that could not be stored. The ID is its expiry time, and the bits are a signature.
    Interim,
    /// A provider's SCIM token, which is valid only at that provider's SCIM endpoint.
    Scim,
}

impl Purpose {
    const fn prefix(self) -> &'static str {
        match self {
            Purpose::ApiToken => "peatapi",
            Purpose::Session => "peatsession",
            Purpose::Interim => "peatinterim",
            Purpose::Scim => "peatscim",
        }
    }
}

/// An API token or cookie value. `Debug` shows only the ID.
#[derive(Clone)]
pub struct Secret {
    pub(super) purpose: Purpose,
    pub(super) id: ScopedId,
    pub(super) bits: Zeroizing<[u8; 32]>,
}

impl Secret {
    pub(super) fn random(purpose: Purpose, id: ScopedId) -> Result<Self, Error> {
        let mut bits = Zeroizing::new([0; 32]);
        random::fill(bits.as_mut_slice()).map_err(|error| Error::internal(error.to_string()))?;
        Ok(Self { purpose, id, bits })
    }

    /// Parses the output of [`Secret::text`]. Returns `None` for any other input.
    pub fn parse(text: &str) -> Option<Self> {
        let (prefix, rest) = text.split_once('_')?;
        let purposes = [Purpose::ApiToken, Purpose::Session, Purpose::Interim, Purpose::Scim];
        let purpose = purposes.into_iter().find(|purpose| purpose.prefix() == prefix)?;
        let (id, digits) = rest.rsplit_once('_')?.0.rsplit_once('_')?;
        let mut bits = Zeroizing::new([0; 32]);
        hex::decode_to_slice(digits, bits.as_mut_slice()).ok()?;
        let secret = Self { purpose, id: ScopedId::parse(&id.replace('.', ":")).ok()?, bits };
        (*secret.text() == text).then_some(secret)
    }

    /// Returns the text that the holder sends.
    pub fn text(&self) -> Zeroizing<String> {
        // A bearer token may contain a dot, but not a colon (RFC 6750 §2.1).
        let id = self.id.to_string().replace(':', ".");
        let digits = Zeroizing::new(hex::encode(self.bits.as_slice()));
        let checked = Zeroizing::new(format!("{}_{id}_{}", self.purpose.prefix(), *digits));
        Zeroizing::new(format!("{}_{:08x}", *checked, crc32c::crc32c(checked.as_bytes())))
    }

    /// Returns the hash that is stored in place of the secret. The secret is random, so a slow hash
    /// would add nothing.
    pub(super) fn hash(&self) -> Hash32 {
        Hash32(sha256::digest(self.bits.as_slice()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Secret({:?} {})", self.purpose, self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_round_trips_and_any_truncated_or_modified_one_is_rejected() {
        for id in ["01JG", "a_b-c_:01JG"] {
            let secret = Secret::random(Purpose::ApiToken, ScopedId::parse(id).unwrap()).unwrap();
            let text = secret.text();
            let read = Secret::parse(&text).unwrap();
            assert_eq!((read.id.to_string(), read.hash()), (id.to_owned(), secret.hash()));
            for offset in 0..text.len() {
                assert!(Secret::parse(text.split_at(offset).0).is_none());
                for other in ["", "_", ".", ":", "0", "A", "ä", "\0"] {
                    let mut changed = text.to_string();
                    changed.replace_range(offset..=offset, other);
                    assert_eq!(Secret::parse(&changed).is_some(), changed == *text, "{changed}");
                }
            }
        }
    }
}
