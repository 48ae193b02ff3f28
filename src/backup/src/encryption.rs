//! The name and the decryption of an encrypted snapshot.

use std::io::{self, Read};

use peat_gateway_host::blocking::block_on;
use peat_gateway_keys::Keyring;
use peat_gateway_keys::stream::{Decryptor, Header};
use tokio::runtime::Handle;

/// Follows the name of a snapshot that is encrypted.
pub(super) const ENCRYPTED_EXTENSION: &str = ".enc";

/// Reads the header, and returns the snapshot that follows it.
pub(super) fn decrypt<R: Read>(mut from: R, keyring: &Keyring) -> io::Result<Decryptor<R>> {
    let header = Header::read(&mut from)?;
    let key =
        block_on(&Handle::current(), Box::pin(header.open(keyring)))?.map_err(io::Error::other)?;
    Ok(Decryptor::new(from, key))
}
