//! "Which devices have gone silent?"

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::webhooks::{received, receiver, site};
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::{ports, wait_for};

/// Returns each device's name and state.
fn states(devices: &Value) -> Vec<String> {
    let describe = |one: &Value| format!("{} {}", one["node_id"], one["state"]).replace('"', "");
    devices.as_array().into_iter().flatten().map(describe).collect()
}

/// Returns the states in one device's presence events, without redeliveries.
fn history(events: &[Value], name: &str) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let own = events
        .iter()
        .filter(|one| one["device"]["node_id"] == name && seen.insert(one["event_id"].to_string()));
    own.filter_map(|one| Some(one["device"]["state"].as_str()?.to_owned())).collect()
}

/// Waits until a public or a metrics route of every node contains a text, or lacks it.
async fn shown(site: &Site, path: &str, text: &str, is_wanted: bool) {
    for node in 0..site.cluster.nodes.len() {
        let api = site.cluster.api(node);
        wait_for(text, TIMEOUT, || async {
            let body = api.get(path).await?.body;
            let related = || {
                body.lines()
                    .filter(|line| line.contains("devices") || line.contains("lost"))
                    .collect()
            };
            if body.contains(text) == is_wanted { Ok(()) } else { Err::<(), String>(related()) }
        })
        .await;
    }
}

#[test]
fn an_overdue_device_is_silent_everywhere_and_a_failover_changes_no_state() {
    run(async || {
        let mut site = site(3).await;
        let presence = receiver(
            &site,
            "sink create --org acme --presence --payload state --collection orders",
        )
        .await;
        let plain = receiver(&site, "sink create --org acme").await;
        site.json("certificate certify spare --formation field");
        assert!(
            site.cli("device expect field --org acme --every 1s")
                .failed(4)
                .contains("at least 10000 ms")
        );
        site.json("device expect field --every 10s");
        let mut drone = site.join("drone", "");
        let mut truck = site.join("truck", "");
        received(&presence, "both devices", |all| {
            history(all, "drone").len() + history(all, "truck").len() == 2
        })
        .await;

        site.fail_over().await;
        site.receives(&mut drone, "orders:drone").await;
        site.receives(&mut truck, "orders:truck").await;
        drone.switch_off();
        let all = site.until("device list field", |all| states(all)[0] == "drone silent").await;
        assert_eq!(states(&all), ["drone silent", "spare never_seen", "truck connected"]);
        shown(&site, "/health", "silent_devices: 1 overdue", true).await;
        shown(
            &site,
            "/metrics",
            r#"peat_formation_devices{formation="field",org="acme",state="silent"} 1"#,
            true,
        )
        .await;
        site.until("problems", |all| all[0]["subject"] == "field/drone").await;
        assert!(!site.cluster.any().read("/health").await.to_string().contains("drone"));

        site.json("device mute field --device drone --for 1h");
        shown(&site, "/health", "silent_devices", false).await;
        assert_eq!(site.json("device expect field")["muted"], 1);
        site.json("device unmute field --device drone");
        shown(&site, "/health", "silent_devices", true).await;
        assert_eq!(site.json("device retire field drone")["state"], "retired");
        received(&presence, "the retirement", |all| {
            history(all, "drone").contains(&"retired".to_owned())
        })
        .await;
        shown(&site, "/health", "silent_devices", false).await;

        let mut drone = site.join("drone", "");
        site.receives(&mut drone, "orders:returned").await;
        let detail = site.until("device get field drone", |one| one["retired"] == false).await;
        let hours = detail["contacts"].as_array().unwrap();
        assert!(
            hours.iter().any(|hour| hour["minutes"] != json!([]) && hour["received_bytes"] != 0),
            "{detail:#}"
        );
        let events = received(&presence, "the return", |all| {
            history(all, "drone").ends_with(&["retired".into(), "connected".into()])
        })
        .await;
        let mut drone_states = history(&events, "drone");
        drone_states.retain(|state| state != "disconnected");
        assert_eq!(drone_states, ["connected", "silent", "retired", "connected"]);
        assert_eq!(history(&events, "truck"), ["connected"]);
        let documents = received(&plain, "the last document", |all| {
            all.iter().any(|one| one["document_id"] == "orders:returned")
        })
        .await;
        assert!(!json!(documents).to_string().contains("presence"), "{documents:?}");
    });
}

