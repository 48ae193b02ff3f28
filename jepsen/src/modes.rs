//! Run modes, which set the duration, the number of nodes and the faults.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

use crate::check::Verdict;
use crate::harness::destinations::Product;
use crate::harness::isolation;
use crate::history;
use crate::nemesis::{Class, PlannedFault, Schedule, schedule};
use crate::porcupine::{Porcupine, PorcupineBuild};
use crate::random::Random;
use crate::report::Results;
use crate::report::{overview, word};
use crate::run;
use crate::settings::Settings;
use crate::terminal::{Options, print_line};

/// Returns the default settings that all modes start from.
pub(crate) fn settings(options: &Options, mode: &str, seed: u64) -> Result<Settings> {
    let beside = || {
        let own = std::env::current_exe().context("find the current executable")?;
        Ok::<_, anyhow::Error>(own.with_file_name("peat-gateway"))
    };
    let gateway = options.gateway.clone().map_or_else(beside, Ok)?;
    let gateway = gateway.canonicalize().with_context(|| {
        format!("find the gateway {}: build it, or set its path with --gateway", gateway.display())
    })?;
    let previous = options.previous.as_ref().map(|path| path.canonicalize()).transpose();
    Ok(Settings {
        mode: mode.to_owned(),
        seed,
        nodes: options.nodes.map_or(3, usize::from),
        gateway,
        previous: previous.context("find the previous build")?,
        warm_up_s: 3,
        chaos_s: options.seconds.unwrap_or(60),
        clients: 12,
        pause_ms: 30,
        mesh_nodes: 2,
        mesh_rate: 40,
        destinations: destinations(options, Product::value_variants()),
        schedule: Schedule::default(),
        required: Vec::new(),
        mutant: None,
    })
}

/// Returns the requested destinations, or else the mode's `usual` ones if the gateway can deliver to them.
pub(crate) fn destinations(options: &Options, usual: &[Product]) -> Vec<Product> {
    // An earlier build may not know the payload `state`.
    let is_supported = cfg!(feature = "full") && options.previous.is_none();
    let usual = if is_supported { usual } else { &[] };
    options.destinations.as_deref().unwrap_or(usual).to_vec()
}

fn seed(options: &Options) -> Result<u64> {
    options.seed.map_or_else(|| Random::fresh_seed().context("choose a seed"), Ok)
}

/// Performs one run in new namespaces, and returns its results.
///
/// # Errors
/// The machine or the suite fails, or the run is interrupted.
pub fn attempt(settings: &Settings, directory: &Path) -> Result<Results> {
    std::fs::create_dir_all(directory)
        .with_context(|| format!("create {}", directory.display()))?;
    let directory = directory.canonicalize()?;
    std::fs::write(directory.join("settings.json"), serde_json::to_vec_pretty(settings)?)?;
    // An earlier run's results must not be mistaken for this run's.
    std::fs::remove_file(directory.join("results.json")).ok();
    let path = directory.to_str().context("the directory path is not valid UTF-8")?;
    // Inside its namespaces, the run can't download anything.
    build_porcupine()?;
    let code = isolation::run_inside(&["inside", path])?;
    if code == isolation::INTERRUPTED {
        bail!("interrupted; the partial history is in {}", directory.display());
    }
    read_results(&directory)
        .with_context(|| format!("the run exited with status {code}; see {}", directory.display()))
}

/// Builds Porcupine for [`run::judge`], or reports why this machine can't.
fn build_porcupine() -> Result<()> {
    if let PorcupineBuild::NotRun(line) = Porcupine::build()? {
        eprintln!("{line}");
    }
    Ok(())
}

fn read_results(directory: &Path) -> Result<Results> {
    let text = std::fs::read(directory.join("results.json")).context("read the results")?;
    serde_json::from_slice(&text).context("read the results")
}

/// Performs one run inside the harness's namespaces.
///
/// # Errors
/// See [`run::run`].
pub fn inside(directory: &Path) -> Result<Verdict> {
    let settings = std::fs::read(directory.join("settings.json")).context("read the settings")?;
    Ok(run::run(&serde_json::from_slice(&settings)?, directory)?.verdict)
}

/// Prints each checker's verdict and first problem, followed by a summary of the run.
fn report(results: &Results, directory: &Path) -> Result<()> {
    for finding in &results.findings {
        let problem = finding.problems.first().map(|problem| problem.says.clone());
        let message = problem.or_else(|| match finding.verdict {
            Verdict::Unknown => finding.notes.first().cloned(),
            _ => None,
        });
        let verdict = word(finding.verdict);
        let checked = format!("{} {}", finding.checked, finding.unit);
        print_line(&format!("{verdict:8}{:14}{}", finding.checker, message.unwrap_or(checked)))?;
    }
    let figures = &results.figures;
    print_line(&format!(
        "\n{}: seed {}, {} faults, {} changes acknowledged, {} events delivered. Report: {}",
        word(results.verdict),
        results.settings.seed,
        figures.faults.iter().filter(|fault| fault.outcome == "installed").count(),
        figures.changes,
        figures.delivered,
        directory.join("index.html").display()
    ))
}

