//! The runbook that converts a cluster, on three nodes under load, and both builds in one cluster (INV-1, INV-10).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use peat_gateway_harness::gateway_command;
use serde_json::{Value, json};

use super::run;
use crate::support::certificates::TestCa;
use crate::support::cli::{self, text};
use crate::support::cluster::{BINARY, Cluster, KEK};
use crate::support::load::Load;
use crate::support::object_store::ObjectStore;
use crate::support::runbook::{OperatorShell, blocks};
use crate::support::sink_servers::{Kind, Server};
use crate::support::{self, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(120);
const FIELD: &str = "/orgs/acme/formations/field";
/// The standard build's devices, which prefer X25519 as released devices do. The gateway dials the second.
const DEVICES: [&str; 2] = ["dialing", "dialed"];
const AWS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "peat"),
    ("AWS_SECRET_ACCESS_KEY", "secret"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

/// Returns the standard build of the same commit.
fn standard_binary() -> PathBuf {
    std::env::var_os("STANDARD_BINARY").expect("run this test with .ci/fips").into()
}

#[test]
fn the_runbook_converts_a_cluster_under_load_and_loses_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let Some(mut site) = Box::pin(Site::start()).await else { return };
        let [check, sinks, installed, require, rotate] =
            <[String; 5]>::try_from(blocks("fips.md")).expect("five blocks");
        let load = Load::start(&site.cluster.any(), 4).await;
        site.operator.run(&check);
        site.operator.run(&sinks);
        site.assert_healthy_under(0).await;

        site.install(1, Path::new(BINARY)).await;
        let rejection = run(&site.cluster, "cluster settings --require-fips true").failed(4);
        assert!(rejection.contains("node-3 runs") && !rejection.contains("node-2"), "{rejection}");
        site.assert_healthy_under(1).await;
        let held_at = site.assert_forgotten_sink_waits().await;
        // A leader of the standard build reads what the other has written, and can use the password again.
        site.assert_healthy_under(2).await;
        site.wait_beyond("forgotten", held_at).await;

        for node in [0, 2] {
            site.install(node, Path::new(BINARY)).await;
        }
        assert!(site.operator.run(&installed).stdout.contains("+fips"));
        site.assert_healthy_under(0).await;
        site.assert_forgotten_sink_waits().await;
        site.operator.run(&sinks.replace("warehouse", "forgotten"));
        site.assert_sinks_hold_the_same_events().await;

        site.operator.run(&require);
        site.configure_new_key().await;
        site.operator.run(&rotate);
        site.cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_KEK_PREVIOUS"));
        site.install(1, &standard_binary()).await;
        site.wait_for_alarm(true).await;
        site.assert_healthy_under(1).await;
        site.install(1, Path::new(BINARY)).await;
        site.wait_for_alarm(false).await;
        load.check(&site.cluster.any()).await;
        load.stop().await;
        site.cluster.wait_equal().await;
    });
}

#[test]
fn either_build_joins_the_other_until_the_cluster_requires_fips() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let standard = standard_binary();
        let mut cluster = Cluster::prepare(4);
        let first = cluster.nodes[0].peer_address();
        cluster.nodes[0].set("PEAT_INITIAL_PEERS", &first);
        for node in &mut cluster.nodes[1..] {
            node.unset("PEAT_INITIAL_PEERS");
            node.set("PEAT_JOIN", &first);
        }
        cluster.relax_timeouts();
        cluster.nodes[0].binary = standard.clone();
        cluster.nodes[0].start();
        cluster.nodes[1].start();
        wait_for_members(&cluster, 2).await;

        cluster.nodes[0].stop();
        cluster.nodes[0].binary = BINARY.into();
        cluster.nodes[0].start();
        wait_for_members(&cluster, 2).await;
        cluster.nodes[2].binary = standard.clone();
        cluster.nodes[2].start();
        wait_for_members(&cluster, 3).await;

        cluster.nodes[2].stop();
        let rejection = run(&cluster, "cluster settings --require-fips true").failed(4);
        assert!(rejection.contains("node-3 is down"), "{rejection}");
        cluster.nodes[2].binary = BINARY.into();
        cluster.nodes[2].start();
        wait_for_members(&cluster, 3).await;
        run(&cluster, "cluster settings --require-fips true").json();

        cluster.nodes[3].binary = standard;
        cluster.nodes[3].start();
        cluster.nodes[3].wait_logged("the cluster requires the FIPS build").await;
        wait_for_members(&cluster, 3).await;
        cluster.nodes[3].kill();
        cluster.nodes[3].binary = BINARY.into();
        cluster.nodes[3].start();
        wait_for_members(&cluster, 4).await;
    });
}

