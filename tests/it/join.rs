//! From a token to a connected device: the mesh port's fallback, the join string, and why a device can't connect.

use std::fs::{self, File};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cli;
use crate::support::cluster::{Cluster, command};
use crate::support::{self, wait_for};

/// Timeout for a device to connect or to report why it can't.
const TIMEOUT: Duration = Duration::from_secs(60);
const FIELD: &str = "/orgs/acme/formations/field";

fn mesh_node(directory: &Path, name: &str, options: &[&str]) -> Command {
    let mut node = command();
    node.args(["mesh-node", "--name", name]).args(options).current_dir(directory);
    node.stdin(Stdio::null());
    node
}

/// A running `mesh-node`, which is killed when this value is dropped.
struct Device {
    _process: tokio::process::Child,
    output: PathBuf,
}

impl Device {
    fn start(directory: &Path, name: &str, options: &[&str]) -> Self {
        let output = directory.join(format!("{name}.log"));
        let log = File::create(&output).expect("a log file");
        let mut node = tokio::process::Command::from(mesh_node(directory, name, options));
        node.stdout(log.try_clone().expect("the log file twice")).stderr(log);
        Self { _process: node.kill_on_drop(true).spawn().expect("the device starts"), output }
    }

    async fn wait_printed(&self, text: &str) {
        wait_for(text, TIMEOUT, || async {
            let output = fs::read_to_string(&self.output).unwrap_or_default();
            if output.contains(text) { Ok(()) } else { Err(output) }
        })
        .await;
    }

    /// There are two links if the gateway remembers the device and dials it too.
    async fn wait_linked(&self) {
        wait_for("a link", TIMEOUT, || async {
            let output = fs::read_to_string(&self.output).unwrap_or_default();
            let is_linked = |line: &str| line.contains(" links ") && !line.contains(" links 0 ");
            if output.lines().any(is_linked) { Ok(()) } else { Err(output) }
        })
        .await;
    }
}

async fn wait_connected(api: &Api, formation: &str, name: &str) {
    wait_for("a document from the device", TIMEOUT, || async {
        let documents = api.get_json(&format!("{formation}/documents")).await?.to_string();
        if documents.contains(name) { Ok(()) } else { Err(documents) }
    })
    .await;
}

fn join_string(url: &str, formation: &str) -> String {
    let line =
        format!("token create {formation} --org acme --label one --uses 1 --join --url {url}");
    let created = cli::run(&line.split(' ').collect::<Vec<_>>());
    assert_eq!((created.code, created.stdout.lines().count()), (0, 1), "{created:?}");
    created.stdout.trim().to_owned()
}

#[test]
fn devices_join_at_a_fallback_port_that_every_node_reports_and_keeps() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(2);
        let bind: SocketAddr = cluster.nodes[0].mesh_address().parse().expect("an address");
        let occupant = UdpSocket::bind(bind).expect("the range is free");
        cluster.relax_timeouts();
        cluster.set("PEAT_MESH_BIND", &bind.to_string());
        cluster.set("PEAT_MESH_PORT_FALLBACK", "true");
        cluster.set("PEAT_MESH_SHARED_PORT", &(bind.port() + 2).to_string());
        cluster.start_all();
        cluster.wait_ready().await;
        let follower = 1 - cluster.leader().await;
        let api = cluster.api(follower);
        let url = cluster.nodes[follower].url();
        let home = tempfile::tempdir().expect("a directory");
        let home = home.path();

        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let mut ports = Vec::new();
        for app_id in ["field", "free", "third"] {
            api.create("/orgs/acme/formations", &json!({ "app_id": app_id })).await;
            // The export waits for the port again, in case the machine was too slow for the creation.
            api.read(&format!("/orgs/acme/formations/{app_id}/credentials")).await;
            let formation = api.read(&format!("/orgs/acme/formations/{app_id}")).await;
            ports.push(formation["mesh_port"].as_u64().expect("a port"));
        }
        let own = |slot| u64::from(bind.port()) + slot;
        assert_eq!(
            [ports[0] == own(0), ports[1] == own(1), ports[2] == own(2)],
            [false, true, false]
        );
        let shared = json!({"app_id": "fleet", "shared_port": true});
        api.create("/orgs/acme/formations", &shared).await;

        let join = join_string(&url, "field");
        let unit = Device::start(home, "unit-1", &["--join", &join]);
        let saved = format!("\u{feff}{}\r\n", join_string(&url, "fleet"));
        fs::write(home.join("join.txt"), saved).expect("written");
        let _truck = Device::start(home, "truck", &["--join-file", "join.txt"]);
        let _drone = enroll_over_http(&api, &url, home).await;
        wait_connected(&api, FIELD, "unit-1").await;
        wait_connected(&api, "/orgs/acme/formations/fleet", "truck").await;
        wait_connected(&api, FIELD, "drone").await;
        failures_name_their_cause(&api, home, &join).await;

        // The formation's own port is free now, but its devices know only the other one.
        drop((unit, occupant));
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        cluster.start_all();
        cluster.wait_ready().await;
        assert_eq!(cluster.any().read(FIELD).await["mesh_port"], ports[0]);
        let unit = Device::start(home, "unit-1", &["--join", &join]);
        let _late = Device::start(home, "late", &["--join", &join_string(&url, "field")]);
        wait_connected(&api, FIELD, "late").await;
        unit.wait_linked().await;
        cluster.nodes[0].wait_logged(&format!("{}/_/", cluster.nodes[0].url())).await;
    });
}

