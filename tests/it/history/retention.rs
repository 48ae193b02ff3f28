//! History retention frees space, and loses neither content nor the changes of a device that was offline.

use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::profile::PeerProfile;
use peat_gateway_mesh::node::{MeshNode, NodeConfig};
use reqwest::Method;
use serde_json::{Value, json};

use super::{FORMATION, Fixture, TIMEOUT, put};
use crate::support::api::Api;
use crate::support::cli::{CommandOutput, run, text};
use crate::support::{self, wait_for};

const HISTORY: &str = "/orgs/acme/history";
const RETENTION: &str = "/orgs/acme/history/retention";
const KEY: &str = "sensors:shared";
/// Several times the 256 events that a document always keeps.
const UPDATES: usize = 800;

fn org(fixture: &Fixture, line: &str) -> CommandOutput {
    let line = format!("org {line} --url {}", fixture.cluster.nodes[0].url());
    run(&line.split(' ').collect::<Vec<_>>())
}

/// Starts the device that is mostly offline, with the documents of its previous run.
async fn start_rover(fixture: &Fixture, peers: &[PeerAddress]) -> MeshNode {
    let config = NodeConfig {
        peers: peers.to_vec(),
        state_directory: Some(fixture.cluster.directory().join("rover")),
        ..fixture.config("rover", PeerProfile::Gentle)
    };
    MeshNode::start(config).await.expect("the device starts")
}

async fn wait_json(api: &Api, path: &str, accepts: impl Fn(&Value) -> bool) -> Value {
    wait_for(path, TIMEOUT, || async {
        let found = api.get_json(path).await?;
        if accepts(&found) { Ok(found) } else { Err(found.to_string()) }
    })
    .await
}

async fn assert_invalid_settings_are_rejected(api: &Api) {
    for (body, code, pointer) in [
        (json!({}), "invalid_settings", json!("")),
        (json!({"max_age_ms": 0}), "implausible_value", json!("/max_age_ms")),
        (json!({"max_age_ms": 30}), "implausible_value", json!("/max_age_ms")),
        (json!({"max_bytes": 512}), "implausible_value", json!("/max_bytes")),
    ] {
        let response = api.send(Method::PUT, RETENTION, Some(&body), &[]).await;
        let problem = response.expect("a response").json();
        assert_eq!(
            (&problem["code"], &problem["errors"][0]["pointer"]),
            (&code.into(), &pointer),
            "{problem}"
        );
    }
    assert_eq!(api.read(HISTORY).await["retention"], Value::Null);
}

