//! What all commands share: their options, and the output of results.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;

use crate::nemesis::Class;

/// What every mode takes.
#[derive(Args, Clone, Debug, Default)]
pub struct Options {
    /// Repeats the choices of an earlier run
    #[arg(long)]
    pub seed: Option<u64>,
    /// Where results go
    #[arg(long, default_value = "pg-jepsen-results")]
    pub out: PathBuf,
    /// The gateway's binary; by default the one beside this program
    #[arg(long)]
    pub gateway: Option<PathBuf>,
    /// An earlier build of the gateway, for rolling restarts between two builds
    #[arg(long)]
    pub previous: Option<PathBuf>,
    /// Number of gateway nodes
    #[arg(long, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub nodes: Option<u8>,
    /// Seconds with faults, in each run
    #[arg(long)]
    pub seconds: Option<u64>,
    /// Only these classes of faults
    #[arg(long, value_delimiter = ',')]
    pub faults: Vec<Class>,
}

/// Writes a line of results; what is said meanwhile goes to stderr.
///
/// # Errors
/// Writing to stdout fails, for example because the pipe is closed.
pub fn say(line: &str) -> Result<()> {
    writeln!(std::io::stdout().lock(), "{line}").context("write to stdout")
}
