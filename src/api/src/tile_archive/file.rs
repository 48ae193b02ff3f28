//! Opens a PMTiles archive, and checks that the UI can draw it. Only the header is interpreted, as defined by
//! version 3 of the PMTiles specification. The browser decodes the rest.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::etag_and_gzip::fingerprint;

/// The header and the root directory are within this many bytes of the start.
const HEAD_BYTES: u64 = 16_384;
const HEADER_BYTES: usize = 127;
const VERSION: u8 = 3;
/// The header's fields with the offset and length of the root directory, metadata, leaf directories and tiles.
const SECTION_FIELDS: [usize; 4] = [8, 24, 40, 56];
const VERSION_FIELD: usize = 7;
const COMPRESSION_FIELDS: [usize; 2] = [97, 98];
const TILE_TYPE_FIELD: usize = 99;
/// The values up to this one are unknown, none and gzip. Browsers can't decompress the others in a script.
const COMPRESSION_MAX: u8 = 2;
/// MVT, PNG, JPEG, WebP and AVIF.
const TILE_TYPES: [u8; 5] = [1, 2, 3, 4, 5];

/// An open archive.
pub(super) struct Archive {
    pub(super) file: File,
    pub(super) bytes: u64,
    /// A strong entity tag, which is the same on all nodes that have a copy of the file.
    pub(super) tag: String,
}

/// Checks that a file is a PMTiles archive that the UI can draw. Blocks.
///
/// # Errors
/// The file can't be read, or its message says what is wrong with the content.
pub fn check_tile_archive(path: &Path) -> io::Result<()> {
    Archive::open(path).map(drop)
}

impl Archive {
    /// Opens and checks the file. Blocks.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        // Opening a named pipe would block indefinitely.
        if !fs::metadata(path)?.is_file() {
            return Err(io::Error::new(ErrorKind::InvalidInput, "it isn't a regular file"));
        }
        let file = File::open(path)?;
        let bytes = file.metadata()?.len();
        let mut head = Vec::new();
        (&file).take(HEAD_BYTES).read_to_end(&mut head)?;
        check_header(&head, bytes).map_err(|why| io::Error::new(ErrorKind::InvalidData, why))?;
        Ok(Self { file, bytes, tag: format!("\"{}-{bytes}\"", fingerprint(&head)) })
    }
}

fn check_header(head: &[u8], file_bytes: u64) -> Result<(), String> {
    if head.starts_with(b"SQLite format 3") {
        return Err("it is an SQLite database, such as MBTiles; convert it with \
                    `pmtiles convert IN.mbtiles OUT.pmtiles`"
            .into());
    }
    let header = head.first_chunk::<HEADER_BYTES>().filter(|header| header.starts_with(b"PMTiles"));
    let Some(header) = header.filter(|header| header.get(VERSION_FIELD) == Some(&VERSION)) else {
        return Err(format!("it isn't a PMTiles archive of version {VERSION}"));
    };
    let byte = |field: usize| header.get(field).copied().unwrap_or_default();
    let number =
        |field: usize| u64::from_le_bytes(std::array::from_fn(|index| byte(field + index)));
    let ends = SECTION_FIELDS.map(|field| number(field).saturating_add(number(field + 8)));
    if let Some(end) = ends.into_iter().max().filter(|end| *end > file_bytes) {
        return Err(format!("it is truncated to {file_bytes} of {end} bytes; copy it again"));
    }
    if COMPRESSION_FIELDS.into_iter().any(|field| byte(field) > COMPRESSION_MAX) {
        return Err("its compression isn't supported; create it with gzip or none".into());
    }
    if !TILE_TYPES.contains(&byte(TILE_TYPE_FIELD)) {
        return Err("its tile type isn't supported; use MVT, PNG, JPEG, WebP or AVIF".into());
    }
    Ok(())
}
