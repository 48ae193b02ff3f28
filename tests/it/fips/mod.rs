//! The FIPS build (ADR 0077). Only `.ci/fips` compiles the tests that need it.

#[cfg(all(feature = "aws-kms", feature = "s3"))]
mod aws_endpoints;
#[cfg(feature = "fips")]
mod conversion;
#[cfg(feature = "fips")]
mod credentials;
mod mode;
#[cfg(feature = "fips")]
mod tls_offers;

use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::Cluster;

/// Runs a client command against any node of a cluster.
fn run(cluster: &Cluster, line: &str) -> CommandOutput {
    let urls = Vec::from_iter(cluster.nodes.iter().map(|node| node.url())).join(",");
    let line = format!("{line} --url {urls} -o json");
    cli::run(&Vec::from_iter(line.split_whitespace()))
}
