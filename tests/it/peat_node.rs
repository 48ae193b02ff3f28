//! Devices that have only an app ID and a shared key, and can't enroll.

use std::collections::HashMap;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::endpoint_secret;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use reqwest::Method;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::content::replay;
use crate::support::cli::{self, CommandOutput, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::runbook::run_page_in;
use crate::support::{self, NOT_INSTALLED, deliveries, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const FIELD: &str = "/orgs/acme/formations/field";

/// A gateway with the organization `acme`.
struct Fixture {
    cluster: Cluster,
}

fn with_gateway(test: impl AsyncFnOnce(Fixture)) {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        cluster.any().create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        test(Fixture { cluster }).await;
    });
}

impl Fixture {
    fn command_line(&self, line: &str) -> String {
        format!("{line} --org acme --url {} -o json", self.cluster.nodes[0].url())
    }

    fn run(&self, line: &str) -> CommandOutput {
        cli::run(&self.command_line(line).split(' ').collect::<Vec<_>>())
    }

    /// Runs a command on a terminal, and types a reply.
    fn run_interactively(&self, line: &str, reply: &str) -> CommandOutput {
        let line = format!("{} {}", env!("CARGO_BIN_EXE_peat-gateway"), self.command_line(line));
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        script.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = script.spawn().expect(NOT_INSTALLED);
        let mut terminal = child.stdin.take().expect("stdin is piped");
        writeln!(terminal, "{reply}").expect("the reply is typed");
        child.wait_with_output().expect("the command exits").into()
    }

    /// Starts a device from the printed settings, which it interprets as peat-node 0.4.15 does.
    async fn device(&self, name: &str) -> MeshNode {
        let printed =
            self.run(&format!("formation credentials field --peat-node env --name {name}"));
        assert_eq!(printed.code, 0, "{printed:?}");
        let settings: HashMap<_, _> =
            printed.stdout.lines().filter_map(|line| line.split_once('=')).collect();
        let key = STANDARD.decode(settings["PEAT_NODE_SHARED_KEY"]).expect("base64");
        let secret: [u8; 32] =
            key.clone().try_into().unwrap_or_else(|_| Sha256::digest(&key).into());
        let name = settings["PEAT_NODE_NODE_ID"];
        let mut config = NodeConfig::new(name, settings["PEAT_NODE_APP_ID"], secret.into());
        let (id, address) = settings["PEAT_NODE_PEERS"].split_once('@').expect("ID@ADDRESS");
        let sockets = vec![address.parse().expect("an address")];
        config.peers = vec![PeerAddress { id: id.parse().expect("an endpoint ID"), sockets }];
        config.endpoint_key = Some(endpoint_secret(&key, name));
        config.pacing = Pacing::Unlimited;
        MeshNode::start(config).await.expect("the device starts")
    }

    /// Writes a document, and waits until the API shows `expected`.
    async fn write(&self, device: &MeshNode, key: &str, fields: &Value, expected: &Value) {
        let fields = fields.as_object().expect("an object").clone();
        device.write(&Change::Put { key: key.to_owned(), fields }).expect("the write succeeds");
        self.wait(&format!("/documents/{key}"), |document| document["content"] == *expected).await;
    }

    /// Asserts that a new write of the device arrives.
    async fn assert_delivers(&self, device: &MeshNode) {
        let content = json!({"at": support::now_ms()});
        self.write(device, &format!("orders:{}", device.id()), &content, &content).await;
    }

    async fn wait(&self, path: &str, is_expected: impl Fn(&Value) -> bool) -> Value {
        wait_for(path, TIMEOUT, || async {
            let found = self.cluster.any().get_json(&format!("{FIELD}{path}")).await?;
            if is_expected(&found) { Ok(found) } else { Err(found.to_string()) }
        })
        .await
    }

    async fn wait_affected(&self, query: &str, count: usize) -> Value {
        let path = format!("/affected-devices{query}");
        self.wait(&path, |devices| devices.as_array().map(Vec::len) == Some(count)).await
    }

    /// Enrolls a device that never connects.
    fn enroll_another_device(&self) {
        let key_file = self.cluster.directory().join("drone.key");
        self.run(&format!(
            "enrollment request drone --formation field --key-file {}",
            text(&key_file)
        ))
        .json();
    }

    fn events(&self, sink: &str, key: &str) -> Vec<Value> {
        let lines = deliveries::file_lines(&self.cluster.sinks.join("acme").join(sink));
        let events = lines.iter().map_while(|line| serde_json::from_slice::<Value>(line).ok());
        events.filter(|event| event["document_id"] == key).collect()
    }

