//! Small files that are kept beside the backups, in a directory or a bucket.

use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use peat_gateway_config::BucketUrl;

use super::bucket::files as bucket_files;
use super::file_time::unix_seconds;
use super::side_file::SideFile;
use super::{create, publish};

/// A folder at the destination of backups. Every method blocks, and must be called within a Tokio runtime.
#[derive(Clone, Debug)]
pub enum SideFiles {
    /// In a directory.
    Directory(PathBuf),
    /// Under a prefix of a bucket.
    Bucket(BucketUrl),
}

impl SideFiles {
    /// Selects the folder `name` in a directory or at a URL.
    pub fn new(destination: &Path, name: &str) -> Self {
        match BucketUrl::parse(destination) {
            Ok(Some(url)) => Self::in_bucket(url, name),
            _ => Self::Directory(destination.join(name)),
        }
    }

    pub(super) fn in_bucket(mut url: BucketUrl, name: &str) -> Self {
        url.path = format!("{}/{name}", url.path).trim_start_matches('/').to_owned();
        Self::Bucket(url)
    }

    /// Lists the files. A folder that doesn't exist has none.
    ///
    /// # Errors
    /// The destination can't be read.
    pub fn entries(&self) -> io::Result<Vec<SideFile>> {
        let entries = match self {
            Self::Bucket(url) => return bucket_files::list(url),
            Self::Directory(folder) => match fs::read_dir(folder) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
                entries => entries?,
            },
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry = entry?;
            let metadata = match fs::metadata(entry.path()) {
                Ok(metadata) => metadata,
                // Another node may just have renamed its unfinished file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                // A foreign link can lead anywhere.
                Err(_) if entry.file_type()?.is_symlink() => continue,
                Err(error) => return Err(error),
            };
            if metadata.is_file() {
                let modified = metadata.modified()?;
                files.push(SideFile {
                    name: entry.file_name().to_string_lossy().into_owned(),
                    modified_at: unix_seconds(modified).unsigned_abs() * 1000,
                    version: format!("{modified:?} {}", metadata.len()),
                });
            }
        }
        Ok(files)
    }

    /// Returns a file's content.
    ///
    /// # Errors
    /// It can't be read.
    pub fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        match self {
            Self::Bucket(url) => bucket_files::read(url, name),
            Self::Directory(folder) => fs::read(folder.join(name)),
        }
    }

    /// Replaces a file atomically and durably.
    ///
    /// # Errors
    /// It can't be written.
    pub fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let folder = match self {
            Self::Bucket(url) => return bucket_files::write(url, name, content),
            Self::Directory(folder) => folder,
        };
        folder.parent().map(fs::create_dir_all).transpose()?;
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let part = folder.join(format!(".{name}.part"));
        let mut file = create(&part)?;
        file.write_all(content)?;
        file.sync_all()?;
        publish(&part, &folder.join(name))
    }
}
