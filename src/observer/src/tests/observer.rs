//! A fixture: a running observer with an in-memory journal, and devices that it observes over QUIC on loopback.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_control::formations::mesh_address::MeshAddresses;
use peat_gateway_control::memory::Memory;
use peat_gateway_control::{Service, Settings};
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use peat_gateway_mesh::{identity, json};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::{EnrollmentPolicy, Formation, FormationStatus};
use prometheus::Registry;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use super::fake_journal::{FakeJournal, SECRET};
use crate::document::replica::load_automerge;
use crate::journal::Journal;
use crate::journal::proposer::Proposer;
use crate::link::peer_errors::PeerErrors;
use crate::link::peers::Peers;
use crate::link::ports::Ports;
use crate::metrics::Metrics;
use crate::node_state::NodeState;
use crate::organization::Organization;

/// How long anything may take on a busy machine.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The ID of the formation that the tests observe.
pub(super) const APP: &str = "alpha";

/// A leader's observer of one formation.
pub(super) struct Observer {
    pub(super) journal: FakeJournal,
    pub(super) metrics: Metrics,
    pub(super) peers: Peers,
    pub(super) settings: watch::Sender<u64>,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
    pub(super) formations: watch::Sender<Vec<Formation>>,
}

/// Returns a service without formations. No device enrolls in these tests.
fn service(bind: SocketAddr) -> Service {
    let keyring = Keyring::local(Kek::from_bytes(&[9; 32]));
    let mesh = MeshAddresses { bind, advertise: Vec::new() };
    let settings = Settings { mesh, mesh_node_name: "gateway".into(), ..Settings::default() };
    Service::over(Arc::new(Memory::start()), keyring, settings)
}

/// Returns the state that a gateway node's formations share.
pub(super) fn node_state(bind: SocketAddr) -> NodeState {
    let metrics = Metrics::register(&Registry::new()).expect("the registry is empty");
    NodeState::from(crate::Observer {
        node_name: "gateway".into(),
        peers: Peers::default(),
        ports: Ports::default(),
        peer_errors: PeerErrors::new(ProblemRegistry::default(), metrics.nodes_refused.clone()),
        service: service(bind),
        metrics,
    })
}

pub(super) fn org() -> OrgId {
    OrgId::from_trusted("acme")
}

pub(super) fn app() -> AppId {
    AppId::from_trusted(APP)
}

impl Observer {
    pub(super) fn start(journal: FakeJournal, static_peers: Vec<String>) -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), journal, static_peers)
    }

    pub(super) fn start_at(
        bind: SocketAddr,
        journal: FakeJournal,
        static_peers: Vec<String>,
    ) -> Self {
        let formation = Formation {
            org_id: org(),
            app_id: app(),
            mesh_id: "0123ABCD".into(),
            enrollment_policy: EnrollmentPolicy::Open,
            status: FormationStatus::Active,
            created_at: 1,
            revision: 1,
            static_peers,
            documents: 0,
            enrollment: None,
            mesh_slot: Some(0),
            shared_port: None,
            changed: None,
        };
        let (formations, receiver) = watch::channel(vec![formation]);
        let observer = node_state(bind);
        let metrics = observer.metrics.clone();
        let peers = observer.peers.clone();
        let shutdown = CancellationToken::new();
        let settings = observer.settings.clone();
        let organization = Organization {
            proposer: Proposer { org: org(), journal: journal.clone(), metrics: metrics.clone() },
            observer,
        };
        let task = tokio::spawn(organization.run(receiver, shutdown.clone()));
        Self { journal, metrics, peers, settings, shutdown, task, formations }
    }

    pub(super) async fn stop(self) {
        let started = Instant::now();
        self.shutdown.cancel();
        self.task.await.unwrap();
        assert!(started.elapsed() <= Duration::from_secs(3), "it took {:?}", started.elapsed());
    }

    /// The journal's documents as JSON; deleted ones are null.
    pub(super) fn documents(&self) -> BTreeMap<String, Value> {
        let listed = query::documents(&*self.journal.view(), &org(), &app(), None, usize::MAX);
        let keys: Vec<DocumentKey> = listed.unwrap().into_iter().map(|one| one.doc_id).collect();
        keys.into_iter()
            .map(|key| {
                let stored = self.journal.stored_document(&org(), &app(), &key).unwrap().unwrap();
                let value = if stored.deleted {
                    Value::Null
                } else {
                    json::content(&load_automerge(&stored).unwrap())
                };
                (key.to_string(), value)
            })
            .collect()
    }

    pub(super) async fn wait_until_synced(&self, node: &MeshNode, what: &str) {
        let started = Instant::now();
        loop {
            let mut wanted: BTreeMap<String, Value> =
                node.documents().into_iter().map(|(key, state)| (key, state.json)).collect();
            for tombstone in node.tombstones() {
                wanted.insert(tombstone.document_key(), Value::Null);
            }
            let ours = self.documents();
            if ours == wanted {
                return;
            }
            assert!(
                started.elapsed() < WAIT_TIMEOUT,
                "{what}: {} of {} documents; device {}; frames {} replies {} malformed {} restarts {}",
                ours.len(),
                wanted.len(),
                node.status(),
                self.metrics.frames.get(),
                self.metrics.answers.get(),
                self.metrics.frames_malformed.get(),
                self.metrics.restarts.get(),
            );
            sleep(Duration::from_millis(50)).await;
        }
    }
}

pub(super) async fn node(name: &str, adapt: impl FnOnce(&mut NodeConfig)) -> MeshNode {
    let mut config = NodeConfig::new(name, APP, Zeroizing::new(SECRET));
    adapt(&mut config);
    MeshNode::start(config).await.unwrap()
}

pub(super) fn static_peer(name: &str, node: &MeshNode) -> String {
    let PeerAddress { id, sockets } = node.address();
    assert_eq!(id, identity::endpoint_id(&SECRET, name));
    format!("{name}@{}", sockets[0])
}

pub(super) fn put(node: &MeshNode, key: String, value: u64) {
    let Value::Object(fields) = json!({"n": value, "text": format!("value {value}")}) else {
        unreachable!("an object")
    };
    node.write(&Change::Put { key, fields }).unwrap();
}
