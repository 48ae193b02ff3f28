//! ECDH with the `p256` crate, because ring can't store a private key.

use p256::elliptic_curve::sec1::ToSec1Point as _;
use p256::{PublicKey, SecretKey};
use zeroize::Zeroizing;

use crate::random;

pub(crate) struct PrivateKey(SecretKey);

impl PrivateKey {
    pub(crate) fn generate() -> Result<Self, random::Error> {
        let mut scalar = Zeroizing::new([0; 32]);
        // One candidate in 2³² is beyond the curve's order.
        loop {
            random::fill(scalar.as_mut_slice())?;
            if let Some(key) = Self::from_bytes(&scalar) {
                return Ok(key);
            }
        }
    }

    pub(crate) fn from_bytes(scalar: &[u8; 32]) -> Option<Self> {
        SecretKey::from_slice(scalar).ok().map(Self)
    }

    pub(crate) fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.0.to_bytes().to_vec())
    }

    pub(crate) fn public_key(&self) -> Vec<u8> {
        self.0.public_key().to_sec1_point(false).as_bytes().to_vec()
    }

    pub(crate) fn agree(&self, public_key: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let shared = self.0.diffie_hellman(&PublicKey::from_sec1_bytes(public_key).ok()?);
        Some(Zeroizing::new(shared.raw_secret_bytes().to_vec()))
    }
}
