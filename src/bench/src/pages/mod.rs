//! Writes the tables and the fleet's plot in `docs/benchmarks` from the JSON files beside them.
//!
//! A page has a pair of markers for each [section](layout::SECTIONS), and the text outside them is written by hand.
//! The pages are for people who choose or size the product, so they show one number per cell, and neither ranges nor
//! targets.

mod fleet_plot;
mod layout;
mod results;
mod section;

use std::path::Path;

use anyhow::Context;
use serde_json::Value;

use super::write_file;
use results::Results;

const PAGES: [&str; 2] = ["README.md", "fleet.md"];
const FLEET_PLOT: &str = "fleet-latency.svg";
/// A section's text is between `<!-- bench: NAME -->` and [`END`].
const BEGIN_PREFIX: &str = "<!-- bench: ";
const BEGIN_SUFFIX: &str = " -->";
const END: &str = "<!-- bench: end -->";
/// The name of a marker that stands for every section with results.
const ALL: &str = "begin";

/// Adds a run's rows to the suite's JSON file, and updates the pages.
///
/// # Errors
/// A file can't be read or written, or a page has an invalid marker.
pub(super) fn publish(directory: &Path, suite: &str, run: &Value) -> anyhow::Result<()> {
    let file = directory.join(format!("{suite}.json"));
    write_file(&file, &format!("{:#}\n", results::merged(&file, run)?))?;
    render(directory)?.iter().try_for_each(|(name, text)| write_file(&directory.join(name), text))
}

/// Returns the name and the current text of each generated file.
fn render(directory: &Path) -> anyhow::Result<Vec<(&'static str, String)>> {
    let results = Results::read(directory)?;
    let mut files = Vec::from_iter(fleet_plot::draw(&results)?.map(|svg| (FLEET_PLOT, svg)));
    for page in PAGES.into_iter().filter(|page| directory.join(page).exists()) {
        let file = directory.join(page);
        let text = std::fs::read_to_string(&file).map_err(anyhow::Error::from);
        let text = text.and_then(|text| fill(&text, &results));
        files.push((page, text.with_context(|| format!("could not update {}", file.display()))?));
    }
    Ok(files)
}

/// Replaces the text between each pair of markers.
fn fill(mut page: &str, results: &Results) -> anyhow::Result<String> {
    let mut text = String::new();
    let open = BEGIN_PREFIX;
    let close = BEGIN_SUFFIX;
    while let Some((before, rest)) = page.split_once(open) {
        let (name, rest) = rest.split_once(close).context("a marker doesn't end")?;
        (_, page) = rest.split_once(END).with_context(|| format!("{END} must follow '{name}'"))?;
        let is_known = name == ALL || layout::SECTIONS.iter().any(|section| section.name == name);
        anyhow::ensure!(is_known, "the marker '{name}' names no section");
        let sections = layout::SECTIONS.iter().filter(|one| [ALL, one.name].contains(&name));
        let sections: Vec<_> = sections.filter_map(|section| section.render(results)).collect();
        text += &format!("{before}{open}{name}{close}\n{}{END}", sections.join("\n"));
    }
    Ok(text + page)
}

#[cfg(test)]
mod tests;
