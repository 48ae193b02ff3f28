//! Records which sinks have written to a file, so that the retention of one sink doesn't delete the files of another.
//!
//! The record is an extended attribute, because consumers rely on the files' names, and read every file in a folder. It
//! is best effort: not every file system has such attributes, and delivery must work there too.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{XattrFlags, fgetxattr, fsetxattr, getxattr, setxattr};
use rustix::io::Errno;

/// Its value is a list of sink IDs, separated by spaces.
const ATTRIBUTE: &str = "user.peat.sinks";
/// Maximum size of the value that is read. A file with a longer one isn't deleted.
const VALUE_BYTES_MAX: usize = 4096;
/// The author of test events, which belong to no sink.
pub(in crate::sinks) const TEST: &str = "test";

/// The IDs of the sinks that have written to a file. It is empty if the file is from a sink that is unknown.
pub(super) type Authors = BTreeSet<String>;

/// Returns the sink in an [`OpenContext::writer`](crate::sinks::OpenContext::writer).
pub(super) fn of_writer(writer: &str) -> String {
    writer.split_once('/').map_or(writer, |(sink, _round)| sink).to_owned()
}

/// Returns a file's authors, or `None` if they aren't recorded.
pub(super) fn read(path: &Path) -> io::Result<Option<Authors>> {
    let mut value = [0; VALUE_BYTES_MAX];
    let length = getxattr(path, ATTRIBUTE, &mut value[..]);
    parse(length, &value)
}

/// Adds an author to a file before it appends to it. The caller must hold the file's lock.
pub(super) fn add(file: &File, author: &str, is_empty: bool) {
    let mut value = [0; VALUE_BYTES_MAX];
    let length = fgetxattr(file, ATTRIBUTE, &mut value[..]);
    let mut authors = match parse(length, &value) {
        _ if is_empty => Authors::new(),
        Ok(Some(authors)) if !authors.is_empty() => authors,
        // The lines that the file already has must not pass for this author's.
        _ => return,
    };
    if authors.insert(author.to_owned()) {
        write(file, &authors);
    }
}

/// Sets the authors of a new file.
pub(super) fn write(file: &File, authors: &Authors) {
    log_failure(fsetxattr(file, ATTRIBUTE, encode(authors).as_bytes(), XattrFlags::empty()));
}

/// Records the presumed authors of a file, unless its writer has just recorded the real one.
pub(super) fn presume(path: &Path, authors: &Authors) {
    log_failure(setxattr(path, ATTRIBUTE, encode(authors).as_bytes(), XattrFlags::CREATE));
}

fn parse(length: Result<usize, Errno>, value: &[u8]) -> io::Result<Option<Authors>> {
    match length {
        Ok(length) => {
            let text = String::from_utf8_lossy(&value[..length]);
            Ok(Some(text.split_whitespace().map(str::to_owned).collect()))
        }
        Err(Errno::NODATA | Errno::NOTSUP) => Ok(None),
        Err(Errno::RANGE) => Ok(Some(Authors::new())),
        Err(error) => Err(error.into()),
    }
}

fn encode(authors: &Authors) -> String {
    // Some file systems take an empty value for a removal.
    authors.iter().fold(" ".to_owned(), |text, author| text + author + " ")
}

fn log_failure(result: Result<(), Errno>) {
    if let Err(error) = result {
        tracing::debug!(%error, "failed to record which sinks wrote a file");
    }
}
