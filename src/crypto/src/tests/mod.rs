//! Known-answer tests, which hold for any library behind the crate's functions.

#[cfg(feature = "ecdh")]
mod ecdh;
#[cfg(feature = "ed25519")]
mod ed25519;
mod hashes;
#[cfg(all(
    feature = "fips",
    feature = "ecdh",
    feature = "ed25519",
    feature = "secrets",
    feature = "signatures",
    feature = "tls"
))]
mod indicator;
#[cfg(feature = "secrets")]
mod secrets;
#[cfg(feature = "signatures")]
mod signatures;
#[cfg(feature = "tls")]
mod tls;

fn bytes(hex: &str) -> Vec<u8> {
    hex::decode(hex).unwrap()
}

fn array<const N: usize>(hex: &str) -> [u8; N] {
    bytes(hex).try_into().unwrap()
}
