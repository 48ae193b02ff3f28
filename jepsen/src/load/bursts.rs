//! A device like peat-node that writes more documents at once than it pushes, and samples of its formation's status.
//!
//! The device has its own organization, so that its documents reach no sink.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::WorkerGroup;
use super::field_device::{Address, Site};
use crate::harness::api::Client;
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::recorder::Recorder;
use crate::harness::retry::until;
use crate::history::{CompletenessSeen, Extension, Payload};

const FORMATION: &str = "/orgs/outpost/formations/radio";
const DEVICE: Address<'_> = Address { name: "outpost", port: 11_299 };
/// The documents in a burst. The device pushes 100 of them, and the gateway has to find the others.
const BURST_DOCUMENTS: u64 = 150;
/// Maximum number of documents, which is within the default quota.
const DOCUMENTS_MAX: u64 = 9_000;
/// Minimum time between two bursts.
const BURST_PAUSE: Duration = Duration::from_secs(6);
const SAMPLE_PAUSE: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for the last burst to arrive.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The running workload.
pub(crate) struct Bursts {
    written: Arc<AtomicU64>,
    recorder: Recorder,
}

impl Bursts {
    /// Starts the device, and adds a thread that samples the status and writes a burst once the last one has arrived.
    /// The thread stops writing when `writers` is stopped.
    pub(crate) fn start(
        writers: &WorkerGroup,
        watchers: &mut WorkerGroup,
        cluster: &Cluster,
        binary: &Path,
        logs: &Path,
        recorder: &Recorder,
    ) -> Result<Self> {
        let site = Site::create(cluster, "outpost", "radio", &[DEVICE], binary, logs)?;
        let mut device = site.start(DEVICE, &["--like", "peat-node", "--failures", "1000000"])?;
        let written = Arc::new(AtomicU64::new(0));
        let notes = recorder.clone();
        let total = Arc::clone(&written);
        let is_writing = Arc::clone(&writers.running);
        let node_count = cluster.node_count();
        let mut turn = 0;
        let mut written_at = None::<Instant>;
        let log = site.log(DEVICE.name);
        let mut pushed_before = None;
        let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT);
        watchers.add("completeness", move || {
            std::thread::sleep(SAMPLE_PAUSE);
            turn += 1;
            client.switch_to(Cluster::address(turn % node_count));
            let pushed = pushed_frames(&log);
            let since = pushed.zip(pushed_before).and_then(|(now, before)| now.checked_sub(before));
            let Some(seen) = sample(&mut client, &notes, since) else { return };
            let first = total.load(Ordering::Relaxed);
            if seen.documents == first
                && first < DOCUMENTS_MAX
                && is_writing.load(Ordering::Relaxed)
                && written_at.is_none_or(|at| at.elapsed() > BURST_PAUSE)
            {
                total.fetch_add(BURST_DOCUMENTS, Ordering::Relaxed);
                written_at = Some(Instant::now());
                pushed_before = pushed;
                let line = |number| {
                    format!(
                        "{}\n",
                        json!({"key": format!("tracks:{number}"), "fields": {"n": number}})
                    )
                };
                let lines: String = (first..first + BURST_DOCUMENTS).map(line).collect();
                // If the device has exited, the burst never arrives, and `finish` reports that.
                device.0.stdin.as_mut().map(|stdin| stdin.write_all(lines.as_bytes()));
            }
        })?;
        Ok(Self { written, recorder: recorder.clone() })
    }

    /// Waits until the formation is complete with all bursts.
    pub(crate) fn finish(&self) -> Result<()> {
        let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT);
        until(TIMEOUT, SAMPLE_PAUSE, || {
            let seen =
                sample(&mut client, &self.recorder, None).context("the status can't be read")?;
            let written = self.written.load(Ordering::Relaxed);
            ensure!(
                seen.status == "complete" && seen.documents == written,
                "the formation is {} with {} of {written} documents",
                seen.status,
                seen.documents
            );
            Ok(())
        })
    }
}

/// Returns the number of pushed frames that the device has last printed.
fn pushed_frames(log: &Path) -> Option<u64> {
    let text = std::fs::read_to_string(log).ok()?;
    text.rsplit_once(" pushed ")?.1.split_once(' ')?.0.parse().ok()
}

/// Records the status, and then the number of documents, which can only have grown since.
fn sample(
    client: &mut Client,
    recorder: &Recorder,
    pushed: Option<u64>,
) -> Option<CompletenessSeen> {
    let status =
        client.get("/completeness?org_id=outpost").ok()?.json()[0]["status"].as_str()?.to_owned();
    let documents = client.get(FORMATION).ok()?.json()["documents"].as_u64()?;
    let seen = CompletenessSeen { status, documents, burst: BURST_DOCUMENTS, pushed };
    recorder.record_observation(
        "completeness",
        Payload::Extension(Extension::Completeness(seen.clone())),
    );
    Some(seen)
}
