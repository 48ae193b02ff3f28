//! One writer whose versions and tombstones reach the gateway directly, through a chain of relays, and late.
//!
//! ```text
//!  writer ──► hop ──► base ──► gateway      the writer and the hop are offline now and then
//!    ├──────────────────────────┘
//!    └──► courier ┄┄► base                  the courier is with only one of the two at a time
//! ```
//!
//! The devices have their own organization, whose only sink is a file.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::WorkerGroup;
use super::field_device::{Address, Device, Site};
use crate::harness::cluster::Cluster;
use crate::harness::recorder::Recorder;
use crate::harness::retry::until;
use crate::harness::{files, isolation};
use crate::history::{Extension, Payload, RelayedSeen, VersionShown};

const ORG: &str = "convoy";
/// The last one expires, and is written so rarely that it does.
const DOCUMENTS: [&str; 3] = ["platforms:kept", "platforms:deleted", "beacons:expiring"];
const EXPIRY_MS: u64 = 2_000;
const STEP: Duration = Duration::from_millis(500);
/// The steps between two deletions.
const DELETION_STEPS: u64 = 9;
/// The steps between two writes of the expiring document.
const EXPIRING_WRITE_STEPS: u64 = 11;
/// The steps for which the courier stays with one device.
const COURIER_STAY_STEPS: u64 = 5;
const PORTS: [u16; 3] = [11_296, 11_297, 11_298];
const TIMEOUT: Duration = Duration::from_secs(120);

/// The running workload.
pub(crate) struct Relays {
    /// The versions of each document, which are the Unix times in ms at which they were written.
    written: Arc<Mutex<BTreeMap<&'static str, Vec<u64>>>>,
    /// The times at which the writer deleted the document that it deletes.
    deleted: Arc<Mutex<Vec<u64>>>,
    /// The writer's last versions have been written, and no more follow.
    is_finished: Arc<AtomicBool>,
    files: PathBuf,
}

impl Relays {
    /// Starts the devices, and adds a thread that writes until `writers` is stopped.
    pub(crate) fn start(
        writers: &WorkerGroup,
        watchers: &mut WorkerGroup,
        cluster: &Cluster,
        binary: &Path,
        logs: &Path,
    ) -> Result<Self> {
        let writer = Address { name: "writer", port: PORTS[0] };
        let hop = Address { name: "hop", port: PORTS[1] };
        let base = Address { name: "base", port: PORTS[2] };
        let site = Site::create(cluster, ORG, "route", &[writer, base], binary, logs)?;
        let policies = json!({"policies": [
            {"collection": "beacons", "version_fields": ["at"], "expire_after_ms": EXPIRY_MS},
            {"collection": "*", "version_fields": ["at"]},
        ]});
        cluster.request(
            "PUT",
            &format!("/orgs/{ORG}/formations/route/policies"),
            Some(&policies),
            TIMEOUT,
        )?;
        let sink = json!({"sink_type": {"File": {"name": "events"}}, "payload": "state"});
        cluster.request("POST", &format!("/orgs/{ORG}/sinks"), Some(&sink), TIMEOUT)?;

        let stops = [site.peer(writer), site.peer(base)];
        let chain = [
            "--peer",
            &stops[0],
            "--peer",
            &stops[1],
            "--offline-every",
            "5",
            "--offline-for",
            "2",
        ];
        let relays = [site.start(base, &[])?, site.start(hop, &chain)?];
        let mut writer = site.start(writer, &["--offline-every", "7", "--offline-for", "3"])?;
        let this = Self {
            written: Arc::default(),
            deleted: Arc::default(),
            is_finished: Arc::default(),
            files: cluster.sinks.join(ORG),
        };
        let written = Arc::clone(&this.written);
        let is_finished = Arc::clone(&this.is_finished);
        let deleted = Arc::clone(&this.deleted);
        let is_writing = Arc::clone(&writers.running);
        let mut courier = None::<Device>;
        let mut step = 0_u64;
        watchers.add("relays", move || {
            let _running = &relays;
            std::thread::sleep(STEP);
            if step.is_multiple_of(COURIER_STAY_STEPS) {
                drop(courier.take());
                let stop = &stops[usize::from(step / COURIER_STAY_STEPS % 2 == 1)];
                let state = format!("{}/courier", isolation::MOUNT_ROOT);
                // Without the courier, the checker has less to see, but nothing is wrong.
                courier = site
                    .start(
                        Address { name: "courier", port: 0 },
                        &["--peer", stop, "--state", &state],
                    )
                    .ok();
            }
            step += 1;
            if is_finished.load(Ordering::Relaxed) {
                return;
            }
            let is_last = !is_writing.load(Ordering::Relaxed);
            for key in DOCUMENTS {
                let at =
                    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()
                        as u64;
                let line = match key {
                    "platforms:deleted" if step.is_multiple_of(DELETION_STEPS) && !is_last => {
                        deleted.lock().unwrap_or_else(PoisonError::into_inner).push(at);
                        json!({"key": key, "delete": "tombstone"})
                    }
                    "beacons:expiring" if step % EXPIRING_WRITE_STEPS != 1 && !is_last => continue,
                    _ => {
                        written
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner)
                            .entry(key)
                            .or_default()
                            .push(at);
                        json!({"key": key, "fields": {"at": at}})
                    }
                };
                // If the device has exited, its last version never arrives, and `finish` reports that.
                writer.0.stdin.as_mut().map(|stdin| writeln!(stdin, "{line}"));
            }
            is_finished.store(is_last, Ordering::Relaxed);
        })?;
        Ok(this)
    }

    /// Waits until the sink has the last versions and the last expiry, and records all that it has.
    pub(crate) fn finish(&self, recorder: &Recorder) -> Result<()> {
        let outcome = until(TIMEOUT, STEP, || {
            ensure!(self.is_finished.load(Ordering::Relaxed), "the writer hasn't finished");
            let open = self.read()?.into_iter().find(|seen| !seen.is_final());
            open.map_or(Ok(()), |seen| {
                anyhow::bail!("the sink lacks the final state of {}", seen.document)
            })
        });
        for seen in self.read()? {
            recorder.record_observation("relays", Payload::Extension(Extension::Relayed(seen)));
        }
        outcome
    }

    fn read(&self) -> Result<Vec<RelayedSeen>> {
        let mut events = BTreeMap::new();
        for (_, line) in files::lines(&self.files)? {
            let event: Value = serde_json::from_slice(&line)?;
            events.insert(event["sequence"].as_u64().context("an event has no sequence")?, event);
        }
        let written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = |(key, written): (&&str, &Vec<u64>)| {
            let shown = events.values().filter(|event| event["document_id"] == *key).map(|event| {
                VersionShown {
                    version: event["after"]["at"].as_u64(),
                    at: event["timestamp_ms"].as_u64().unwrap_or_default(),
                    is_expiry: event["reason"] == "expired",
                    is_diverged: event["diverged"] == true,
                }
            });
            RelayedSeen {
                document: (*key).to_owned(),
                expires: *key == DOCUMENTS[2],
                written: written.clone(),
                deleted: if *key == DOCUMENTS[1] {
                    self.deleted.lock().unwrap_or_else(PoisonError::into_inner).clone()
                } else {
                    Vec::new()
                },
                lifetime_ms: EXPIRY_MS,
                shown: shown.collect(),
            }
        };
        Ok(written.iter().map(seen).collect())
    }
}
