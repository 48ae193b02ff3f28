//! The displayed status: the leader, each node's progress, and change throughput.

use std::collections::VecDeque;
use std::time::Instant;

use futures_util::future::join_all;
use peat_gateway_cli::tool::cell;
use peat_gateway_cli::{Call, Client};
use serde_json::Value;

use super::names::ORG;

/// Number of samples that rates are averaged over. A few seconds keeps the numbers stable enough to read.
const SAMPLES_KEPT: usize = 6;

/// A node's status, as reported by the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeStatus {
    /// URL of its HTTP API.
    pub(super) address: String,
    /// `leader`, `follower`, …
    pub(super) role: String,
    /// The node's current Raft term.
    pub(super) term: u64,
    /// The index of the last entry that the node has applied.
    pub(super) applied_index: u64,
}

/// A sink that delivers to an external server.
#[derive(Debug)]
pub(super) struct ServerSink {
    pub(super) kind: &'static str,
    pub(super) id: String,
    /// The sink's last known state and progress, formatted for display.
    pub(super) line: String,
}

impl ServerSink {
    async fn fetch(&mut self, client: &Client) {
        let read = |part| {
            client.call(
                Call::get(&["orgs", ORG, "sinks", &self.id, part]).query("consistency", "stale"),
            )
        };
        if let (Ok(status), Ok(cursor)) = tokio::join!(read("status"), read("cursor")) {
            let (state, reason) = (
                cell(status.body.get("state")),
                status.body["reason"].as_str().unwrap_or_default(),
            );
            let (acknowledged, lag) = (&cursor.body["acknowledged"], &cursor.body["lag"]);
            self.line = format!(
                "{:<8} {state} acknowledged={acknowledged} lag={lag} {}",
                self.kind,
                reason.escape_debug()
            );
        }
    }
}

/// Totals at a point in time.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    mesh: u64,
    journal: u64,
    sink: u64,
}

/// The complete displayed status.
#[derive(Debug, Default)]
pub(super) struct DemoStatus {
    /// All nodes, from the last successful response.
    pub(super) nodes: Vec<NodeStatus>,
    /// The sinks other than the file sink.
    pub(super) server_sinks: Vec<ServerSink>,
    samples: VecDeque<Sample>,
    /// Sequence of the journal's newest event.
    journal: u64,
}

/// Changes per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Rates {
    /// Written by the mesh node.
    pub(super) mesh: f64,
    /// Committed in the journal.
    pub(super) journal: f64,
    /// Written by the sink.
    pub(super) sink: f64,
}

impl DemoStatus {
    /// Queries the cluster. If a request fails, its values are left unchanged. The sink's cursor response
    /// also includes the journal's head.
    pub(super) async fn fetch(&mut self, client: &Client, sink: &str) {
        let cursor =
            Call::get(&["orgs", ORG, "sinks", sink, "cursor"]).query("consistency", "stale");
        let (cluster, cursor) =
            tokio::join!(client.call(Call::get(&["cluster"])), client.call(cursor));
        join_all(self.server_sinks.iter_mut().map(|sink| sink.fetch(client))).await;
        match cluster {
            Ok(answer) => self.nodes = nodes(&answer.body),
            Err(_) => {
                for node in &mut self.nodes {
                    node.role = "?".into();
                }
            }
        }
        if let Ok(answer) = cursor {
            self.journal = answer.body.get("head").and_then(Value::as_u64).unwrap_or(self.journal);
        }
    }

    /// Records a sample of the current totals.
    pub(super) fn sample(&mut self, mesh: u64, sink: u64) {
        self.samples.push_back(Sample { at: Instant::now(), mesh, journal: self.journal, sink });
        if self.samples.len() > SAMPLES_KEPT {
            self.samples.pop_front();
        }
    }

    /// Returns the totals written by the mesh node, appended to the journal, and written by the sink.
    pub(super) fn totals(&self) -> (u64, u64, u64) {
        self.samples.back().map_or((0, 0, 0), |last| (last.mesh, last.journal, last.sink))
    }

    /// Returns the rates over the last few seconds. If a total decreased after a restart, its rate is zero.
    pub(super) fn rates(&self) -> Rates {
        let (Some(first), Some(last)) = (self.samples.front(), self.samples.back()) else {
            return Rates::default();
        };
        let seconds = last.at.duration_since(first.at).as_secs_f64();
        if seconds <= 0.0 {
            return Rates::default();
        }
        #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
        let rate = |from: u64, to: u64| to.saturating_sub(from) as f64 / seconds;
        Rates {
            mesh: rate(first.mesh, last.mesh),
            journal: rate(first.journal, last.journal),
            sink: rate(first.sink, last.sink),
        }
    }

    /// Returns the node with this address.
    pub(super) fn node(&self, address: &str) -> Option<&NodeStatus> {
        self.nodes.iter().find(|node| node.address == address)
    }

    /// Returns the leader's address.
    pub(super) fn leader(&self) -> Option<&str> {
        self.nodes.iter().find(|node| node.role == "leader").map(|node| node.address.as_str())
    }
}

fn nodes(cluster: &Value) -> Vec<NodeStatus> {
    let text = |node: &Value, field: &str| {
        node.get(field).and_then(Value::as_str).unwrap_or_default().to_owned()
    };
    let number = |node: &Value, field: &str| node.get(field).and_then(Value::as_u64).unwrap_or(0);
    let nodes = cluster.get("nodes").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    nodes
        .iter()
        .map(|node| NodeStatus {
            address: text(node, "address"),
            role: text(node, "role"),
            term: number(node, "term"),
            applied_index: number(node, "applied_index"),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn rates_are_over_time_and_never_negative() {
        let mut facts = DemoStatus::default();
        assert_eq!(facts.rates(), Rates::default());
        let now = Instant::now();
        let sample = |seconds, mesh, journal, sink| Sample {
            at: now + Duration::from_secs(seconds),
            mesh,
            journal,
            sink,
        };
        facts.samples.extend([sample(0, 100, 10, 5), sample(2, 140, 30, 0)]);
        assert_eq!(facts.rates(), Rates { mesh: 20.0, journal: 10.0, sink: 0.0 });
    }

    #[test]
    fn the_leader_is_read_from_the_cluster() {
        let cluster = serde_json::json!({"nodes": [
            {"address": "http://a", "role": "follower", "term": 2, "applied_index": 7},
            {"address": "http://b", "role": "leader", "term": 2, "applied_index": 9},
        ]});
        let facts = DemoStatus { nodes: nodes(&cluster), ..DemoStatus::default() };
        assert_eq!(facts.leader(), Some("http://b"));
        assert_eq!(facts.node("http://a").map(|node| node.applied_index), Some(7));
    }
}
