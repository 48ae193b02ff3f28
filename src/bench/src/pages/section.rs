//! Renders one section: its tables, and where their figures come from.

use std::collections::BTreeSet;

use serde_json::Value;

use super::results::Results;
use crate::report::OURS;
use crate::table;

/// Picks one number from a row of a JSON file.
pub(super) type Figure = fn(&Value) -> Option<f64>;

/// Tables whose rows should come from one commit and one machine.
pub(super) struct Section {
    /// The name in the section's marker.
    pub(super) name: &'static str,
    pub(super) tables: &'static [Table],
}

/// A table with a line for each row that has been measured.
pub(super) struct Table {
    /// The heading of the first column.
    pub(super) subject: &'static str,
    pub(super) columns: &'static [(&'static str, Figure)],
    /// Each line's label, and the name of its row.
    pub(super) lines: &'static [(&'static str, &'static str)],
}

impl Section {
    /// Returns `None` if none of the rows has been measured.
    pub(super) fn render(&self, results: &Results) -> Option<String> {
        let mut text = String::new();
        let mut origins = BTreeSet::new();
        for table in self.tables {
            let lines = table.measured(results);
            origins.extend(lines.iter().map(|(_, row)| origin(row)));
            if !lines.is_empty() {
                text += &table.render(&lines);
            }
        }
        let origins = Vec::from_iter(origins);
        (!origins.is_empty()).then(|| format!("{text}Measured at {}.\n", origins.join(", and at ")))
    }
}

impl Table {
    fn measured<'r>(&self, results: &'r Results) -> Vec<(&'static str, &'r Value)> {
        let has_figures = |row: &&Value| self.columns.iter().any(|(_, pick)| pick(row).is_some());
        let rows = self.lines.iter().map(|(label, name)| (*label, results.get(name)));
        rows.filter_map(|(label, row)| Some((label, row.filter(has_figures)?))).collect()
    }

    fn render(&self, lines: &[(&str, &Value)]) -> String {
        let headings: String = self.columns.iter().map(|(name, _)| format!(" {name} |")).collect();
        let mut text =
            format!("| {} |{headings}\n|---|{}\n", self.subject, "--:|".repeat(self.columns.len()));
        let mut failures = String::new();
        for (label, row) in lines {
            let cell = |(_, pick): &(_, Figure)| format!(" {} |", number(pick(row)));
            text += &format!("| {label} |{}\n", self.columns.iter().map(cell).collect::<String>());
            let failed = side(row, OURS).unwrap_or(row)["failed"].as_u64().unwrap_or(0);
            if failed > 0 {
                failures +=
                    &format!("**{label}: {failed} operations failed or never arrived.**\n\n");
            }
        }
        format!("{text}\n{failures}")
    }
}

/// Returns the figures of the first system in a row whose name starts with `name`.
pub(super) fn side<'r>(row: &'r Value, name: &str) -> Option<&'r Value> {
    let is_named = |side: &&Value| side["name"].as_str().is_some_and(|own| own.starts_with(name));
    row["sides"].as_array()?.iter().find(is_named)
}

fn origin(row: &Value) -> String {
    let commit = row["commit"].as_str().unwrap_or("unknown");
    let machine = &row["machine"];
    let processor = machine["processor"].as_str().unwrap_or("unknown").replace("(R)", "");
    format!("commit `{commit}` on {} cores ({processor})", machine["processors"])
}

/// Rounds to the digits that a repeated run can be expected to share: three from 100, and otherwise two.
pub(super) fn number(value: Option<f64>) -> String {
    let Some(value) = value.filter(|value| value.is_finite()) else { return "–".to_owned() };
    match value.abs() {
        99.5.. => {
            let step = 10_f64.powi(value.abs().log10() as i32 - 2).max(1.0);
            table::number((value / step).round() * step)
        }
        9.95.. => format!("{value:.0}"),
        _ if value.fract() == 0.0 => format!("{value:.0}"),
        0.995.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}