fn once(settings: &Settings, options: &Options) -> Result<Verdict> {
    let directory = run_directory(options, &settings.mode, settings.seed);
    let results = attempt(settings, &directory)?;
    report(&results, &directory)?;
    Ok(results.verdict)
}

fn run_directory(options: &Options, mode: &str, seed: u64) -> PathBuf {
    options.out.join(format!("{mode}-{seed}"))
}

/// Kills, pauses and partitions the leader, injects a sink fault, rolls back Redis and Postgres, and cuts power to
/// all nodes simultaneously.
///
/// # Errors
/// See [`attempt`].
pub fn smoke(options: &Options) -> Result<Verdict> {
    let mut settings = settings(options, "smoke", options.seed.unwrap_or(1))?;
    settings.warm_up_s = 2;
    // Kafka takes too long to start.
    settings.destinations = destinations(options, &[Product::Redis, Product::Postgres]);
    settings.schedule = smoke_schedule(settings.seed);
    settings.schedule.destinations.truncate(settings.destinations.len());
    settings.chaos_s = 17;
    settings.required = settings.schedule.all().iter().map(|planned| planned.class).collect();
    once(&settings, options)
}

/// A short, fixed schedule. The seed chooses only some targets.
pub(crate) fn smoke_schedule(seed: u64) -> Schedule {
    let mut random = Random::seeded(seed);
    let mut number = 0;
    let mut fault = |class, variant: Option<&str>, at_ms, lasts_ms| {
        number += 1;
        let variant = variant.map(str::to_owned);
        let seed = random.number();
        PlannedFault { number: number - 1, class, variant, at_ms, lasts_ms, seed }
    };
    Schedule {
        nodes: vec![
            fault(Class::Kill, Some("leader"), 0, 1_000),
            fault(Class::Pause, Some("leader"), 3_500, 1_500),
            fault(Class::Partition, Some("leader"), 7_500, 2_000),
            fault(Class::PowerCut, Some("all"), 12_500, 200),
        ],
        around: vec![
            fault(Class::SlowLink, Some(crate::nemesis::RADIO), 0, 4_000),
            fault(Class::Sink, None, 5_000, 3_000),
        ],
        destinations: [0, 4_000, 8_000]
            .map(|at_ms| fault(Class::DestinationRollback, None, at_ms, 500))
            .into(),
    }
}

/// Runs every fault class against five nodes.
///
/// # Errors
/// See [`attempt`].
pub fn ci(options: &Options) -> Result<Verdict> {
    let mut settings = settings(options, "ci", seed(options)?)?;
    settings.nodes = options.nodes.map_or(5, usize::from);
    settings.chaos_s = options.seconds.unwrap_or(200);
    let classes = classes(options);
    let mut random = Random::seeded(settings.seed);
    settings.schedule = schedule(&classes, settings.chaos_s * 1_000, &mut random);
    settings.required =
        if options.faults.is_empty() { MERGE_GATE_CLASSES.to_vec() } else { classes };
    if options.faults.is_empty() && !settings.destinations.is_empty() {
        settings.required.push(Class::DestinationRollback);
    }
    once(&settings, options)
}

/// The classes of faults that a change must have survived before it is merged.
const MERGE_GATE_CLASSES: [Class; 8] = [
    Class::Kill,
    Class::PowerCut,
    Class::Pause,
    Class::Partition,
    Class::OneWay,
    Class::BadLink,
    Class::Sink,
    Class::RollingRestart,
];

fn classes(options: &Options) -> Vec<Class> {
    if options.faults.is_empty() {
        Class::value_variants().to_vec()
    } else {
        options.faults.clone()
    }
}

/// Duration of the fault phase in each run of a long mode.
const ROUND_S: u64 = 90;
/// Number of fault classes in each run of a long mode. A subset finds different bugs than all classes
/// together.
const CLASSES_PER_ROUND: usize = 8;

/// A long mode ends after this many consecutive runs that served no client.
const UNSERVED_RUNS_MAX: usize = 3;

