//! Takes labels from the columns of a list, and compares them with those that the devices have.

use std::collections::BTreeMap;

use peat_gateway_api_types::audit::export::{escape_formulas, text_cell};
use peat_gateway_api_types::labels::{LABEL_HEADING_PREFIX, normalized, parse_name, parse_value};
use peat_gateway_state::record::{LABELS_BYTES_MAX, LABELS_MAX, LabelChanges, Labels};

use super::table::{self, Row};

/// Which column becomes which label.
pub(super) struct Mapping {
    /// The position and the heading of each label's column.
    columns: BTreeMap<String, (usize, String)>,
}

/// What a row says about one label.
pub(super) struct Cell {
    /// The cell as it is in the file.
    text: String,
    /// `None` for an empty cell, which removes the label.
    value: Option<String>,
}

impl Mapping {
    /// Maps the chosen columns, each given as `HEADING` or `HEADING=LABEL`, and those that an export has headed as labels.
    ///
    /// # Errors
    /// A column is missing or ambiguous, or its label is invalid.
    pub(super) fn new(header: &[String], chosen: &[String]) -> Result<Self, String> {
        let mut mapping = Self { columns: BTreeMap::new() };
        for choice in chosen {
            let (heading, name) = choice.rsplit_once('=').unwrap_or((choice, choice));
            let squeezed = |text: &str| normalized(text).replace('_', "");
            let mut matches =
                header.iter().enumerate().filter(|(_, one)| squeezed(one) == squeezed(heading));
            match (matches.next(), matches.next()) {
                (Some((position, heading)), None) => mapping.add(name, position, heading)?,
                (None, _) => {
                    return Err(format!(
                        "it has no column {heading:?} for --label; its columns are {header:?}"
                    ));
                }
                _ => {
                    return Err(format!(
                        "several columns are headed {heading:?}; rename all but one"
                    ));
                }
            }
        }
        for (position, heading) in header.iter().enumerate() {
            if let Some(name) = heading.to_lowercase().strip_prefix(LABEL_HEADING_PREFIX)
                && !mapping.has(heading)
            {
                mapping.add(name, position, heading)?;
            }
        }
        Ok(mapping)
    }

    fn add(&mut self, name: &str, position: usize, heading: &str) -> Result<(), String> {
        // Renaming a column of secrets doesn't make it anything else.
        let name = parse_name(heading).and_then(|_| parse_name(name));
        let name = name.map_err(|why| format!("the column {heading:?} can't be used: {why}"))?;
        match self.columns.insert(name.clone(), (position, heading.to_owned())) {
            Some((other, first)) if other != position => Err(format!(
                "the columns {first:?} and {heading:?} would both become the label `{name}`; rename one"
            )),
            _ => Ok(()),
        }
    }

    /// Whether the column with this heading becomes a label.
    pub(super) fn has(&self, heading: &str) -> bool {
        self.columns.values().any(|(_, mapped)| mapped == heading)
    }

    /// Describes each column that becomes a label.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.columns.iter().map(|(name, (_, heading))| {
            format!("the column {heading:?} becomes the label `{name}`")
        })
    }

    /// Reads a row's labels.
    ///
    /// # Errors
    /// A value is invalid, or there are too many. The message doesn't quote the value.
    pub(super) fn read(
        &self,
        row: &Row,
        is_export: bool,
    ) -> Result<BTreeMap<String, Cell>, String> {
        let mut cells = BTreeMap::new();
        for (name, (position, _)) in &self.columns {
            let text = row.cell_at(*position).to_owned();
            let value = if is_export { unescaped(&text) } else { text.clone() };
            // A cell of a spreadsheet may be wrapped onto several lines.
            let value = parse_value(name, &value.replace(['\n', '\t'], " "))
                .map_err(|why| why.to_string())?;
            cells.insert(name.clone(), Cell { text, value });
        }
        let sizes =
            cells.iter().filter_map(|(name, cell)| Some(name.len() + cell.value.as_ref()?.len()));
        if sizes.clone().count() > LABELS_MAX || sizes.sum::<usize>() > LABELS_BYTES_MAX {
            return Err(format!(
                "a device can have at most {LABELS_MAX} labels, with {LABELS_BYTES_MAX} bytes in all"
            ));
        }
        Ok(cells)
    }
}

/// Returns what a row changes about the labels that its device has.
pub(super) fn changes(cells: &BTreeMap<String, Cell>, current: &Labels) -> LabelChanges {
    let is_changed = |(name, cell): &(&String, &Cell)| {
        let current = current.get(*name);
        // Some values, such as one in quotes, read back as another. An export of the current value must change nothing.
        cell.value.as_ref() != current
            && current.is_none_or(|value| table::clean(&text_cell(value)) != cell.text)
    };
    cells.iter().filter(is_changed).map(|(name, cell)| (name.clone(), cell.value.clone())).collect()
}

/// Removes the apostrophes with which an export keeps a spreadsheet from evaluating a text.
pub(super) fn unescaped(cell: &str) -> String {
    let parts = cell.split_inclusive(';').map(|part| {
        // Beside a separator, even a plain negative number is escaped.
        let is_escaped = |bare: &&str| escape_formulas(&format!("{bare};")).starts_with('\'');
        part.strip_prefix('\'').filter(is_escaped).unwrap_or(part)
    });
    let number = cell.strip_prefix('\'').unwrap_or(cell).to_owned();
    let texts = [parts.collect(), number];
    let original = texts.into_iter().find(|text| text != cell && text_cell(text) == cell);
    original.unwrap_or_else(|| cell.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_short_text_without_quotes_reads_back_from_its_exported_cell() {
        const PARTS: [&str; 12] = ["=", "-", "+", "@", "0", "7", "1e3", ";", ",", " ", ".", "x"];
        for number in 0..PARTS.len().pow(4) {
            let part = |place: u32| PARTS[number / PARTS.len().pow(place) % PARTS.len()];
            let text: String = (0..4).map(part).collect();
            assert_eq!(unescaped(&table::clean(&text_cell(text.trim()))), text.trim());
        }
    }
}
