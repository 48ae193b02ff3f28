//! Durably appends lines to an epoch's newest file.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::Epoch;
use thiserror::Error;

use super::authors;

/// Default maximum file size. A file is rotated before it would exceed the limit.
const FILE_BYTES_MAX: u64 = peat_gateway_api_types::FileSink::DEFAULT_ROTATE_BYTES;
/// Maximum number of times the same lines are written if each file is moved or removed during the write.
const MOVES_MAX: usize = 3;
/// Chunk size for scanning backward to the last line break.
const TAIL_STEP_BYTES: u64 = 64 << 10;

/// Lines could not be written durably.
#[derive(Debug, Error)]
pub(crate) enum WriteError {
    /// A file system operation failed.
    #[error("could not {action} {path}: {reason}")]
    Io {
        /// The operation that failed, worded to fit into the error's message.
        action: &'static str,
        /// The file or directory that the operation failed on.
        path: String,
        /// The operating system's error.
        reason: io::Error,
    },
    /// Each file was moved or removed while lines were written to it.
    #[error(
        "could not write to {directory}: each new file is moved or removed immediately; \
         configure the process that does this to skip the newest file"
    )]
    Moved {
        /// The sink's directory.
        directory: String,
    },
    /// Another sink in this organization has the same name.
    #[error("could not use {path}: another sink writes to it; rename one of the sinks")]
    InUse {
        /// The file that the other sink has locked.
        path: String,
    },
}

/// Makes a file's data durable; `fdatasync` outside tests.
type Sync = Box<dyn FnMut(&File) -> io::Result<()> + Send>;

/// Writes one epoch's files in one directory.
pub(crate) struct Writer {
    directory: PathBuf,
    epoch: Epoch,
    /// The sink that is recorded in each file's [`authors`].
    author: String,
    /// Number of the file to write to; `None` until the directory has been scanned.
    number: Option<u64>,
    open: Option<Open>,
    file_bytes_max: u64,
    file_age_max: Option<Duration>,
    sync: Sync,
}

/// The file currently open for writing.
struct Open {
    file: File,
    path: PathBuf,
    /// Total size of the complete lines, in bytes.
    bytes: u64,
    opened: Instant,
    device: u64,
    inode: u64,
}

impl Open {
    /// Whether the path still refers to this file.
    fn is_at_path(&self) -> bool {
        std::fs::metadata(&self.path)
            .is_ok_and(|named| named.dev() == self.device && named.ino() == self.inode)
    }
}

impl Writer {
    /// Builds a writer that opens its file at the first append.
    pub(crate) fn new(directory: PathBuf, epoch: Epoch, author: String) -> Self {
        Self {
            directory,
            epoch,
            author,
            number: None,
            open: None,
            file_bytes_max: FILE_BYTES_MAX,
            file_age_max: None,
            sync: Box::new(File::sync_data),
        }
    }

    #[cfg(test)]
    pub(crate) fn with_sync(mut self, sync: Sync) -> Self {
        self.sync = sync;
        self
    }

    /// Sets the size and age at which files are rotated.
    pub(crate) fn with_rotation(self, bytes: Option<u64>, file_age_max: Option<Duration>) -> Self {
        Self { file_bytes_max: bytes.unwrap_or(FILE_BYTES_MAX), file_age_max, ..self }
    }

    /// Appends complete lines and syncs them. Returns the file's name.
    ///
    /// If the file was moved or removed, the writer rotates to a new one. Lines being written at the time are
    /// written again, because the program that moved the file may have already finished reading it.
    ///
    /// # Errors
    /// On error, the lines must be treated as not written.
    pub(crate) fn append(&mut self, lines: &[u8]) -> Result<String, WriteError> {
        for _ in 0..MOVES_MAX {
            let is_too_large = |open: &Open| open.bytes + lines.len() as u64 > self.file_bytes_max;
            let is_old =
                |open: &Open| self.file_age_max.is_some_and(|age| open.opened.elapsed() >= age);
            let is_full = |open: &Open| open.bytes > 0 && (is_too_large(open) || is_old(open));
            if self.open.as_ref().is_some_and(|open| is_full(open) || !open.is_at_path()) {
                self.rotate();
            }
            self.append_once(lines)?;
            if self.open.as_ref().is_some_and(Open::is_at_path) {
                return Ok(file_name(self.epoch, self.number.unwrap_or(0)));
            }
        }
        Err(WriteError::Moved { directory: self.directory.display().to_string() })
    }