#[test]
fn a_relayed_device_is_in_contact_through_its_heartbeats_and_a_lost_formation_needs_no_interval() {
    run(async || {
        let site = site(1).await;
        site.json("certificate certify scout truck --formation field");
        site.operator.run("peat-gateway formation credentials field --org acme > credentials");
        let relay = format!("127.0.0.1:{}", ports::free());
        let mut truck = site.device(
            "truck",
            &format!("--credentials credentials --bind {relay} --peer peat-gateway@{}", site.mesh),
        );
        let mut scout =
            site.device("scout", &format!("--credentials credentials --peer truck@{relay}"));
        site.receives(&mut scout, "platforms:scout").await;
        site.until("device list field", |all| {
            states(all) == ["scout disconnected", "truck connected"]
        })
        .await;
        let table = site.operator.run("peat-gateway device list field --org acme").stdout;
        assert!(
            table
                .lines()
                .any(|line| line.starts_with("scout") && line.trim_end().ends_with("truck")),
            "{table}"
        );

        site.json("device expect field --heartbeat-collection platforms");
        assert!(site.cli("device list field --org acme").stdout.contains("relayed"));
        site.json("device expect field --device scout --every 10s");
        site.until("device get field scout", |one| one["state"] == "silent").await;
        scout.write("platforms:scout", "tomorrow");
        site.until("device get field scout", |one| one["state"] == "disconnected").await;
        site.json("certificate revoke scout --formation field --yes");

        // The connection stays, but the application has stopped writing.
        site.receives(&mut truck, "platforms:truck").await;
        site.json("device expect field --device truck --every 10s");
        site.until("problems", |all| all.to_string().contains("heartbeat document is overdue"))
            .await;
        assert_eq!(states(&site.json("device list field")), ["truck silent"]);
        truck.write("platforms:truck", "again");
        site.until("device get field truck", |one| one["state"] == "connected").await;
        site.json("device expect field --device truck --remove");

        truck.switch_off();
        site.until("problems", |all| {
            all.as_array().is_some_and(|all| all.len() == 1) && all[0]["kind"] == "formation_lost"
        })
        .await;
        shown(&site, "/metrics", "peat_formations_lost 1", true).await;
        assert_eq!(states(&site.json("device list field")), ["truck disconnected"]);
        site.json("device expect field --every 1d");
        site.until("problems", |all| *all == json!([])).await;
    });
}

#[test]
fn devices_without_certificates_have_one_state_and_a_passing_client_is_no_problem() {
    run(async || {
        let site = site(1).await;
        site.export_credentials("credentials");
        site.json("device expect field --every 10s --heartbeat-collection nodes");
        let mut tool = site.with_credentials("tool", "credentials");
        site.receives(&mut tool, "commands:1").await;
        site.until("formation completeness", |all| all[0]["status"] == "complete").await;
        tool.switch_off();
        let mut unit = site.with_credentials("unit-1", "credentials");
        site.receives(&mut unit, "nodes:unit-1").await;

        let reasons = |all: &Value| {
            let rows = all.as_array().into_iter().flatten();
            let describe =
                |one: &Value| format!("{} {} {}", one["node_id"], one["state"], one["reason"]);
            BTreeSet::from_iter(rows.map(|one| describe(one).replace('"', "")))
        };
        let expected = ["null disconnected passing_client", "unit-1 silent heartbeat_overdue"];
        let expected = BTreeSet::from(expected.map(str::to_owned));
        site.until("device list field", |all| reasons(all) == expected).await;
        assert_eq!(reasons(&site.json("device list field --links")), expected);
        let table = site.cli("device list field --links --org acme -o table").stdout;
        assert!(table.contains(" silent ") && !table.contains(" connected "), "{table}");

        let detail = site.json("device get field unit-1");
        let explanation = detail["explanation"].as_str().unwrap();
        let problems = site.until("problems", |all| all[0]["subject"] == "field/unit-1").await;
        assert!(problems[0]["message"].as_str().unwrap().contains(explanation), "{problems:#}");
        assert!(problems[1].is_null(), "{problems:#}");
        assert_eq!(
            site.json("certificate list --formation field").to_string().find("unit-1"),
            None
        );

        let settings = site.cli(
            "formation credentials field --org acme --name unit-2 --peat-node env --no-dial --other-peer ab@relay:1",
        );
        assert!(settings.stdout.contains("PEAT_NODE_PEERS=ab@relay:1\n"), "{settings:?}");
    });
}
