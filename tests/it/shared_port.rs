//! Formations of different organizations on one UDP port: each device reaches only its own formation.

use std::net::SocketAddr;
use std::time::Duration;

use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_mesh::certificate::Tier;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::{
    CLOSE_CERTIFICATE_REQUIRED, LinkError, MeshEndpoint, PeerAddress,
};
use peat_gateway_mesh::enrollment::{Application, Decision, EnrollmentRequest};
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::identity::SecretKey;
use peat_gateway_mesh::link::LinkClosed;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use reqwest::Method;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::deliveries::{self, text};
use crate::support::{self, cli, now_ms, ports, wait_for};

/// Timeout for a device to reach the gateway, including a leader change.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Both organizations use this formation ID, so that only the key can tell their devices apart.
const FORMATION: &str = "field";

type Seed = [u8; 32];
type Secret = Zeroizing<[u8; 32]>;

/// One organization, with a formation on the shared port and a file sink.
struct Tenant {
    org: &'static str,
    path: String,
    mesh_id: String,
    gateway: PeerAddress,
}

impl Tenant {
    async fn create(cluster: &Cluster, org: &'static str, sockets: &[SocketAddr]) -> Self {
        let api = cluster.any();
        let leader = cluster.leader().await;
        api.create("/orgs", &json!({"org_id": org, "display_name": org})).await;
        let sink = json!({"sink_type": {"File": {"name": "events"}}});
        api.create(&format!("/orgs/{org}/sinks"), &sink).await;
        let new = json!({"app_id": FORMATION, "enrollment_policy": "Open", "shared_port": true});
        let formation = api.create(&format!("/orgs/{org}/formations"), &new).await;
        assert_eq!(formation["shared_port"], true);
        assert_eq!(formation["enrollment"]["mesh_access"], "certified");
        let path = format!("/orgs/{org}/formations/{FORMATION}");
        // The nodes share a host, so each has its own port here.
        let credentials = cluster.api(leader).read(&format!("{path}/credentials")).await;
        assert_eq!(credentials["mesh_addresses"], json!([sockets[leader].to_string()]));
        let id = text(&credentials, "gateway_id").parse().expect("an endpoint ID");
        let gateway = PeerAddress { id, sockets: sockets.to_vec() };
        Self { org, path, mesh_id: text(&formation, "mesh_id"), gateway }
    }

    /// Enrolls a key over the mesh, and returns the formation's secret.
    async fn enroll(&self, name: &str, seed: Seed) -> Secret {
        match decide(&self.gateway, &self.mesh_id, name, seed).await {
            Decision::Approved { formation_secret: Some(secret), .. } => secret,
            other => panic!("{name} wasn't admitted: {other:?}"),
        }
    }

    async fn start_device(&self, name: &str, seed: Seed, secret: &Secret) -> MeshNode {
        let mut config = NodeConfig::new(name, FORMATION, secret.clone());
        config.endpoint_key = Some(SecretKey::from_bytes(&seed));
        config.peers = vec![self.gateway.clone()];
        MeshNode::start(config).await.expect("a device starts")
    }

    /// Writes a document on a device, and waits until this organization's sink has it.
    async fn deliver(&self, cluster: &Cluster, device: &MeshNode, label: &str) {
        let id = format!("{}:{label}", self.org);
        let fields = [("value".to_owned(), json!(1))].into_iter().collect();
        device.write(&Change::Put { key: id.clone(), fields }).expect("a local write");
        wait_for(&format!("{id} in the sink"), TIMEOUT, || async {
            let events = delivered(cluster);
            let is_wanted =
                |event: &Value| event["org_id"] == self.org && event["document_id"] == id;
            if events.iter().any(is_wanted) { Ok(()) } else { Err(format!("{events:?}")) }
        })
        .await;
    }

    /// Waits until the gateway closes a connection from this key because it lacks a valid certificate.
    async fn expect_rejection(&self, seed: Seed, secret: &Secret) {
        let key = FormationKey::from_secret(FORMATION, secret).expect("a formation key");
        let endpoint = endpoint(seed).await;
        let expected = u64::from(CLOSE_CERTIFICATE_REQUIRED);
        wait_for("the rejection", TIMEOUT, || async {
            match endpoint.connect(&self.gateway, &key, Dialect::Versioned).await {
                Err(LinkError::Rejected { code, .. }) if code == expected => Ok(()),
                Err(error) => Err(error.to_string()),
                Ok(link) => match tokio::time::timeout(TIMEOUT, link.closed()).await {
                    Ok(LinkClosed::ByPeer { code, .. }) if code == expected => Ok(()),
                    other => Err(format!("{other:?}")),
                },
            }
        })
        .await;
    }
}

async fn endpoint(seed: Seed) -> MeshEndpoint {
    let bind = SocketAddr::from(([127, 0, 0, 1], 0));
    MeshEndpoint::bind(SecretKey::from_bytes(&seed), bind).await.expect("a free port")
}

/// Repeats an enrollment request until it is decided.
async fn decide(gateway: &PeerAddress, mesh_id: &str, name: &str, seed: Seed) -> Decision {
    let endpoint = endpoint(seed).await;
    wait_for("an enrollment decision", TIMEOUT, || async {
        let application = Application {
            mesh_id: mesh_id.to_owned(),
            node_id: name.to_owned(),
            requested_tier: Tier::Tactical,
            token: Zeroizing::default(),
            timestamp_ms: now_ms(),
        };
        let request = EnrollmentRequest::sign(application, &KeyPair::from_seed(&seed));
        let response = endpoint.enroll(gateway, &request.expect("a request")).await;
        match response.map_err(|error| error.to_string())?.decision {
            Decision::Pending => Err("pending".to_owned()),
            decision => Ok(decision),
        }
    })
    .await
}

