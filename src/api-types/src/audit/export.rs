//! The file formats of an export.

use std::io;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use utoipa::ToSchema;

use super::entry::{AuditEntryView, summary};

/// The column or field of an export that holds the classification banner's text.
pub const BANNER_FIELD: &str = "classification_banner";
/// The first line of a CSV file. Without the byte order mark, Excel misreads non-ASCII names.
const CSV_HEADER: &str = "\u{feff}chain,number,time,principal,method,source,request_id,action,target,result,count,details,previous,hash\r\n";

/// The file format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    /// One unmodified entry per line; can be verified.
    Jsonl,
    /// RFC 4180, for spreadsheets.
    Csv,
}

impl ExportFormat {
    /// Returns the media type, the file name's extension, and the text that precedes the entries.
    pub fn framing(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Jsonl => ("application/x-ndjson", "jsonl", ""),
            Self::Csv => ("text/csv; charset=utf-8", "csv", CSV_HEADER),
        }
    }

    /// Returns the text that precedes [`Self::lines`].
    pub fn preamble(self, banner: Option<&str>) -> String {
        let (_, _, preamble) = self.framing();
        match (self, banner) {
            (Self::Csv, Some(_)) => format!("{},{BANNER_FIELD}\r\n", preamble.trim_end()),
            _ => preamble.to_owned(),
        }
    }

    /// Serializes a batch of entries as lines, with the classification banner's text as the last column of CSV. A line of
    /// JSON stays the entry that was hashed.
    pub fn lines(
        self,
        entries: impl Iterator<Item = AuditEntryView>,
        banner: Option<&str>,
    ) -> io::Result<Vec<u8>> {
        let mut lines = Vec::new();
        match self {
            Self::Jsonl => {
                for entry in entries {
                    serde_json::to_writer(&mut lines, &entry)?;
                    lines.push(b'\n');
                }
            }
            Self::Csv => {
                let mut table = csv::WriterBuilder::new()
                    .terminator(csv::Terminator::CRLF)
                    .from_writer(&mut lines);
                for entry in entries {
                    let cells = cells(entry).into_iter().chain(banner.map(str::to_owned));
                    table.write_record(cells.map(|cell| escape_formulas(&cell)))?;
                }
                table.flush()?;
            }
        }
        Ok(lines)
    }
}

fn cells(entry: AuditEntryView) -> [String; 14] {
    let time =
        OffsetDateTime::from_unix_timestamp_nanos(i128::from(entry.timestamp_ms) * 1_000_000);
    [
        entry.chain,
        entry.number.to_string(),
        time.ok().and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default(),
        entry.actor.principal,
        entry.actor.method.unwrap_or_default(),
        entry.actor.source,
        entry.actor.request_id,
        entry.action,
        entry.target,
        entry.result,
        entry.count.to_string(),
        summary(&entry.details.unwrap_or_default()),
        entry.previous,
        entry.hash,
    ]
}

/// Prefixes an apostrophe to text that a spreadsheet would evaluate as a formula. In many locales, spreadsheets
/// split lines at semicolons or tabs, so a cell can also start after one of those. A cell that is only a number in
/// plain form, such as `-33.86`, is no formula.
pub fn escape_formulas(cell: &str) -> String {
    if is_plain_number(cell.trim_matches(' ')) {
        return cell.to_owned();
    }
    let mut safe = String::with_capacity(cell.len());
    for part in cell.split_inclusive([';', '\t', '\r', '\n']) {
        let start = part.trim_start_matches(|first: char| first.is_whitespace() || first == '"');
        if start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    safe
}

/// The number of digits that a spreadsheet keeps of a number.
const SPREADSHEET_DIGITS_MAX: usize = 15;

/// Keeps a spreadsheet from evaluating text, or from turning it into a number that loses digits.
pub fn text_cell(text: &str) -> String {
    let trimmed = text.trim();
    let bare = trimmed.strip_prefix(['-', '+']).unwrap_or(trimmed);
    let is_number =
        bare.starts_with(|first: char| first.is_ascii_digit()) && bare.parse::<f64>().is_ok();
    let has_leading_zero = matches!(bare.as_bytes(), [b'0', b'0'..=b'9', ..]);
    let is_long = bare.len() > SPREADSHEET_DIGITS_MAX && !bare.contains('.');
    if is_number && (has_leading_zero || is_long || bare.contains(['e', 'E'])) {
        format!("'{text}")
    } else {
        escape_formulas(text)
    }
}

/// Whether text is a decimal number without an exponent. `+4930123` isn't, because a spreadsheet would drop the plus
/// from a phone number.
fn is_plain_number(text: &str) -> bool {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    match unsigned.split_once('.') {
        Some((whole, fraction)) => (whole.is_empty() || is_digits(whole)) && is_digits(fraction),
        None => is_digits(unsigned) && !text.starts_with('+'),
    }
}
