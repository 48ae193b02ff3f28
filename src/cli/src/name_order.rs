//! Sorts the rows of tables by name, so that `unit-2` precedes `unit-10`.

use peat_gateway_api_types::natural_key;
use serde_json::Value;

use crate::Context;
use crate::output::{Column, Format};

/// The headings of the columns that name a row.
const NAME_HEADINGS: [&str; 8] =
    ["ORG", "FORMATION", "PROVIDER", "DEVICE", "NAME", "LABEL", "COLLECTION", "DOCUMENT"];

impl Context {
    /// Returns the rows in the order of [`sorted`] for a table. JSON keeps the API's order.
    pub(crate) fn by_name(&self, columns: &[Column], rows: &[Value]) -> Vec<Value> {
        match self.format {
            Format::Table => sorted(columns, rows),
            _ => rows.to_vec(),
        }
    }
}

/// Returns the rows sorted by the columns that name them, from left to right.
pub(crate) fn sorted(columns: &[Column], rows: &[Value]) -> Vec<Value> {
    let mut rows = rows.to_vec();
    rows.sort_by_cached_key(|row| names(columns, row));
    rows
}

fn names(columns: &[Column], row: &Value) -> Vec<Option<String>> {
    let naming = columns.iter().filter(|(heading, _)| NAME_HEADINGS.contains(heading));
    naming.map(|(_, pointer)| row.pointer(pointer)?.as_str().map(natural_key)).collect()
}
