//! Checks from system call traces that no write is acknowledged before a quorum's `fdatasync` (INV-1).

use std::path::PathBuf;
use std::time::Duration;

use fastrand::Rng;
use serde_json::json;

use crate::support::api::{Api, WriteOutcome};
use crate::support::cluster::Cluster;
use crate::support::random::seeded_rng;
use crate::support::trace::{self, Trace, marker};
use crate::support::{self, wait_for};

/// Number of writes with all nodes running, and again with only a quorum.
const WRITES: usize = 300;
/// Number of concurrent clients.
const CLIENTS: usize = 6;
/// Delays one node's syncs to simulate a slow disk. An acknowledgment that doesn't wait for the sync
/// then appears long before the sync completes.
const SLOW: [&str; 2] = ["-e", "inject=fdatasync:delay_enter=15000"];
/// Makes syncs report success without syncing.
const SKIP_SYNCS: [&str; 2] = ["-e", "inject=fdatasync:retval=0"];

#[test]
fn no_write_is_acknowledged_before_a_quorum_has_synced_it() {
    let mut rng = seeded_rng("acknowledgements");
    let slow = rng.usize(0..3);
    let more = |node| if node == slow { &SLOW[..] } else { &[] };
    let Some(mut traced) = Traced::prepare(more) else { return };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        traced.start().await;
        let written = traced.write(0, &mut rng).await;
        // With two of three nodes running, the quorum must include the slow one.
        let leader = traced.cluster.leader().await;
        let dies = (0..3).find(|node| *node != slow && *node != leader).expect("one of three");
        println!("node {slow} is slow, node {leader} is the leader, killing node {dies}");
        traced.cluster.nodes[dies].kill();
        let written = written + traced.write(WRITES, &mut rng).await;
        let checked = traced.check().expect("no acknowledgment before a quorum's fdatasync");
        assert_eq!(checked, written, "an acknowledgment is missing from the traces");
        println!("{checked} acknowledgments, each after fdatasync on two of three nodes");
    });
}

#[test]
fn trace_check_detects_a_node_whose_syncs_do_nothing() {
    let mut rng = seeded_rng("syncs that do nothing");
    let Some(mut traced) = Traced::prepare(|_| &SKIP_SYNCS[..]) else { return };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        traced.start().await;
        traced.write(0, &mut rng).await;
        let early = traced.check().expect_err("writes were acknowledged without a sync");
        assert!(early.len() >= WRITES / 2, "only {}: {:?}", early.len(), early.first());
    });
}

/// Three nodes, each running under its own tracer.
struct Traced {
    cluster: Cluster,
    traces: Vec<PathBuf>,
    _directory: tempfile::TempDir,
}

impl Traced {
    /// Prepares the nodes, with `more` options for each node's tracer. Reports NOT RUN and returns `None` if processes
    /// can't be traced.
    fn prepare(more: impl Fn(usize) -> &'static [&'static str]) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let probe = trace::strace(&directory.path().join("probe"), more(0));
        let ran = std::process::Command::new(&probe[0]).args(&probe[1..]).arg("true").output();
        let problem = match ran {
            Ok(output) if output.status.success() => None,
            Ok(output) => Some(String::from_utf8_lossy(&output.stderr).into_owned()),
            Err(error) => Some(format!("failed to run strace: {error}")),
        };
        if let Some(reason) = problem {
            support::not_run("system call tracing", &reason);
            return None;
        }
        let mut cluster = Cluster::prepare(3);
        let mut traces = Vec::new();
        for (number, node) in cluster.nodes.iter_mut().enumerate() {
            let path = directory.path().join(format!("node-{number}.trace"));
            node.wrapper = trace::strace(&path, more(number));
            traces.push(path);
        }
        Some(Self { cluster, traces, _directory: directory })
    }

    async fn start(&mut self) {
        self.cluster.start_all();
        self.cluster.wait_ready().await;
        self.cluster
            .any()
            .create("/orgs", &json!({ "org_id": "traced", "display_name": "0" }))
            .await;
    }

    /// Writes values with markers starting at `first`, through all running nodes. Returns the number of
    /// acknowledged writes.
    async fn write(&self, first: usize, rng: &mut Rng) -> usize {
        let running = self.cluster.nodes.iter().filter(|node| node.is_started());
        let apis: Vec<_> = running.map(|node| Api::new(vec![node.url()])).collect();
        let writers = (0..CLIENTS).map(|client| {
            let mut rng = rng.fork();
            let apis = apis.clone();
            tokio::spawn(async move {
                let mut acknowledged = 0;
                for number in (first..first + WRITES).filter(|number| number % CLIENTS == client) {
                    let api = &apis[rng.usize(0..apis.len())];
                    // The marker appears twice because the trace parser needs at least one copy that isn't
                    // split.
                    let text = format!("{0} and again {0}", marker(number));
                    let body = json!({ "display_name": text });
                    let done = api.patch_once("/orgs/traced", &body).await == WriteOutcome::Done;
                    acknowledged += usize::from(done);
                }
                acknowledged
            })
        });
        let mut total = 0;
        for writer in writers.collect::<Vec<_>>() {
            total += writer.await.expect("a writer doesn't panic");
        }
        assert!(total >= WRITES / 2, "only {total} of {WRITES} writes were acknowledged");
        total
    }

    /// Kills the nodes and checks their traces.
    fn check(&mut self) -> Result<usize, Vec<String>> {
        for node in &mut self.cluster.nodes {
            node.kill();
        }
        let traces: Vec<_> = self.traces.iter().map(|path| read_complete(path)).collect();
        trace::check(&traces, 2, |target, bytes| {
            target.starts_with("socket:") && bytes.contains("HTTP/1.1 200")
        })
    }
}

/// Waits for the complete trace, which the tracer finishes after the traced process has exited.
fn read_complete(path: &std::path::Path) -> Trace {
    let runtime = tokio::runtime::Handle::current();
    let text = tokio::task::block_in_place(|| {
        runtime.block_on(wait_for("the end of a trace", Duration::from_secs(30), || async {
            let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
            let text = String::from_utf8_lossy(&bytes).into_owned();
            if text.ends_with("+++ killed by SIGKILL +++\n") {
                Ok(text)
            } else {
                Err("not yet".to_owned())
            }
        }))
    });
    Trace::parse(&text)
}
