//! `audit verify FILE`: verifies exports offline.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_api_types::audit::verify::Verifier;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_config::path_argument;
use peat_gateway_host::limited_read;
use peat_gateway_host::saved_text::{decode, trim};
use peat_gateway_state::ids::PublicKey;
use serde_json::json;

use crate::output::{self, Column, Format};
use crate::{Exit, Failure};

/// Maximum size in bytes of a line. An entry has at most a few hundred details of 256 bytes each.
const LINE_BYTES_MAX: u64 = 4 << 20;
/// Maximum size in bytes of a UTF-16 file, which is converted in memory.
const UTF16_BYTES_MAX: u64 = 128 << 20;

#[derive(Args, Debug)]
pub(super) struct Files {
    /// Exported or forwarded files in JSON lines, oldest first; `-` reads stdin
    #[arg(value_name = "FILE", value_parser = path_argument())]
    exports: Vec<PathBuf>,
    /// Public key that must have signed the checkpoints, as previously shown by `audit status`
    #[arg(long, value_name = "HEX", value_parser = key, requires = "exports")]
    key: Option<PublicKey>,
    /// Files with separately stored checkpoints; the export must match all of them
    #[arg(long, value_name = "FILE", value_parser = path_argument(), num_args = 1.., requires = "exports")]
    checkpoints: Vec<PathBuf>,
}

const COLUMNS: &[Column] = &[
    ("CHAIN", "/chain"),
    ("INTACT", "/intact"),
    ("FIRST", "/first"),
    ("ENTRIES", "/entries"),
    ("SIGNED THROUGH", "/signed_through"),
    ("UNSIGNED", "/unsigned"),
    ("WITNESSES", "/witnesses"),
    ("KEY", "/public_key"),
];

fn key(text: &str) -> Result<PublicKey, &'static str> {
    PublicKey::from_hex(trim(text)).ok_or("expected 64 hexadecimal digits")
}

impl Files {
    pub(super) fn are_specified(&self) -> bool {
        !self.exports.is_empty()
    }

    /// Verifies all chains in the files, or only the chain of `org`.
    pub(super) fn verify(&self, org: Option<&str>, format: Format) -> Result<(), Failure> {
        let mut verifier = Verifier::new(self.key);
        for path in &self.exports {
            read(path, |entry| verifier.add(entry))?;
        }
        for path in &self.checkpoints {
            read(path, |entry| verifier.add_checkpoint(entry))?;
        }
        let mut reports = verifier.finish(!self.checkpoints.is_empty());
        reports.retain(|report| org.is_none_or(|org| report.chain == org));
        if reports.is_empty() {
            return Err(Failure::new(
                Exit::Failed,
                format!("the files contain no entries of {}", org.unwrap_or("any chain")),
            ));
        }
        let rows: Vec<_> = reports.iter().map(|report| json!(report)).collect();
        output::write(&output::rows(format, COLUMNS, &rows))?;
        if let Some((chain, fault)) =
            reports.iter().find_map(|report| Some((&report.chain, report.fault.as_ref()?)))
        {
            return Err(Failure::new(
                Exit::Failed,
                format!("could not verify the chain {}: {fault}", replace_invisible(chain)),
            ));
        }
        if self.key.is_none() && self.checkpoints.is_empty() {
            eprintln!(
                "the files are internally consistent; pass --key or --checkpoints to also detect a rewritten chain"
            );
        }
        Ok(())
    }
}

fn read(path: &Path, mut take: impl FnMut(AuditEntryView)) -> Result<(), Failure> {
    let unusable = |why: &dyn Display| {
        Failure::new(Exit::Usage, format!("could not read {}: {why}", path.display()))
    };
    let mut source = open(path).map_err(|error| unusable(&error))?;
    for number in 1_u64.. {
        let mut line = String::new();
        let read = source.by_ref().take(LINE_BYTES_MAX).read_line(&mut line);
        match read.map_err(|error| unusable(&error))? as u64 {
            0 => break,
            LINE_BYTES_MAX => {
                let why = format!(
                    "line {number} has more than {LINE_BYTES_MAX} bytes, so this isn't an audit export"
                );
                return Err(unusable(&why));
            }
            _ => {}
        }
        match trim(&line) {
            "" => {}
            csv if csv.starts_with("chain,") => {
                return Err(unusable(
                    &"CSV exports are altered for spreadsheets and can't be verified; export with --format jsonl",
                ));
            }
            line => take(serde_json::from_str(line).map_err(|error| {
                let why = replace_invisible(&error.to_string());
                Failure::new(
                    Exit::Failed,
                    format!("line {number} of {} is not an audit entry: {why}", path.display()),
                )
            })?),
        }
    }
    Ok(())
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let source: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut source = BufReader::new(source);
    // PowerShell's `>` writes UTF-16.
    if matches!(source.fill_buf()?, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        let bytes = limited_read::stream(source, UTF16_BYTES_MAX).map_err(|error| {
            io::Error::other(format!("{error}; convert a larger UTF-16 file to UTF-8"))
        })?;
        return Ok(Box::new(Cursor::new(decode(&bytes)?)));
    }
    Ok(Box::new(source))
}