    async fn wait_replay(&self, sink: &str, key: &str, expected: &Value) {
        wait_for(&format!("{key} = {expected} in {sink}"), TIMEOUT, || async {
            let events = self.events(sink, key);
            if replay(&events) == *expected { Ok(()) } else { Err(Value::from(events).to_string()) }
        })
        .await;
    }
}

#[test]
fn existing_mesh_is_attached_by_its_app_id_and_shared_key() {
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        for (fields, pointer) in [
            (json!({"shared_key": "not base64"}), "/shared_key"),
            (json!({"shared_key": ""}), "/shared_key"),
            (json!({"shared_key": "AAAA", "genesis": "AAAA"}), "/shared_key"),
            (json!({"device_app_id": "other"}), "/shared_key"),
            (json!({"shared_key": "AAAA", "device_app_id": "a\nb"}), "/device_app_id"),
        ] {
            let mut body = fields;
            body["app_id"] = "field".into();
            let response = api.send(Method::POST, "/orgs/acme/formations", Some(&body), &[]).await;
            let response = response.expect("a response");
            assert_eq!(
                (response.status, &response.json()["errors"][0]["pointer"]),
                (400, &pointer.into())
            );
        }

        // peat-node also accepts keys that don't have 32 bytes, and app IDs that aren't formation IDs.
        let key = STANDARD.encode([9; 24]);
        let file = fixture.cluster.directory().join("peat-node.env");
        std::fs::write(
            &file,
            format!("PEAT_NODE_AUTO_SYNC=true\r\nPEAT_NODE_SHARED_KEY={key}\r\n"),
        )
        .expect("written");
        let options =
            format!("--policy open --shared-key-file {} --device-app-id com.acme", text(&file));
        let created = fixture.run(&format!("formation create field {options}")).json();
        assert_eq!(created["enrollment"]["mesh_access"], "secret");
        let printed = fixture.run("formation credentials field --peat-node flags").stdout;
        assert!(
            printed.starts_with(&format!("--app-id=com.acme --shared-key={key} --peer=")),
            "{printed}"
        );
        let audit = api.read("/orgs/acme/audit").await.to_string();
        assert!(audit.contains("export") && !audit.contains(&key), "{audit}");

        fixture.enroll_another_device();
        let device = fixture.device("unit-1").await;
        fixture.assert_delivers(&device).await;
        let certified = fixture.run("certificate certify unit-1 --formation field").json();
        assert_eq!(certified[0]["public_key"], device.id().to_string());
        assert_eq!(certified[0]["valid_until"], Value::Null, "peat-node can't renew");
    });
}

#[test]
fn connected_device_is_disconnected_when_its_certificate_expires() {
    with_gateway(async |fixture| {
        fixture.run("formation create field --mesh-access certified").json();
        let certified = fixture.run("certificate certify unit --formation field --valid-for 10s");
        let expires_at = certified.json()[0]["expires_at"].as_u64().expect("a time");
        let device = fixture.device("unit").await;
        fixture.assert_delivers(&device).await;
        wait_for("the link to close", TIMEOUT, || {
            let links = device.status().links;
            std::future::ready(if links == 0 { Ok(()) } else { Err(links) })
        })
        .await;
        // The periodic check would take 20 s more.
        let now = support::now_ms();
        assert!((expires_at..expires_at + 10_000).contains(&now), "{now} for {expires_at}");
    });
}

#[test]
fn first_enrollment_keeps_uncertified_devices_also_after_a_restart() {
    with_gateway(async |mut fixture| {
        fixture.run("formation create field --policy open").json();
        let online = fixture.device("online").await;
        let offline = fixture.device("offline").await;
        fixture.wait_affected("?mesh_access=certified", 2).await;
        offline.stop().await;
        fixture.enroll_another_device();
        fixture.assert_delivers(&online).await;

        fixture.cluster.nodes[0].stop();
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        fixture.assert_delivers(&online).await;
        fixture.assert_delivers(&fixture.device("offline").await).await;

        let new = fixture.device("new").await;
        wait_for("the rejection of a new device", TIMEOUT, || async {
            let gaps = fixture.cluster.any().get_json("/completeness").await?[0]["gaps"].take();
            let is_named = gaps[0]["device"] == new.id().to_string();
            if is_named && gaps.to_string().contains("certificate certify") {
                Ok(())
            } else {
                Err(gaps.to_string())
            }
        })
        .await;
        fixture.run("certificate certify new --formation field").json();
        fixture.assert_delivers(&new).await;
    });
}