/// Also checks that the response to a retry has neither secret.
async fn enroll_over_http(api: &Api, url: &str, home: &Path) -> Device {
    let body = json!({"app_id": "field", "label": "http"});
    let key = [("idempotency-key", "once")];
    let create = async || -> Value {
        let response = api.send(Method::POST, "/orgs/acme/tokens", Some(&body), &key).await;
        response.expect("a response").json()
    };
    let created = create().await;
    let retried = create().await;
    assert!(created["join"].is_string(), "{created}");
    assert_eq!(retried["token_id"], created["token_id"]);
    assert_eq!((retried.get("token"), retried.get("join")), (None, None));
    fs::write(home.join("token"), created["token"].as_str().expect("a token")).expect("written");
    let scope = ["--org", "acme", "--formation", "field", "--token-file", "token"];
    Device::start(home, "drone", &[&["--enroll-url", url][..], &scope].concat())
}

async fn failures_name_their_cause(api: &Api, home: &Path, used_up: &str) {
    let exported = api.read(&format!("{FIELD}/credentials")).await;
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    fs::write(home.join("credentials"), text(&exported["credentials"])).expect("written");
    let peer = format!("peat-gateway@{}", text(&exported["mesh_addresses"][0]));
    let uncertified = ["gentle", "peat-mesh-0.6", "peat-protocol"].map(|like| {
        Device::start(
            home,
            like,
            &["--credentials", "credentials", "--peer", &peer, "--like", like],
        )
    });

    let fail =
        |join: &str, code| cli::finish(mesh_node(home, "unit-2", &["--join", join])).failed(code);
    let denied = fail(used_up, 5);
    assert!(denied.contains("used up or expired"), "{denied}");
    let (start, _) = used_up.split_at(used_up.len() / 2);
    let truncated = fail(start, 2);
    assert!(truncated.contains("copy the whole string"), "{truncated}");
    assert!(![denied, truncated].concat().contains(start), "the string is a secret");

    for device in &uncertified {
        device.wait_printed("requires a valid certificate: this node has none").await;
        device.wait_printed("requires a valid certificate)\n").await;
    }
}

#[test]
fn a_join_string_has_the_port_of_the_current_leader() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_MESH_BIND", "127.0.0.1:0");
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.any().create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let leader = cluster.leader().await;
        let api = cluster.api((leader + 1) % 3);
        // This follower learns the port at once, and the other one only at its next poll. If the other one is
        // elected, it binds a different port.
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        api.read(&format!("{FIELD}/credentials")).await;
        cluster.nodes[leader].kill();

        // The response to a retry has no join string, so each attempt creates another token.
        let body = json!({"app_id": "field", "label": "one"});
        let join = wait_for("a join string", TIMEOUT, || async {
            let response = api.send(Method::POST, "/orgs/acme/tokens", Some(&body), &[]).await?;
            let created: Value = serde_json::from_str(&response.body).unwrap_or_default();
            created["join"].as_str().map(str::to_owned).ok_or(response.body)
        })
        .await;
        let home = tempfile::tempdir().expect("a directory");
        let _device = Device::start(home.path(), "unit-1", &["--join", &join]);
        wait_connected(&api, FIELD, "unit-1").await;
    });
}
