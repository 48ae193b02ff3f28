//! Devices whose certificates the single-node gateway issued.

use std::time::Duration;

use ed25519_dalek::{Signer as _, SigningKey};
use peat_gateway_mesh::certificate::{MeshCertificate, Permissions, Tier};
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::SecretKey;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, certificates};
use serde_json::{Value, json};

use super::{FIELD, genesis, post, take_over};
use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::{self, now_ms, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// A device `old-<number>` with a 24-hour certificate.
struct OldDevice {
    key: SigningKey,
    certificate: MeshCertificate,
}

impl OldDevice {
    fn new(number: u8, authority: u8, age_hours: u64) -> Self {
        let key = SigningKey::from_bytes(&[number; 32]);
        let name = format!("old-{number}");
        let issued = now_ms() - age_hours * HOUR_MS;
        let subject = key.verifying_key().to_bytes();
        let expires = issued + 24 * HOUR_MS;
        let certificate = genesis(authority)
            .issue_certificate(subject, &name, Tier::Regional, Permissions::RELAY, issued, expires)
            .expect("a certificate");
        Self { key, certificate }
    }

    fn name(&self) -> &str {
        &self.certificate.claims().node_id
    }

    fn renewal(&self) -> Value {
        let now = now_ms();
        let line = format!("peat-gateway renew acme/field {now} {}", self.name());
        let signature = hex::encode(self.key.sign(line.as_bytes()).to_bytes());
        json!({"certificate": hex::encode(self.certificate.encode()), "timestamp_ms": now, "signature": signature})
    }

    /// Starts the device with its certificate and the document `units:<name>`.
    async fn start(&self, peers: &[PeerAddress], profile: PeerProfile) -> MeshNode {
        let mut config = NodeConfig::new(self.name(), "field", genesis(1).formation_secret());
        config.endpoint_key = Some(SecretKey::from_bytes(&self.key.to_bytes()));
        config.peers = peers.to_vec();
        config.peer_profile = profile;
        let node = MeshNode::start(config).await.expect("a device starts");
        certificates::publish(&node, &self.certificate, now_ms()).expect("published");
        let fields = [("a", 1), ("b", 2)].map(|(name, value)| (name.to_owned(), json!(value)));
        let key = format!("units:{}", self.name());
        node.write(&Change::Put { key, fields: fields.into_iter().collect() }).expect("written");
        node
    }

    async fn wait_adopted(&self, api: &Api) {
        let certificate = api.read(&format!("{FIELD}/certificates/{}", self.name())).await;
        assert_eq!(certificate["grounds"], "adopted");
        assert_eq!(certificate["certificate"], hex::encode(self.certificate.encode()));
        api.read(&format!("{FIELD}/documents/units:{}", self.name())).await;
    }
}

async fn wait_rejected(cluster: &Cluster, node: &MeshNode) {
    let line = format!("rejected device org=acme app=field peer={}", node.id());
    cluster.nodes[0].wait_logged(&line).await;
}

#[test]
fn valid_certificates_are_adopted_on_first_contact_and_revoked_ones_never() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        take_over(&api).await;
        let id = api.read(&format!("{FIELD}/gateway")).await["gateway_id"].clone();
        let gateway = [PeerAddress {
            id: id.as_str().unwrap().parse().unwrap(),
            sockets: vec![cluster.nodes[0].mesh_address().parse().unwrap()],
        }];
        let gentle = PeerProfile::Gentle;

        // The secret still admits devices, and an adoption alone doesn't change that.
        let early = OldDevice::new(1, 1, 0);
        let early_node = early.start(&gateway, gentle).await;
        early.wait_adopted(&api).await;
        let foreign = OldDevice::new(2, 9, 0);
        let foreign_node = foreign.start(&gateway, gentle).await;
        api.read(&format!("{FIELD}/documents/units:old-2")).await;

        // From here on, an unknown device needs a certificate.
        let new = json!({"node_id": "new", "public_key": Device::new("new").public_key(), "tier": "Endpoint"});
        api.create(&format!("{FIELD}/certificates"), &new).await;
        let [late, stock, dialed, by_name, by_key] = [3, 4, 5, 6, 7].map(|number| OldDevice::new(number, 1, 0));
        let forged = OldDevice::new(8, 9, 0);
        let expired = OldDevice::new(9, 1, 25);
        let key = hex::encode(by_key.key.verifying_key().to_bytes());
        assert_eq!(post(&api, "certificates/old-6/revoke", &json!({})).await.status, 200);
        assert_eq!(post(&api, "certificates/old-7/revoke", &json!({"public_key": key})).await.status, 200);
        let token = api.create("/orgs/acme/tokens", &json!({"app_id": "field", "label": "a"})).await;
        let impostor = Device::new("old-6").request("acme/field", token["token"].as_str());
        assert_eq!(post(&api, "enroll", &impostor).await.json()["code"], "certificate_revoked");

        let dialed_node = dialed.start(&[], gentle).await;
        let peer = format!("{}@{}", dialed_node.id(), dialed_node.address().sockets[0]);
        api.patch(FIELD, &json!({"static_peers": [peer]})).await;
        let late_node = late.start(&gateway, gentle).await;
        let stock_node = stock.start(&gateway, PeerProfile::PeatMesh(PeatMesh::default())).await;
        let mut nodes = Vec::new();
        for device in [&by_name, &by_key, &forged, &expired] {
            nodes.push(device.start(&gateway, gentle).await);
        }
        for device in [&late, &stock, &dialed] {
            device.wait_adopted(&api).await;
        }
        for node in &nodes {
            wait_rejected(&cluster, node).await;
        }
        let documents = api.read(&format!("{FIELD}/documents?collection=units")).await;
        let documents: Vec<_> = documents.as_array().unwrap().iter().collect();
        assert_eq!(documents.len(), 5, "only old-1 to old-5 may have delivered: {documents:?}");
        assert!(documents.iter().all(|document| document["key_count"] == 2), "{documents:?}");
        let revoked = api.read(&format!("{FIELD}/revocations")).await;
        assert_eq!(revoked.as_array().unwrap().len(), 2, "the key of old-6 is known now: {revoked}");
        wait_for("a connected peer", TIMEOUT, || async {
            let peers = api.get_json(&format!("{FIELD}/peers")).await?.to_string();
            if peers.contains(r#""status":"Connected""#) { Ok(()) } else { Err(peers) }
        })
        .await;

        // A renewal may be the first contact too.
        let due = OldDevice::new(10, 1, 20);
        let renewed = post(&api, "renew", &due.renewal()).await.json();
        assert_eq!((&renewed["generation"], &renewed["tier"]), (&json!(2), &json!("Infrastructure")));
        assert!(renewed["expires_at"].as_u64() > Some(now_ms() + 23 * HOUR_MS), "{renewed}");
        assert_eq!(post(&api, "certificates/old-3/revoke", &json!({})).await.status, 200);
        wait_rejected(&cluster, &late_node).await;
        for (device, code) in [
            (&late, "certificate_revoked"),
            (&by_name, "key_revoked"),
            (&by_key, "key_revoked"),
            (&foreign, "not_found"),
            (&expired, "certificate_expired"),
        ] {
            assert_eq!(post(&api, "renew", &device.renewal()).await.json()["code"], code, "{}", device.name());
        }

        let offline = json!({"certificate": hex::encode(OldDevice::new(11, 1, 0).certificate.encode())});
        assert_eq!(post(&api, "delegated-certificates", &offline).await.json()["grounds"], "adopted");
        let listed = api.read(&format!("{FIELD}/certificates?limit=1")).await;
        assert_eq!(listed.as_array().unwrap().len(), 1);
        assert_eq!(listed[0]["peer_id"], "authority-0");
        assert_eq!(listed[0]["public_key"], hex::encode(genesis(1).authority_public_key()));
        api.patch(FIELD, &json!({"enrollment": {"adopts_certificates": false}})).await;
        assert_eq!(post(&api, "renew", &OldDevice::new(12, 1, 20).renewal()).await.status, 404);
        nodes.extend([early_node, foreign_node, dialed_node, late_node, stock_node]);
    });
}