#[test]
fn devices_are_listed_before_a_command_disconnects_them() {
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        fixture.run("formation create field --mesh-access secret").json();
        let named = fixture.device("named").await;
        let unnamed = fixture.device("unnamed").await;
        let named_id = named.id().to_string();
        let unnamed_id = unnamed.id().to_string();
        fixture.wait_affected("", 2).await;
        fixture.run("certificate certify named --formation field").json();

        let require = "formation update field --mesh-access certified";
        let message = fixture.run(require).failed(4);
        assert!(message.contains(&unnamed_id) && !message.contains(&named_id), "{message}");
        for (line, device) in [
            (require, &unnamed_id),
            ("formation suspend field", &named_id),
            ("formation delete field", &unnamed_id),
            ("certificate revoke named --formation field --eject", &named_id),
        ] {
            let declined = fixture.run_interactively(line, "n");
            let is_listed = declined.stdout.contains(&format!("{device:.12}"))
                && declined.stdout.contains("[y/N]");
            assert!(declined.code == 4 && is_listed, "{line}: {declined:?}");
        }
        let revoked = fixture.wait_affected("?revoke=named&eject=true", 1).await;
        assert_eq!(revoked[0]["node_id"], "named");
        let deletion = api.send(Method::DELETE, "/orgs/acme?dry_run=true", None, &[]).await;
        assert!(
            deletion.expect("a response").json()["connected_devices"]
                .to_string()
                .contains(&named_id)
        );

        let certified = fixture.run("certificate certify --connected --formation field").json();
        assert_eq!(certified.as_array().map(Vec::len), Some(1), "{certified}");
        assert_eq!(certified[0]["node_id"], format!("device-{unnamed_id:.12}"));
        fixture.run(require).json();
        fixture.assert_delivers(&named).await;
        fixture.assert_delivers(&unnamed).await;

        fixture.run("formation update field --mesh-access secret").json();
        let _third = fixture.device("third").await;
        fixture.wait_affected("?mesh_access=certified", 1).await;
        let confirmed = fixture.run_interactively(require, "y");
        assert_eq!(confirmed.code, 0, "{confirmed:?}");
        fixture.wait_affected("", 2).await;
    });
}

#[test]
fn value_wrapper_is_decoded_except_for_sinks_that_keep_the_stored_form() {
    with_gateway(async |fixture| {
        fixture.run("formation create field").json();
        assert_eq!(fixture.run("sink create --file new").json()["unwrap_value"], true);
        let old = fixture.run("sink create --file old --unwrap-value false").json();
        let device = fixture.device("unit").await;
        let wrapped = |content: &Value| json!({"value": content.to_string()});
        let exact = r#"{"n":123456789012345678901234567890.10}"#;

        // The first arrives as changes, the second as snapshots.
        for key in ["orders:a", "cells:a"] {
            let other_field = json!({"value": "[1]", "unit": "m"});
            let steps = [
                (wrapped(&json!({"a": 1, "b": 1})), json!({"a": 1, "b": 1})),
                (wrapped(&json!({"a": 2})), json!({"a": 2})),
                // An upgraded peat-node replaces the wrapper with fields.
                (json!({"c": 3}), json!({"c": 3})),
                (other_field.clone(), other_field),
                (json!({"value": "[2]", "unit": "m"}), json!({"value": "[2]", "unit": "m"})),
                (json!({"value": "[2]"}), json!([2])),
                (json!({"value": "ENC:v1:AAAA"}), json!({"value": "ENC:v1:AAAA"})),
                (json!({"value": exact}), serde_json::from_str(exact).expect("JSON")),
            ];
            for (stored, content) in &steps {
                fixture.write(&device, key, stored, content).await;
                fixture.wait_replay("new", key, content).await;
                fixture.wait_replay("old", key, stored).await;
            }
            for route in ["", "?fields=true", "/changes"] {
                let response =
                    fixture.cluster.any().get(&format!("{FIELD}/documents/{key}{route}")).await;
                assert!(response.expect("a response").body.contains(exact), "{key}{route}");
            }
            let stored = json!({"value": exact});
            fixture
                .wait(&format!("/documents/{key}?form=stored"), |found| found["content"] == stored)
                .await;
        }
        let lines = deliveries::file_lines(&fixture.cluster.sinks.join("acme/new"));
        assert!(lines.last().is_some_and(|line| String::from_utf8_lossy(line).contains(exact)));

        let old = deliveries::text(&old, "sink_id");
        fixture.run(&format!("sink update {old} --unwrap-value true")).json();
        fixture.run(&format!("sink seek {old} --to snapshot")).json();
        fixture.wait_replay("old", "orders:a", &serde_json::from_str(exact).expect("JSON")).await;
    });
}

#[test]
fn page_on_connecting_peat_node_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in("peat-node.md", directory.path(), &[]);
}
