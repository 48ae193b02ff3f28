//! A node's wall clock jumps, while it runs and while it is stopped.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::certificates::CA;
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::device_fleet::DeviceFleet;
use crate::support::site::{self, Site};
use crate::support::{self, cli, now_ms, wait_for, wall_clock};

const TIMEOUT: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// Starts a node whose journal has one event, which it keeps for an hour.
async fn start() -> (Cluster, Api) {
    let mut cluster = Cluster::prepare(1);
    cluster.relax_timeouts();
    wall_clock::install(&mut cluster, "+0");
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
    let line = format!("cluster clock {verb} --url {}", cluster.nodes[0].url());
    cli::run(&Vec::from_iter(line.split(' ')))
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
        wall_clock::set(&cluster, "+365d");
        wait_for_alarms(&api, &["clock_jumped"]).await;
        api.patch("/orgs/acme", &json!({ "display_name": "In a year" })).await;
        assert!(api.read("/problems").await.to_string().contains("cluster clock confirm"));

        wall_clock::set(&cluster, "+0");
        wait_for_alarms(&api, &["clock_ahead"]).await;
        assert_eq!(api.read("/health").await["status"], "degraded");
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
        wall_clock::set(&cluster, "+365d");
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

/// Cuts the power, and boots with this offset.
async fn boot(cluster: &mut Cluster, offset: &str) {
    cluster.nodes[0].kill();
    wall_clock::set(cluster, offset);
    cluster.start_all();
    cluster.wait_ready().await;
}

/// Starts a node without any devices, so that nothing is written unless a test does.
async fn start_idle(offset: &str) -> (Cluster, Api) {
    let mut cluster = Cluster::prepare(1);
    cluster.relax_timeouts();
    wall_clock::install(&mut cluster, offset);
    cluster.start_all();
    cluster.wait_ready().await;
    let api = cluster.any();
    (cluster, api)
}

async fn create_api_token(api: &Api, name: &str, valid_for_ms: u64) -> Value {
    let token = json!({ "name": name, "role": "platform-admin", "valid_for_ms": valid_for_ms });
    api.create("/access/tokens", &token).await
}

async fn status_with(api: &Api, token: &Value, path: &str) -> u16 {
    let bearer = format!("Bearer {}", token["secret"].as_str().expect("a secret"));
    api.send(Method::GET, path, None, &[("authorization", &bearer)])
        .await
        .expect("a response")
        .status
}

/// Waits until a token has expired and the log has grown since, without writing anything or presenting the token.
async fn wait_for_expiry(api: &Api, token: &Value, lead_ms: u64) {
    let until = token["expires_at"].as_u64().expect("an expiry") - lead_ms;
    let index_before = std::cell::Cell::new(0);
    wait_for("an entry after the expiry", TIMEOUT, || async {
        let index =
            api.read("/cluster").await["nodes"][0]["applied_index"].as_u64().expect("an index");
        if now_ms() < until {
            index_before.set(index);
        }
        if index > index_before.get() { Ok(()) } else { Err(index) }
    })
    .await;
}

#[test]
fn an_idle_node_that_boots_with_a_flat_battery_revives_no_token_and_heals() {
    support::runtime().block_on(async {
        const USERS: &str = "/scim/v2/acme:cards/Users";
        let (mut cluster, api) = start_idle("+0").await;
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let ca = std::fs::read_to_string(cluster.directory().join(CA)).expect("a CA file");
        let provider = json!({ "idp_id": "cards", "kind": "certificate", "authorities_pem": ca });
        api.create("/orgs/acme/idps", &provider).await;
        let valid = create_api_token(&api, "valid", HOUR_MS).await;
        let scim = api.create("/access/scim/acme:cards", &json!({ "valid_for_ms": 4_000 })).await;
        assert_eq!(status_with(&api, &scim, USERS).await, 200);
        // One after the other, so that the entry for one expiry isn't mistaken for that of the other.
        wait_for_expiry(&api, &scim, 0).await;
        let expired = create_api_token(&api, "expired", 2_000).await;
        wait_for_expiry(&api, &expired, 0).await;

        boot(&mut cluster, "-1500d").await;
        wait_for_alarms(&api, &["clock_ahead"]).await;
        assert_eq!(api.read("/health").await["status"], "degraded");
        assert!(resolve(&cluster, "reset").failed(4).contains("probably behind"));
        assert_eq!(status_with(&api, &expired, "/orgs").await, 401);
        assert_eq!(status_with(&api, &scim, USERS).await, 401);
        assert_eq!(status_with(&api, &valid, "/orgs").await, 200);

        wall_clock::set(&cluster, "+12h");
        wait_for_alarms(&api, &[]).await;
        assert_eq!(status_with(&api, &valid, "/orgs").await, 401);
    });
}

#[test]
fn a_clock_that_is_slightly_behind_revives_no_device_certificate() {
    site::run(async || {
        let mut site = Site::start(1, Vec::new()).await;
        site.json("formation update field --valid-for 10s");
        let mut device = site.join("late", "");
        site.receives(&mut device, "orders:before").await;
        drop(device);
        wait_for("the certificate to expire", TIMEOUT, || {
            let until = site.json("certificate get late --formation field")["expires_at"].as_u64();
            std::future::ready(if until < Some(now_ms()) { Ok(()) } else { Err(until) })
        })
        .await;
        site.json("formation update field --valid-for 1d");

        // That is too little for an alarm, or for the device's requests to be rejected because of their time.
        wall_clock::install(&mut site.cluster, "+0");
        boot(&mut site.cluster, "-4m").await;
        let mut device = site.join("late", "");
        device.write("orders:after", "today");
        site.until("enrollment list --formation field", |all| all[0]["node_id"] == "late").await;
        assert!(!site.has("orders:after"));
    });
}

#[test]
fn a_cluster_that_was_installed_with_a_wrong_clock_needs_a_forced_reset() {
    support::runtime().block_on(async {
        let (cluster, api) = start_idle("+365d").await;
        let valid = create_api_token(&api, "valid", HOUR_MS).await;
        let expired = create_api_token(&api, "expired", 3_000).await;
        wait_for_expiry(&api, &expired, 365 * 24 * HOUR_MS).await;
        wall_clock::set(&cluster, "+0");
        wait_for_alarms(&api, &["clock_ahead"]).await;
        assert!(resolve(&cluster, "reset").failed(4).contains("--force"));
        assert_eq!(resolve(&cluster, "reset --force").code, 0);
        assert_eq!(status_with(&api, &expired, "/orgs").await, 401);
        assert_eq!(status_with(&api, &valid, "/orgs").await, 200);
        wait_for_alarms(&api, &[]).await;
        assert!(api.read("/cluster/audit").await.to_string().contains("forced"));
    });
}

#[test]
fn a_node_that_gets_the_time_after_each_boot_needs_no_operator() {
    support::runtime().block_on(async {
        let (mut cluster, api) = start().await;
        for (saved, right) in [("+0", "+12h"), ("+12h", "+36h")] {
            let token = create_api_token(&api, right.trim_start_matches('+'), HOUR_MS).await;
            boot(&mut cluster, saved).await;
            wall_clock::set(&cluster, right);
            wait_for("the step", TIMEOUT, || async {
                let status = status_with(&api, &token, "/orgs").await;
                if status == 401 { Ok(()) } else { Err(status) }
            })
            .await;
            api.patch("/orgs/acme", &json!({ "display_name": right })).await;
            assert!(!api.read("/cluster/audit").await.to_string().contains("record_clock_jump"));
            wait_for_events(&api, 0).await;
        }
        wall_clock::set(&cluster, "+37h");
        wait_for_alarms(&api, &["clock_jumped"]).await;
    });
}