/// Saves a backup, and replaces the fixture's node with one that is restored from it.
async fn restore(fixture: &mut Fixture) {
    let node = &mut fixture.cluster.nodes[0];
    let file = node.data.with_extension("snapshot");
    let data = node.data.with_extension("restored");
    run(&["snapshot", "save", text(&file), "--url", &node.url(), "-o", "json"]).json();
    node.stop();
    let restored = run(&["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
    assert_eq!(restored.code, 0, "{restored:?}");
    node.set_data_dir(data);
    node.start();
    let url = node.url();
    fixture.cluster.wait_ready().await;
    let released = run(&["cluster", "release", "--url", &url]);
    assert_eq!(released.code, 0, "{released:?}");
}

#[test]
fn retention_frees_space_and_loses_no_content_and_no_offline_change() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let (mut fixture, writer) = Fixture::start(1).await;
        let api = fixture.cluster.any();
        let documents = [(&writer, KEY), (&writer, "tracks:writer")];
        fixture.update(&documents, 0..10).await;
        let rover = start_rover(&fixture, &[writer.address()]).await;
        wait_for("the rover's copy", TIMEOUT, || async {
            (rover.document(KEY) == writer.document(KEY))
                .then_some(())
                .ok_or_else(|| rover.status())
        })
        .await;
        rover.stop().await;
        let branch_point = writer.all_change_hashes(KEY)[9];
        let old_version = format!("{FORMATION}/documents/{KEY}?heads={branch_point}");
        let rover = start_rover(&fixture, &[]).await;
        assert_eq!(rover.document(KEY), writer.document(KEY));
        put(&rover, KEY, json!({"note": "written offline"}));
        rover.stop().await;
        fixture.update(&documents[..1], 10..UPDATES).await;

        assert_invalid_settings_are_rejected(&api).await;
        assert!(org(&fixture, "set-retention acme").failed(2).contains("--max-age"));
        // Changing the setting starts a measurement, and this age deletes nothing.
        let set = org(&fixture, "set-retention acme --max-age 1y --yes -o json").json();
        assert_eq!(set["retention"], json!({"max_age_ms": 365 * 86_400_000_u64}));
        let stored_bytes = fixture.document(KEY).await["bytes"].as_u64();
        let before =
            wait_json(&api, HISTORY, |history| history["usage"]["bytes"].as_u64() > stored_bytes)
                .await;
        let before_bytes = before["usage"]["bytes"].as_u64().unwrap();
        assert_eq!(api.read(&old_version).await["content"]["reading"], 9);

        let set = org(&fixture, "set-retention acme --max-bytes 64KiB --yes");
        assert!(set.code == 0 && set.stderr.contains("permanently deletes"), "{set:?}");
        wait_json(&api, HISTORY, |history| {
            history["usage"]["bytes"].as_u64().is_some_and(|bytes| bytes < before_bytes * 3 / 4)
        })
        .await;
        let deleted = api.get(&old_version).await.unwrap();
        assert!(deleted.status == 404 && deleted.body.contains("retention"), "{deleted:?}");
        let audit = api.read("/orgs/acme/audit?limit=1000").await.to_string();
        assert!(audit.contains("history_bytes") && audit.contains("65536"), "{audit}");
        fixture.wait_in_sync(&writer, KEY).await;
        fixture.update(&documents, UPDATES..UPDATES + 10).await;

        // The restored node has nothing cached, so it continues from the trimmed history.
        restore(&mut fixture).await;
        assert_eq!(api.read(HISTORY).await["retention"], json!({"max_bytes": 65536}));
        fixture.wait_in_sync(&writer, KEY).await;
        fixture.update(&documents, UPDATES + 10..UPDATES + 20).await;

        // The gateway can't merge a branch from before the retained history, so it delivers it as a version.
        let rover = start_rover(&fixture, std::slice::from_ref(&fixture.gateway)).await;
        let path = format!("{FORMATION}/documents/{KEY}");
        let diverged = wait_json(&api, &path, |document| document["diverged"] == true).await;
        assert_eq!(diverged["content"], writer.document(KEY).unwrap().json);
        assert_eq!(diverged["versions"][1]["content"], json!({"note": "written offline"}));
        wait_for("the version in the sink", TIMEOUT, || async {
            let last = fixture.events(KEY).pop().unwrap();
            last["versions"].to_string().contains("written offline").then_some(()).ok_or(last)
        })
        .await;
        rover.stop().await;

        // Once the devices have synced with each other, the offline change is delivered like any other.
        let rover = start_rover(&fixture, &[writer.address(), fixture.gateway.clone()]).await;
        wait_json(&api, &path, |document| document["content"]["note"] == "written offline").await;
        fixture.wait_in_sync(&rover, KEY).await;
        fixture.wait_in_sync(&writer, KEY).await;
        assert_eq!(writer.all_change_hashes(KEY).len(), UPDATES + 21);
        fixture.assert_each_change_delivered_once(&writer, KEY);

        assert_eq!(org(&fixture, "remove-retention acme").code, 0);
        assert_eq!(org(&fixture, "history acme -o json").json()["retention"], Value::Null);
        let table = org(&fixture, "history acme");
        assert!(table.stdout.contains("unlimited"), "{table:?}");
    });
}