fn delivered(cluster: &Cluster) -> Vec<Value> {
    let lines = deliveries::file_lines(&cluster.sinks);
    lines.iter().map(|line| serde_json::from_slice(line).expect("an event")).collect()
}

/// Checks that the settings which the shared port can't support are rejected with a remedy.
async fn check_unsupported_settings(api: &Api, tenant: &Tenant) {
    let create = format!("/orgs/{}/formations", tenant.org);
    let by_secret = json!({"mesh_access": "secret"});
    for (method, path, body) in [
        (
            Method::POST,
            &create,
            json!({"app_id": "a", "shared_port": true, "enrollment": by_secret}),
        ),
        (Method::POST, &create, json!({"app_id": "a", "shared_port": true, "shared_key": "a2V5"})),
        (Method::PATCH, &tenant.path, json!({"enrollment": by_secret})),
        (Method::PATCH, &tenant.path, json!({"static_peers": ["unit@127.0.0.1:1"]})),
    ] {
        let response = wait_for("a response", TIMEOUT, || async {
            let response = api.send(method.clone(), path, Some(&body), &[]).await?;
            if response.status < 500 { Ok(response) } else { Err(response.body) }
        })
        .await;
        assert_eq!(response.json()["code"], "shared_port_unsupported", "{body}: {response:?}");
        assert!(response.body.contains("with a dedicated port"), "{response:?}");
    }
}

#[test]
fn formations_of_two_organizations_share_one_port_and_stay_isolated() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        let mut sockets = Vec::new();
        for node in &mut cluster.nodes {
            let port = ports::free();
            node.set("PEAT_MESH_BIND", "127.0.0.1:0");
            node.set("PEAT_MESH_SHARED_PORT", &port.to_string());
            sockets.push(SocketAddr::from(([127, 0, 0, 1], port)));
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let acme = Tenant::create(&cluster, "acme", &sockets).await;
        let beta = Tenant::create(&cluster, "beta", &sockets).await;
        assert_eq!(acme.gateway, beta.gateway);
        check_unsupported_settings(&api, &acme).await;

        // One organization certifies the key of the other's device before that device enrolls.
        let acme_seed = [1; 32];
        let beta_seed = [2; 32];
        let lost_seed = [3; 32];
        let stranger_seed = [4; 32];
        let public_key = SecretKey::from_bytes(&acme_seed).public().to_string();
        let claim = json!({"node_id": "claimed", "public_key": public_key, "tier": "Endpoint"});
        api.create(&format!("{}/certificates", beta.path), &claim).await;

        let acme_secret = acme.enroll("unit", acme_seed).await;
        let beta_secret = beta.enroll("unit", beta_seed).await;
        let acme_device = acme.start_device("unit", acme_seed, &acme_secret).await;
        let beta_device = beta.start_device("unit", beta_seed, &beta_secret).await;
        acme.deliver(&cluster, &acme_device, "first").await;
        beta.deliver(&cluster, &beta_device, "first").await;

        // The formation's secret isn't enough for a stranger, nor for a revoked device.
        let unknown = decide(&acme.gateway, "00000000", "stranger", stranger_seed).await;
        assert!(matches!(unknown, Decision::Denied { .. }), "{unknown:?}");
        acme.expect_rejection(stranger_seed, &acme_secret).await;
        acme.enroll("lost", lost_seed).await;
        let revoke = format!("{}/certificates/lost/revoke", acme.path);
        api.create(&revoke, &json!({"reason": "not returned"})).await;
        acme.expect_rejection(lost_seed, &acme_secret).await;

        // Deleting a formation closes only its own connections.
        let gone = Tenant::create(&cluster, "gone", &sockets).await;
        let gone_seed = [5; 32];
        let gone_secret = gone.enroll("unit", gone_seed).await;
        let gone_device = gone.start_device("unit", gone_seed, &gone_secret).await;
        gone.deliver(&cluster, &gone_device, "first").await;
        let url = cluster.nodes[cluster.leader().await].url();
        let delete = ["formation", "delete", FORMATION, "--org", "gone", "--yes", "--url", &url];
        let deleted = cli::run(&delete);
        assert_eq!(deleted.code, 0, "{}", deleted.stderr);
        wait_for("the deleted formation's device to be disconnected", TIMEOUT, || async {
            let peers = gone_device.connected_peers();
            if peers.is_empty() { Ok(()) } else { Err(format!("{peers:?}")) }
        })
        .await;
        gone.expect_rejection(gone_seed, &gone_secret).await;
        acme.deliver(&cluster, &acme_device, "after-deletion").await;

        // The next leader has the same identity, and dials the devices that it finds in the state.
        for tenant in [&acme, &beta] {
            wait_for("the stored device", TIMEOUT, || async {
                let follower = (cluster.leader().await + 1) % cluster.nodes.len();
                let peers =
                    cluster.api(follower).get_json(&format!("{}/peers", tenant.path)).await?;
                if peers[0].is_object() { Ok(()) } else { Err(peers.to_string()) }
            })
            .await;
        }
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        acme.deliver(&cluster, &acme_device, "after-failover").await;
        beta.deliver(&cluster, &beta_device, "after-failover").await;

        // Devices also send back the revocation that the gateway announced to them.
        for event in delivered(&cluster) {
            let id = text(&event, "document_id").replace("revocations:", "acme:");
            assert!(id.starts_with(&text(&event, "org_id")), "{event}");
        }
    });
}
