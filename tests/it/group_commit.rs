//! Changes that devices write steadily share Raft rounds (ADR 0046).

use std::time::{Duration, Instant};

use peat_gateway_mesh::node::Pacing;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, wait_for};

const CHANGES: u32 = 400;
const WRITE_INTERVAL: Duration = Duration::from_millis(5);
const GROUP_COMMITS_PER_SECOND: f64 = 20.0;
/// A proposal doesn't wait once it has this many changes from one device.
const DEVICE_CHANGES_DELAYED_MAX: u32 = 3;
/// The initial burst of 20 group commits, and the leader's other writes, such as the list of connected devices.
const OTHER_SYNCS_MAX: f64 = 40.0;

async fn metric(api: &Api, name: &str) -> Result<f64, String> {
    let text = api.get("/metrics").await?.body;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.ok_or_else(|| format!("metric {name} is missing"))
}

/// Waits until `changes` changes are journaled, and returns the number of log syncs by then.
async fn syncs_after(api: &Api, changes: u32) -> f64 {
    wait_for(&format!("{changes} journaled changes"), Duration::from_secs(60), || async {
        match metric(api, "peat_mesh_changes_journalled_total").await? {
            journaled if journaled < f64::from(changes) => Err(journaled.to_string()),
            _ => metric(api, "peat_storage_sync_seconds_count").await,
        }
    })
    .await
}

#[test]
fn steady_changes_share_log_syncs() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let device = DeviceFleet::start_paced(&api, Pacing::Unlimited).await;
        device.put("sensors:first", 0);
        // The first change also waits for the device to connect, which must not count as time under load.
        syncs_after(&api, 1).await;
        let started = Instant::now();
        let before = syncs_after(&api, 1).await;

        let mut writes = tokio::time::interval(WRITE_INTERVAL);
        for number in 0..CHANGES {
            writes.tick().await;
            device.put(&format!("sensors:{number}"), number);
        }
        let syncs = syncs_after(&api, CHANGES + 1).await - before;

        let allowed = started.elapsed().as_secs_f64() * GROUP_COMMITS_PER_SECOND
            + f64::from(CHANGES / DEVICE_CHANGES_DELAYED_MAX)
            + OTHER_SYNCS_MAX;
        assert!(syncs <= allowed, "{syncs} syncs for {CHANGES} changes; at most {allowed:.0}");
    });
}
