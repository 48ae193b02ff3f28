//! Records the repairs that a sink's status lists.

use std::collections::HashSet;

use serde_json::Value;

use crate::harness::api::Client;
use crate::harness::recorder::Recorder;
use crate::history::{Payload, RepairSeen};

/// Polls one sink's status. The status lists only the latest repairs, so it can't be read just once at the end.
pub(super) struct RepairWatcher {
    sink: String,
    path: String,
    /// The log index of the previous response.
    polled_at: u64,
    /// The JSON of each recorded repair, which includes its time.
    recorded: HashSet<String>,
}

impl RepairWatcher {
    pub(super) fn new(org: &str, sink: &str, id: &str) -> Self {
        let path = format!("/orgs/{org}/sinks/{id}/status");
        Self { sink: sink.to_owned(), path, polled_at: 0, recorded: HashSet::new() }
    }

    /// Records the repairs that are new since the last successful poll, oldest first.
    pub(super) fn poll(&mut self, client: &mut Client, recorder: &Recorder) {
        let Ok(response) = client.get(&self.path) else { return };
        let status = response.json();
        let Some(repairs) = status["repairs"].as_array() else { return };
        let Some(log) = response.log() else { return };
        for repair in repairs.iter().rev() {
            if self.recorded.insert(repair.to_string())
                && let Some(seen) = self.parse(repair, log)
            {
                recorder.record_observation("cursors", Payload::Repair(seen));
            }
        }
        self.polled_at = log;
    }

    fn parse(&self, repair: &Value, log: u64) -> Option<RepairSeen> {
        Some(RepairSeen {
            sink: self.sink.clone(),
            reason: repair["reason"].as_str()?.to_owned(),
            after: repair["after"].as_u64()?,
            through: repair["through"].as_u64()?,
            by_snapshot: repair["by_snapshot"].as_bool()?,
            absent_at: self.polled_at,
            present_at: log,
        })
    }
}
