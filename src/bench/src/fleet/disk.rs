//! The disk space that a change takes on each node, in the journal and in its document's history.

use std::ffi::OsStr;
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, ensure};
use peat_gateway_cli::tool::gateway_command;
use serde_json::json;

use super::Shape;
use super::deployment::Deployment;
use super::device::SyncStyle;
use super::ledger::STALL_TIMEOUT;
use crate::sample::Sample;

/// Interval between reads of the history's size while waiting for the leader to measure it.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Has every device of one organization write `updates` changes. Returns a node's SST bytes per change once
/// they are fully compacted, and a note.
///
/// # Errors
/// A node fails, or a change doesn't arrive.
pub(super) async fn measure(
    directory: &Path,
    shape: Shape,
    updates: usize,
) -> anyhow::Result<(Sample, String)> {
    let shape = Shape { organizations: 1, ..shape };
    let mut deployment = Deployment::start(directory, shape, SyncStyle::ResetsState).await?;
    let mut last_write_ms = 0;
    // Changes that arrive together share a row, so each is delivered before its device writes the next one.
    for _ in 0..updates {
        last_write_ms = u64::try_from(UNIX_EPOCH.elapsed()?.as_millis())?;
        deployment.devices.all.iter().for_each(|device| device.write(0, Instant::now()));
        ensure!(deployment.arrivals.drain_to(0).await?, "changes stopped arriving");
    }
    let history = history_bytes(&mut deployment, last_write_ms).await?;
    let usage = deployment.read("/orgs/org-0/usage").await?.unwrap_or_default();
    let journal = usage["journal_bytes"]["used"].as_f64().context("no journal size is reported")?;

    // A node flushes its memtables when it shuts down.
    let leader = deployment.cluster.leader().await?;
    let snapshot = directory.join("saved.snapshot");
    let restored = directory.join("restored");
    let url = format!("http://{}", deployment.cluster.hosts[leader]);
    run_snapshot(&["save".as_ref(), snapshot.as_ref(), "--url".as_ref(), url.as_ref()])?;
    deployment.cluster.servers.stop(leader).await?;
    let live = sst_bytes(&directory.join(format!("node-{leader}/db")))? as f64;
    // A restore writes every row to the last level, where compactions eventually move it.
    run_snapshot(&[
        "restore".as_ref(),
        snapshot.as_ref(),
        "--data-dir".as_ref(),
        restored.as_ref(),
    ])?;
    let stored = sst_bytes(&restored.join("db"))? as f64;
    let changes = deployment.arrivals.ledger.arrived() as f64;
    let note = format!(
        "{} documents × {updates} changes; before compression, a change takes {:.0} bytes of history and \
         {:.0} bytes of journal; the leader's files, which aren't compacted yet, have {:.0} bytes per change",
        shape.devices,
        history / changes,
        journal / changes,
        live / changes,
    );
    Ok((Sample::of(stored / changes), note))
}

fn run_snapshot(arguments: &[&OsStr]) -> anyhow::Result<()> {
    let output = gateway_command(|_| false)?.arg("snapshot").args(arguments).output()?;
    ensure!(
        output.status.success(),
        "`snapshot` failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Returns the history's size from a measurement that began at or after the Unix time `since_ms`.
async fn history_bytes(deployment: &mut Deployment, since_ms: u64) -> anyhow::Result<f64> {
    // A new limit starts a measurement immediately. This one is too high to trim anything.
    let retention = json!({ "max_bytes": 1_u64 << 40 });
    deployment.update("PUT", "/orgs/org-0/history/retention", &retention).await?;
    let started = Instant::now();
    loop {
        let usage = &deployment.read("/orgs/org-0/history").await?.unwrap_or_default()["usage"];
        if usage["measured_at"].as_u64() >= Some(since_ms) {
            return usage["bytes"].as_f64().context("no history size is reported");
        }
        ensure!(started.elapsed() < STALL_TIMEOUT, "timed out waiting for the history's size");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn sst_bytes(database: &Path) -> anyhow::Result<u64> {
    let entries = std::fs::read_dir(database);
    let mut bytes = 0;
    for entry in entries.with_context(|| format!("could not read {}", database.display()))? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|extension| extension == "sst") {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}
