//! Commands and their options.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::check::Verdict;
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
        Command::Nightly(options) => modes::long(&options, "nightly", 1.0)?,
        Command::Soak { options, hours } => modes::long(&options, "soak", hours)?,
        Command::Run { stored, options } => modes::again(&stored, &options)?,
        Command::Replay { stored } => modes::replay(&stored)?,
        Command::Shrink { stored, options } => modes::shrink(&stored, &options)?,
        Command::Mutants { options, only } => mutants::run(&options, &only)?,
        Command::Inside { directory } => modes::inside(&directory)?,
        Command::Probe => return doctor::probe(),
    };
    Ok(match verdict {
        Verdict::True => 0,
        Verdict::False => 1,
        Verdict::Unknown => 2,
    })
}
