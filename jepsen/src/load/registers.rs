//! Clients that read and write registers through all nodes.
//!
//! A register is an organization's display name, shared by a few clients. The clients move to a new
//! register after a few hundred operations or a few unknown outcomes, because the linearizability search
//! grows exponentially with both.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::{WorkerGroup, send_once};
use crate::harness::api::{Client, Request};
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::network::HostIndex;
use crate::harness::recorder::Recorder;
use crate::history::{Change, Kind, Payload, Seen};
use crate::random::Random;

/// Number of clients that share a register.
const CLIENTS_PER_REGISTER: usize = 4;
/// Maximum number of operations on a register before it is replaced.
const OPERATIONS_MAX: u64 = 300;
/// Maximum number of unknown outcomes on a register before it is replaced.
const UNKNOWN_MAX: u64 = 6;
/// The request timeout of regular clients.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The request timeout of short-timeout clients. They see the majority recover while other clients are
/// still waiting for a partitioned node.
const SHORT_TIMEOUT: Duration = Duration::from_millis(400);
/// One in this many clients uses the short timeout. These clients have their own registers, which soon
/// reach `UNKNOWN_MAX`.
const SHORT_TIMEOUT_EVERY: usize = 4;
/// How long a client backs off after a failure.
const BACKOFF_MS: u64 = 60;

/// The register that a group of clients currently shares.
#[derive(Default)]
struct Shared {
    key: String,
    generation: u64,
    operations: u64,
    unknown: u64,
}

/// A client that performs register operations sequentially, and records each one.
struct Worker {
    name: String,
    home: HostIndex,
    node_count: usize,
    group: usize,
    client: Client,
    random: Random,
    recorder: Recorder,
    shared: Arc<Mutex<Shared>>,
    pause_ms: u64,
    /// The client's last read, with the revision that the next compare-and-set expects.
    known: Option<LastRead>,
    /// Whether the register was missing at the last access.
    missing: bool,
    sent: u64,
}

/// Adds clients to a worker group. Each client pauses for about `pause_ms` between operations.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(
    workers: &mut WorkerGroup,
    cluster: &Cluster,
    clients: usize,
    pause_ms: u64,
    recorder: &Recorder,
    random: &mut Random,
) -> Result<()> {
    let groups: Vec<Arc<Mutex<Shared>>> =
        (0..=clients.div_ceil(CLIENTS_PER_REGISTER)).map(|_| Arc::default()).collect();
    for number in 0..clients {
        let home = number % cluster.node_count();
        let has_short_timeout = number % SHORT_TIMEOUT_EVERY == SHORT_TIMEOUT_EVERY - 1;
        let group = if has_short_timeout { groups.len() - 1 } else { number % (groups.len() - 1) };
        let timeout = if has_short_timeout { SHORT_TIMEOUT } else { REQUEST_TIMEOUT };
        let mut worker = Worker {
            name: format!("client-{number}"),
            home,
            node_count: cluster.node_count(),
            group,
            client: Client::new(Cluster::address(home), ADMIN_TOKEN, timeout),
            random: Random::seeded(random.number()),
            recorder: recorder.clone(),
            shared: Arc::clone(&groups[group]),
            pause_ms,
            known: None,
            missing: true,
            sent: 0,
        };
        let name = worker.name.clone();
        workers.add(&name, move || worker.step())?;
    }
    Ok(())
}

impl Worker {
    fn step(&mut self) {
        // A client mostly uses its own node, so that some clients are stranded with a deposed
        // leader.
        let host = if self.random.percent(80) {
            self.home
        } else {
            usize::try_from(self.random.below(self.node_count as u64)).unwrap_or(0)
        };
        self.client.switch_to(Cluster::address(host));
        let key = self.register();
        let known = self.known.clone().filter(|read| read.key == key);
        let kind = match (self.random.below(100), known) {
            (0..40, _) => self.read(&key, false),
            (40..48, _) => self.read(&key, true),
            (48..90, _) if self.missing => self.change(&key, "create", None),
            (48..78, _) => self.change(&key, "write", None),
            (78..96, Some(LastRead { value, revision, .. })) => {
                self.change(&key, "cas", Some((value, revision)))
            }
            (98.., _) => self.change(&key, "delete", None),
            _ => self.read(&key, false),
        };
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        if shared.key == key {
            shared.operations += 1;
            shared.unknown += u64::from(kind == Kind::Info);
        }
        drop(shared);
        let pause = if kind == Kind::Ok { self.pause_ms } else { self.pause_ms + BACKOFF_MS };
        std::thread::sleep(Duration::from_millis(
            self.random.between(pause / 2, pause * 3 / 2 + 1),
        ));
    }

