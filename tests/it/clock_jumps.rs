//! A node's wall clock jumps ahead, while it runs and while it is stopped.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, cli, now_ms, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

fn set_clock(cluster: &Cluster, offset: &str) {
    let unfinished = cluster.directory().join("clock.new");
    std::fs::write(&unfinished, offset).expect("the clock is written");
    std::fs::rename(unfinished, cluster.directory().join("clock")).expect("the clock is replaced");
}

/// Starts a node whose journal has one event, which it keeps for an hour.
async fn start() -> (Cluster, Api) {
    let mut cluster = Cluster::prepare(1);
    cluster.relax_timeouts();
    set_clock(&cluster, "+0");
    let file = cluster.directory().join("clock");
    cluster.set("LD_PRELOAD", "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1");
    cluster.set("FAKETIME_TIMESTAMP_FILE", cli::text(&file));
    cluster.set("FAKETIME_CACHE_DURATION", "1");
    cluster.set("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    cluster.start_all();
    cluster.wait_ready().await;
    let api = cluster.any();
    let fleet = DeviceFleet::start(&api, 1, 0, 1).await;
    fleet.put("sensors:one", 1);
    wait_for_events(&api, 1).await;
    fleet.kill().await;
    (cluster, api)
}

async fn wait_for_events(api: &Api, count: usize) {
    wait_for(&format!("{count} events"), TIMEOUT, || async {
        let events = api.journal("acme").await.len();
        if events == count { Ok(()) } else { Err(events) }
    })
    .await;
}

async fn wait_for_alarms(api: &Api, codes: &[&str]) {
    wait_for(&format!("the alarms {codes:?}"), TIMEOUT, || async {
        let alarms = api.alarms().await?;
        if alarms.keys().eq(codes) { Ok(()) } else { Err(format!("{alarms:?}")) }
    })
    .await;
}

fn resolve(cluster: &Cluster, verb: &str) -> cli::CommandOutput {
    cli::run(&["cluster", "clock", verb, "--url", &cluster.nodes[0].url()])
}

#[test]
fn a_clock_that_was_a_year_ahead_removes_nothing_and_can_be_reset() {
    support::runtime().block_on(async {
        let (cluster, api) = start().await;
        let token =
            json!({ "app_id": "field", "label": "units", "expires_at": now_ms() + HOUR_MS });
        let token = api.create("/orgs/acme/tokens", &token).await;
        let enroll = async || {
            let body = Device::new("unit").request("acme/field", token["token"].as_str());
            let path = "/orgs/acme/formations/field/enroll";
            api.send(Method::POST, path, Some(&body), &[("authorization", "")]).await.unwrap()
        };
        set_clock(&cluster, "+365d");
        wait_for_alarms(&api, &["clock_jumped"]).await;
        api.patch("/orgs/acme", &json!({ "display_name": "In a year" })).await;
        assert!(api.read("/problems").await.to_string().contains("cluster clock confirm"));

        set_clock(&cluster, "+0");
        wait_for_alarms(&api, &["clock_ahead"]).await;
        assert_ne!(enroll().await.status, 200);
        assert!(resolve(&cluster, "confirm").failed(4).contains("clock reset"));
        assert_eq!(resolve(&cluster, "reset").code, 0);
        wait_for_alarms(&api, &[]).await;
        let response = enroll().await;
        assert_eq!(response.status, 200, "{response:?}");
        assert_eq!(api.journal("acme").await.len(), 1);
        let audit = api.read("/cluster/audit").await.to_string();
        assert!(audit.contains("record_clock_jump") && audit.contains("reset_clock"), "{audit}");
    });
}

#[test]
fn a_node_serves_after_a_year_without_power_and_trims_once_the_time_is_confirmed() {
    support::runtime().block_on(async {
        let (mut cluster, api) = start().await;
        cluster.nodes[0].stop();
        set_clock(&cluster, "+365d");
        cluster.start_all();
        cluster.wait_ready().await;
        api.patch("/orgs/acme", &json!({ "display_name": "In a year" })).await;
        wait_for_alarms(&api, &["clock_jumped"]).await;
        assert_eq!(api.journal("acme").await.len(), 1);
        assert_eq!(resolve(&cluster, "confirm").code, 0);
        wait_for_alarms(&api, &[]).await;
        wait_for_events(&api, 0).await;
    });
}