/// Waits until the cluster has a leader, and this many members, all of which respond.
async fn wait_for_members(cluster: &Cluster, count: usize) {
    wait_for(&format!("{count} members"), TIMEOUT, || async {
        let status = cluster.api(0).get_json("/cluster").await?;
        let nodes = status["nodes"].as_array().expect("a list");
        let is_complete = nodes.len() == count && nodes.iter().all(|node| node["role"] != "down");
        let has_leader = nodes.iter().any(|node| node["role"] == "leader");
        if is_complete && has_leader { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

/// A cluster of the standard build with two devices, backups in a bucket, and two Postgres sinks with a password.
struct Site {
    cluster: Cluster,
    operator: OperatorShell,
    postgres: Server,
    backups: String,
    key: String,
    /// Each has a secret that the node which created it has encrypted.
    formations: Vec<String>,
    devices: Vec<tokio::process::Child>,
    _store: ObjectStore,
}

impl Site {
    async fn start() -> Option<Self> {
        let store = ObjectStore::start().await?;
        let backups = format!("s3://lake/peat?endpoint={}", store.url);
        let mut cluster = Cluster::prepare(3);
        let postgres = start_postgres(cluster.directory()).await?;
        cluster.relax_timeouts();
        cluster.set("PEAT_BACKUP_DIR", &backups);
        AWS.iter().for_each(|(name, value)| cluster.set(name, value));
        cluster.nodes.iter_mut().for_each(|node| node.binary = standard_binary());
        cluster.start_all();
        cluster.wait_ready().await;

        let operator = OperatorShell {
            folder: cluster.directory().to_owned(),
            url: Vec::from_iter(cluster.nodes.iter().map(|node| node.url())).join(","),
            bind: String::new(),
            variables: Vec::new(),
        };
        let dialed = format!("127.0.0.1:{}", ports::free());
        let database = format!("postgres://peat:secret@127.0.0.1:{}/postgres", postgres.port);
        operator.run(&format!(
            "peat-gateway org create acme
             peat-gateway formation create field --org acme --peer dialed@{dialed}
             peat-gateway formation credentials field --org acme > field.credentials
             for name in warehouse forgotten; do
               peat-gateway sink create --org acme --name $name --schema $name --from-earliest --postgres {database} \\
                 --server-ca server-ca.pem --client-certificate gateway.pem --client-key gateway.key
             done"
        ));
        let mut site = Self {
            cluster,
            operator,
            postgres,
            backups,
            key: KEK.to_owned(),
            formations: Vec::new(),
            devices: Vec::new(),
            _store: store,
        };
        let nodes = site.cluster.nodes.iter();
        let peers = nodes.map(|node| format!("--peer=peat-gateway@{}", node.mesh_address()));
        let peers = Vec::from_iter(peers);
        site.start_device(DEVICES[0], &peers);
        site.start_device(DEVICES[1], &[format!("--bind={dialed}")]);
        Some(site)
    }

    fn start_device(&mut self, name: &str, options: &[String]) {
        let mut device = tokio::process::Command::from(gateway_command(&[], &standard_binary()));
        device.args(["mesh-node", "--name", name, "--state", name, "--rate", "2"]);
        device.args(["--documents", "2", "--credentials", "field.credentials"]).args(options);
        device.current_dir(self.cluster.directory()).stdout(Stdio::null()).stderr(Stdio::null());
        self.devices.push(device.kill_on_drop(true).spawn().expect("the device starts"));
    }

    /// Restarts a node with another binary, on the same data directory.
    async fn install(&mut self, node: usize, binary: &Path) {
        let status = self.cluster.nodes[node].stop().expect("the node ran");
        assert!(status.success(), "{status}: {}", self.cluster.nodes[node].log_tail());
        self.cluster.nodes[node].binary = binary.to_owned();
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }

    async fn configure_new_key(&mut self) {
        self.key = "5a".repeat(32);
        self.cluster.set("PEAT_KEK", &self.key);
        self.cluster.set("PEAT_KEK_PREVIOUS", KEK);
        for node in 0..3 {
            self.install(node, Path::new(BINARY)).await;
        }
    }

    /// Makes a node the leader, and checks that it reads what any node has written, and that any build reads its own.
    async fn assert_healthy_under(&mut self, leader: usize) {
        run(&self.cluster, &format!("cluster transfer --to node-{}", leader + 1)).json();
        let api = self.cluster.api(leader);
        let formation = format!("sealed-{}", self.formations.len());
        api.create("/orgs/acme/formations", &json!({ "app_id": formation })).await;
        self.formations.push(formation);
        for node in 0..3 {
            for formation in &self.formations {
                let path = format!("/orgs/acme/formations/{formation}/credentials");
                let api = self.cluster.api(node);
                wait_for(&path, TIMEOUT, || api.get_json(&path)).await;
            }
        }
        self.wait_for_changes_from_both_devices().await;
        self.wait_beyond("warehouse", self.cursor("warehouse").await).await;

        run(&self.cluster, "cluster backups --now").json();
        for binary in [standard_binary(), BINARY.into()] {
            let mut inspect = gateway_command(&[], &binary);
            inspect.args(["snapshot", "inspect", &self.backups, "-o", "json"]);
            inspect.envs(AWS).env("PEAT_KEK", &self.key);
            cli::finish(inspect).json();
        }
    }

    async fn wait_for_changes_from_both_devices(&self) {
        let api = self.cluster.any();
        let before = api.journal("acme").await.len();
        wait_for("changes from both devices", TIMEOUT, || async {
            let journal = api.journal("acme").await;
            let events = Value::from(journal.get(before..).unwrap_or_default()).to_string();
            match DEVICES.iter().find(|device| !events.contains(**device)) {
                Some(device) => Err(format!("none from {device}: {}", api.read(FIELD).await)),
                None => Ok(()),
            }
        })
        .await;
    }

    async fn cursor(&self, sink: &str) -> u64 {
        let cursor = run(&self.cluster, &format!("sink cursor {sink} --org acme")).json();
        cursor["acknowledged"].as_u64().expect("a sequence")
    }

    async fn wait_beyond(&self, sink: &str, sequence: u64) {
        wait_for(&format!("{sink} to pass {sequence}"), TIMEOUT, || async {
            let cursor = self.cursor(sink).await;
            if cursor > sequence { Ok(()) } else { Err(cursor) }
        })
        .await;
    }

    /// Waits for the problem of the sink that still has a password, and returns its cursor, which doesn't move.
    async fn assert_forgotten_sink_waits(&self) -> u64 {
        wait_for("the sink's problem", TIMEOUT, || async {
            let problems = self.cluster.any().get_json("/problems").await?.to_string();
            let parts = ["forgotten", "FIPS build", "use a client certificate"];
            if parts.iter().all(|part| problems.contains(part)) { Ok(()) } else { Err(problems) }
        })
        .await;
        let held_at = self.cursor("forgotten").await;
        self.wait_beyond("warehouse", held_at + 2).await;
        assert_eq!(self.cursor("forgotten").await, held_at);
        held_at
    }

    async fn assert_sinks_hold_the_same_events(&self) {
        let through = self.cursor("warehouse").await;
        self.wait_beyond("forgotten", through).await;
        for sink in ["warehouse", "forgotten"] {
            // The event of `sink test` has the sequence 0.
            let count = format!(
                "SELECT count(*) FROM {sink}.events WHERE sequence BETWEEN 1 AND {through}"
            );
            assert_eq!(self.postgres.query(&[&count]).trim(), through.to_string(), "{sink}");
        }
    }

    async fn wait_for_alarm(&self, is_raised: bool) {
        wait_for("the alarm `fips_required` to change", TIMEOUT, || async {
            let status = self.cluster.any().get_json("/cluster").await?.to_string();
            if status.contains("fips_required") == is_raised { Ok(()) } else { Err(status) }
        })
        .await;
    }
}

/// Starts a server that requires a client certificate, and writes the runbook's files to `folder`.
async fn start_postgres(folder: &Path) -> Option<Server> {
    let authority = TestCa::new("sinks");
    let [own, client] = [(); 2].map(|()| authority.sign(2100));
    for (name, pem) in [
        ("server-ca.pem", &authority.pem),
        ("gateway.pem", &client.cert),
        ("gateway.key", &client.key),
    ] {
        std::fs::write(folder.join(name), pem).expect("a file");
    }
    let server = Server::prepare(Kind::Postgres);
    server.write("ca.pem", &authority.pem);
    server.write("own.pem", &(own.key + &own.cert));
    server.write(
        "hba",
        "host all postgres all trust\nhostssl all peat all trust clientcert=verify-ca\n",
    );
    let at = text(server.directory()).to_owned();
    let settings = format!(
        "ssl=on\nssl_cert_file='{at}/own.pem'\nssl_key_file='{at}/own.pem'\nssl_ca_file='{at}/ca.pem'\nhba_file='{at}/hba'"
    );
    let server = server.started(&settings).await?;
    server.query(&["CREATE USER peat; GRANT CREATE ON DATABASE postgres TO peat"]);
    Some(server)
}
