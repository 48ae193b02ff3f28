//! Measures enrollments per second, and whether the rate drops as the audit log grows.
//!
//! ```text
//!   three nodes, one open formation, a local encryption key ┐ audit log with      0 entries ─┐
//!   three more                                              ├                 100 k          ├─ in turns: devices, each
//!   three more                                              ┘                   1 M          ┘  with a new key
//! ```
//!
//! A fourth cluster has a controlled formation, whose devices each present a token from an OpenID provider.
//!
//! The clusters take turns, so that other load on the machine affects them equally. The devices' keys and
//! signatures are generated before each measurement.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use peat_gateway_cli::tool::write;
use serde_json::json;

use super::BenchArguments;
use super::cluster::Cluster;
use super::devices::{ENROLLING_FORMATION, ENROLLING_ORGANIZATION};
use super::gateway;
use super::issuer::Issuer;
use super::keys::Keys;
use super::load::{self, Load};
use super::protocol::{Protocol, Workload};
use super::sample::{Sample, median};

/// Sizes of the organization's audit log at which enrollment is measured, in entries.
const SIZES: [usize; 3] = [0, 100_000, 1_000_000];
/// The sizes of the audit log in a quick run, which only shows that the suite works.
const QUICK_SIZES: [usize; 2] = [0, 50];
/// Number of devices that enroll concurrently.
const DEVICES: usize = 256;
/// The target at every size, in enrollments/s.
const TARGET: f64 = 5_000.0;
/// The target with a provider token, in enrollments/s.
const PROVIDER_TARGET: f64 = 2_000.0;

/// Measures and prints a row for each size.
///
/// # Errors
/// A node fails, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    arguments.run_suite("enrollment", async |directory| measure(arguments, directory).await).await
}

async fn measure(
    arguments: &BenchArguments,
    directory: &Path,
) -> anyhow::Result<Vec<serde_json::Value>> {
    let parameters = arguments.parameters();
    let sizes: &[usize] = if arguments.quick { &QUICK_SIZES } else { &SIZES };
    let mut cases: Vec<_> =
        sizes.iter().map(|size| (format!("{size}-entries"), *size, None)).collect();
    if cfg!(feature = "oidc") {
        cases.push(("provider-token".to_owned(), 0, Some(Issuer::start().await?)));
    }
    let mut clusters = Vec::new();
    for (name, size, issuer) in &cases {
        eprintln!("preparing a cluster for case {name}");
        clusters.push((prepare(&directory.join(name), *size, *issuer).await?, *issuer));
    }
    let mut samples: Vec<Vec<Sample>> = cases.iter().map(|_| Vec::new()).collect();
    for round in 0..parameters.rounds {
        eprintln!("round {} of {}", round + 1, parameters.rounds);
        for ((cluster, issuer), samples) in clusters.iter_mut().zip(&mut samples) {
            let keys = Keys::Devices { turn: round as u64, issuer: *issuer };
            samples.push(load(cluster, keys, parameters.load).await?.sample());
        }
    }
    write(&format!(
        "{:>15}  {:>14}  {:>9}  {:>9}  {:>6}\n",
        "CASE", "ENROLLMENTS/S", "P99 MS", "VS EMPTY", "FAILED"
    ))?;
    let mut rows = Vec::new();
    let mut first = None;
    for ((name, _, issuer), samples) in cases.iter().zip(&samples) {
        let target = issuer.map_or(TARGET, |_| PROVIDER_TARGET);
        let values: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
        let p99: Vec<f64> = samples.iter().filter_map(|sample| sample.latency(99.0)).collect();
        let failed: u64 = samples.iter().map(|sample| sample.failed).sum();
        let ours = median(&values).context("no enrollment was measured")?;
        let base = *first.get_or_insert(ours);
        let p99 = median(&p99);
        write(&format!(
            "{name:>15}  {ours:>14.0}  {:>9.1}  {:>8.2}x  {failed:>6}\n",
            p99.unwrap_or(f64::NAN),
            ours / base
        ))?;
        rows.push(json!({
            "name": format!("enrollment/{name}"),
            "unit": "enrolments/s",
            "ours": ours,
            "theirs": base,
            "ratio": ours / base,
            "target": target,
            "met": ours >= target,
            "p99_ms": p99,
            "values": values,
            "failed": failed,
        }));
    }
    Ok(rows)
}

/// Starts a cluster with one formation, whose organization has at least `entries` audit entries.
pub(super) async fn prepare(
    directory: &Path,
    entries: usize,
    issuer: Option<&Issuer>,
) -> anyhow::Result<Cluster> {
    let mut cluster = gateway::start(directory, 0).await?;
    let quotas = r#"{"max_peers_per_formation":4000000000,"max_enrollments_per_hour":4000000000}"#;
    let organization = format!(
        r#"{{"org_id":"{ENROLLING_ORGANIZATION}","display_name":"bench","quotas":{quotas}}}"#
    );
    cluster.create("/orgs", &organization).await?;
    let policy = issuer.map_or("Open", |_| "Controlled");
    let formation =
        format!(r#"{{"app_id":"{ENROLLING_FORMATION}","enrollment_policy":"{policy}"}}"#);
    cluster.create(&format!("/orgs/{ENROLLING_ORGANIZATION}/formations"), &formation).await?;
    if let Some(issuer) = issuer {
        issuer.register(&mut cluster, ENROLLING_ORGANIZATION).await?;
    }
    let mut filled = 0;
    while filled < entries {
        filled += fill(&mut cluster).await?;
    }
    Ok(cluster)
}

/// Writes entries to the organization's audit log for one second, and returns how many.
async fn fill(cluster: &mut Cluster) -> anyhow::Result<usize> {
    let keys = Keys::One(ENROLLING_ORGANIZATION);
    let measured = load(cluster, keys, Duration::from_secs(1)).await?;
    Ok(usize::try_from(measured.requests - measured.failed).unwrap_or(usize::MAX))
}

async fn load(
    cluster: &mut Cluster,
    keys: Keys,
    duration: Duration,
) -> anyhow::Result<super::sample::Measured> {
    let measured = load::run(Load {
        protocol: Protocol::Gateway,
        hosts: cluster.hosts.clone(),
        clients: DEVICES,
        workload: Workload::Write,
        keys,
        duration,
        http1: false,
    })
    .await?;
    cluster.servers.check()?;
    Ok(measured)
}
