//! Sets up a run's network, cluster, sinks and mesh nodes.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::harness::cluster::{ADMIN_TOKEN, CLUSTER_TOKEN, Cluster, KEK, Plan};
use crate::harness::destinations::{Bucket, Destination, Product};
use crate::harness::mesh::{self, MeshNodes, MeshWorkload};
use crate::harness::nats::Nats;
use crate::harness::network::Network;
use crate::harness::recorder::Recorder;
use crate::harness::secrets::{CONTROL, Search};
use crate::harness::switch::SharedSearch;
use crate::harness::webhook::Receiver;
use crate::harness::{isolation, names};
use crate::nemesis::lasting::LastingFault;
use crate::random::Random;
use crate::settings::Settings;

/// The organization whose mesh is observed.
pub(crate) const ORG: &str = "acme";
/// The formation whose mesh the run observes.
pub(crate) const FORMATION: &str = "field";
/// Timeout for the cluster to form.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(40);
/// The webhook signing key.
const SIGNING_KEY: &[u8; 32] = b"canary-webhook-secret-0123456789";
/// Password of the NATS sink; the server doesn't require one.
const NATS_PASSWORD: &str = "canary-nats-password-77d0";

/// The cluster, sinks and mesh nodes of a run, which are stopped when this value is dropped.
pub(super) struct Testbed {
    pub(super) recorder: Recorder,
    pub(super) cluster: Arc<Cluster>,
    pub(super) receiver: Receiver,
    pub(super) nats: Nats,
    /// The DNS server of a run with a lasting fault.
    _dns: Option<UdpSocket>,
    pub(super) destinations: Arc<Vec<Destination>>,
    /// The variables that say where the nodes save backups; empty if they save none.
    pub(super) backups: Vec<(&'static str, String)>,
    _bucket: Option<Bucket>,
    pub(super) field: MeshNodes,
    pub(super) search: Arc<Search>,
    /// Sinks by name, with their IDs.
    pub(super) sinks: Vec<(String, String)>,
}

impl Testbed {
    pub(super) fn make(
        settings: &Settings,
        directory: &Path,
        recorder: Recorder,
        random: &mut Random,
    ) -> Result<Self> {
        let mut secrets = vec![
            ("the sealing key", hex::decode(KEK)?),
            ("the administrator's token", ADMIN_TOKEN.into()),
            ("the cluster's token", CLUSTER_TOKEN.into()),
            ("the webhook's signing key", SIGNING_KEY.to_vec()),
            ("the password for NATS", NATS_PASSWORD.into()),
        ];
        let wanted: SharedSearch = Arc::new(Mutex::new(Arc::new(Search::new(&secrets))));
        let network = Network::create(settings.nodes, Arc::clone(&wanted), random.number())?;
        // From here on, this thread and its children run in the clients' network namespace.
        network.move_thread_to(network.clients())?;
        // The previous release keeps no recovery log, and an injected bug is easier to find in a quieter cluster.
        let saves_backups = settings.previous.is_none() && settings.mutant.is_none();
        // Like Kafka, the object store takes too long to start for a short run.
        let bucket = (saves_backups && settings.destinations.contains(&Product::Kafka))
            .then(|| Bucket::start(&network, directory));
        let bucket = bucket.transpose().context("start the object store")?;
        let backups = match &bucket {
            Some(bucket) => bucket.variables(),
            None => Vec::from_iter(
                saves_backups
                    .then(|| ("PEAT_BACKUP_DIR", format!("{}/backups", isolation::MOUNT_ROOT))),
            ),
        };
        let mutant = settings.mutant.iter();
        let mutant = mutant.map(|name| ("PG_JEPSEN_MUTANT".to_owned(), name.clone()));
        let plan = Plan {
            places: settings.nodes,
            first: settings.nodes,
            binary: settings.gateway.clone(),
            directory: directory.to_path_buf(),
            clocks: settings.schedule.all().iter().any(|planned| planned.class.name() == "clock"),
            // This injected bug needs no special build: it is a gateway setting.
            seals: settings.mutant.as_deref() != Some("SecretsNotSealed"),
            environment: mutant
                .chain(backups.iter().map(|(name, value)| ((*name).to_owned(), value.clone())))
                .collect::<BTreeMap<_, _>>(),
        };
        let cluster = Arc::new(Cluster::prepare(&plan, network.clone(), recorder.clone())?);
        let receiver = Receiver::start(&network, &recorder)?;
        let nats = Nats::start(&network, &directory.join("nats.log")).context("start NATS")?;
        let needs_names =
            settings.schedule.nodes.iter().any(|planned| LastingFault::of(planned).is_some());
        let dns = needs_names.then(|| names::install(&network)).transpose()?;
        if needs_names {
            cluster.use_names();
        }
        let destinations = Destination::start_all(&settings.destinations, &network, directory);
        let destinations =
            Arc::new(destinations.context("start the servers that --destinations selects")?);
        // A cluster bootstraps at the highest version that all members support. One node runs the previous build
        // until its first restart, so that every node can later roll back to that build.
        if let Some(previous) = &settings.previous {
            cluster.node(0).binary.clone_from(previous);
        }
        cluster.start()?;
        cluster.node(0).binary.clone_from(&settings.gateway);
        cluster.leader(BOOTSTRAP_TIMEOUT).context("form a cluster")?;

        let post = |path: &str, body: &serde_json::Value| {
            Ok::<_, anyhow::Error>(
                cluster.request("POST", path, Some(body), BOOTSTRAP_TIMEOUT)?.json(),
            )
        };
        // A repair needs snapshots only if the journal no longer has the lost events. Half of all runs test that.
        if !destinations.is_empty() && settings.seed.is_multiple_of(2) {
            let body = json!({ "journal_retention_ms": 0 });
            cluster.request("PATCH", "/cluster/settings", Some(&body), BOOTSTRAP_TIMEOUT)?;
        }
        let quotas = json!({ "max_cdc_sinks": 3 + destinations.len() });
        post("/orgs", &json!({ "org_id": ORG, "display_name": CONTROL, "quotas": quotas }))?;
        let peers = mesh::peers(&network, settings.mesh_nodes);
        // Mesh nodes without certificates keep working alongside enrolled devices.
        let formation = json!({
            "app_id": FORMATION,
            "static_peers": peers,
            "enrollment": { "mesh_access": "secret" },
        });
        post(&format!("/orgs/{ORG}/formations"), &formation)?;
        let mut kinds = vec![
            ("file", json!({ "sink_type": { "File": { "name": "events" } } })),
            (
                "webhook",
                json!({
                    "sink_type": { "Webhook": { "url": receiver.url() } },
                    "credentials": {
                        "signing_secret": format!("whsec_{}", STANDARD.encode(SIGNING_KEY)),
                    },
                }),
            ),
            (
                "nats",
                json!({
                    "sink_type": { "Nats": { "subject_prefix": "cdc", "url": nats.url() } },
                    "credentials": { "user": "gateway", "password": NATS_PASSWORD },
                }),
            ),
        ];
        kinds.extend(destinations.iter().map(|server| {
            (server.product.name(), json!({ "sink_type": server.sink_type(), "payload": "state" }))
        }));
        let mut sinks = Vec::new();
        for (name, body) in kinds {
            let created = post(&format!("/orgs/{ORG}/sinks"), &body)?;
            let id = created["sink_id"].as_str().context("the created sink has no ID")?;
            sinks.push((name.to_owned(), id.to_owned()));
        }

        let path = format!("/orgs/{ORG}/formations/{FORMATION}/credentials");
        let response = cluster.request("GET", &path, None, BOOTSTRAP_TIMEOUT)?.json();
        let credentials = response["credentials"].as_str().context("credentials")?.to_owned();
        secrets.push(("the formation's secret", formation_secret(&credentials)?));
        let token = json!({ "app_id": FORMATION, "label": "never used" });
        let token = post(&format!("/orgs/{ORG}/tokens"), &token)?;
        let token = token["token"].as_str().context("the response has no token")?.as_bytes();
        // Only the end of the token is scanned for, because its beginning may be the public ID.
        secrets.push(("an enrollment token", token[token.len().saturating_sub(20)..].to_vec()));
        let search = Arc::new(Search::new(&secrets));
        *wanted.lock().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&search);

        let seconds = settings.warm_up_s + settings.chaos_s;
        let work = MeshWorkload {
            binary: &settings.gateway,
            credentials: &credentials,
            rate: settings.mesh_rate,
            changes: u64::from(settings.mesh_rate) * seconds,
            seed: settings.seed,
            directory,
        };
        let field = MeshNodes::start(&network, settings.mesh_nodes, &work)?;
        Ok(Self {
            recorder,
            cluster,
            receiver,
            nats,
            _dns: dns,
            destinations,
            backups,
            _bucket: bucket,
            field,
            search,
            sinks,
        })
    }
}

/// `u16 LE name length │ name │ 8 bytes mesh id │ 32 bytes secret │ …`
fn formation_secret(credentials: &str) -> Result<Vec<u8>> {
    let bytes = STANDARD.decode(credentials).context("read the credentials")?;
    let length = bytes.first_chunk::<2>().map(|length| usize::from(u16::from_le_bytes(*length)));
    let begin = length.context("read the credentials")? + 10;
    Ok(bytes.get(begin..begin + 32).context("find the secret in the credentials")?.to_vec())
}
