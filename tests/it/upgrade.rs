//! Two builds side by side: a rolling upgrade from the previous build, and a rollback (INV-1, INV-10).
//!
//! Until a format changes, both builds support the same cluster versions. The cluster therefore starts from the newest
//! fixture with a lower version than this build's, so that there is always an upgrade to finish.

use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;
use peat_gateway_state::VERSION;
use peat_gateway_state::version_gates::{FIRST_VERSION, FLOOR_VERSION};
use reqwest::Method;
use serde_json::{Value, json};

use crate::compat;
use crate::support::cluster::{BINARY, Cluster};
use crate::support::load::Load;
use crate::support::random::seeded_rng;
use crate::support::runbook::run_page_in;
use crate::support::{self, cli, previous, wait_for};

/// Number of concurrent writers while nodes are upgraded.
const WRITERS: usize = 6;
/// Timeout for one step, sized for a busy machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of leader changes before every node must have led.
const LEADER_CHANGES_MAX: usize = 40;

/// A cluster under load whose nodes change builds one at a time.
struct Rolling {
    cluster: Cluster,
    load: Load,
    rng: Rng,
    old: PathBuf,
    /// The cluster version before the upgrade is finished.
    from: u16,
    /// Number of formations. Each has a slot, regardless of which build applied the entry.
    formations: u64,
}

/// Returns the highest cluster version that the previous build supports, which is that of the newest fixture.
fn previous_version() -> u16 {
    compat::fixtures().iter().map(|fixture| compat::version_of(fixture)).max().expect("a fixture")
}

#[test]
fn previous_build_and_this_one_run_side_by_side_until_the_upgrade_is_finished() {
    let old = match previous::binary() {
        Ok(binary) => binary,
        Err(reason) => {
            support::not_run("a mixed cluster of two builds", &reason);
            return;
        }
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let rng = seeded_rng("two builds");
        let mut cluster = Cluster::prepare(3);
        cluster.nodes.iter_mut().for_each(|node| node.binary = old.clone());
        let fixtures = compat::fixtures().into_iter().map(|path| (compat::version_of(&path), path));
        let older = fixtures.filter(|(version, _)| *version < VERSION);
        let (from, fixture) = older.max().expect("an older fixture");
        compat::unpack(&fixture, &mut cluster);
        cluster.nodes[0].start();
        compat::join_others(&mut cluster).await;
        let formations = cluster.any().read("/formations").await;
        let formations = formations.as_array().expect("a list").len() as u64;
        let load = Load::start(&cluster.any(), WRITERS).await;
        let mut rolling = Rolling { cluster, load, rng, old: old.clone(), from, formations };
        let new = json!({ "org_id": "field", "display_name": "Field" });
        rolling.cluster.any().create("/orgs", &new).await;
        rolling.create_formation().await;
        rolling.settle("three nodes of the previous build").await;

        rolling.swap_binary(0, Path::new(BINARY)).await;
        rolling.rotate_leadership("one node of this build").await;
        rolling.waits_for(0, &["node-2", "node-3"]).await;
        rolling.create_formation().await;
        rolling.settle("one node of this build").await;

        // Until the upgrade is finished, a node can be rolled back on the same data directory.
        rolling.swap_binary(0, &old).await;
        rolling.rotate_leadership("rolled back to the previous build").await;
        rolling.settle("rolled back to the previous build").await;
        rolling.swap_binary(0, Path::new(BINARY)).await;

        rolling.swap_binary(1, Path::new(BINARY)).await;
        rolling.rotate_leadership("two nodes of this build").await;
        rolling.waits_for(1, &["node-3"]).await;
        rolling.create_formation().await;
        rolling.settle("two nodes of this build").await;

        rolling.swap_binary(2, Path::new(BINARY)).await;
        rolling.rotate_leadership("three nodes of this build").await;
        rolling.waits_for(2, &[]).await;
        rolling.swap_binary(1, &old).await;
        rolling.settle("one node rolled back").await;
        rolling.swap_binary(1, Path::new(BINARY)).await;

        rolling.stopped_node_blocks_the_upgrade().await;
        rolling.finish().await;
        let node = rolling.rng.usize(0..3);
        rolling.previous_build_is_kept_out(node).await;
        if previous_version() == VERSION {
            rolling.swap_binary(node, &old).await;
        }
        rolling.rotate_leadership("the upgrade is finished").await;
        rolling.create_formation().await;
        rolling.settle("the upgrade is finished").await;
        for node in 0..3 {
            assert_eq!(rolling.slots(node), rolling.formations, "after restarts, at node {node}");
        }
        let total = rolling.load.stop().await;
        println!("{total} acknowledged writes survived the upgrade");
    });
}

