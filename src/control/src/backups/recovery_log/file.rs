//! The files of the recovery log. Each is an encrypted stream of an Ed25519 signature and the CBOR that it signs.

use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use peat_gateway_backup::SideFiles;
use peat_gateway_crypto::ed25519;
use peat_gateway_keys::stream::{Decryptor, Encryptor, Header};
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_state::query::expected_log;
use peat_gateway_state::record::RecoveryLog as Content;
use peat_gateway_state::{ReadError, Reader, codec, query};

use crate::{Error, Kind};

/// It is hidden, so that a listing of the destination shows only backups.
const FOLDER: &str = ".recovery";
/// Precedes what is signed, because the same key signs audit checkpoints.
const CONTEXT: &[u8] = b"peat-gateway recovery log\n";

/// An unchanged file is written again after this many ms, so that a restore can tell it from an abandoned one.
pub(super) const REWRITE_INTERVAL_MS: u64 = 3_600_000;

pub(super) fn is_url(destination: &Path) -> bool {
    destination.to_string_lossy().contains(":/")
}

/// Returns a destination in the form that the state records, which doesn't depend on the working directory.
pub(super) fn location(destination: &Path) -> PathBuf {
    let absolute = std::path::absolute(destination).ok().filter(|_| !is_url(destination));
    absolute.unwrap_or_else(|| destination.to_owned())
}

/// Returns the start of the names of all files whose clusters descend from the same first one.
pub(super) fn prefix(seal_domain: [u8; 16]) -> String {
    format!("peat-{:.8}-", hex::encode(seal_domain))
}

/// Returns the start of a cluster's ID, as the names of its files have it.
pub(super) fn short_id(cluster_id: [u8; 16]) -> String {
    format!("{:.8}", hex::encode(cluster_id))
}

/// Returns the name of a file. `writer` has 16 hexadecimal digits.
pub(super) fn name(prefix: &str, cluster_id: [u8; 16], writer: &dyn std::fmt::Display) -> String {
    format!("{prefix}{}-{writer}.log", short_id(cluster_id))
}

/// Whether a node writes files with such a name. Any other is foreign, and is ignored.
pub(super) fn is_log(name: &str, prefix: &str) -> bool {
    let is_hex = |text: &str, digits| {
        text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let ids = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(".log")?.split_once('-'));
    ids.is_some_and(|(cluster, writer)| is_hex(cluster, 8) && is_hex(writer, 16))
}

/// The times, in Unix ms, before which an unreadable file can't have anything that the state lacks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Horizon {
    /// The time of the backup, or of the surviving disk.
    restored_as_of: u64,
    /// The time of the state's latest key rotation.
    key_rotated_at: u64,
}

impl Horizon {
    pub(super) fn read(reader: &dyn Reader) -> Result<Self, ReadError> {
        let rewrap = query::key_rewrap(reader)?;
        Ok(Self {
            restored_as_of: expected_log(reader)?.map_or(0, |expected| expected.as_of),
            key_rotated_at: rewrap.map_or(0, |one| one.finished_at.unwrap_or(one.began_at)),
        })
    }

    /// Whether the state is newer than an unreadable file, such as a former node's that needs a retired key.
    pub(super) fn covers(self, modified_at: u64, reason: &Unreadable) -> bool {
        let has_retired_key =
            matches!(reason, Unreadable::Key(_)) && modified_at <= self.key_rotated_at;
        has_retired_key || modified_at + 2 * REWRITE_INTERVAL_MS < self.restored_as_of
    }
}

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
    key: &ed25519::KeyPair,
) -> Result<Vec<u8>, Error> {
    let generated = Header::generate(keyring, seal_domain).await;
    let (header, stream_key) = generated.map_err(unavailable)?;
    let encoded = codec::encode(content);
    let mut sealed = Vec::new();
    let signature = key.sign(&[CONTEXT, &encoded].concat());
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
    key: Option<&ed25519::KeyPair>,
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

fn verify(mut decrypted: impl Read, key: Option<&ed25519::KeyPair>) -> Result<Content, Unreadable> {
    let mut plain = Vec::new();
    decrypted.read_to_end(&mut plain)?;
    let (signature, encoded) =
        plain.split_first_chunk::<{ ed25519::SIGNATURE_BYTES }>().ok_or(Unreadable::Unsigned)?;
    if let Some(key) = key {
        let signed = [CONTEXT, encoded].concat();
        if !ed25519::verify(&key.public_key(), &signed, signature) {
            return Err(Unreadable::WrongSignature);
        }
    }
    Ok(codec::decode_exact(encoded)?)
}

#[cfg(test)]
mod tests {
    use peat_gateway_keys::Kek;

    use super::*;

    #[test]
    fn only_the_names_that_nodes_write_are_logs() {
        let prefix = prefix([0xab; 16]);
        let own = name(&prefix, [1; 16], &peat_gateway_state::ids::NodeId(7));
        assert!(is_log(&own, &prefix), "{own}");
        for foreign in [
            format!("{own}.bak"),
            format!(".{own}.part"),
            own.replace(".log", " (copy).log"),
            format!("{prefix}notes.log"),
            own.replace("abab", "cdcd"),
        ] {
            assert!(!is_log(&foreign, &prefix), "{foreign}");
        }
    }

    #[test]
    fn unreadable_file_is_ignored_only_if_the_state_is_newer() {
        let hour = REWRITE_INTERVAL_MS;
        let horizon = Horizon { restored_as_of: 10 * hour, key_rotated_at: 9 * hour };
        let refused = KeyError::Rejected { kind: "key", record: "a".into(), reason: "b".into() };
        let needs_key = Unreadable::Key(refused);
        assert!(horizon.covers(9 * hour, &needs_key));
        assert!(!horizon.covers(9 * hour + 1, &needs_key));
        assert!(!horizon.covers(9 * hour, &Unreadable::Unsigned));
        assert!(horizon.covers(7 * hour, &Unreadable::Unsigned));
    }

    #[tokio::test]
    async fn file_opens_only_unchanged_and_with_both_keys() {
        let [keyring, other_keyring] =
            [1, 2].map(|byte| Keyring::local(Kek::from_bytes(&[byte; 32])));
        let [key, other_key] = [3, 4].map(|byte| ed25519::KeyPair::from_seed(&[byte; 32]));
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
