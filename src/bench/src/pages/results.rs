//! The published rows of all suites. Each has the commit and the machine of the run that measured it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context;
use clap::ValueEnum as _;
use serde_json::Value;

use crate::Suite;

/// The fields of a run that apply to each of its rows, unless the row has its own.
const ORIGIN: [&str; 4] = ["commit", "machine", "rounds", "seconds"];

/// The rows by name.
pub(super) struct Results(BTreeMap<String, Value>);

impl Results {
    /// Reads the suites' files. A suite without a file has no rows.
    pub(super) fn read(directory: &Path) -> anyhow::Result<Self> {
        let mut all = BTreeMap::new();
        for suite in Suite::value_variants().iter().filter_map(Suite::to_possible_value) {
            let rows = rows(&directory.join(format!("{}.json", suite.get_name())))?.into_iter();
            all.extend(rows.map(|row| (row["name"].as_str().unwrap_or_default().to_owned(), row)));
        }
        Ok(Self(all))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }
}

/// Returns a run, followed by the rows of a file that it hasn't measured.
pub(super) fn merged(file: &Path, run: &Value) -> anyhow::Result<Value> {
    let mut run = run.clone();
    let mut earlier = rows(file)?;
    let measured = run["rows"].as_array_mut().context("the run has no rows")?;
    earlier.retain(|row| measured.iter().all(|new| new["name"] != row["name"]));
    measured.append(&mut earlier);
    Ok(run)
}

fn rows(file: &Path) -> anyhow::Result<Vec<Value>> {
    let context = || format!("could not read {}", file.display());
    let mut run: Value = match std::fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => serde_json::from_slice(&read.with_context(context)?).with_context(context)?,
    };
    let rows = run.get_mut("rows").map(Value::take).unwrap_or_default();
    let mut rows: Vec<serde_json::Map<_, _>> =
        serde_json::from_value(rows).with_context(context)?;
    for row in rows.iter_mut().filter(|row| !row.contains_key("machine")) {
        row.extend(
            ORIGIN.iter().filter_map(|key| Some(((*key).to_owned(), run.get(key)?.clone()))),
        );
    }
    Ok(rows.into_iter().map(Value::Object).collect())
}