#[test]
fn older_cli_saves_a_snapshot_that_only_a_build_of_its_cluster_version_restores() {
    let Ok(old) = previous::binary().map_err(|why| support::not_run("an older CLI", &why)) else {
        return;
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let url = cluster.nodes[0].url();
        let run = |binary: &Path, line: &str| {
            let mut command = std::process::Command::new(binary);
            command.args(line.split(' ')).current_dir(cluster.directory());
            command.env("PEAT_URL", &url).env("PEAT_ADMIN_TOKEN", support::cluster::ADMIN_TOKEN);
            cli::finish(command)
        };
        let new = Path::new(BINARY);
        run(&old, "snapshot save old.snapshot -o json").json();
        assert_eq!(
            run(new, "snapshot save new.snapshot -o json").json()["command_version"],
            VERSION
        );

        // The CLI of cluster version 7 sends no `User-Agent`, and gets the snapshot in a wrapper.
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let request = http.get(format!("{url}/cluster/snapshot"));
        let response = request.bearer_auth(support::cluster::ADMIN_TOKEN).send().await;
        let wrapped = response.expect("a response").bytes().await.expect("a snapshot");
        let headers = wrapped.windows(8).filter(|bytes| bytes == b"PEATSNAP").count();
        assert_eq!(headers, 2, "the wrapper and the snapshot have a header each");
        std::fs::write(cluster.directory().join("wrapped.snapshot"), wrapped).expect("written");

        for name in ["old", "wrapped"] {
            let file = format!("{name}.snapshot");
            let inspected = run(new, &format!("snapshot inspect {file} -o json")).json();
            assert_eq!(inspected["command_version"], VERSION);
            let restore = format!("snapshot restore {file} -o json --data-dir {name}");
            let by_old = run(&old, &format!("{restore}-by-old"));
            assert_eq!(by_old.code, if previous_version() < VERSION { 4 } else { 0 }, "{by_old:?}");
            let restored = run(new, &restore).json();
            assert!(restored["rows"].as_u64() > Some(5), "{restored}");

            let mut bytes = std::fs::read(cluster.directory().join(file)).expect("the snapshot");
            bytes.pop();
            std::fs::write(cluster.directory().join("cut.snapshot"), bytes).expect("written");
            run(new, "snapshot inspect cut.snapshot").failed(4);
        }
    });
}

#[test]
fn page_on_upgrading_runs_as_written() {
    let old = match previous::binary() {
        Ok(binary) => binary,
        Err(reason) => {
            support::not_run("the page on upgrading", &reason);
            return;
        }
    };
    let directory = tempfile::tempdir().expect("a directory");
    let former = directory.path().join("former");
    std::fs::create_dir(&former).expect("a directory");
    std::os::unix::fs::symlink(old, former.join("peat-gateway")).expect("a link");
    run_page_in("upgrade.md", directory.path(), &[]);
}

impl Rolling {
    /// Restarts a node with another binary, on the same data directory.
    async fn swap_binary(&mut self, node: usize, binary: &Path) {
        let status = self.cluster.nodes[node].stop().expect("the node ran");
        assert!(status.success(), "{status}: {}", self.cluster.nodes[node].log_tail());
        self.cluster.nodes[node].binary = binary.to_owned();
        self.cluster.start_all();
        self.cluster.wait_ready().await;
        self.progress().await;
    }

    /// Waits for acknowledged writes that started after this call.
    async fn progress(&self) {
        let goal = self.load.acknowledged() + 2 * WRITERS as u64;
        wait_for("acknowledged writes", STEP_TIMEOUT, || async {
            match self.load.acknowledged() {
                now if now >= goal => Ok(()),
                now => Err(format!("{now} of {goal}")),
            }
        })
        .await;
    }

    /// Stops or kills the leader repeatedly, until each node has led and accepted writes.
    async fn rotate_leadership(&mut self, step: &str) {
        let mut has_led = [false; 3];
        for _ in 0..LEADER_CHANGES_MAX {
            let leader = self.cluster.leader().await;
            if !std::mem::replace(&mut has_led[leader], true) {
                self.progress().await;
            }
            if has_led == [true; 3] {
                println!("{step}: each node has led");
                return;
            }
            // A stopping leader chooses its successor. After a kill, the successor is random.
            if self.rng.u64(0..2) == 0 {
                self.cluster.nodes[leader].stop();
            } else {
                self.cluster.nodes[leader].kill();
            }
            // The old leader restarts only after another node leads, or it could be elected again.
            self.cluster.leader().await;
            self.cluster.start_all();
            self.cluster.wait_ready().await;
        }
        panic!("{step}: after {LEADER_CHANGES_MAX} leader changes only {has_led:?} have led");
    }

    /// Checks that all nodes have the same state, and that no acknowledged write is missing.
    async fn settle(&self, step: &str) {
        self.progress().await;
        let paused = self.load.pause().await;
        self.cluster.wait_equal().await;
        drop(paused);
        self.load.check(&self.cluster.any()).await;
        println!("{step}: equal state, {} acknowledged writes survived", self.load.acknowledged());
    }

    /// Creates a formation. All nodes apply the entry, regardless of their build.
    async fn create_formation(&mut self) {
        let new = json!({ "app_id": format!("formation-{}", self.formations) });
        self.cluster.any().create("/orgs/field/formations", &new).await;
        self.formations += 1;
    }

