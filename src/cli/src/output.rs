//! Command output: human-readable tables, or JSON.

use std::io;

pub use crate::console::output::{Format, write};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::Value;

use super::amount::{format_duration, format_timestamp};
use super::words;

/// A column: heading and JSON pointer into the row. For API responses, see the module `fields`.
pub type Column = (&'static str, &'static str);

/// Maximum cell width, which fits a hash. Longer text is truncated in tables, but never in JSON.
const CELL_CHARACTERS_MAX: usize = 64;

/// Returns whether the reader of stdout has closed the pipe. A long-running command must poll for this,
/// because it gets no error until its next write.
pub(crate) fn is_closed() -> bool {
    let stdout = io::stdout();
    let mut output = [PollFd::new(&stdout, PollFlags::empty())];
    let polled = poll(&mut output, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }));
    polled.is_ok()
        && output.iter().any(|output| output.revents().intersects(PollFlags::ERR | PollFlags::HUP))
}

/// Renders rows as a table of `columns`, or in full as a JSON array.
pub(crate) fn rows(format: Format, columns: &[Column], rows: &[Value]) -> String {
    match format {
        Format::Json => json(&Value::Array(rows.to_vec())),
        Format::Table => table(columns, rows),
    }
}

/// Renders one record. The table format has one line per column.
pub(crate) fn record(format: Format, columns: &[Column], record: &Value) -> String {
    match format {
        Format::Json => json(record),
        Format::Table => {
            let width = columns.iter().map(|(heading, _)| heading.len()).max().unwrap_or(0);
            columns
                .iter()
                .map(|(heading, pointer)| {
                    format!("{heading:<width$}  {}\n", field_cell(record, pointer))
                })
                .collect()
        }
    }
}

/// Pretty-prints JSON.
pub(crate) fn json(value: &Value) -> String {
    format!("{value:#}\n")
}

fn table(columns: &[Column], rows: &[Value]) -> String {
    table_of(columns, rows, table_cell)
}

/// Renders a table without truncating its cells.
pub fn table_in_full(columns: &[Column], rows: &[Value]) -> String {
    table_of(columns, rows, field_cell)
}

fn table_of(columns: &[Column], rows: &[Value], render: fn(&Value, &str) -> String) -> String {
    let mut lines = vec![columns.iter().map(|(heading, _)| (*heading).to_owned()).collect()];
    for row in rows {
        let cells: Vec<String> = columns.iter().map(|(_, pointer)| render(row, pointer)).collect();
        lines.push(cells);
    }
    let widths: Vec<usize> = (0..columns.len())
        .map(|column| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0))
        .collect();
    let mut text = String::new();
    for line in lines {
        let padded: Vec<String> =
            line.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        text.push_str(padded.join("  ").trim_end());
        text.push('\n');
    }
    text
}

/// Whether an API field contains a timestamp in Unix milliseconds.
fn is_timestamp(field: &str) -> bool {
    match field {
        // An entry's number, and a count.
        "broken_at" | "looked_at" => false,
        "clock_ms" | "last_modified" | "last_seen" | "since" | "timestamp_ms" => true,
        _ => ["_at", "_since", "_until"].iter().any(|suffix| field.ends_with(suffix)),
    }
}

/// Renders a field for a table, formatting timestamps as dates and certificate lifetimes as durations.
fn field_cell(record: &Value, pointer: &str) -> String {
    let value = record.pointer(pointer);
    let name = pointer.rsplit('/').next().unwrap_or_default();
    match value.and_then(Value::as_u64) {
        Some(ms) if is_timestamp(name) => format_timestamp(ms),
        Some(ms) if matches!(name, "certificate_validity_ms" | "trust_ms") => format_duration(ms),
        Some(ms @ 1..) if name == "grace_ms" => format_duration(ms),
        _ => replace_invisible(&words::of_field(name, value.unwrap_or(&Value::Null))),
    }
}

/// Renders one value, truncating it if it is long.
pub fn cell(value: Option<&Value>) -> String {
    truncate(full_cell(value))
}

/// Never truncates IDs that have an organization prefix, because users copy them into the next command.
pub(crate) fn table_cell(row: &Value, pointer: &str) -> String {
    let text = field_cell(row, pointer);
    if ["/api_token_id", "/binding_id", "/session_id"].contains(&pointer) {
        text
    } else {
        truncate(text)
    }
}

fn truncate(text: String) -> String {
    if text.chars().count() <= CELL_CHARACTERS_MAX {
        return text;
    }
    text.chars().take(CELL_CHARACTERS_MAX - 1).chain(['…']).collect()
}

/// Renders one value in full. Replaces control and invisible characters, which must not reach a terminal.
pub(crate) fn full_cell(value: Option<&Value>) -> String {
    replace_invisible(&words::of(value.unwrap_or(&Value::Null)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tables_align_and_show_missing_values_and_no_control_characters() {
        let rows = [json!({"a": "one", "b": {"c": 5}}), json!({"a": "three\u{1b}[2J"})];
        let text = table(&[("A", "/a"), ("C", "/b/c")], &rows);
        assert_eq!(text, "A          C\none        5\nthree\u{fffd}[2J  -\n");
    }

    #[test]
    fn tables_show_timestamps_as_dates_and_json_keeps_them_raw() {
        let row = json!({"recorded_at": 1_767_225_600_000_u64, "looked_at": 7, "expires_at": 0});
        let columns = [("MADE", "/recorded_at"), ("SEEN", "/looked_at"), ("ENDS", "/expires_at")];
        let text = table(&columns, std::slice::from_ref(&row));
        assert_eq!(text, "MADE                  SEEN  ENDS\n2026-01-01T00:00:00Z  7     never\n");
        assert!(rows(Format::Json, &columns, &[row]).contains("1767225600000"));
    }
}
