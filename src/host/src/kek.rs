//! A key-encryption key (KEK) as an operator supplies it: in a setting, or in a file.

use std::fmt;
use std::fs::{File, OpenOptions, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::random;
use thiserror::Error;
use zeroize::Zeroizing;

use crate::saved_text::trim;

/// Length of a key, in bytes.
const KEY_BYTES: usize = 32;
/// Maximum number of bytes read from a key file.
const KEK_FILE_BYTES_MAX: u64 = 4096;

/// A 32-byte key-encryption key. Zeroized on drop and redacted in `Debug` output.
#[derive(Clone)]
pub struct Kek(Zeroizing<[u8; KEY_BYTES]>);

/// The text is not a valid key. The error doesn't include any of the text.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error(
    "could not read the key-encryption key: it must be 64 hexadecimal digits, or 32 bytes in base64"
)]
pub struct NotAKek;

/// A key file could not be used.
#[derive(Debug, Error)]
pub enum KekFileError {
    /// A file system operation failed.
    #[error("could not {action} the key file {}", path.display())]
    File {
        /// The operation that failed, worded to fit into the error's message.
        action: &'static str,
        /// The key file that the operation failed on.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The file's content is not a key.
    #[error("the key file {} does not contain a valid key", path.display())]
    Malformed {
        /// The key file that was read.
        path: PathBuf,
        /// What is wrong with the content.
        #[source]
        source: NotAKek,
    },
    /// The operating system's random number generator failed.
    #[error("could not generate a key: {0}")]
    Random(String),
}

impl Kek {
    /// Wraps 32 bytes.
    pub fn from_bytes(bytes: &[u8; KEY_BYTES]) -> Self {
        Self(Zeroizing::new(*bytes))
    }

    /// Returns the key material, which must never be logged or stored with the data that it protects.
    pub fn expose(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// Parses 64 hexadecimal digits, or 32 bytes in standard base64. Surrounding whitespace is ignored.
    ///
    /// # Errors
    /// The text is in neither format. The error doesn't include it.
    pub fn parse(text: &str) -> Result<Self, NotAKek> {
        let text = trim(text);
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        if hex::decode_to_slice(text, key.as_mut_slice()).is_ok() {
            return Ok(Self(key));
        }
        let decoded = Zeroizing::new(STANDARD.decode(text).map_err(|_| NotAKek)?);
        key.copy_from_slice(decoded.first_chunk::<KEY_BYTES>().ok_or(NotAKek)?);
        if decoded.len() == KEY_BYTES { Ok(Self(key)) } else { Err(NotAKek) }
    }

    /// Generates a new key.
    ///
    /// # Errors
    /// The operating system's random number generator fails.
    pub fn random() -> Result<Self, random::Error> {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        random::fill(key.as_mut_slice())?;
        Ok(Self(key))
    }

    /// Loads the key from a file. If the file doesn't exist, generates a key and writes it there (mode 0600,
    /// synced). Also returns whether the key is new. Blocks, so call it only at startup.
    ///
    /// # Errors
    /// See [`KekFileError`].
    pub fn load_or_create(path: &Path) -> Result<(Self, bool), KekFileError> {
        let failed = |action, source| KekFileError::File { action, path: path.to_owned(), source };
        let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        match created {
            Ok(mut file) => {
                let kek =
                    Self::random().map_err(|error| KekFileError::Random(error.to_string()))?;
                let mut line = Zeroizing::new(hex::encode(kek.0.as_slice()));
                line.push('\n');
                file.write_all(line.as_bytes()).map_err(|error| failed("write", error))?;
                file.sync_all().map_err(|error| failed("sync", error))?;
                // The directory entry must survive a power loss too, because new secrets depend on this key.
                let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
                File::open(parent.unwrap_or_else(|| Path::new(".")))
                    .and_then(|directory| directory.sync_all())
                    .map_err(|error| failed("sync the directory of", error))?;
                Ok((kek, true))
            }
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
                Self::load(path).map(|kek| (kek, false))
            }
            Err(error) => Err(failed("create", error)),
        }
    }

    /// Loads the key from a file and restricts the file to its owner. Blocks, so call it only at startup.
    ///
    /// # Errors
    /// See [`KekFileError`].
    pub fn load(path: &Path) -> Result<Self, KekFileError> {
        let failed = |action, source| KekFileError::File { action, path: path.to_owned(), source };
        let file = File::open(path).map_err(|error| failed("open", error))?;
        let mode = file.metadata().map_err(|error| failed("stat", error))?.mode() & 0o777;
        if mode & 0o077 != 0 {
            restrict_permissions(path, &file, mode);
        }
        let mut text = Zeroizing::new(String::new());
        file.take(KEK_FILE_BYTES_MAX)
            .read_to_string(&mut text)
            .map_err(|error| failed("read", error))?;
        Self::parse(&text)
            .map_err(|source| KekFileError::Malformed { path: path.to_owned(), source })
    }
}

/// Removes group and other permissions. Loose permissions don't fail startup, because Kubernetes restores
/// group access every time it starts a pod that has an `fsGroup`.
fn restrict_permissions(path: &Path, file: &File, mode: u32) {
    let closed = file.set_permissions(Permissions::from_mode(0o600));
    tracing::warn!(
        path = %path.display(),
        mode = format!("{mode:o}"),
        closed = closed.is_ok(),
        "the key file was accessible to other users; anyone who read it and has the data can decrypt its secrets"
    );
}

impl fmt::Debug for Kek {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Kek([redacted])")
    }
}
