//! An operator who erases documents, revokes devices, rotates secrets, backfills a sink, begins and cancels moves, and saves
//! backups. At the end, the first and the newest backup are restored.
//!
//! The organization is its own. A device writes to the formation `area`, and keeps offering what was erased. The keys
//! belong to the formation `keys`.

mod probes;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::field_device::{Address, Device, Site};
use super::{WorkerGroup, devices};
use crate::harness::cluster::Cluster;
use crate::harness::recorder::Recorder;
use crate::harness::retry::until;
use crate::harness::{files, isolation};
use crate::history::{Extension, OperationDone, Payload, SubjectSeen};
use probes::{Send, Subject};

const ORG: &str = "patrol";
const DEVICE: Address<'_> = Address { name: "scout", port: 11_294 };
/// The document that is never erased.
const KEPT: &str = "orders:kept";
/// The number of different steps.
const STEPS: u64 = 8;
const PAUSE: Duration = Duration::from_millis(400);
/// Timeout for a step while there may be faults, and while there are none.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(90);

/// The running workload.
pub(crate) struct Lifecycle {
    operator: Arc<Mutex<Operator>>,
    first_backup: PathBuf,
}

struct Operator {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    device: Device,
    sink: String,
    steps: u64,
    ended: Vec<Subject>,
}

impl Lifecycle {
    /// Takes each step once, and adds a thread that repeats them.
    pub(crate) fn start(
        clients: &mut WorkerGroup,
        cluster: &Arc<Cluster>,
        binary: &Path,
        logs: &Path,
        recorder: &Recorder,
    ) -> Result<Self> {
        let device =
            Site::create(cluster, ORG, "area", &[DEVICE], binary, logs)?.start(DEVICE, &[])?;
        let post = |path: &str, body| {
            cluster.request("POST", &format!("/orgs/{ORG}/{path}"), Some(&body), TIMEOUT)
        };
        post("formations", json!({"app_id": "keys", "enrollment": {"shares_secret": true}}))?;
        let sink =
            post("sinks", json!({"sink_type": {"File": {"name": "events"}}, "payload": "state"}))?
                .json();
        let sink = sink["sink_id"].as_str().context("the created sink has no ID")?.to_owned();
        let first_backup = Path::new(isolation::MOUNT_ROOT).join("first.snapshot");
        std::fs::write(
            &first_backup,
            cluster.request("GET", "/cluster/snapshot", None, TIMEOUT)?.body,
        )?;
        let cluster = Arc::clone(cluster);
        let recorder = recorder.clone();
        let mut operator =
            Operator { cluster, recorder, device, sink, steps: 0, ended: Vec::new() };
        operator.write(KEPT)?;
        (0..STEPS).try_for_each(|_| operator.step(TIMEOUT))?;
        let this = Self { operator: Arc::new(Mutex::new(operator)), first_backup };
        let operator = Arc::clone(&this.operator);
        clients.add("lifecycle", move || {
            std::thread::sleep(PAUSE);
            // A step that wasn't acknowledged may have had either outcome, so nothing is expected of it.
            operator.lock().unwrap_or_else(PoisonError::into_inner).step(STEP_TIMEOUT).ok();
        })?;
        Ok(this)
    }

    /// Looks for everything that was ended: in the cluster, in its sink, and in restored backups. `variables` say where
    /// those are.
    pub(crate) fn finish(
        &self,
        variables: &[(&str, String)],
        binary: &Path,
        logs: &Path,
    ) -> Result<()> {
        let operator = self.operator.lock().unwrap_or_else(PoisonError::into_inner);
        let Operator { cluster, sink, ended, .. } = &*operator;
        cluster.request("DELETE", &format!("/orgs/{ORG}/move"), None, TIMEOUT)?;
        let send: &Send<'_> = &|request| Cluster::client(0).send(request);
        operator.record_seen(
            "the API",
            ended.iter().zip(until(TIMEOUT, PAUSE, || probes::look(send, ended))?),
        );

        let lines = until(TIMEOUT, PAUSE, || {
            let cursor = cluster
                .request("GET", &format!("/orgs/{ORG}/sinks/{sink}/cursor"), None, TIMEOUT)?
                .json();
            ensure!(cursor["lag"] == 0, "the sink of {ORG} is behind: {cursor}");
            files::lines(&cluster.sinks.join(ORG))
        })?;
        let events = lines
            .iter()
            .map(|(_, line)| serde_json::from_slice(line))
            .collect::<Result<Vec<Value>, _>>()?;
        let kept = Subject::Document(KEPT.to_owned());
        let delivered = ended
            .iter()
            .chain([&kept])
            .filter_map(|one| Some((one, probes::is_delivered(one, &events)?)));
        operator.record_seen("the sink", delivered);

        let newest = probes::newest_backup(variables)?;
        for (place, backup) in
            [("the first backup", self.first_backup.as_path()), ("the newest backup", &newest)]
        {
            // The recovery log is written in the background, so a restore may be too early.
            let mut found = None;
            let restored = until(TIMEOUT, PAUSE, || {
                let alive =
                    found.insert(probes::look_in_backup(backup, variables, binary, logs, ended)?);
                ensure!(!alive.contains(&true), "{place} lacks a response");
                Ok(())
            });
            operator.record_seen(
                place,
                ended.iter().zip(found.with_context(|| format!("restore {place}: {restored:?}"))?),
            );
        }
        Ok(())
    }
}

