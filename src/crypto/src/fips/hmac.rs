//! HMAC-SHA256 and HKDF-SHA256. The module approves HKDF only with a salt and `info`.

use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Salt};
use aws_lc_rs::hmac::{self, Context, HMAC_SHA256};

pub(crate) struct Key(hmac::Key);

impl Key {
    pub(crate) fn new(key: &[u8]) -> Self {
        Self(hmac::Key::new(HMAC_SHA256, key))
    }

    pub(crate) fn sign(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut context = Context::with_key(&self.0);
        for part in parts {
            context.update(part);
        }
        context.sign().as_ref().try_into().expect("HMAC-SHA256 has 32 bytes")
    }
}

pub(crate) fn hkdf(salt: &[u8], secret: &[u8], info: &[&[u8]], derived: &mut [u8]) {
    Salt::new(HKDF_SHA256, salt)
        .extract(secret)
        .expand(info, OutputBytes(derived.len()))
        .and_then(|output| output.fill(derived))
        .expect("the length is checked at compile time");
}

struct OutputBytes(usize);

impl KeyType for OutputBytes {
    fn len(&self) -> usize {
        self.0
    }
}
