//! The leader's CPU usage for one device that sends an old document's whole history with every update, as
//! peat-mesh does for latest-only collections up to 0.9.0-rc.49.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::Shape;
use super::deployment::Deployment;
use super::device::{Device, SyncStyle};
use super::ledger::STALL_TIMEOUT;
use crate::sample::Sample;

/// Interval between updates: a track at 10 Hz.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between reads of the document while waiting for an update.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the leader's CPU usage in percent of a core while a device with `history` earlier updates keeps
/// updating for `window`, and a note.
///
/// # Errors
/// The cluster can't be set up, or the history or the last update doesn't arrive.
pub(super) async fn measure(
    directory: &Path,
    history: usize,
    window: Duration,
) -> anyhow::Result<(Sample, String)> {
    let shape = Shape { devices: 1, formations: 1, organizations: 1 };
    let mut deployment = Deployment::start(directory, shape, SyncStyle::SendsHistory).await?;
    let device = Arc::clone(deployment.devices.all.first().context("there is no device")?);
    device.write_many(0, history, Instant::now());
    let history_took = wait_until_stored(&mut deployment, &device).await?;

    let leader = deployment.cluster.leader().await?;
    let cpu_before = deployment.cluster.servers.cpu_seconds_of_each()[leader];
    let sent_before = device.sent();
    let started = Instant::now();
    let mut updates = interval(UPDATE_INTERVAL);
    updates.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while started.elapsed() < window {
        device.write(0, Instant::now());
        updates.tick().await;
    }
    let cpu_seconds = deployment.cluster.servers.cpu_seconds_of_each()[leader] - cpu_before;
    let sent = device.sent();
    let seconds = started.elapsed().as_secs_f64();
    let lag = wait_until_stored(&mut deployment, &device).await?;

    let messages = sent.messages - sent_before.messages;
    let bytes = sent.bytes - sent_before.bytes;
    ensure!(messages > 0, "the device sent nothing within {window:?}: raise --seconds");
    let note = format!(
        "{history} earlier updates, stored in {history_took:.1?}; then {:.1} histories/s of {:.1} MB \
         each, {:.1} ns of CPU time per byte; the last update was stored after {lag:.1?}",
        messages as f64 / seconds,
        bytes as f64 / messages as f64 / 1e6,
        cpu_seconds * 1e9 / bytes as f64,
    );
    Ok((Sample::of(cpu_seconds * 100.0 / seconds), note))
}

/// Waits until the gateway's document has the device's heads, and returns how long that took.
async fn wait_until_stored(
    deployment: &mut Deployment,
    device: &Device,
) -> anyhow::Result<Duration> {
    let head = device.head(0).context("there is no document")?;
    let started = Instant::now();
    let path = "/orgs/org-0/formations/field-0/documents/tracks:unit0-0";
    while deployment.read(path).await?.is_none_or(|stored| stored["heads"][0] != head.to_string()) {
        if started.elapsed() > STALL_TIMEOUT {
            let gaps = deployment.gaps().await?;
            anyhow::bail!("an update wasn't stored within {STALL_TIMEOUT:?}; gaps: {gaps:?}");
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(started.elapsed())
}
