//! One run: a cluster of its own from its first start to its verdict.
//!
//! ```text
//!   make places, disks, nodes, sinks, mesh nodes
//!     ─► warm-up ─► chaos ─► healed: progress, all members back, all equal ─► drain: sinks get the rest
//!     ─► read back what sinks, audit chains, disks and logs hold ─► judge
//! ```
//!
//! Longer modes are many runs, each in processes of its own: a run's leaks end with the run.

mod collect;
mod content;
mod recovery;
pub(crate) mod setup;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::check::{self, Demands, Verdict};
use crate::harness::recorder::Recorder;
use crate::harness::{command, disk, isolation};
use crate::history::{self, Event, What, phase};
use crate::load::{Crew, devices, registers, tenants, watch};
use crate::nemesis::{self, World};
use crate::random::Random;
use crate::report::{self, Results};
use crate::settings::Settings;

use setup::Parts;

/// Runs and judges. To be called inside of the namespaces.
///
/// # Errors
/// The results can't be stored. Other failures of the suite go into the history, and the product's
/// faults are findings.
pub fn run(settings: &Settings, directory: &Path) -> Result<Results> {
    std::fs::create_dir_all(directory).context("make the directory of results")?;
    std::fs::write(directory.join("settings.json"), serde_json::to_vec_pretty(settings)?)?;
    isolation::furnish()?;
    let recorder = Recorder::begin(&directory.join("history.jsonl"))?;
    if let Err(error) = observe(settings, directory, &recorder) {
        // The partial history is still judged, because it may explain the failure.
        let why = format!("{}: {error:#}", phase::BROKEN_OFF);
        recorder.saw("harness", What::Phase(why));
    }
    let events = recorder.finish()?;
    let results = judge(&events, settings)?;
    store(&events, &results, directory)?;
    if results.verdict == Verdict::False && settings.mutant.is_none() {
        disk::keep(&directory.join("disks.tar.gz"))?;
    }
    Ok(results)
}

/// Sets the run up and drives all of its phases, recording the history.
fn observe(settings: &Settings, directory: &Path, recorder: &Recorder) -> Result<()> {
    let mut random = Random::seeded(settings.seed);
    let parts = Parts::make(settings, directory, recorder.clone(), &mut random)?;
    let enter = |name: &str| recorder.saw("harness", What::Phase(name.to_owned()));
    let mut clients = Crew::new();
    registers::add(
        &mut clients,
        &parts.cluster,
        settings.clients,
        settings.pause_ms,
        recorder,
        &mut random,
    )?;
    tenants::add(&mut clients, settings.nodes, recorder, &mut random)?;
    devices::add(&mut clients, settings.nodes, recorder, &mut random)?;
    let mut watchers = Crew::new();
    watch::add(&mut watchers, &parts.cluster, setup::ORG, &parts.sinks, recorder)?;

    enter(phase::WARM_UP);
    std::thread::sleep(Duration::from_secs(settings.warm_up_s));
    enter(phase::CHAOS);
    let world = World {
        cluster: parts.cluster.clone(),
        receiver: parts.receiver.clone(),
        recorder: recorder.clone(),
        previous: settings.previous.clone(),
        variant: None,
    };
    chaos(&world, settings);
    world.heal();
    enter(phase::HEALED);
    let well = recovery::wait(&parts, clients, &world, settings);
    match well {
        Ok(()) => enter(phase::DRAINED),
        Err(error) => enter(&format!("{}: {error:#}", phase::STUCK)),
    }
    watchers.stop()?;
    collect::everything(&parts, &mut random)
}

fn chaos(world: &World, settings: &Settings) {
    let (began, length) = (Instant::now(), Duration::from_secs(settings.chaos_s));
    std::thread::scope(|scope| {
        scope.spawn(|| nemesis::run(world, &settings.schedule.nodes, began, length));
        scope.spawn(|| nemesis::run(world, &settings.schedule.around, began, length));
    });
    std::thread::sleep(length.saturating_sub(began.elapsed()));
}

/// Judges a history.
///
/// # Errors
/// The machine can't be described.
pub fn judge(events: &[Event], settings: &Settings) -> Result<Results> {
    let faults = settings.required.iter().map(|class| class.name()).collect();
    let findings = check::all(events, &Demands { faults });
    let kernel = command::run("uname", &["-sr"])?.trim().to_owned();
    let date = command::run("date", &["-u", "+%Y-%m-%dT%H:%M:%SZ"])?.trim().to_owned();
    Ok(Results {
        verdict: check::verdict(&findings),
        figures: report::Figures::of(events),
        findings,
        settings: settings.clone(),
        machine: BTreeMap::from([("kernel".to_owned(), kernel), ("date".to_owned(), date)]),
    })
}

/// Writes results, the history for Jepsen's tools, and the page.
///
/// # Errors
/// A file can't be written.
pub fn store(events: &[Event], results: &Results, directory: &Path) -> Result<()> {
    std::fs::write(directory.join("results.json"), serde_json::to_vec_pretty(results)?)?;
    history::write_edn(events, &directory.join("history.edn"))?;
    std::fs::write(directory.join("index.html"), report::page(events, results))?;
    Ok(())
}
