//! Reads a CSV file as spreadsheets save it, in any of their encodings and with any of their separators.

use std::cmp::Reverse;
use std::io::{self, Read};
use std::sync::Arc;

use peat_gateway_host::saved_text::{decode, trim, unquoted};

/// The separators that are tried if the file has no `sep=` line.
const SEPARATORS: [u8; 4] = *b",;\t|";
/// Number of rows at the start of a file in which the header is searched, to skip titles.
const HEADER_ROWS_MAX: usize = 20;
/// A line that is appended to the text. The parser accepts an unclosed quote, and then puts the rest of the file into
/// one cell, which shows in this line not being a row of its own.
const END_MARKER: &str = "\0";

/// Why a file isn't a usable table. The message never quotes a cell, which may be a secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("it is larger than {} MiB; split it", bytes_max >> 20)]
    TooLarge { bytes_max: u64 },
    #[error("it is a workbook or an archive; save the sheet as \"CSV UTF-8\"")]
    Workbook,
    #[error("it is neither UTF-8 nor UTF-16 with a byte order mark; save it as \"CSV UTF-8\"")]
    UnknownEncoding,
    #[error("no header row has a `{column}` column; add one above the first row")]
    NoHeader { column: &'static str },
    #[error("line {line} has a quote that is never closed")]
    UnclosedQuote { line: u64 },
    #[error("the columns {first:?} and {second:?} mean the same; rename one")]
    DuplicateColumn { first: String, second: String },
}

/// The names of a column, in lowercase and without punctuation. Code refers to the column by the first one.
pub(super) type ColumnNames = &'static [&'static str];

/// The rows below a file's header.
#[derive(Debug)]
pub(super) struct Table {
    /// The rows that aren't empty.
    pub(super) rows: Vec<Row>,
    /// All headings.
    pub(super) header: Vec<String>,
    /// The headings that name no known column.
    pub(super) ignored: Vec<String>,
}

/// One row of a table.
#[derive(Debug)]
pub(super) struct Row {
    /// The line on which the row starts, counted from 1.
    pub(super) line: u64,
    /// Whether the row has content to the right of the last heading.
    pub(super) is_too_long: bool,
    /// The known column at each position.
    columns: Arc<[Option<&'static str>]>,
    cells: Vec<String>,
}

impl Row {
    /// Returns the trimmed cell of a column, which is empty if the file or the row doesn't have the column.
    pub(super) fn cell(&self, column: &str) -> &str {
        self.columns.iter().position(|name| *name == Some(column)).map_or("", |at| self.cell_at(at))
    }

    /// Returns the trimmed cell at a position of the header.
    pub(super) fn cell_at(&self, position: usize) -> &str {
        self.cells.get(position).map_or("", String::as_str)
    }
}

/// A row's line and its trimmed cells, without the empty cells at its end.
type Record = (u64, Vec<String>);

/// Reads a table that has at least the first of `columns`.
pub(super) fn read(
    source: impl Read,
    bytes_max: u64,
    columns: &[ColumnNames],
) -> Result<Table, TableError> {
    let text = read_text(source, bytes_max)? + "\n" + END_MARKER;
    let (separator, position) =
        find_header(&text, columns).ok_or(TableError::NoHeader { column: columns[0][0] })?;
    let mut records: Vec<Record> = records(&text, separator).skip(position).collect();
    if let Some((line, _)) = records.pop().filter(|(_, cells)| cells != &[END_MARKER]) {
        return Err(TableError::UnclosedQuote { line });
    }
    let header = records.remove(0).1;
    let known: Arc<[_]> = header.iter().map(|heading| column_of(heading, columns)).collect();
    for (index, column) in known.iter().enumerate().filter(|(_, column)| column.is_some()) {
        if let Some(first) = known[..index].iter().position(|earlier| earlier == column) {
            let first = header[first].clone();
            let second = header[index].clone();
            return Err(TableError::DuplicateColumn { first, second });
        }
    }
    // Files that were joined repeat their header.
    records.retain(|(_, cells)| !cells.is_empty() && *cells != header);
    let rows = records.into_iter().map(|(line, cells)| Row {
        line,
        is_too_long: cells.len() > header.len(),
        columns: known.clone(),
        cells,
    });
    let unknown = header.iter().zip(known.iter()).filter(|(_, column)| column.is_none());
    let ignored = unknown.map(|(heading, _)| heading.clone()).collect();
    Ok(Table { rows: rows.collect(), header, ignored })
}

/// Returns the file's text, with `\n` as the line ending.
fn read_text(source: impl Read, bytes_max: u64) -> Result<String, TableError> {
    let mut bytes = Vec::new();
    source.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(TableError::TooLarge { bytes_max });
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err(TableError::Workbook);
    }
    // A legacy code page can't be detected reliably, and a wrong guess would misspell names.
    let text = decode(&bytes)
        .ok()
        .filter(|text| !text.contains('\0'))
        .ok_or(TableError::UnknownEncoding)?;
    // DOS programs end a file with Ctrl-Z.
    Ok(text.trim_end_matches('\u{1a}').replace("\r\n", "\n").replace('\r', "\n"))
}

