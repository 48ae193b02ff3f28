//! The liveness mode: faults that don't end, with one majority connected.
//!
//! ```text
//!   fault ─► gateway: an ordinary run, in which probes write through every node ─► `liveness` checker ─┐
//!         └► etcd:    the same network, fault and probes ─────────────────────────────────────────────┴► table
//! ```
//!
//! The other modes demand progress only after healing, so they pass if a cluster waits for a fault to end.

pub(crate) mod etcd;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::ValueEnum;

use crate::check::Verdict;
use crate::history::{self, Extension, Payload};
use crate::modes::{attempt, destinations, settings};
use crate::nemesis::PlannedFault;
use crate::nemesis::lasting::{LastingFault, probe};
use crate::report::word;
use crate::terminal::{Options, print_line};

/// The value of `Settings::mode`.
const MODE: &str = "liveness";
/// Devices start to write before the fault, and must still be writing at its end.
const WRITES_AFTER_FAULT_S: u64 = 8;

/// Runs each fault on a new cluster, and prints the longest unavailability as a table.
pub(crate) fn run(
    options: &Options,
    only: &[LastingFault],
    etcd: Option<&Path>,
) -> Result<Verdict> {
    let faults = if only.is_empty() { LastingFault::value_variants() } else { only };
    let mut findings = Vec::new();
    print_line("| Lasting fault | No writes | No deliveries | etcd: no writes | Verdict |")?;
    print_line("|---|---|---|---|---|")?;
    for &fault in faults {
        let duration = options.seconds.map_or_else(|| fault.duration(), Duration::from_secs);
        let mut settings = settings(options, MODE, options.seed.unwrap_or(1))?;
        settings.nodes = fault.nodes();
        settings.destinations = destinations(options, &[]);
        settings.chaos_s = duration.as_secs() + WRITES_AFTER_FAULT_S;
        settings.required = vec![fault.class()];
        settings.schedule.nodes = vec![PlannedFault {
            number: 0,
            class: fault.class(),
            variant: Some(fault.name()),
            at_ms: 0,
            lasts_ms: probe::millis(duration),
            seed: settings.seed,
        }];
        let directory = options.out.join(format!("{MODE}-{}", fault.name()));
        let results = attempt(&settings, &directory)?;
        let events = history::read(&directory.join("history.jsonl"))?;
        let measured = events.iter().find_map(|event| match event.what {
            Payload::Extension(Extension::Availability {
                write_gap_ms, delivery_gap_ms, ..
            }) => Some((write_gap_ms, delivery_gap_ms)),
            _ => None,
        });
        let baseline = etcd.filter(|_| !fault.needs_transfer());
        let baseline = baseline.map(|binary| etcd::attempt(binary, fault, duration, &directory));
        let baseline = baseline.transpose().context("measure etcd")?;
        let [writes, deliveries, baseline] =
            [measured.map(|gaps| gaps.0), measured.map(|gaps| gaps.1), baseline]
                .map(|gap_ms| cell(gap_ms, duration));
        let name = fault.description();
        let verdict = word(results.verdict);
        print_line(&format!("| {name} | {writes} | {deliveries} | {baseline} | {verdict} |"))?;
        findings.extend(results.findings);
    }
    Ok(crate::check::verdict(&findings))
}

fn cell(gap_ms: Option<u64>, duration: Duration) -> String {
    match gap_ms.map(Duration::from_millis) {
        None => "–".to_owned(),
        // Events that were in flight when the fault began may still arrive.
        Some(gap) if gap + Duration::from_secs(1) >= duration => "no recovery".to_owned(),
        Some(gap) => format!("{:.1} s", gap.as_secs_f64()),
    }
}
