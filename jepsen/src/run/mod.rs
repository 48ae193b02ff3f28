//! One run, from starting a fresh cluster to the verdict.
//!
//! ```text
//!   create namespaces, disks, nodes, sinks, mesh nodes
//!     ─► warm-up ─► chaos ─► healed: progress, all members back, same state ─► drain: sinks catch up
//!     ─► read back sinks, audit chains, disks and logs ─► check
//! ```
//!
//! Longer modes consist of many runs, each in separate processes, so that leaks don't accumulate.

mod collect;
mod content;
mod destinations;
mod recovery;
pub(crate) mod setup;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::check::{self, Requirements, Verdict};
use crate::harness::recorder::Recorder;
use crate::harness::{command, disk, isolation};
use crate::history::{self, Event, Payload, phase};
use crate::load::bursts::Bursts;
use crate::load::lifecycle::Lifecycle;
use crate::load::relays::Relays;
use crate::load::streams::Streams;
use crate::load::{WorkerGroup, devices, registers, tenants, watch};
use crate::nemesis::{self, World};
use crate::porcupine::Porcupine;
use crate::random::Random;
use crate::report::{self, Results};
use crate::settings::Settings;

use setup::Testbed;

/// Performs a run and checks its history. Must be called inside the namespaces.
///
/// # Errors
/// The results can't be stored. Other failures of the suite are recorded in the history, and failures of
/// the product are reported as findings.
pub fn run(settings: &Settings, directory: &Path) -> Result<Results> {
    std::fs::create_dir_all(directory).context("create the results directory")?;
    std::fs::write(directory.join("settings.json"), serde_json::to_vec_pretty(settings)?)?;
    isolation::mount_private_run()?;
    let recorder = Recorder::begin(&directory.join("history.jsonl"))?;
    if let Err(error) = observe(settings, directory, &recorder) {
        // The partial history is still checked, because it may explain the failure.
        let reason = format!("{}: {error:#}", phase::ABORTED);
        recorder.record_observation("harness", Payload::Phase(reason));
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
    let parts = Testbed::make(settings, directory, recorder.clone(), &mut random)?;
    let enter =
        |name: &str| recorder.record_observation("harness", Payload::Phase(name.to_owned()));
    let mut clients = WorkerGroup::new();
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
    let mut watchers = WorkerGroup::new();
    watch::add(&mut watchers, &parts.cluster, setup::ORG, &parts.sinks, recorder)?;
    let streams =
        Streams::start(&clients, &mut watchers, &parts.cluster, setup::ORG, settings, recorder)?;
    let binary = settings.gateway.as_path();
    let bursts =
        Bursts::start(&clients, &mut watchers, &parts.cluster, binary, directory, recorder)?;
    // A cluster with a node of the previous release has no collection policies.
    let relays = settings
        .previous
        .is_none()
        .then(|| Relays::start(&clients, &mut watchers, &parts.cluster, binary, directory));
    let relays = relays.transpose()?;
    let lifecycle = (!parts.backups.is_empty())
        .then(|| Lifecycle::start(&mut clients, &parts.cluster, binary, directory, recorder));
    let lifecycle = lifecycle.transpose()?;

    enter(phase::WARM_UP);
    std::thread::sleep(Duration::from_secs(settings.warm_up_s));
    enter(phase::CHAOS);
    let world = World {
        cluster: parts.cluster.clone(),
        receiver: parts.receiver.clone(),
        destinations: parts.destinations.clone(),
        recorder: recorder.clone(),
        previous: settings.previous.clone(),
        variant: None,
    };
    chaos(&world, settings);
    world.heal();
    enter(phase::HEALED);
    let well = recovery::wait(&parts, clients, &world, settings).and_then(|()| bursts.finish());
    let well = well.and_then(|()| {
        let (_, sink) = parts.sinks.first().context("there are no sinks")?;
        streams.finish(&parts.cluster, &format!("/orgs/{}/sinks/{sink}/cursor", setup::ORG))
    });
    let well = well.and_then(|()| relays.map_or(Ok(()), |relays| relays.finish(recorder)));
    let well = well.and_then(|()| {
        lifecycle.map_or(Ok(()), |lifecycle| lifecycle.finish(&parts.backups, binary, directory))
    });
    match well {
        Ok(()) => enter(phase::DRAINED),
        Err(error) => enter(&format!("{}: {error:#}", phase::STUCK)),
    }
    watchers.stop()?;
    collect::all(&parts, &mut random)
}

fn chaos(world: &World, settings: &Settings) {
    let began = Instant::now();
    let length = Duration::from_secs(settings.chaos_s);
    std::thread::scope(|scope| {
        scope.spawn(|| nemesis::run(world, &settings.schedule.nodes, began, length));
        scope.spawn(|| nemesis::run(world, &settings.schedule.around, began, length));
        scope.spawn(|| nemesis::run(world, &settings.schedule.destinations, began, length));
    });
    std::thread::sleep(length.saturating_sub(began.elapsed()));
}

/// Runs all checkers on a history, and Porcupine if it has been built.
///
/// # Errors
/// Porcupine fails, or the kernel version or the date can't be determined.
pub fn judge(events: &[Event], settings: &Settings) -> Result<Results> {
    let faults = settings.required.iter().map(|class| class.name()).collect();
    let mut findings = check::all(events, &Requirements { faults });
    if let Some(porcupine) = Porcupine::cached() {
        findings.push(porcupine.check(events).context("check the registers with Porcupine")?);
    } else if let Some(linear) = findings.iter_mut().find(|finding| finding.checker == "linear") {
        linear.notes.push("NOT RUN: the comparison with Porcupine, which needs Go".to_owned());
    }
    let kernel = command::run("uname", &["-sr"])?.trim().to_owned();
    let date = command::run("date", &["-u", "+%Y-%m-%dT%H:%M:%SZ"])?.trim().to_owned();
    Ok(Results {
        verdict: check::verdict(&findings),
        figures: report::Statistics::of(events),
        findings,
        settings: settings.clone(),
        machine: BTreeMap::from([("kernel".to_owned(), kernel), ("date".to_owned(), date)]),
    })
}

/// Writes the results, the history as EDN, and the HTML report.
///
/// # Errors
/// A file can't be written.
pub fn store(events: &[Event], results: &Results, directory: &Path) -> Result<()> {
    std::fs::write(directory.join("results.json"), serde_json::to_vec_pretty(results)?)?;
    history::write_edn(events, &directory.join("history.edn"))?;
    std::fs::write(directory.join("index.html"), report::page(events, results))?;
    Ok(())
}