    /// Returns the number of formations that have a slot in a node's state.
    fn slots(&self, node: usize) -> u64 {
        let file = self.cluster.directory().join("state.snapshot");
        let file = cli::text(&file);
        let url = self.cluster.nodes[node].url();
        let saved = cli::run(&["snapshot", "save", file, "--overwrite", "--url", &url]);
        assert_eq!(saved.code, 0, "{saved:?}");
        let found = cli::run(&["snapshot", "inspect", file, "-o", "json"]).json();
        let spaces = found["spaces"].as_array().expect("a list");
        let slots = spaces.iter().find(|space| space["space"] == "mesh_slot");
        slots.map_or(0, |space| space["rows"].as_u64().expect("a number"))
    }

    /// Checks that the cluster still has its previous version, and that a node of this build lists the
    /// members that block the upgrade.
    async fn waits_for(&self, node: usize, old_nodes: &[&str]) {
        let blockers = if previous_version() < VERSION { old_nodes } else { &[] };
        let api = self.cluster.api(node);
        let old = json!([FIRST_VERSION, previous_version()]);
        let new = json!([FLOOR_VERSION, VERSION]);
        wait_for("all nodes to report their supported versions", STEP_TIMEOUT, || async {
            let shown = api.get_json("/cluster").await?;
            assert_eq!(shown["version"], self.from, "{shown}");
            let reasons = shown["upgrade"]["held_back_by"].to_string();
            let mut nodes = shown["nodes"].as_array().expect("nodes").iter();
            let knows_upgrade = |node: &Value| {
                let name = node["name"].as_str().expect("a name");
                let is_old = blockers.contains(&name);
                let supports = if is_old { &old } else { &new };
                node["supports"] == *supports && reasons.contains(name) == is_old
            };
            let all = shown["upgrade"]["to"] == VERSION && nodes.all(knows_upgrade);
            if all { Ok(()) } else { Err(shown.to_string()) }
        })
        .await;
        if !blockers.is_empty() {
            self.is_held_back_by(node, blockers[0]).await;
        }
    }

    /// Checks that a node that is down blocks the upgrade, because it might return with an older build.
    async fn stopped_node_blocks_the_upgrade(&mut self) {
        let leader = self.cluster.leader().await;
        let follower = (leader + 1) % 3;
        self.cluster.nodes[follower].stop();
        self.progress().await;
        self.is_held_back_by(leader, &format!("node-{}", follower + 1)).await;
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }

    /// Checks that a node rejects the request to finish the upgrade, and names the blocker.
    async fn is_held_back_by(&self, node: usize, blocker: &str) {
        let response =
            self.cluster.api(node).send(Method::POST, "/cluster/upgrade", None, &[]).await;
        let response = response.expect("a response");
        let problem = response.json();
        assert_eq!(
            (response.status, &problem["code"]),
            (409, &json!("upgrade_held_back")),
            "{problem}"
        );
        assert!(problem["detail"].to_string().contains(blocker), "{problem}");
    }

    /// Finishes the upgrade through a random node, and waits until every node has the new version.
    async fn finish(&mut self) {
        let node = self.rng.usize(0..3);
        let raised = wait_for("the upgrade to be finished", STEP_TIMEOUT, || async {
            let response =
                self.cluster.api(node).send(Method::POST, "/cluster/upgrade", None, &[]).await?;
            if response.status == 200 { Ok(response.json()) } else { Err(format!("{response:?}")) }
        })
        .await;
        assert_eq!(raised, json!({ "from": self.from, "to": VERSION }));
        for node in 0..3 {
            wait_for("the node to have the new version", STEP_TIMEOUT, || async {
                let shown = self.cluster.api(node).get_json("/cluster").await?;
                if shown["version"] == VERSION { Ok(()) } else { Err(shown.to_string()) }
            })
            .await;
        }
    }

    /// Checks that after the upgrade, the previous build rejects the data directory and logs which build to start.
    async fn previous_build_is_kept_out(&mut self, node: usize) {
        let data = self.cluster.nodes[node].data.join("FORMAT");
        wait_for("the data directory to be marked", STEP_TIMEOUT, || async {
            let text = std::fs::read_to_string(&data).map_err(|error| error.to_string())?;
            let marked = text.contains(&format!("cluster version {VERSION}"));
            if marked { Ok(()) } else { Err(text) }
        })
        .await;
        self.cluster.nodes[node].stop();
        let marked = std::fs::read_to_string(&data).expect("FORMAT");
        if previous_version() == VERSION {
            // No newer version exists yet, so mark the directory as the next upgrade will.
            let [this, next] =
                [VERSION, VERSION + 1].map(|number| format!("cluster version {number}"));
            std::fs::write(&data, marked.replace(&this, &next)).expect("written");
        }
        self.cluster.nodes[node].binary = self.old.clone();
        self.cluster.nodes[node].start();
        let status = self.cluster.nodes[node].wait_exit(STEP_TIMEOUT).await;
        let log = self.cluster.nodes[node].log_tail();
        assert_eq!(status.code(), Some(1), "{log}");
        assert!(log.contains("start the newer build that last ran here"), "{log}");
        std::fs::write(&data, marked).expect("written");
        self.cluster.nodes[node].binary = PathBuf::from(BINARY);
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }
}