    /// Returns the register of the client's group, replacing one that has reached a limit.
    fn register(&self) -> String {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        let worn = shared.operations >= OPERATIONS_MAX || shared.unknown >= UNKNOWN_MAX;
        if shared.key.is_empty() || worn {
            let generation = shared.generation + 1;
            let key = format!("r{}-{generation}", self.group);
            *shared = Shared { key, generation, operations: 0, unknown: 0 };
        }
        shared.key.clone()
    }

    fn read(&mut self, key: &str, stale: bool) -> Kind {
        let what = |seen| if stale { Payload::StaleRead(seen) } else { Payload::Read(seen) };
        let invocation = Seen { key: key.to_owned(), ..Seen::default() };
        self.recorder.record(&self.name, Kind::Invoke, what(invocation.clone()));
        let suffix = if stale { "?consistency=stale" } else { "" };
        let response = self.client.get(&format!("/orgs/{key}{suffix}"));
        let (kind, seen) = match response {
            Ok(response) if response.status == 200 => {
                let body = response.json();
                let value = body["display_name"].as_str().map(str::to_owned);
                let revision = body["revision"].as_u64();
                if let Some(value) = &value
                    && let Some(revision) = revision
                {
                    self.known =
                        Some(LastRead { key: key.to_owned(), value: value.clone(), revision });
                }
                self.missing = false;
                (Kind::Ok, Seen { value, revision, log: response.log(), ..invocation })
            }
            Ok(response) if response.status == 404 => {
                self.missing = true;
                (Kind::Ok, Seen { log: response.log(), ..invocation })
            }
            // A read that fails has changed nothing.
            Ok(response) => (Kind::Fail, Seen { error: Some(response.summary()), ..invocation }),
            Err(silence) => (Kind::Fail, Seen { error: Some(silence.to_string()), ..invocation }),
        };
        self.recorder.record(&self.name, kind, what(seen));
        kind
    }

    fn change(&mut self, key: &str, how: &str, expected: Option<(String, u64)>) -> Kind {
        self.sent += 1;
        let value = format!("{}.{}", self.name.trim_start_matches("client-"), self.sent);
        let id = format!("{}-{}", self.name, self.sent);
        let invocation = Change {
            key: key.to_owned(),
            value: (how != "delete").then(|| value.clone()),
            expected: expected.as_ref().map(|(value, _)| value.clone()),
            expected_revision: expected.as_ref().map(|(_, revision)| *revision),
            request: id.clone(),
            ..Change::default()
        };
        let what = |change| match how {
            "create" => Payload::Create(change),
            "write" => Payload::Write(change),
            "cas" => Payload::Cas(change),
            _ => Payload::Delete(change),
        };
        let path = format!("/orgs/{key}");
        let (method, path, body) = match how {
            "create" => ("POST", "/orgs", Some(json!({ "org_id": key, "display_name": value }))),
            "delete" => ("DELETE", path.as_str(), None),
            _ => ("PATCH", path.as_str(), Some(json!({ "display_name": value }))),
        };
        let mut headers = vec![("x-request-id", id)];
        headers.extend(expected.map(|(_, revision)| ("if-match", format!("\"{revision}\""))));
        self.recorder.record(&self.name, Kind::Invoke, what(invocation.clone()));
        let request = Request { method, path, headers: &headers, body: body.as_ref() };
        let outcome = send_once(&mut self.client, &request);
        let log = outcome.response.log().filter(|_| outcome.kind == Kind::Ok);
        match outcome.response.status {
            204 | 404 => self.missing = true,
            200 | 201 | 409 => self.missing = false,
            _ => {}
        }
        self.recorder.record(
            &self.name,
            outcome.kind,
            what(Change { log, error: outcome.error, ..invocation }),
        );
        outcome.kind
    }
}

#[derive(Clone)]
struct LastRead {
    key: String,
    value: String,
    revision: u64,
}
