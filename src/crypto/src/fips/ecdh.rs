//! ECDH on P-256. The module generates the keys, and validates the other side's.

use aws_lc_rs::agreement::{self, ECDH_P256, UnparsedPublicKey};
use aws_lc_rs::encoding::{AsBigEndian as _, EcPrivateKeyBin};
use zeroize::Zeroizing;

use crate::random;

pub(crate) struct PrivateKey(agreement::PrivateKey);

impl PrivateKey {
    pub(crate) fn generate() -> Result<Self, random::Error> {
        agreement::PrivateKey::generate(&ECDH_P256).map(Self).map_err(|_| random::Error::UNEXPECTED)
    }

    pub(crate) fn from_bytes(scalar: &[u8; 32]) -> Option<Self> {
        agreement::PrivateKey::from_private_key(&ECDH_P256, scalar).ok().map(Self)
    }

    pub(crate) fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let scalar: EcPrivateKeyBin<'_> = self.0.as_be_bytes().expect("a P-256 key has a scalar");
        Zeroizing::new(scalar.as_ref().to_vec())
    }

    pub(crate) fn public_key(&self) -> Vec<u8> {
        self.0.compute_public_key().expect("a valid key has a public key").as_ref().to_vec()
    }

    pub(crate) fn agree(&self, public_key: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let public_key = UnparsedPublicKey::new(&ECDH_P256, public_key);
        agreement::agree(&self.0, public_key, (), |shared| Ok(Zeroizing::new(shared.to_vec()))).ok()
    }
}