impl Operator {
    fn write(&mut self, key: &str) -> Result<()> {
        let line = json!({"key": key, "fields": {"mark": probes::mark(key)}});
        Ok(writeln!(self.device.0.stdin.as_mut().context("the device has no input")?, "{line}")?)
    }

    fn step(&mut self, limit: Duration) -> Result<()> {
        let round = self.steps / STEPS;
        let cluster = Arc::clone(&self.cluster);
        let request = |method, path: &str, body: Option<Value>| {
            cluster.request(method, &format!("/orgs/{ORG}/{path}"), body.as_ref(), limit)
        };
        let document = format!("orders:{round}");
        let step = self.steps % STEPS;
        self.steps += 1;
        let (operation, ended) = match step {
            // In the meantime, the document usually reaches the sink. Under faults, it may arrive after its erasure.
            0 => return self.write(&document),
            1 => {
                let token =
                    request("POST", "tokens", Some(json!({"app_id": "keys", "label": "lost"})))?
                        .json();
                request(
                    "POST",
                    "formations/keys/enroll",
                    Some(enrollment(round, token["token"].as_str())),
                )?;
                request(
                    "POST",
                    &format!("formations/keys/certificates/lost-{round}/revoke"),
                    Some(json!({})),
                )?;
                ("revoke", Some(Subject::Key(round)))
            }
            2 => {
                let secret = request("GET", "formations/keys/credentials", None)?.json();
                request("POST", "formations/keys/rotation", Some(json!({"emergency": true})))?;
                ("rotate", Some(Subject::secret(&secret)))
            }
            3 => request(
                "POST",
                &format!("sinks/{}/backfill", self.sink),
                Some(json!({"all": true})),
            )
            .map(|_| ("backfill", None))?,
            4 => {
                request(
                    "POST",
                    &format!("formations/area/documents/{document}/erase?unknown=true"),
                    None,
                )?;
                ("erase", Some(Subject::Document(document)))
            }
            5 => request("POST", "move", None).map(|_| ("move", None))?,
            6 => return request("DELETE", "move", None).map(drop),
            _ => cluster
                .request("POST", "/cluster/backups", None, limit)
                .map(|_| ("back-up", None))?,
        };
        let done = OperationDone {
            operation: operation.to_owned(),
            ended: ended.as_ref().map(ToString::to_string),
        };
        self.recorder.record_observation("lifecycle", Payload::Extension(Extension::Done(done)));
        self.ended.extend(ended);
        let host = self.steps as usize % cluster.node_count();
        let recent = &self.ended[self.ended.len().saturating_sub(3)..];
        // A node that can't be reached reveals nothing.
        let alive = probes::look(&|request| Cluster::client(host).send(request), recent);
        self.record_seen("the API", recent.iter().zip(alive.unwrap_or_default()));
        Ok(())
    }

    fn record_seen<'s>(&self, place: &str, found: impl Iterator<Item = (&'s Subject, bool)>) {
        for (subject, is_alive) in found {
            let seen =
                SubjectSeen { subject: subject.to_string(), place: place.to_owned(), is_alive };
            self.recorder
                .record_observation("lifecycle", Payload::Extension(Extension::Subject(seen)));
        }
    }
}

/// Returns the request with which a round's lost device enrolls or renews.
fn enrollment(round: u64, token: Option<&str>) -> Value {
    devices::request(ORG, "keys", &format!("lost-{round}"), [round, 1, 2, 3], token)
}