/// Returns the separator and the position of the first row that has the most known columns, including the required one.
fn find_header(text: &str, columns: &[ColumnNames]) -> Option<(u8, usize)> {
    let first_line = text.lines().next().unwrap_or_default().trim_matches(['"', ' ']);
    let separators = match first_line.to_ascii_lowercase().as_bytes() {
        [b's', b'e', b'p', b'=', separator] => vec![*separator],
        _ => SEPARATORS.to_vec(),
    };
    let candidates = separators.into_iter().flat_map(|separator| {
        let first_rows = records(text, separator).take(HEADER_ROWS_MAX).enumerate();
        first_rows.filter_map(move |(position, (_, cells))| {
            let known: Vec<_> = cells.iter().filter_map(|cell| column_of(cell, columns)).collect();
            let rank = (Reverse(known.len()), position, Reverse(cells.len()));
            known.contains(&columns[0][0]).then_some((rank, (separator, position)))
        })
    });
    candidates.min_by_key(|(rank, _)| *rank).map(|(_, found)| found)
}

fn column_of(heading: &str, columns: &[ColumnNames]) -> Option<&'static str> {
    let letters: String = heading.to_lowercase().chars().filter(|c| c.is_alphanumeric()).collect();
    columns.iter().find(|names| names.contains(&letters.as_str())).map(|names| names[0])
}

fn records(text: &str, separator: u8) -> impl Iterator<Item = Record> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator);
    builder.from_reader(text.as_bytes()).into_records().map(move |record| {
        let record = record.expect("UTF-8 text in memory has no errors if row lengths may vary");
        let start = record.position().expect("a record that was read has a position");
        // The position is that of the blank lines before the record.
        let rest = &text.as_bytes()[start.byte() as usize..];
        let blank_lines = rest.iter().take_while(|byte| **byte == b'\n').count();
        let mut cells: Vec<String> = record.iter().map(clean).collect();
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        (start.line() + blank_lines as u64, cells)
    })
}

/// Removes what surrounds a cell's value: whitespace, quotes after a space, and the `="007"` that keeps leading zeros.
pub(super) fn clean(cell: &str) -> String {
    if cell == END_MARKER {
        return cell.to_owned();
    }
    let cell = trim(cell);
    let formula = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    trim(formula.filter(|text| !text.contains('"')).unwrap_or_else(|| unquoted(cell))).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(file: &[u8]) -> Result<Table, TableError> {
        read(file, 1 << 20, &[&["name", "nodeid"], &["tier"]])
    }

    #[test]
    fn every_way_to_save_a_sheet_gives_the_same_cells() {
        let utf16 = "\u{feff}name\ttier\r\nmöwe\tedge\r\n007\t\r\n".encode_utf16();
        let texts = [
            "name,tier\nmöwe,edge\n007,",
            "\u{feff}Node ID;TIER\r\nmöwe;edge\r\n;\r\n007\r\n",
            "sep=:\rname:tier\rmöwe:edge\r=\"007\":\r",
            "Fleet, March\n\n tier | note | name \n edge | a,b;c | \"möwe\"\u{a0}\n||007||\n",
            "name,tier\nmöwe,edge\n\u{feff}name,tier\n007,\n",
        ];
        let files = texts.iter().map(|text| text.as_bytes().to_vec());
        for file in files.chain([utf16.flat_map(u16::to_le_bytes).collect()]) {
            let rows = parse(&file).unwrap().rows;
            let cells: Vec<_> = rows
                .iter()
                .map(|row| (row.cell("name"), row.cell("tier"), row.is_too_long))
                .collect();
            let expected = [("möwe", "edge", false), ("007", "", false)];
            assert_eq!(cells, expected, "{}", String::from_utf8_lossy(&file));
        }
    }

    #[test]
    fn rows_have_the_line_numbers_of_an_editor() {
        let rows = parse(b"name,note\r\n\r\na,\"x\r\ny\"\r\n\r\n\r\nb,c,d\r\n").unwrap().rows;
        let lines: Vec<_> = rows.iter().map(|row| (row.line, row.is_too_long)).collect();
        assert_eq!(lines, [(3, false), (7, true)]);
    }

    #[test]
    fn unusable_files_are_rejected_with_the_cause() {
        for (file, cause) in [
            (b"".as_slice(), "no header row"),
            (b"unit-1\nunit-2\n", "no header row"),
            (b"name,note\na,\"open\nb,\n", "line 2 has a quote"),
            (b"name,\"note\na,\n", "line 1 has a quote"),
            (b"name,Node ID\na,b\n", "mean the same"),
            (b"name\nm\xf6we\n", "CSV UTF-8"),
            (b"n\0a\0m\0e\0", "CSV UTF-8"),
            (b"PK\x03\x04", "workbook"),
            (&vec![b'a'; (1 << 20) + 1], "larger than 1 MiB"),
        ] {
            let error = parse(file).unwrap_err().to_string();
            assert!(error.contains(cause), "{cause}: {error}");
        }
    }
}
