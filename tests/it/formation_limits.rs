//! Formations beyond the open file limit or the exposed UDP ports are reported, and the API keeps serving.

use std::collections::BTreeSet;
use std::time::Duration;

use peat_gateway_mesh::node::Pacing;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, cli, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const FORMATIONS: &str = "/orgs/acme/formations";
/// The number of formations that run with 256 open files and one bind address.
const CAPACITY: usize = 16;
/// The descriptors of an endpoint with one bind address.
const FILES_PER_FORMATION: usize = 2;
/// More formations than 256 descriptors would be enough for.
const CREATED: usize = 130;

/// Waits until exactly the `running` formations are observed, and the other `held_back` are reported.
async fn wait_running(api: &Api, running: &[String], held_back: usize) {
    let expected: BTreeSet<_> = running.iter().map(String::as_str).collect();
    wait_for("the oldest formations to run", TIMEOUT, || async {
        let all = api.get_json("/completeness?limit=1000").await?;
        let all = all.as_array().expect("a list");
        let is_running =
            |one: &&Value| one["status"] == "complete" || one["status"] == "catching_up";
        let found: BTreeSet<_> =
            all.iter().filter(is_running).filter_map(|one| one["app_id"].as_str()).collect();
        let reported =
            all.iter().filter(|one| one["gaps_by_reason"] == json!({"open_file_limit": 1})).count();
        let is_reached = found == expected && reported == held_back;
        is_reached.then_some(()).ok_or_else(|| format!("{found:?} run, {reported} are held back"))
    })
    .await;
}

/// Waits until `/health` has the status and contains the text, and returns it as text.
async fn wait_health(api: &Api, status: &str, text: &str) -> String {
    wait_for(&format!("/health to be {status} with {text}"), TIMEOUT, || async {
        let health = api.get_json("/health").await?;
        let shown = health.to_string();
        if health["status"] == status && shown.contains(text) { Ok(shown) } else { Err(shown) }
    })
    .await
}

/// Counts the sockets of a process.
fn sockets(pid: u32) -> usize {
    let files = std::fs::read_dir(format!("/proc/{pid}/fd")).expect("the node is running");
    let targets = files.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
    targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count()
}

#[test]
fn formations_beyond_the_open_file_limit_are_held_back_until_there_is_room() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        let limited = ["sh", "-c", "ulimit -n 256 && exec \"$0\" \"$@\""];
        cluster.nodes[0].wrapper = limited.map(str::to_owned).to_vec();
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let quotas = json!({"max_formations": CREATED});
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme", "quotas": quotas}))
            .await;
        let pid = cluster.nodes[0].pid().expect("the node is running");
        let sockets_before = sockets(pid);
        // IDs descend, so that age and not the ID decides which formations run.
        for number in (0..CREATED).rev() {
            api.create(FORMATIONS, &json!({"app_id": format!("f{number:03}")})).await;
        }
        let mut by_age = api.read(&format!("{FORMATIONS}?limit=1000")).await;
        let by_age = by_age.as_array_mut().expect("a list");
        by_age.sort_by_key(|one| one["created_at"].as_u64());
        let by_age: Vec<_> =
            by_age.iter().map(|one| one["app_id"].as_str().expect("an ID").to_owned()).collect();
        wait_running(&api, &by_age[..CAPACITY], CREATED - CAPACITY).await;
        wait_for("endpoints to use no more descriptors than their share", TIMEOUT, || async {
            let per_formation = sockets(pid).saturating_sub(sockets_before) / CAPACITY;
            let is_within = per_formation <= FILES_PER_FORMATION;
            is_within.then_some(()).ok_or_else(|| format!("{per_formation} each"))
        })
        .await;

        let public = wait_health(&api, "degraded", "limit of 256 allows only 16 formations").await;
        assert!(public.contains("LimitNOFILE") && !public.contains("acme"), "{public}");
        let log = std::fs::read_to_string(&cluster.nodes[0].log).expect("the log");
        assert_eq!(log.matches("open file limit is too low").count(), 1, "{log}");
        assert!(!log.contains("Too many open files"), "{log}");

        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        wait_running(&api, &by_age[..CAPACITY], CREATED - CAPACITY).await;
        let url = cluster.nodes[0].url();
        let next = &by_age[CAPACITY];
        let formation = |arguments: &[&str]| {
            cli::run(&[&["formation"], arguments, &["--org", "acme", "--url", &url]].concat())
        };
        wait_for("`formation get` to warn", TIMEOUT, || async {
            let printed = formation(&["get", next]);
            let warns = printed.stderr.contains("a limit of 2048 is enough for all; raise");
            warns.then_some(()).ok_or_else(|| format!("{printed:?}"))
        })
        .await;

        let deleted = formation(&["delete", &by_age[0], "--yes"]);
        assert_eq!(deleted.code, 0, "{deleted:?}");
        wait_running(&api, &by_age[1..=CAPACITY], CREATED - CAPACITY - 1).await;
    });
}

#[test]
fn a_formation_beyond_the_exposed_ports_is_reported_and_still_dials_its_devices() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.set("PEAT_MESH_SERVICE_PORTS", "1");
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let url = cluster.nodes[0].url();
        api.create("/orgs", &json!({"org_id": "other", "display_name": "Other"})).await;
        let create = |app| {
            cli::run(&["formation", "create", app, "--org", "other", "--url", &url, "-o", "json"])
        };
        assert_eq!(create("exposed").json().get("warnings"), None);
        let beyond = create("beyond");
        let cause = format!("UDP port {} is outside the exposed range", beyond.json()["mesh_port"]);
        assert!(beyond.stderr.contains(&cause), "{beyond:?}");
        assert!(beyond.stderr.contains("PEAT_MESH_SERVICE_PORTS to at least 2"), "{beyond:?}");

        let field = DeviceFleet::start_paced(&api, Pacing::Stock).await;
        field.put("orders:1", 1);
        wait_for("the document to arrive, and the gap to be listed", TIMEOUT, || async {
            let formation = api.get_json(&format!("{FORMATIONS}/field")).await?;
            let report = api.get_json("/completeness?app_id=field").await?[0].take();
            let is_reached = formation["documents"] == 1
                && report["status"] == "incomplete"
                && report["gaps_by_reason"] == json!({"port_not_exposed": 1});
            is_reached.then_some(()).ok_or_else(|| format!("{formation} {report}"))
        })
        .await;
        wait_health(&api, "degraded", "PEAT_MESH_SERVICE_PORTS to at least 3").await;

        cluster.nodes[0].kill();
        cluster.set("PEAT_MESH_SERVICE_PORTS", "3");
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        assert_eq!(api.read(&format!("{FORMATIONS}/field")).await.get("warnings"), None);
    });
}
