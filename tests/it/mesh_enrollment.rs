//! Enrollment over the mesh protocol: a device without the formation secret joins a mesh through whichever
//! gateway node is the leader, and syncs.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_mesh::bundle::CertificateBundle;
use peat_gateway_mesh::certificate::{MeshCertificate, Permissions, Tier};
use peat_gateway_mesh::node::{MeshNode, NodeConfig};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::support::api::Api;
use crate::support::cli::{self, text};
use crate::support::cluster::{Cluster, command};
use crate::support::{self, now_ms, ports, wait_for};

/// In-flight changes may still be stored for this many milliseconds after a revocation.
const REVOCATION_DELAY_MS_MAX: u64 = 1_000;
/// Timeout for a device to join the mesh, including a leader change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A `mesh-node` process, which is killed when this value is dropped.
struct Device {
    process: Child,
}

impl Device {
    /// Starts `mesh-node` as a user would, with a token and without credentials. It also dials `peer`.
    fn start(
        name: &str,
        enroll: &[String],
        peer: &str,
        mesh: &str,
        directory: &Path,
        token: &Path,
    ) -> Self {
        let mut command = command();
        let state = directory.join(name);
        command.args(["mesh-node", "--name", name, "--mesh", mesh, "--formation", "field"]);
        command.args(["--state", text(&state), "--token-file", text(token)]);
        command.args(["--rate", "5", "--documents", "2", "--peer", peer]);
        for address in enroll {
            command.args(["--enroll", address, "--peer", address]);
        }
        Self { process: spawn(command) }
    }

    /// Waits until the device handles SIGTERM. A stored write doesn't show that: an earlier process may have sent it.
    async fn wait_running(&self) {
        let path = format!("/proc/{}/status", self.process.id());
        wait_for("the signal handler", TIMEOUT, || async {
            let status = std::fs::read_to_string(&path).unwrap_or_default();
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
            let caught = caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
            let is_handled =
                caught.is_some_and(|mask| (mask >> (Signal::TERM.as_raw() - 1)) & 1 == 1);
            if is_handled { Ok(()) } else { Err(status) }
        })
        .await;
    }

    /// Stops the device with SIGTERM, and returns whether it exited successfully.
    fn stop(mut self) -> bool {
        let process = Pid::from_child(&self.process);
        kill_process(process, Signal::TERM).expect("SIGTERM is sent");
        self.process.wait().expect("the device exits").success()
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        // The process may have already exited.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn spawn(mut command: Command) -> Child {
    command.stdout(Stdio::null()).stdin(Stdio::null()).spawn().expect("the device starts")
}

/// Waits until one of the device's writes reaches a peer that requires one of these certificates.
async fn wait_admitted(
    device: &str,
    certified: CertificateBundle,
    secret: Zeroizing<[u8; 32]>,
    at: SocketAddr,
) {
    let mut config = NodeConfig::new("strict", "field", secret);
    config.bind = at;
    config.certified = Some(Arc::new(certified));
    let strict = MeshNode::start(config).await.expect("a device starts");
    wait_for("a document of the device in the mesh", TIMEOUT, || async {
        let is_present = strict.documents().keys().any(|key| key.contains(device));
        if is_present { Ok(()) } else { Err(strict.status().to_string()) }
    })
    .await;
    strict.stop().await;
}

/// Waits until the gateway has a write from this device that is later than `after` (Unix ms).
async fn has_synced(api: &Api, device: &str, after: u64) {
    let path = "/orgs/acme/formations/field/documents?limit=1000";
    wait_for("a document of the device", TIMEOUT, || async {
        let documents = api.get_json(path).await?;
        let is_wanted = |document: &Value| {
            document["doc_id"].as_str().is_some_and(|id| id.contains(device))
                && document["last_modified"].as_u64().is_some_and(|modified| modified > after)
        };
        let found = documents.as_array().is_some_and(|all| all.iter().any(is_wanted));
        if found { Ok(()) } else { Err(documents.to_string()) }
    })
    .await;
}

#[test]
fn a_device_enrolls_over_the_mesh_with_a_token_and_syncs_with_any_leader() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let formation = api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let mesh = formation["mesh_id"].as_str().expect("a mesh id");
        let new =
            json!({"app_id": "field", "label": "two", "max_uses": 2, "tier": "Infrastructure"});
        let token = api.create("/orgs/acme/tokens", &new).await;
        let directory = tempfile::tempdir().expect("a directory");
        let token_file = directory.path().join("token");
        std::fs::write(&token_file, token["token"].as_str().expect("a token")).expect("written");
        // All nodes share one endpoint ID in the mesh, and only the leader responds.
        let url = cluster.nodes[0].url();
        let id = cli::run(&["formation", "gateway", "field", "--org", "acme", "--url", &url]);
        let addresses: Vec<String> = cluster
            .nodes
            .iter()
            .map(|node| format!("{}@{}", id.stdout.trim(), node.mesh_address()))
            .collect();
        let strict = SocketAddr::from(([127, 0, 0, 1], ports::free()));
        let peer = format!("strict@{strict}");
        let start =
            |name| Device::start(name, &addresses, &peer, mesh, directory.path(), &token_file);

