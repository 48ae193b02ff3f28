//! Standard output and its formats.

use std::io::{self, Write as _};

use clap::ValueEnum;

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable, aligned columns.
    #[default]
    Table,
    /// JSON as returned by the API.
    Json,
}

/// Writes to stdout. A broken pipe (`| head`) is silently ignored.
///
/// # Errors
/// Stdout can't be written for another reason.
pub fn write(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}
