//! The files of the recovery log. Each is an encrypted stream of an Ed25519 signature and the CBOR that it signs.

use std::io::{self, Read, Write as _};
use std::path::Path;

use ed25519_dalek::{SIGNATURE_LENGTH, Signature, Signer as _, SigningKey};
use peat_gateway_backup::internal::SideFiles;
use peat_gateway_keys::stream::{Decryptor, Encryptor, Header};
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_state::codec;
use peat_gateway_state::internal::RecoveryLog as Content;

use crate::{Error, Kind};

/// It is hidden, so that a listing of the destination shows only backups.
const FOLDER: &str = ".recovery";
/// Precedes what is signed, because the same key signs audit checkpoints.
const CONTEXT: &[u8] = b"peat-gateway recovery log\n";

/// Why a file's content can't be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error(transparent)]
    Access(Error),
    #[error(transparent)]
    Stream(#[from] io::Error),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("it has no signature")]
    Unsigned,
    #[error("this cluster's key didn't sign it")]
    WrongSignature,
    #[error(transparent)]
    Decode(#[from] codec::DecodeError),
}

/// Runs blocking work on the files at a destination. A failure is [`Kind::Unavailable`].
pub(super) async fn access<T: Send + 'static>(
    destination: &Path,
    work: impl FnOnce(&SideFiles) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let files = SideFiles::new(destination, FOLDER);
    tokio::task::spawn_blocking(move || work(&files))
        .await
        .map_err(Error::internal)?
        .map_err(unavailable)
}

pub(super) fn unavailable(cause: impl std::fmt::Display) -> Error {
    Error::new(Kind::Unavailable, "unavailable", cause.to_string())
}

pub(super) async fn seal(
    content: &Content,
    keyring: &Keyring,
    seal_domain: [u8; 16],
    key: &SigningKey,
) -> Result<Vec<u8>, Error> {
    let (header, stream_key) = Header::generate(keyring, seal_domain).await.map_err(unavailable)?;
    let encoded = codec::encode(content);
    let mut sealed = Vec::new();
    let signature = key.sign(&[CONTEXT, &encoded].concat()).to_bytes();
    let mut encryptor =
        Encryptor::new(&mut sealed, &header, stream_key).map_err(Error::internal)?;
    let written = encryptor.write_all(&signature).and_then(|()| encryptor.write_all(&encoded));
    written.and_then(|()| encryptor.finish()).map_err(Error::internal)?;
    Ok(sealed)
}

/// Decrypts and verifies a file. The inner error says why that will never succeed.
///
/// A backup from before the first checkpoint has no `key`, and only the encryption then authenticates the file.
pub(super) async fn open(
    mut sealed: &[u8],
    keyring: &Keyring,
    key: Option<&SigningKey>,
) -> Result<Result<Content, Unreadable>, Error> {
    let header = match Header::read(&mut sealed) {
        Ok(header) => header,
        Err(error) => return Ok(Err(error.into())),
    };
    match header.open(keyring).await {
        Ok(stream_key) => Ok(verify(Decryptor::new(sealed, stream_key), key)),
        Err(error @ KeyError::Unavailable(_)) => Err(unavailable(error)),
        Err(error) => Ok(Err(error.into())),
    }
}

fn verify(mut decrypted: impl Read, key: Option<&SigningKey>) -> Result<Content, Unreadable> {
    let mut plain = Vec::new();
    decrypted.read_to_end(&mut plain)?;
    let (signature, encoded) =
        plain.split_first_chunk::<SIGNATURE_LENGTH>().ok_or(Unreadable::Unsigned)?;
    if let Some(key) = key {
        let signed = [CONTEXT, encoded].concat();
        key.verify_strict(&signed, &Signature::from_bytes(signature))
            .map_err(|_| Unreadable::WrongSignature)?;
    }
    Ok(codec::decode_exact(encoded)?)
}

#[cfg(test)]
mod tests {
    use peat_gateway_keys::Kek;

    use super::*;

    #[tokio::test]
    async fn file_opens_only_unchanged_and_with_both_keys() {
        let [keyring, other_keyring] =
            [1, 2].map(|byte| Keyring::local(Kek::from_bytes(&[byte; 32])));
        let [key, other_key] = [3, 4].map(|byte| SigningKey::from_bytes(&[byte; 32]));
        let content = Content { cluster_id: *b"readable-cluster", ..Content::default() };
        let sealed = seal(&content, &keyring, [5; 16], &key).await.unwrap();
        assert!(!sealed.windows(8).any(|window| window == b"readable"));
        assert_eq!(open(&sealed, &keyring, Some(&key)).await.unwrap().unwrap(), content);
        assert!(open(&sealed, &other_keyring, Some(&key)).await.unwrap().is_err());
        let foreign = open(&sealed, &keyring, Some(&other_key)).await.unwrap();
        assert!(matches!(foreign, Err(Unreadable::WrongSignature)));
        for at in 0..sealed.len() {
            let mut flipped = sealed.clone();
            flipped[at] ^= 1;
            for changed in [&flipped, &sealed[..at]] {
                assert!(open(changed, &keyring, Some(&key)).await.unwrap().is_err(), "byte {at}");
            }
        }
    }
}
