//! Commands and their options.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::check::Verdict;
use crate::terminal::Options;
use crate::{doctor, modes, mutants};

/// Puts a cluster of real peat-gateway nodes through real faults, and checks what clients, sinks and mesh
/// nodes saw.
///
/// Exit codes: 0 everything held, 1 a promise was broken, 2 it can't be told.
#[derive(Parser, Debug)]
#[command(name = "pg-jepsen", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Shows which faults this machine can make
    Doctor,
    /// Less than a minute: the leader dies, sleeps and is cut off, and all nodes lose power at once
    Smoke(Options),
    /// Five minutes: five nodes, every class of faults
    Ci(Options),
    /// An hour of runs, each with another seed and another choice of faults
    Nightly(Options),
    /// Runs until it is stopped, or for --hours
    Soak {
        #[command(flatten)]
        options: Options,
        /// Stop after so many hours
        #[arg(long, default_value_t = 8.0)]
        hours: f64,
    },
    /// Repeats a stored run: the same settings and faults on a new cluster
    Run {
        /// A directory of results
        stored: PathBuf,
        #[command(flatten)]
        options: Options,
    },
    /// Judges a stored history again
    Replay {
        /// A directory of results
        stored: PathBuf,
    },
    /// Looks for the fewest faults that still break what a stored run broke
    Shrink {
        /// A directory of results
        stored: PathBuf,
        #[command(flatten)]
        options: Options,
    },
    /// Plants bugs in a gateway that is built for it, and looks whether they are caught
    Mutants {
        #[command(flatten)]
        options: Options,
        /// Plant only the bugs with these names
        #[arg(long, value_delimiter = ',')]
        only: Vec<String>,
    },
    /// One run, inside of the namespaces
    #[command(hide = true)]
    Inside {
        /// The directory with its settings
        directory: PathBuf,
    },
    /// The probes of `doctor`, inside of the namespaces
    #[command(hide = true)]
    Probe,
}

/// Runs the command that was asked for; returns the exit code.
///
/// # Errors
/// The machine or the suite fails.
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
