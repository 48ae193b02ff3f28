//! Rebuilds the log from a directory of segments at startup.
//!
//! Each segment records the position in an older segment that it follows, back to the first segment that
//! needs no predecessor. Segments are synced in order, so if that position is missing, the newer segment was
//! never acknowledged and the log ends in the older one.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use super::files::Files;
use super::format::{HEADER_BYTES, Header, HeaderError, scan};
use super::segment::{LogFile, Segment};
use crate::store::error::StoreError;
use crate::store::log_metadata::LogMetadata;

/// The extension of segment files.
const EXTENSION: &str = "segment";

/// What to do with a segment whose header is corrupt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CorruptHeader {
    Reject,
    /// The log ends before that segment.
    Skip,
}

/// Reads all segments without modifying them.
pub(super) fn load(folder: &Path, corrupt_header: CorruptHeader) -> Result<Files, StoreError> {
    let mut files = Files { folder: folder.to_owned(), ..Files::default() };
    let mut segments = Vec::new();
    for file in list(folder)? {
        let name = file.path.file_stem().and_then(|name| name.to_str()?.parse().ok());
        files.names = files.names.max(name.unwrap_or(0));
        let header = read_header(&file.file).map_err(StoreError::file("read", &file.path))?;
        match Header::decode(&header) {
            Ok(Some(header)) => segments.push((header, file)),
            Ok(None) => files.unused.push(file),
            Err(HeaderError::Newer { layout }) => {
                return Err(StoreError::NewerLog { path: file.path, layout });
            }
            Err(HeaderError::Corrupt) if corrupt_header == CorruptHeader::Skip => {}
            Err(HeaderError::Corrupt) => {
                let reason = format!("{}: its header is corrupt", file.path.display());
                return Err(StoreError::Decode { what: "log", reason });
            }
        }
    }
    segments.sort_by_key(|(header, _)| std::cmp::Reverse(header.number));
    files.newest = segments.first().map_or(0, |(header, _)| header.number);
    for (header, file) in segments {
        if !files.add_older(header, &file)? {
            files.unused.push(file);
        }
    }
    files.drop_unless_reached(0);
    files.metadata = files.newest_metadata();
    Ok(files)
}

impl Files {
    /// Adds a segment that is older than all loaded segments; returns whether it is part of the
    /// log.
    fn add_older(&mut self, header: Header, file: &LogFile) -> Result<bool, StoreError> {
        self.drop_unless_reached(header.number);
        let next = self.live.front().map(|next| next.header.predecessor);
        let position =
            next.map(|predecessor| predecessor.filter(|position| position.number == header.number));
        if position == Some(None) || (position.is_some() && self.starts_log()) {
            // The segment was purged or truncated away.
            return Ok(false);
        }
        let bytes = file.read_up_to(u32::MAX)?;
        let mut records =
            scan(&bytes, &header, position.flatten().map_or(u32::MAX, |position| position.end));
        if position
            .flatten()
            .is_some_and(|position| position != records.end_position(header.number))
        {
            self.drop_live();
            records = scan(&bytes, &header, u32::MAX);
        }
        self.live.push_front(Segment::new(header, file.clone(), records));
        Ok(true)
    }

    /// Whether nothing before the oldest segment is needed.
    fn starts_log(&self) -> bool {
        let purged = self.newest_metadata().purged;
        self.live.front().is_none_or(|first| Segment::is_log_start(&first.header, purged))
    }

    /// Drops the collected segments if their predecessor is missing. All remaining segments are
    /// older than `number`.
    fn drop_unless_reached(&mut self, number: u64) {
        let predecessor = self.live.front().and_then(|first| first.header.predecessor);
        if predecessor.is_some_and(|position| position.number > number) && !self.starts_log() {
            self.drop_live();
        }
    }

    /// Drops the segments loaded so far, which were started but never acknowledged.
    fn drop_live(&mut self) {
        let dropped = std::mem::take(&mut self.live);
        self.unused.extend(dropped.into_iter().map(|segment| segment.file));
    }

    fn newest_metadata(&self) -> LogMetadata {
        self.live.back().map_or_else(LogMetadata::default, |newest| newest.records.metadata)
    }
}

fn list(folder: &Path) -> Result<Vec<LogFile>, StoreError> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed.map_err(StoreError::file("list", folder))?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(StoreError::file("list", folder))?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            let file = open(&path).map_err(StoreError::file("open", &path))?;
            files.push(LogFile { path, file: Arc::new(file) });
        }
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Opens a segment for writing if possible. A read-only caller may be on a read-only disk.
fn open(path: &Path) -> io::Result<File> {
    match OpenOptions::new().read(true).write(true).open(path) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
            ) =>
        {
            File::open(path)
        }
        opened => opened,
    }
}

/// Reads the header's bytes. The result is empty if the file is shorter than a header.
fn read_header(file: &File) -> io::Result<Vec<u8>> {
    let mut header = vec![0; HEADER_BYTES];
    match file.read_exact_at(&mut header, 0) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Vec::new()),
        read => read.map(|()| header),
    }
}
