//! All formations share one memory budget, and an idle formation uses little memory (ADR 0047).

use std::time::Duration;

use peat_gateway_mesh::node::Pacing;
use reqwest::Method;
use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(90);
const BUDGET_BYTES: u64 = 16 << 20;
/// More than twice as many documents as the budget holds.
const DOCUMENTS: u64 = 1200;
/// A loaded document takes little more than its content.
const DOCUMENT_BYTES: usize = 24 << 10;
/// The last documents are written in steps, because the buffers of a backlog displace replicas.
const STEPS: u64 = 10;
const STEP_DOCUMENTS: u64 = 40;
const IDLE_FORMATIONS: u64 = 40;
const IDLE_FORMATION_KIB_MAX: u64 = 512;
const JOURNALED: &str = "peat_mesh_changes_journalled_total ";
const USED: &str = "peat_mesh_memory_used_bytes{";

/// Waits until the sum of the series that start with `prefix` is accepted.
async fn wait_metric(api: &Api, prefix: &str, accepts: impl Fn(u64) -> bool) {
    wait_for(prefix, TIMEOUT, || async {
        let text = api.get("/metrics").await?.body;
        let series = text.lines().filter(|line| line.starts_with(prefix));
        let values = series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        match values.reduce(|sum, value| sum + value) {
            Some(sum) if accepts(sum) => Ok(()),
            sum => Err(format!("{sum:?}")),
        }
    })
    .await;
}

/// Returns a process's resident memory without mapped files, such as its binary.
pub fn anonymous_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the node runs");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).expect("a size in KiB")
}

#[test]
fn formations_share_one_budget_and_idle_ones_are_small() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.set("PEAT_MESH_MEMORY_BUDGET_MIB", &(BUDGET_BYTES >> 20).to_string());
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        cluster.nodes[0].wait_logged("memory budget set").await;
        wait_metric(&api, "peat_mesh_memory_budget_bytes ", |bytes| bytes == BUDGET_BYTES).await;

        let quiet = DeviceFleet::start_named(&api, "quiet", 1, 0, 1).await;
        let busy = DeviceFleet::start_paced(&api, Pacing::Unlimited).await;
        quiet.put("sensors:one", 1);
        wait_metric(&api, JOURNALED, |changes| changes == 1).await;
        let text = "x".repeat(DOCUMENT_BYTES);
        let mut written = 0;
        for end in (0..=STEPS).rev().map(|left| DOCUMENTS - left * STEP_DOCUMENTS) {
            (written..end).for_each(|number| busy.put(&format!("sensors:{number}"), text.as_str()));
            wait_metric(&api, JOURNALED, |changes| changes == 1 + end).await;
            written = end;
        }
        wait_metric(&api, "peat_mesh_replica_evictions_total ", |count| count > 0).await;
        wait_metric(&api, USED, |bytes| (BUDGET_BYTES / 2..=BUDGET_BYTES).contains(&bytes)).await;

        // Evicted documents are loaded again, and their next changes are journaled once.
        quiet.put("sensors:one", 2);
        (0..DOCUMENTS)
            .step_by(10)
            .for_each(|number| busy.put(&format!("sensors:{number}"), "next"));
        wait_metric(&api, JOURNALED, |changes| changes == 2 + DOCUMENTS + DOCUMENTS / 10).await;
        wait_metric(&api, "peat_mesh_replica_loads_total ", |count| count > 0).await;
        assert_eq!(api.journal("quiet").await.len(), 2);

        for org in ["quiet", "acme"] {
            let path = format!("/orgs/{org}/formations/field/suspend");
            let response = api.send(Method::POST, &path, None, &[]).await.unwrap();
            assert_eq!(response.status, 200, "{}", response.body);
        }
        wait_metric(&api, USED, |bytes| bytes == 0).await;

        let quotas = json!({"max_formations": IDLE_FORMATIONS});
        api.create("/orgs", &json!({"org_id": "idle", "display_name": "Idle", "quotas": quotas}))
            .await;
        let pid = cluster.nodes[0].pid().expect("the node runs");
        let before_kib = anonymous_kib(pid);
        for number in 0..IDLE_FORMATIONS {
            api.create("/orgs/idle/formations", &json!({"app_id": format!("f{number}")})).await;
        }
        wait_metric(&api, "peat_mesh_formations ", |count| count == IDLE_FORMATIONS).await;
        wait_for("idle formations to use little memory", TIMEOUT, || async {
            let each_kib = anonymous_kib(pid).saturating_sub(before_kib) / IDLE_FORMATIONS;
            if each_kib <= IDLE_FORMATION_KIB_MAX { Ok(()) } else { Err(format!("{each_kib} KiB")) }
        })
        .await;
    });
}
