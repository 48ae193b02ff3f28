//! Commands and their options.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::check::Verdict;
use crate::lasting;
use crate::nemesis::lasting::LastingFault;
use crate::terminal::Options;
use crate::{doctor, modes, mutants};

/// Injects faults into a cluster of real peat-gateway nodes, and checks what clients, sinks and mesh nodes
/// observed.
///
/// Exit codes: 0 all guarantees held, 1 a guarantee was violated, 2 inconclusive.
#[derive(Parser, Debug)]
#[command(name = "pg-jepsen", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Show which faults this machine supports
    Doctor,
    /// Kill, pause and partition the leader, roll back Redis and Postgres, then cut power to all nodes (under a minute)
    Smoke(Options),
    /// Run every fault class against five nodes (five minutes)
    Ci(Options),
    /// Inject faults that don't end, demand progress from the connected majority, and print the longest outages
    Liveness {
        #[command(flatten)]
        options: Options,
        /// Inject only these faults
        #[arg(long, value_delimiter = ',')]
        only: Vec<LastingFault>,
        /// Also measure this etcd binary under the same faults
        #[arg(long)]
        etcd: Option<PathBuf>,
    },
    /// Run repeatedly for an hour, each time with a different seed and set of faults
    Nightly(Options),
    /// Run repeatedly until interrupted or until --hours have elapsed
    Soak {
        #[command(flatten)]
        options: Options,
        /// Stop after this many hours
        #[arg(long, default_value_t = 8.0)]
        hours: f64,
    },
    /// Repeat a stored run on a new cluster, with the same settings and faults
    Run {
        /// Results directory of the stored run
        stored: PathBuf,
        #[command(flatten)]
        options: Options,
    },
    /// Recheck a stored history
    Replay {
        /// Results directory of the stored run
        stored: PathBuf,
    },
    /// Find the smallest set of faults that still reproduces a stored run's violation
    Shrink {
        /// Results directory of the stored run
        stored: PathBuf,
        #[command(flatten)]
        options: Options,
    },
    /// Inject known bugs into a gateway built with the `mutants` feature, and check that they are detected
    Mutants {
        #[command(flatten)]
        options: Options,
        /// Inject only the bugs with these names
        #[arg(long, value_delimiter = ',')]
        only: Vec<String>,
    },
    /// Perform one run inside the namespaces
    #[command(hide = true)]
    Inside {
        /// Directory that contains the run's settings
        directory: PathBuf,
    },
    /// Measure etcd under one lasting fault inside the namespaces
    #[command(hide = true)]
    InsideEtcd { binary: PathBuf, fault: LastingFault, seconds: u64, directory: PathBuf },
    /// Run the probes of `doctor` inside the namespaces
    #[command(hide = true)]
    Probe,
}

/// Runs the requested command and returns the exit code.
///
/// # Errors
/// The suite itself fails, or the machine can't run it.
pub fn run() -> Result<u8> {
    let verdict = match Arguments::parse().command {
        Command::Doctor => return doctor::run(),
        Command::Smoke(options) => modes::smoke(&options)?,
        Command::Ci(options) => modes::ci(&options)?,
        Command::Liveness { options, only, etcd } => {
            lasting::run(&options, &only, etcd.as_deref())?
        }
        Command::Nightly(options) => modes::long(&options, "nightly", 1.0)?,
        Command::Soak { options, hours } => modes::long(&options, "soak", hours)?,
        Command::Run { stored, options } => modes::again(&stored, &options)?,
        Command::Replay { stored } => modes::replay(&stored)?,
        Command::Shrink { stored, options } => modes::shrink(&stored, &options)?,
        Command::Mutants { options, only } => mutants::run(&options, &only)?,
        Command::Inside { directory } => modes::inside(&directory)?,
        Command::InsideEtcd { binary, fault, seconds, directory } => {
            lasting::etcd::inside(&binary, fault, Duration::from_secs(seconds), &directory)?;
            Verdict::True
        }
        Command::Probe => return doctor::probe(),
    };
    Ok(match verdict {
        Verdict::True => 0,
        Verdict::False => 1,
        Verdict::Unknown => 2,
    })
}
