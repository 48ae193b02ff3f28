//! The overview report of multiple runs.

use std::collections::BTreeMap;

use serde::Serialize;

use super::results::Results;
use super::{escape, word};
use crate::check::Verdict;
use crate::nemesis::Class;

/// Totals over multiple runs.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    /// The number of runs.
    pub runs: usize,
    /// Runs by verdict.
    pub verdicts: BTreeMap<String, usize>,
    /// Faults that were installed, by class.
    pub installed: BTreeMap<String, usize>,
    /// Classes of faults that were planned but never installed.
    pub missing: Vec<String>,
    /// Client operations that were checked.
    pub operations: u64,
    /// How many of the operations were acknowledged changes.
    pub changes: u64,
    /// Events delivered for the first time.
    pub delivered: u64,
    /// Duplicate deliveries.
    pub repeated: u64,
    /// The longest interval without an acknowledged change, by fault class: median and maximum, in ms.
    pub silence_ms: BTreeMap<String, (f64, f64)>,
}

/// Summarizes runs. If a wanted fault class was never installed, the verdict is at best `unknown`.
#[must_use]
pub fn summary(runs: &[(String, Results)], wanted: &[Class]) -> (Summary, Verdict) {
    let mut summary = Summary { runs: runs.len(), ..Summary::default() };
    let mut silence: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut verdict = if runs.is_empty() { Verdict::Unknown } else { Verdict::True };
    for (_, results) in runs {
        verdict = verdict.max(results.verdict);
        *summary.verdicts.entry(word(results.verdict).to_owned()).or_default() += 1;
        let figures = &results.figures;
        summary.operations += figures.done + figures.refused + figures.unknown;
        summary.changes += figures.changes;
        summary.delivered += figures.delivered;
        summary.repeated += figures.repeated;
        for fault in figures.faults.iter().filter(|fault| fault.outcome == "installed") {
            *summary.installed.entry(fault.class.clone()).or_default() += 1;
            silence.entry(fault.class.clone()).or_default().push(fault.silence_ms);
        }
    }
    for (class, mut times) in silence {
        times.sort_by(f64::total_cmp);
        let worst = times.last().copied().unwrap_or_default();
        summary.silence_ms.insert(class, (times[times.len() / 2], worst));
    }
    let names = wanted.iter().map(|class| class.name());
    summary.missing = names.filter(|name| !summary.installed.contains_key(name)).collect();
    if !summary.missing.is_empty() {
        verdict = verdict.max(Verdict::Unknown);
    }
    (summary, verdict)
}

/// Renders the report of a long mode: one line per run, failed runs first.
#[must_use]
pub fn page(mode: &str, seed: u64, runs: &[(String, Results)]) -> String {
    let (summary, verdict) = summary(runs, &[]);
    let mut sorted: Vec<_> = runs.iter().collect();
    sorted.sort_by_key(|(_, results)| std::cmp::Reverse(results.verdict));
    let mut rows = String::new();
    for (name, results) in sorted {
        let wrong = results.findings.iter().flat_map(|finding| &finding.problems).next();
        let unsure = results.findings.iter().find(|finding| finding.verdict == Verdict::Unknown);
        let message = wrong
            .map(|problem| problem.says.as_str())
            .or_else(|| unsure.and_then(|finding| finding.notes.first()).map(String::as_str));
        rows.push_str(&format!("<tr><td class=\"{0}\">{0}</td><th><a href=\"{name}/index.html\">{name}</a></th>\
             <td class=\"number\">{1} nodes</td><td class=\"number\">{2} faults</td><td>{3}</td></tr>",
            word(results.verdict),
            results.settings.nodes,
            results.figures.faults.len(),
            escape(message.unwrap_or_default())));
    }
    let mut faults = String::from(
        "<tr><th>fault</th><th>installed</th><th>longest write outage: median</th><th>worst</th></tr>",
    );
    for (class, count) in &summary.installed {
        let (half, worst) = summary.silence_ms.get(class).copied().unwrap_or_default();
        faults.push_str(&format!("<tr><th>{class}</th><td class=\"number\">{count}</td><td class=\"number\">{half:.0} ms</td>\
             <td class=\"number\">{worst:.0} ms</td></tr>"));
    }
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>{0} · pg-jepsen {mode}</title>\n\
         <style>{1}</style>\n<main><header class=\"{0}\"><h1>{0}</h1><p>{2} runs, {3} client operations, {4} events \
         delivered</p></header>\n<p class=\"facts\">{mode} · seed <b>{seed}</b></p>\n\
         <section><h2>Runs</h2><div class=\"wide\"><table>{rows}</table></div></section>\n\
         <section><h2>Faults</h2><div class=\"wide\"><table>{faults}</table></div></section></main></html>\n",
        word(verdict),
        include_str!("page.css"),
        summary.runs,
        summary.operations,
        summary.delivered,
    )
}
