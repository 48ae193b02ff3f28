//! Turns an encrypted backup, in a bucket or in a file, into a snapshot file that can be inspected or restored.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use peat_gateway_config::{BucketUrl, BucketUrlError};
use peat_gateway_keys::Keyring;
use peat_gateway_keys::stream::MAGIC;

use super::encryption::{ENCRYPTED_EXTENSION, decrypt};
use super::{bucket, create};

/// Where an encrypted backup is.
#[derive(Debug)]
#[non_exhaustive]
pub enum Encrypted {
    /// An object, or the newest backup under a prefix.
    Bucket(BucketUrl),
    /// A copy of an object.
    File(PathBuf),
}

/// A decrypted snapshot. It is deleted when this is dropped.
#[derive(Debug)]
pub struct Decrypted {
    folder: PathBuf,
    name: String,
}

impl Encrypted {
    /// Returns `None` unless `source` is a URL or a file with an encrypted backup.
    ///
    /// # Errors
    /// `source` looks like a URL, but isn't a valid S3 URL.
    pub fn find(source: &Path) -> Result<Option<Self>, BucketUrlError> {
        if let Some(url) = BucketUrl::parse(source)? {
            return Ok(Some(Self::Bucket(url)));
        }
        // Reading from a pipe would consume its first bytes.
        let mut start = [0; MAGIC.len()];
        let is_read = source.is_file()
            && File::open(source).and_then(|mut file| file.read_exact(&mut start)).is_ok();
        Ok((is_read && start == *MAGIC).then(|| Self::File(source.to_owned())))
    }

    /// Decrypts the backup into `folder`, which is created and must not exist. Must be called on a thread that may block,
    /// within a Tokio runtime.
    ///
    /// # Errors
    /// The backup can't be read, is corrupt or needs another key, or the folder can't be written.
    pub fn decrypt_into(&self, folder: &Path, keyring: &Keyring) -> io::Result<Decrypted> {
        let in_folder = |error: io::Error| {
            io::Error::other(format!("could not write to {}: {error}", folder.display()))
        };
        let copy = |name: &str, from: &mut dyn Read| {
            let mut snapshot = decrypt(from, keyring)?;
            DirBuilder::new().mode(0o700).create(folder).map_err(in_folder)?;
            let name = name.strip_suffix(ENCRYPTED_EXTENSION).unwrap_or(name).to_owned();
            let decrypted = Decrypted { folder: folder.to_owned(), name };
            io::copy(&mut snapshot, &mut create(&decrypted.path()).map_err(in_folder)?)?;
            Ok(decrypted)
        };
        match self {
            Self::Bucket(url) => bucket::open(url, copy),
            Self::File(path) => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                copy(&name, &mut BufReader::new(File::open(path)?))
            }
        }
    }
}

impl Decrypted {
    /// Returns the snapshot's path.
    pub fn path(&self) -> PathBuf {
        self.folder.join(&self.name)
    }
}

impl Drop for Decrypted {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.folder));
    }
}