        let first = start("unit-1");
        has_synced(&api, "unit-1", 0).await;
        let authority = api.read("/orgs/acme/formations/field/certificates").await;
        let issuer = hex::decode(authority[0]["issuer"].as_str().expect("an issuer"));
        let issuer: [u8; 32] = issuer.expect("hexadecimal").try_into().expect("a key");
        let kept = std::fs::read(directory.path().join("unit-1/certificate")).expect("kept");
        let certificate = MeshCertificate::decode(&kept).expect("a certificate");
        let now = now_ms();
        let mut bundle = CertificateBundle::new([issuer]);
        bundle.add(certificate, now).expect("mesh nodes trust it");
        let trusted = bundle.validate_node_id("unit-1", now).expect("it is valid");
        // The token determines the claims, not the device.
        assert_eq!(trusted.claims().tier, Tier::Regional);
        assert_eq!(trusted.claims().permissions, Permissions::default());
        let secret = std::fs::read(directory.path().join("unit-1/formation.secret"));
        let secret = Zeroizing::new(secret.expect("kept").try_into().expect("32 bytes"));
        wait_admitted("unit-1", bundle, secret, strict).await;

        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        let second = start("unit-2");
        has_synced(&api, "unit-2", 0).await;

        // The token is used up, so a third device is rejected and exits with an error.
        let mut third = start("unit-3");
        let ended = wait_for("the rejection", TIMEOUT, || {
            let ended = third.process.try_wait().expect("its status").ok_or("still running");
            async move { ended }
        });
        assert_eq!(ended.await.code(), Some(5));

        // A restarted device keeps its enrollment without contacting a gateway.
        assert!(first.stop());
        let again = start("unit-1");
        again.wait_running().await;
        has_synced(&api, "unit-1", now_ms()).await;
        assert!(again.stop() && second.stop());
        let token = token["token_id"].as_str().expect("its id");
        assert_eq!(api.read(&format!("/orgs/acme/tokens/{token}")).await["uses"], 2);
    });
}

/// Returns when the gateway last accepted a write from this device, in Unix ms.
async fn last_accepted_ms(api: &Api, device: &str) -> u64 {
    let documents = api.read("/orgs/acme/formations/field/documents?limit=1000").await;
    let documents = documents.as_array().expect("a list").iter();
    let of_device = documents
        .filter(|document| document["doc_id"].as_str().is_some_and(|id| id.contains(device)));
    of_device.filter_map(|document| document["last_modified"].as_u64()).max().unwrap_or(0)
}

#[test]
fn a_revoked_device_is_cut_off_under_any_leader_and_uncertified_devices_need_a_setting() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let field = "/orgs/acme/formations/field";
        let formation = api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let mesh = formation["mesh_id"].as_str().expect("a mesh id");
        let credentials = api.read(&format!("{field}/credentials")).await;
        let addresses: Vec<String> = cluster
            .nodes
            .iter()
            .map(|node| {
                let id = credentials["gateway_id"].as_str().expect("an id");
                format!("{id}@{}", node.mesh_address())
            })
            .collect();
        let directory = tempfile::tempdir().expect("a directory");

        // An existing device that has the formation secret but no certificate.
        let secret = directory.path().join("credentials");
        let shown = credentials["credentials"].as_str().expect("credentials");
        std::fs::write(&secret, shown).expect("written");
        let uncertified = |name: &str| {
            let mut node = command();
            node.args(["mesh-node", "--name", name, "--credentials", text(&secret)]);
            node.args(["--rate", "5", "--documents", "2"]);
            for address in &addresses {
                node.args(["--peer", address]);
            }
            Device { process: spawn(node) }
        };
        let older = uncertified("older");
        has_synced(&api, "older", 0).await;

        let new = json!({"app_id": "field", "label": "one", "tier": "Infrastructure"});
        let token = api.create("/orgs/acme/tokens", &new).await;
        let token_file = directory.path().join("token");
        std::fs::write(&token_file, token["token"].as_str().expect("a token")).expect("written");
        let enrolled =
            Device::start("lost", &addresses, &addresses[0], mesh, directory.path(), &token_file);
        has_synced(&api, "lost", 0).await;

        // The formation now has certificates. The existing device stays, but a new uncertified one is rejected.
        has_synced(&api, "older", now_ms() + 2 * REVOCATION_DELAY_MS_MAX).await;
        let newer = uncertified("newer");
        wait_for("the rejection of the new node", TIMEOUT, || async {
            let leader = cluster.leader().await;
            let health = cluster.api(leader).read("/health").await;
            let is_reported = health["problems"].to_string().contains("--mesh-access secret");
            if is_reported { Ok(()) } else { Err(health.to_string()) }
        })
        .await;
        let changed = json!({"enrollment": {"mesh_access": "secret"}});
        api.patch(field, &changed).await;
        let shown = api.read(field).await;
        assert_eq!(shown["enrollment"]["mesh_access"], "secret");
        assert_eq!(shown["enrollment"]["shares_secret"], true, "omitted settings are preserved");
        has_synced(&api, "newer", 0).await;

        let revocation = json!({"reason": "not returned"});
        api.create(&format!("{field}/certificates/lost/revoke"), &revocation).await;
        let revoked = now_ms();
        for is_new_leader in [false, true] {
            // Once later changes from the existing device arrive, any from the revoked device would have too.
            has_synced(&api, "older", now_ms() + 2 * REVOCATION_DELAY_MS_MAX).await;
            let last = last_accepted_ms(&api, "lost").await;
            assert!(last <= revoked + REVOCATION_DELAY_MS_MAX, "{} ms later", last - revoked);
            if !is_new_leader {
                let leader = cluster.leader().await;
                cluster.nodes[leader].kill();
            }
        }
        drop((older, newer, enrolled));
    });
}
