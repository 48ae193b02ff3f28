//! The schemes and keys with which a stream can be signed.

use std::ops::RangeInclusive;

use crate::signature::RsaPadding;

pub(crate) const RSA_BITS: RangeInclusive<u32> = 2048..=8192;

/// A signature scheme that signs a hash of the message.
#[derive(Clone, Copy, Debug)]
pub enum Scheme {
    /// RSA with a key of 2,048 to 8,192 bits.
    Rsa(RsaPadding),
    /// ECDSA, with the signature in DER.
    Ecdsa,
}

/// The `subjectPublicKey` of a certificate.
#[derive(Clone, Copy, Debug)]
pub enum PublicKey<'a> {
    /// An RSA key in PKCS #1 form.
    Rsa(&'a [u8]),
    /// A point on P-256 in SEC 1 form.
    P256(&'a [u8]),
    /// A point on P-384 in SEC 1 form.
    P384(&'a [u8]),
}
