//! Measures the gateway under a lasting fault.

use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;
use serde_json::json;

use super::probe::{self, longest_gap, millis};
use super::{LastingFault, System};
use crate::harness::api::{Client, Request};
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::network::{HostIndex, Network};
use crate::harness::recorder::Recorder;
use crate::history::{Event, Extension, Payload};

/// The organization that the probes write to.
const ORG: &str = "probe";

/// The gateway cluster of a run.
pub(crate) struct Gateway<'c> {
    cluster: &'c Cluster,
}

impl<'c> Gateway<'c> {
    /// Creates what the probes write to.
    pub(crate) fn prepare(cluster: &'c Cluster) -> Result<Self> {
        let body = json!({ "org_id": ORG, "display_name": ORG });
        cluster.request("POST", "/orgs", Some(&body), probe::TIMEOUT)?;
        Ok(Self { cluster })
    }

    /// Installs the fault, calls `installed`, records the cluster's availability, and removes the fault.
    pub(crate) fn measure(
        &self,
        fault: LastingFault,
        duration: Duration,
        recorder: &Recorder,
        installed: impl FnOnce(),
    ) -> Result<()> {
        let majority = fault.install(self)?;
        installed();
        let began = recorder.now();
        let gaps = probe::measure(self, &majority, duration);
        let delivered_at = |event: &Event| match &event.what {
            // The gateway creates the other kinds without hearing from a device.
            Payload::Delivery(seen) if seen.live && seen.acknowledged && seen.kind == "change" => {
                event.time.checked_sub(began).map(Duration::from_nanos)
            }
            _ => None,
        };
        let delivery_gap = recorder
            .with_events(|events| longest_gap(events.iter().filter_map(delivered_at), duration));
        let seen = Extension::Availability {
            fault: fault.name(),
            write_gap_ms: millis(gaps.write),
            ready_gap_ms: millis(gaps.ready),
            delivery_gap_ms: millis(delivery_gap),
            needs_transfer: fault.needs_transfer(),
        };
        recorder.record_observation("probes", Payload::Extension(seen));
        fault.remove(self.network())?;
        (0..self.cluster.node_count()).try_for_each(|host| self.cluster.node(host).start())
    }
}

impl System for Gateway<'_> {
    fn network(&self) -> &Network {
        &self.cluster.network
    }

    fn leader(&self) -> Result<HostIndex> {
        self.cluster.leader(probe::TIMEOUT)
    }

    fn kill(&self, host: HostIndex) {
        let mut node = self.cluster.node(host);
        node.wanted = false;
        node.kill();
    }

    fn pause(&self, host: HostIndex) {
        self.cluster.node(host).signal(Signal::STOP);
    }

    fn write(&self, host: HostIndex) -> bool {
        let path = format!("/orgs/{ORG}");
        let body = json!({ "display_name": host.to_string() });
        let request = Request { method: "PATCH", path: &path, headers: &[], body: Some(&body) };
        let mut client = Client::new(Cluster::address(host), ADMIN_TOKEN, probe::TIMEOUT);
        client.send(&request).is_ok_and(|response| response.status == 200)
    }

    fn is_ready(&self, host: HostIndex) -> bool {
        Cluster::client(host).get("/readyz").is_ok_and(|response| response.status == 200)
    }
}
