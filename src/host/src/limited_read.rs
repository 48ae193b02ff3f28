//! Reads files into memory up to a limit, so that a mistaken path, such as that of a dump, can't exhaust it.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size in bytes of a file with settings, credentials or keys. A larger file is rejected. The largest
/// legitimate ones are an identity provider's settings, whose request has the same limit.
pub const SETTINGS_BYTES_MAX: u64 = 8 << 20;

/// Returns a file's content. A regular file that is too large isn't read at all. Blocks on disk I/O.
///
/// # Errors
/// The file can't be read, or has more than `bytes_max` bytes. The message doesn't name the file.
pub fn file(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let source = File::open(path)?;
    let length = source.metadata()?.len();
    if length > bytes_max {
        return Err(too_large(bytes_max));
    }
    // A buffer that grows would leave copies of a secret behind.
    let buffer = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
    // Pipes and devices have no length, and a file may grow, so the limit also applies to reading.
    fill(buffer, source, bytes_max)
}

/// Like [`file()`], without blocking the runtime.
///
/// # Errors
/// See [`file()`].
pub async fn file_async(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || file(&path, bytes_max)).await?
}

/// Returns the content of a stream, such as standard input.
///
/// # Errors
/// The stream can't be read, or has more than `bytes_max` bytes.
pub fn stream(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    fill(Vec::new(), source, bytes_max)
}

fn fill(mut buffer: Vec<u8>, source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let length = source.take(bytes_max.saturating_add(1)).read_to_end(&mut buffer)?;
    if length as u64 > bytes_max { Err(too_large(bytes_max)) } else { Ok(buffer) }
}

fn too_large(bytes_max: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it is larger than {bytes_max} bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive_and_ends_an_endless_stream() {
        let saved = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&saved, "four").unwrap();
        assert_eq!(file(saved.path(), 4).unwrap(), b"four");
        assert_eq!(stream(&b"four"[..], 4).unwrap(), b"four");
        for result in [file(saved.path(), 3), stream(io::repeat(0), 3)] {
            assert_eq!(result.unwrap_err().to_string(), "it is larger than 3 bytes");
        }
    }
}
