//! Compares the payload `state` with `patches`, for documents with a short and with a long history.
//!
//! ```text
//!   device ─► observer ─► Raft ─► file sink     an organization per payload and history, under load in turn
//!
//!   backlog   the device reconnects with many new changes per document
//!   live      the device sends each change in a sync message of its own
//! ```

mod history;
mod subject;

use std::path::Path;

use anyhow::Context;
use peat_gateway_cli::tool::write;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::sample::median;
use super::{BenchArguments, gateway};
use history::History;
use subject::{Subject, Timing};

/// Minimum rate of `state`, relative to `patches`.
const RATIO_MIN: f64 = 0.6;

/// The timings of `state` and of `patches`, one per round.
type Timings = [Vec<Timing>; 2];

/// The sizes of a run, in changes per document.
#[derive(Clone, Copy)]
struct Sizes {
    rounds: usize,
    short_history: usize,
    long_history: usize,
    /// New changes in each round of a backlog.
    backlog: usize,
    /// New changes in each live round.
    live: usize,
}

impl Sizes {
    fn of(arguments: &BenchArguments) -> Self {
        if arguments.quick {
            return Self { rounds: 1, short_history: 5, long_history: 50, backlog: 20, live: 3 };
        }
        let rounds = arguments.rounds as usize;
        Self { rounds, short_history: 100, long_history: 10_000, backlog: 500, live: 20 }
    }
}

/// Measures and prints all rows.
///
/// # Errors
/// A node fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    let sizes = Sizes::of(arguments);
    arguments.run_suite("payload", async |directory| measure(sizes, directory).await).await
}

async fn measure(sizes: Sizes, directory: &Path) -> anyhow::Result<Vec<Value>> {
    let mut cluster = gateway::start(directory, 0).await?;
    let mut backlog = Vec::new();
    let mut live = Vec::new();
    for (name, history) in [("short", sizes.short_history), ("long", sizes.long_history)] {
        eprintln!("documents with {history} changes");
        let subjects = Vec::new();
        let mut comparison = Comparison { cluster: &mut cluster, subjects, sizes, history };
        let (timings, changes) = comparison.backlog(directory, name).await?;
        backlog.push(row(&format!("payload/backlog/{name}-history"), history, &timings)?);
        let timings = comparison.live(changes).await?;
        live.push(row(&format!("payload/live/{name}-history"), history, &timings)?);
    }
    backlog.extend(live);
    Ok(backlog)
}

/// Both payloads for one length of history.
struct Comparison<'c> {
    cluster: &'c mut Cluster,
    /// `state`, then `patches`.
    subjects: Vec<Subject>,
    sizes: Sizes,
    history: usize,
}

impl Comparison<'_> {
    /// Creates the organizations, syncs the histories, and measures the backlogs. Also returns the resulting length
    /// of the history in set 0.
    async fn backlog(&mut self, directory: &Path, name: &str) -> anyhow::Result<(Timings, usize)> {
        let Sizes { rounds, backlog, .. } = self.sizes;
        // A short history wouldn't stay short, so each round gets a set of documents of its own.
        let is_short = self.history == self.sizes.short_history;
        let sets = if is_short { 1 + rounds } else { 1 };
        let mut history = History::default();
        let saved = history.extend_to(self.history)?;
        for payload in ["state", "patches"] {
            // The device starts right after its formation is created, while the gateway still dials it with the
            // first dialect that it guesses.
            let org = format!("{payload}-{name}");
            let mut subject = Subject::create(self.cluster, directory, &org, payload).await?;
            (0..sets).try_for_each(|set| subject.store(set, &saved))?;
            subject.backlog(self.cluster, sets * self.history).await?;
            self.subjects.push(subject);
        }
        let mut timings = Timings::default();
        for round in 1..=rounds {
            let (set, backlogs) = if is_short { (round, 1) } else { (0, round) };
            let saved = history.extend_to(self.history + backlogs * backlog)?;
            for side in turns(round) {
                self.subjects[side].store(set, &saved)?;
                timings[side].push(self.subjects[side].backlog(self.cluster, backlog).await?);
            }
        }
        Ok((timings, self.history + if is_short { 0 } else { rounds * backlog }))
    }

    /// Measures live changes to set 0, whose documents have `changes` changes.
    async fn live(&mut self, changes: usize) -> anyhow::Result<Timings> {
        let Sizes { rounds, live, .. } = self.sizes;
        let mut devices = Vec::new();
        for subject in &mut self.subjects {
            let device = subject.connect().await?;
            // The first change also pays for the sync that follows the connection.
            subject.live(self.cluster, &device, 0, changes..changes + 1).await?;
            devices.push(device);
        }
        let mut timings = Timings::default();
        for round in 0..rounds {
            let first = changes + 1 + round * live;
            for side in turns(round) {
                let subject = &mut self.subjects[side];
                let device = &devices[side];
                timings[side]
                    .push(subject.live(self.cluster, device, 0, first..first + live).await?);
            }
        }
        for device in devices {
            device.stop().await;
        }
        Ok(timings)
    }
}

/// Returns the order of the two sides, which alternates.
fn turns(round: usize) -> [usize; 2] {
    [round % 2, 1 - round % 2]
}

/// Prints a row and returns it.
fn row(name: &str, history: usize, timings: &Timings) -> anyhow::Result<Value> {
    let rate = |timing: &Timing| timing.events as f64 / timing.seconds;
    let [ours, theirs] = timings.each_ref().map(|side| side.iter().map(rate).collect::<Vec<_>>());
    let ratios: Vec<f64> = ours.iter().zip(&theirs).map(|(ours, theirs)| ours / theirs).collect();
    let middle = |values: &[f64]| median(values).context("nothing was measured");
    let state = middle(&ours)?;
    let patches = middle(&theirs)?;
    let ratio = middle(&ratios)?;
    // The kernel reports CPU time in steps of 10 ms, so the rounds are added up.
    let [state_us, patches_us] = timings.each_ref().map(|side| {
        let seconds: f64 = side.iter().map(|timing| timing.cpu_seconds).sum();
        seconds * 1e6 / side.iter().map(|timing| timing.events as f64).sum::<f64>()
    });
    write(&format!(
        "{name:<30} state {state:>6.0}/s, patches {patches:>6.0}/s: {ratio:.2}x   \
         CPU per event: state {state_us:>5.0} µs, patches {patches_us:>5.0} µs: {:+.0} µs\n",
        state_us - patches_us
    ))?;
    Ok(json!({
        "name": name,
        "unit": "events/s",
        "history": history,
        "ours": state,
        "theirs": patches,
        "ratio": ratio,
        "target": RATIO_MIN,
        "met": ratio >= RATIO_MIN,
        "cpu_us": { "state": state_us, "patches": patches_us },
        "values": { "ours": ours, "theirs": theirs },
    }))
}
