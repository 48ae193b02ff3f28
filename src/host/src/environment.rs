//! A trait for reading the process environment and files, and its only real implementation.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use zeroize::Zeroizing;

use crate::limited_read::{self, SETTINGS_BYTES_MAX};
use crate::saved_text::decode;

/// The source of variables and files, which tests replace with a fake.
pub trait Environment {
    /// Returns all variables. Invalid UTF-8 is replaced with replacement characters.
    fn variables(&self) -> BTreeMap<String, String>;

    /// Reads a text file in any encoding that common editors write.
    ///
    /// # Errors
    /// Any I/O error, or the file is larger than [`SETTINGS_BYTES_MAX`].
    fn read_file(&self, path: &Path) -> io::Result<String>;

    /// Returns whether a directory exists and is not empty.
    fn holds_anything(&self, directory: &Path) -> bool;

    /// Returns the host name, which is the default node name.
    fn host_name(&self) -> String;
}

/// The process's own environment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Process;

impl Environment for Process {
    fn variables(&self) -> BTreeMap<String, String> {
        std::env::vars_os()
            .map(|(name, value)| {
                (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
            })
            .collect()
    }

    fn read_file(&self, path: &Path) -> io::Result<String> {
        decode(&Zeroizing::new(limited_read::file(path, SETTINGS_BYTES_MAX)?))
    }

    fn holds_anything(&self, directory: &Path) -> bool {
        std::fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some())
    }

    fn host_name(&self) -> String {
        rustix::system::uname().nodename().to_string_lossy().into_owned()
    }
}
