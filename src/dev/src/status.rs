//! The displayed status: the leader, each node's progress, and change throughput.

use std::collections::VecDeque;
use std::time::Instant;

use futures_util::future::join_all;
use peat_gateway_cli::tool::cell;
use peat_gateway_client::types::NodeView;
use peat_gateway_client::types::query::{ConsistencyQuery, ReadConsistency};
use peat_gateway_client::{Client, requests};
use serde_json::json;

use super::names::ORG;

/// What the three totals count. They measure different things, so they are rarely equal.
pub(super) const LEGEND: [&str; 3] = [
    "mesh = writes on the device, as of its last report (one per second)",
    "journal = events stored; several writes to a document can become one event",
    "sink = events delivered, including any duplicates after a failover",
];
/// Number of samples that rates are averaged over. A few seconds keeps the numbers stable enough to read.
const SAMPLES_KEPT: usize = 6;
/// Stale reads keep the display updating while there is no leader.
const STALE: ConsistencyQuery =
    ConsistencyQuery { consistency: Some(ReadConsistency::Stale), max_staleness_ms: None };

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
        let status = client.call(requests::get_sink_status(ORG, &self.id).query(&STALE));
        let cursor = client.call(requests::get_cursor(ORG, &self.id).query(&STALE));
        if let (Ok(status), Ok(cursor)) = tokio::join!(status, cursor) {
            self.line = format!(
                "{:<8} {} acknowledged={} lag={} {}",
                self.kind,
                cell(Some(&json!(status.state))),
                cursor.acknowledged,
                cursor.lag,
                status.reason.unwrap_or_default().escape_debug()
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

/// The number of changes that have reached each stage.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) mesh: u64,
    pub(super) journal: u64,
    pub(super) sink: u64,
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
    /// Written by the devices.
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
        let cursor = requests::get_cursor(ORG, sink).query(&STALE);
        let (cluster, cursor) =
            tokio::join!(client.call(requests::get_cluster()), client.call(cursor));
        join_all(self.server_sinks.iter_mut().map(|sink| sink.fetch(client))).await;
        match cluster {
            Ok(cluster) => self.nodes = cluster.nodes.into_iter().map(NodeStatus::from).collect(),
            Err(_) => {
                for node in &mut self.nodes {
                    node.role = "?".into();
                }
            }
        }
        if let Ok(cursor) = cursor {
            self.journal = cursor.head;
        }
    }

    /// Records a sample of the current totals.
    pub(super) fn sample(&mut self, mesh: u64, sink: u64) {
        self.samples.push_back(Sample { at: Instant::now(), mesh, journal: self.journal, sink });
        if self.samples.len() > SAMPLES_KEPT {
            self.samples.pop_front();
        }
    }

    /// Returns the totals written by the devices, appended to the journal, and written by the sink.
    pub(super) fn totals(&self) -> Totals {
        let Some(&Sample { mesh, journal, sink, .. }) = self.samples.back() else {
            return Totals::default();
        };
        Totals { mesh, journal, sink }
    }

    /// Explains why the journal has fewer events than the device has writes, if it does.
    pub(super) fn difference(&self) -> Option<String> {
        let Totals { mesh, journal, .. } = self.totals();
        let count = mesh.checked_sub(journal).filter(|count| *count > 0)?;
        Some(format!("{count} waiting on the device, or merged into later events"))
    }

    /// Returns the rates over the last few seconds. If a total decreased after a restart, its rate is zero.
    pub(super) fn rates(&self) -> Rates {
        let Some(first) = self.samples.front() else { return Rates::default() };
        let last = self.samples.back().unwrap_or(first);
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

impl From<NodeView> for NodeStatus {
    fn from(NodeView { address, role, term, applied_index, .. }: NodeView) -> Self {
        Self { address, role: cell(Some(&json!(role))), term, applied_index }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn rates_are_over_time_and_never_negative() {
        let mut status = DemoStatus::default();
        assert_eq!(status.rates(), Rates::default());
        let now = Instant::now();
        let sample = |seconds, mesh, journal, sink| Sample {
            at: now + Duration::from_secs(seconds),
            mesh,
            journal,
            sink,
        };
        status.samples.extend([sample(0, 100, 10, 5), sample(2, 140, 30, 0)]);
        assert_eq!(status.rates(), Rates { mesh: 20.0, journal: 10.0, sink: 0.0 });
    }

    #[test]
    fn a_journal_that_trails_the_device_is_explained() {
        let mut status = DemoStatus { journal: 160, ..DemoStatus::default() };
        status.sample(300, 160);
        assert!(status.difference().unwrap().contains("140 waiting on the device"));
        status.sample(160, 160);
        assert_eq!(status.difference(), None);
    }

    #[test]
    fn the_leader_is_read_from_the_cluster() {
        let node = |address: &str, role: &str, applied_index| NodeStatus {
            address: address.into(),
            role: role.into(),
            term: 2,
            applied_index,
        };
        let nodes = vec![node("http://a", "follower", 7), node("http://b", "leader", 9)];
        let status = DemoStatus { nodes, ..DemoStatus::default() };
        assert_eq!(status.leader(), Some("http://b"));
        assert_eq!(status.node("http://a").map(|node| node.applied_index), Some(7));
    }
}