/// Runs repeatedly for `hours`, each time with a different seed and faults, on three or five nodes.
///
/// # Errors
/// See [`attempt`].
pub fn long(options: &Options, mode: &str, hours: f64) -> Result<Verdict> {
    let first = seed(options)?;
    let mut random = Random::seeded(first);
    let until = Instant::now() + Duration::from_secs_f64(hours * 3_600.0);
    let root = run_directory(options, mode, first);
    let mut all: Vec<(String, Results)> = Vec::new();
    let every = classes(options);
    let mut waiting: Vec<Class> = Vec::new();
    while Instant::now() < until {
        let mut settings = settings(options, mode, random.below(1 << 32))?;
        settings.nodes = options.nodes.map_or_else(|| *random.one(&[3, 5]), usize::from);
        settings.chaos_s = options.seconds.unwrap_or(ROUND_S);
        let mut chosen: Vec<Class> = Vec::new();
        while chosen.len() < CLASSES_PER_ROUND.min(every.len()) {
            if waiting.is_empty() {
                waiting.clone_from(&every);
                random.shuffle(&mut waiting);
            }
            chosen.extend(waiting.pop().filter(|class| !chosen.contains(class)));
        }
        settings.schedule =
            schedule(&chosen, settings.chaos_s * 1_000, &mut Random::seeded(settings.seed));
        let name = format!("{:03}-{}", all.len() + 1, settings.seed);
        let directory = root.join(&name);
        let results = attempt(&settings, &directory)?;
        let wrong = results.findings.iter().flat_map(|finding| &finding.problems).next();
        let message = wrong.map_or(String::new(), |problem| format!(": {}", problem.says));
        print_line(&format!("{name} {}{message}", word(results.verdict)))?;
        all.push((name, results));
        std::fs::write(root.join("index.html"), overview::page(mode, first, &all))?;
        let unserved_runs =
            all.iter().rev().take_while(|(_, results)| results.figures.changes == 0);
        if unserved_runs.count() == UNSERVED_RUNS_MAX {
            print_line(&format!(
                "stopping: no write was acknowledged in {UNSERVED_RUNS_MAX} consecutive runs"
            ))?;
            break;
        }
    }
    let (summary, verdict) = overview::summary(&all, &every);
    std::fs::write(root.join("summary.json"), serde_json::to_vec_pretty(&summary)?)?;
    let page = root.join("index.html");
    print_line(&format!("\n{}: {} runs. Report: {}", word(verdict), all.len(), page.display()))?;
    Ok(verdict)
}

fn stored_settings(stored: &Path, options: &Options) -> Result<Settings> {
    let text = std::fs::read(stored.join("settings.json"))
        .with_context(|| format!("read the settings in {}", stored.display()))?;
    let mut settings: Settings = serde_json::from_slice(&text).context("read the settings")?;
    if let Some(gateway) = &options.gateway {
        settings.gateway = gateway.canonicalize().context("find the gateway")?;
    }
    Ok(settings)
}

/// Repeats a stored run's settings and faults on a new cluster.
///
/// # Errors
/// See [`attempt`].
pub fn again(stored: &Path, options: &Options) -> Result<Verdict> {
    let mut settings = stored_settings(stored, options)?;
    settings.mode = "again".to_owned();
    once(&settings, options)
}

/// Rechecks a stored history, and regenerates its report.
///
/// # Errors
/// The stored run is missing or can't be read.
pub fn replay(stored: &Path) -> Result<Verdict> {
    let settings = stored_settings(stored, &Options::default())?;
    let events = history::read(&stored.join("history.jsonl"))?;
    build_porcupine()?;
    let results = run::judge(&events, &settings)?;
    run::store(&events, &results, stored)?;
    report(&results, stored)?;
    Ok(results.verdict)
}

/// Number of attempts per reduced schedule, since a fault doesn't trigger a bug every time.
const ATTEMPTS: usize = 3;

/// Removes parts of a schedule for as long as the same checker still fails (delta debugging, Zeller 1999).
///
/// # Errors
/// The stored run has no violation, or see [`attempt`].
pub fn shrink(stored: &Path, options: &Options) -> Result<Verdict> {
    let results = read_results(stored)?;
    let wrong = |results: &Results| {
        let against = results.findings.iter().filter(|finding| finding.verdict == Verdict::False);
        against.map(|finding| finding.checker.clone()).collect::<Vec<_>>()
    };
    let before = wrong(&results);
    if before.is_empty() {
        bail!("the run in {} has no violation to reproduce", stored.display());
    }
    let settings = stored_settings(stored, options)?;
    let mut kept: Vec<usize> =
        settings.schedule.all().iter().map(|planned| planned.number).collect();
    let mut parts = 2;
    let mut number = 0;
    while kept.len() > 1 {
        let size = kept.len().div_ceil(parts);
        let mut smaller = None;
        for left_out in kept.chunks(size) {
            let rest: Vec<_> = kept.iter().copied().filter(|n| !left_out.contains(n)).collect();
            let mut settings = settings.clone();
            settings.schedule = settings.schedule.only(|planned| rest.contains(&planned.number));
            for _ in 0..ATTEMPTS {
                number += 1;
                let directory = options.out.join(format!("shrink-{}-{number:02}", settings.seed));
                let results = attempt(&settings, &directory)?;
                let same = wrong(&results).iter().any(|checker| before.contains(checker));
                print_line(&format!(
                    "{} faults: {}",
                    rest.len(),
                    if same { "still fails" } else { "not reproduced" }
                ))?;
                if same {
                    smaller = Some((rest, directory));
                    break;
                }
            }
            if smaller.is_some() {
                break;
            }
        }
        match smaller {
            Some((rest, directory)) => {
                kept = rest;
                parts = 2.max(parts - 1);
                print_line(&format!("smallest so far: {}", directory.display()))?;
            }
            None if parts >= kept.len() => break,
            None => parts = (parts * 2).min(kept.len()),
        }
    }
    print_line("\nSmallest set of faults that reproduces the violation:")?;
    for planned in settings.schedule.only(|planned| kept.contains(&planned.number)).all() {
        print_line(&format!("  at {} ms: {}", planned.at_ms, planned.describe()))?;
    }
    Ok(Verdict::False)
}
