//! Options and output shared by all commands.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;

use crate::harness::destinations::Product;
use crate::nemesis::Class;

/// Options common to all modes.
#[derive(Args, Clone, Debug, Default)]
pub struct Options {
    /// Random seed, to repeat the choices of an earlier run
    #[arg(long)]
    pub seed: Option<u64>,
    /// Directory to write results to
    #[arg(long, default_value = "pg-jepsen-results")]
    pub out: PathBuf,
    /// Path of the gateway binary; defaults to the one next to this program
    #[arg(long)]
    pub gateway: Option<PathBuf>,
    /// An earlier build of the gateway, for rolling restarts between two builds
    #[arg(long)]
    pub previous: Option<PathBuf>,
    /// Number of gateway nodes
    #[arg(long, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub nodes: Option<u8>,
    /// Duration of each run's fault phase, in seconds
    #[arg(long)]
    pub seconds: Option<u64>,
    /// Inject only these fault classes
    #[arg(long, value_delimiter = ',')]
    pub faults: Vec<Class>,
    /// Deliver the payload `state` to only these servers, or to none if no value is given
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    pub destinations: Option<Vec<Product>>,
}

/// Writes a line of results to stdout. Diagnostics go to stderr instead.
///
/// # Errors
/// Writing to stdout fails, for example because the pipe is closed.
pub fn print_line(line: &str) -> Result<()> {
    writeln!(std::io::stdout().lock(), "{line}").context("write to stdout")
}