    /// Appends to the open file, opening the next one if necessary.
    ///
    /// A failure rotates the file: once a sync has failed, a later successful sync guarantees nothing about
    /// the earlier data.
    fn append_once(&mut self, lines: &[u8]) -> Result<(), WriteError> {
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.open_file()?,
        };
        let written = open.file.write_all(lines).map_err(|e| failed("write to", &open.path, e));
        let synced = written
            .and_then(|()| (self.sync)(&open.file).map_err(|e| failed("sync", &open.path, e)));
        if let Err(error) = synced {
            // Best effort. If truncation fails, readers see a partial line or duplicate lines.
            if let Err(reason) = open.file.set_len(open.bytes) {
                let path = open.path.display();
                tracing::warn!(%path, %reason, "failed to truncate the file after a failed write");
            }
            self.rotate();
            return Err(error);
        }
        open.bytes += lines.len() as u64;
        self.open = Some(open);
        Ok(())
    }

    /// Closes the open file if it is due for rotation, so that the retention can delete it while the sink is idle.
    pub(crate) fn close_if_old(&mut self) {
        let ages = self.open.as_ref().map(|open| open.opened.elapsed()).zip(self.file_age_max);
        if ages.is_some_and(|(age, age_max)| age >= age_max) {
            self.rotate();
        }
    }

    /// Rotates to the next file.
    fn rotate(&mut self) {
        self.open = None;
        self.number = self.number.map(|number| number + 1);
    }

    fn open_file(&mut self) -> Result<Open, WriteError> {
        create_directory(&self.directory)?;
        let number = match self.number {
            Some(number) => number,
            None => self.scan_directory()?,
        };
        let path = self.directory.join(file_name(self.epoch, number));
        let is_new = !path.exists();
        let file = open_for_append(&path, true)?;
        lock(&file, &path)?;
        let bytes = truncate_partial_line(&file)
            .map_err(|e| failed("truncate the partial last line of", &path, e))?;
        authors::add(&file, &self.author, bytes == 0);
        if is_new {
            sync_directory(&self.directory)?;
        }
        self.number = Some(number);
        let metadata = file.metadata().map_err(|error| failed("inspect", &path, error))?;
        Ok(Open {
            file,
            path,
            bytes,
            opened: Instant::now(),
            device: metadata.dev(),
            inode: metadata.ino(),
        })
    }

    /// Finds this epoch's newest file, and truncates partial lines left by crashed leaders.
    fn scan_directory(&self) -> Result<u64, WriteError> {
        let listing = |error| failed("list", &self.directory, error);
        let mut newest = 0;
        for entry in std::fs::read_dir(&self.directory).map_err(listing)? {
            let entry = entry.map_err(listing)?;
            match entry.file_name().to_str().and_then(parse_file_name) {
                Some((epoch, number)) if epoch == self.epoch => newest = newest.max(number),
                Some((epoch, _)) if epoch < self.epoch => repair_earlier_file(&entry.path())?,
                _ => {}
            }
        }
        Ok(newest)
    }
}

/// Truncates the partial last line of an earlier epoch's file, unless a writer still has the file locked.
fn repair_earlier_file(path: &Path) -> Result<(), WriteError> {
    let file = open_for_append(path, false)?;
    match lock(&file, path) {
        Ok(()) => {
            let truncated = truncate_partial_line(&file);
            truncated
                .map(drop)
                .map_err(|error| failed("truncate the partial last line of", path, error))
        }
        Err(WriteError::InUse { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Truncates the file after its last line break. Returns the new length.
fn truncate_partial_line(mut file: &File) -> io::Result<u64> {
    let length = file.metadata()?.len();
    let mut end = length;
    let mut step = Vec::new();
    let complete_bytes = loop {
        if end == 0 {
            break 0;
        }
        let start = end.saturating_sub(TAIL_STEP_BYTES);
        step.clear();
        file.seek(SeekFrom::Start(start))?;
        file.take(end - start).read_to_end(&mut step)?;
        if let Some(at) = step.iter().rposition(|byte| *byte == b'\n') {
            break start + at as u64 + 1;
        }
        end = start;
    };
    if complete_bytes < length {
        file.set_len(complete_bytes)?;
        file.sync_data()?;
    }
    Ok(complete_bytes)
}

fn open_for_append(path: &Path, create: bool) -> Result<File, WriteError> {
    let opened = OpenOptions::new().read(true).append(true).create(create).open(path);
    opened.map_err(|error| failed("open", path, error))
}

/// Locks the file for this writer. Closing the file or a crash releases the lock.
fn lock(file: &File, path: &Path) -> Result<(), WriteError> {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => WriteError::InUse { path: path.display().to_string() },
        TryLockError::Error(reason) => failed("lock", path, reason),
    })
}

/// Creates a directory and any missing parents, syncing the parent of each.
pub(super) fn create_directory(directory: &Path) -> Result<(), WriteError> {
    if directory.is_dir() {
        return Ok(());
    }
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(parent) = parent {
        create_directory(parent)?;
    }
    match std::fs::create_dir(directory) {
        Ok(()) => sync_directory(parent.unwrap_or_else(|| Path::new("."))),
        // Another sink on this node created it first.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(failed("create", directory, error)),
    }
}

pub(super) fn sync_directory(directory: &Path) -> Result<(), WriteError> {
    let synced = File::open(directory).and_then(|open| open.sync_all());
    synced.map_err(|error| failed("sync", directory, error))
}

/// Returns `<epoch>-<number>.ndjson`. The names sort in creation order.
pub(crate) fn file_name(epoch: Epoch, number: u64) -> String {
    format!("{:020}-{number:08}.ndjson", epoch.0)
}

/// The inverse of [`file_name`]. Returns `None` for unrelated files.
///
/// Earlier releases named an epoch's files `<epoch>.ndjson`, `<epoch>-1.ndjson` and so on.
pub(crate) fn parse_file_name(name: &str) -> Option<(Epoch, u64)> {
    let stem = name.strip_suffix(".ndjson")?;
    let (epoch, number) = stem.split_once('-').unwrap_or((stem, "0"));
    Some((Epoch(epoch.parse().ok()?), number.parse().ok()?))
}

/// Whether this or an earlier release gives a file such a name.
pub(super) fn is_file_name(name: &str) -> bool {
    parse_file_name(name).is_some_and(|(epoch, _)| name.starts_with(&format!("{:020}", epoch.0)))
}

pub(super) fn failed(action: &'static str, path: &Path, reason: io::Error) -> WriteError {
    WriteError::Io { action, path: path.display().to_string(), reason }
}
