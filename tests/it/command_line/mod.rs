//! The client commands as a person uses them: contexts, names, tables, completion and support bundles.

mod completion;
mod contexts;
mod durations;
mod mistyped;
mod name_order;
mod names;
mod spellings;
mod support_bundle;
mod tree;

use std::time::Duration;

use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::Cluster;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Splits a command line into arguments. `+` stands for a space inside an argument.
fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(|word| word.replace('+', " ")).collect()
}

/// Runs a command against one node, with the admin token.
fn run_at(cluster: &Cluster, node: usize, line: &str) -> CommandOutput {
    let words = words(&format!("{line} --url {}", cluster.nodes[node].url()));
    cli::run(&words.iter().map(String::as_str).collect::<Vec<_>>())
}
