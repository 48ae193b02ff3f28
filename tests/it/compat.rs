//! This build can open the data directories of earlier builds (INV-1).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_state::VERSION;
use peat_gateway_state::version_gates::FLOOR_VERSION;
use serde_json::{Map, Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::{self, wait_for};

/// The KEK that the fixtures were encrypted with. Must match `tests/fixtures/compat/make`.
const KEK: &str = "5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a";
/// Timeout for nodes to start and join, sized for a busy machine.
const JOIN_TIMEOUT: Duration = Duration::from_secs(90);
/// The fixtures' cluster token.
const TOKEN: &str = "token-of-the-compat-fixture";

/// Paths whose responses differ after new nodes have joined, because this test changed the records or
/// the records expired.
const CHANGED: [&str; 5] =
    ["/orgs", "/cluster/settings", "/certificates", "/enrollments", "/access/tokens"];

/// Returns the directories in `tests/fixtures/compat`, one for each release.
pub fn fixtures() -> Vec<PathBuf> {
    let root = support::root().join("tests/fixtures/compat");
    let entries = fs::read_dir(root).expect("the fixtures").map(|entry| entry.expect("one").path());
    let found: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    assert!(!found.is_empty(), "there are no data directories of earlier builds");
    found
}

/// Returns the cluster version of the build that generated a fixture, from its directory name `v<version>`.
pub fn version_of(fixture: &Path) -> u16 {
    let name = fixture.file_name().and_then(|name| name.to_str()).expect("a folder");
    name.strip_prefix('v').and_then(|number| number.parse().ok()).expect("it names a version")
}

/// Checks that `found` contains everything in `expected`. This build may return additional fields.
fn assert_contains_all(path: &str, expected: &Value, found: &Value) {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            for (name, value) in expected {
                assert_contains_all(&format!("{path} {name}"), value, &found[name]);
            }
        }
        (Value::Array(expected), Value::Array(found)) => {
            assert_eq!(expected.len(), found.len(), "{path}");
            for (number, (expected, found)) in expected.iter().zip(found).enumerate() {
                assert_contains_all(&format!("{path} [{number}]"), expected, found);
            }
        }
        _ => assert_eq!(expected, found, "{path}"),
    }
}

/// Checks a response against the recorded one. Audit logs may have grown, through audited reads and checkpoints.
async fn is_unchanged(api: &Api, path: &str, expected: &Value) {
    if path.ends_with("/audit?limit=1000") {
        let before = expected[0]["number"].as_u64().expect("an entry") + 1;
        assert_contains_all(path, expected, &api.read(&format!("{path}&before={before}")).await);
    } else if path.ends_with("/audit/verify") {
        assert_eq!(api.read(path).await["intact"], true, "{path}");
    } else {
        assert_contains_all(path, expected, &api.read(path).await);
    }
}

/// Writes a fixture's backup into a directory, and returns the file.
pub fn backup_of(fixture: &Path, directory: &Path) -> PathBuf {
    let packed = fs::File::open(fixture.join("backup.snapshot.gz")).expect("the backup");
    let path = directory.join("backup.snapshot");
    let mut file = fs::File::create(&path).expect("a file");
    std::io::copy(&mut flate2::read::GzDecoder::new(packed), &mut file).expect("gzip");
    path
}

/// Returns the responses that a fixture's build has given, by path, with the version that its data is migrated to.
pub fn responses_of(fixture: &Path) -> Map<String, Value> {
    let responses = fs::read_to_string(fixture.join("answers.json")).expect("the responses");
    let mut responses: Map<_, _> = serde_json::from_str(&responses).expect("responses by path");
    responses["/cluster/settings"]["version"] = version_of(fixture).max(FLOOR_VERSION).into();
    responses
}

/// Checks that a node still gives a fixture's responses.
pub async fn has_everything(api: &Api, responses: &Map<String, Value>) {
    assert!(responses.len() > 20, "only {} responses", responses.len());
    // Reading credentials writes an audit entry, so they are read once, at the end.
    for (path, expected) in responses.iter().filter(|(path, _)| !path.ends_with("/credentials")) {
        is_unchanged(api, path, expected).await;
    }
}

/// Returns environment variables that set a process's clock to a minute after the newest recorded event.
pub fn clock_of(responses: &Map<String, Value>) -> [(&'static str, String); 3] {
    let events = responses["/orgs/acme/journal?limit=1000"].as_array().expect("events");
    let newest = events.iter().filter_map(|event| event["timestamp_ms"].as_u64()).max();
    let newest = Duration::from_millis(newest.expect("an event has a time"));
    let ago =
        SystemTime::now().duration_since(UNIX_EPOCH + newest).expect("the event is in the past");
    [
        ("LD_PRELOAD", "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1".to_owned()),
        ("FAKETIME", format!("-{}", ago.as_secs().saturating_sub(60))),
        // Timeouts use the monotonic clock, which must not jump.
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}

/// Waits until a node is ready.
pub async fn ready(api: &Api) {
    wait_for("the node to be ready", JOIN_TIMEOUT, || async {
        let response = api.get("/readyz").await?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Gives a fixture's data directory to the first node of a prepared cluster.
pub fn unpack(fixture: &Path, cluster: &mut Cluster) {
    let parent = cluster.nodes[0].data.parent().expect("a parent").to_owned();
    let unpacked = Command::new("tar")
        .args(["-xzf".as_ref(), fixture.join("data.tar.gz").as_os_str()])
        .args(["-C".as_ref(), parent.as_os_str()])
        .status();
    assert!(unpacked.expect("tar runs").success());
    fs::rename(parent.join("data"), &cluster.nodes[0].data).expect("the directory moves");
    cluster.set("PEAT_KEK", KEK);
    cluster.set("PEAT_CLUSTER_TOKEN", TOKEN);
    cluster.set("PEAT_PROMOTE_AFTER_MS", "1000");
}

/// Starts the other two nodes, and waits until they are voters in the cluster of the running first node.
pub async fn join_others(cluster: &mut Cluster) {
    let api = cluster.api(0);
    ready(&api).await;
    let member = format!("127.0.0.1:{}", cluster.nodes[0].peer_port);
    for node in &mut cluster.nodes[1..] {
        node.unset("PEAT_INITIAL_PEERS");
        node.set("PEAT_JOIN", &member);
        node.start();
    }
    wait_for("three voters", JOIN_TIMEOUT, || async {
        let cluster = api.get_json("/cluster").await?;
        let nodes = cluster["nodes"].as_array().cloned().unwrap_or_default();
        match nodes.iter().filter(|node| node["voter"] == true).count() {
            3 => Ok(()),
            _ => Err(cluster.to_string()),
        }
    })
    .await;
    cluster.wait_ready().await;
}

/// Waits until the list of problems has the pending upgrade, or lacks it. It never degrades `/health`.
async fn lists_upgrade(api: &Api, is_pending: bool) {
    let expected = is_pending.then(|| format!("The upgrade to version {VERSION} can be finished"));
    wait_for("the upgrade's problem", JOIN_TIMEOUT, || async {
        let all = api.get_json("/problems").await?;
        let upgrade = all.as_array().expect("a list").iter().find(|one| one["kind"] == "upgrade");
        let title = upgrade.and_then(|upgrade| upgrade["title"].as_str());
        if title == expected.as_deref() { Ok(()) } else { Err(all.to_string()) }
    })
    .await;
    let health = api.read("/health").await;
    assert!(!health["problems"].to_string().contains("upgrade"), "{health}");
}

#[test]
fn data_directory_of_an_earlier_build_is_opened_with_everything_in_it_and_new_nodes_join() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        for fixture in fixtures() {
            let mut cluster = Cluster::prepare(3);
            unpack(&fixture, &mut cluster);
            let responses = &responses_of(&fixture);
            // Events are retained for an hour, so rewind the node's clock to when they were recorded.
            for (name, value) in clock_of(responses) {
                cluster.nodes[0].set(name, &value);
            }
            cluster.nodes[0].start();
            let api = cluster.api(0);
            ready(&api).await;

            has_everything(&api, responses).await;

            let admission =
                api.read("/orgs/acme/formations/field/certificates/drone-2/admission").await;
            assert_eq!(admission["grounds"], "token");
            assert!(admission["admitted_by"].is_string(), "{admission}");

            // Extend retention so that the events survive once the nodes use the real clock again.
            let ten_years = json!({ "journal_retention_ms": 315_360_000_000_u64 });
            api.patch("/cluster/settings", &ten_years).await;

            // The cluster stays at the floor until an operator finishes the upgrade.
            let version = version_of(&fixture).max(FLOOR_VERSION);
            let shown = api.read("/cluster").await;
            let upgrade = (&shown["version"], &shown["upgrade"]["to"]);
            assert_eq!(upgrade, (&json!(version), &json!((version < VERSION).then_some(VERSION))));
            lists_upgrade(&api, version < VERSION).await;
            let new = json!({ "org_id": "new", "display_name": "New" });
            api.create("/orgs", &new).await;
            let raised =
                wait_for("the upgrade to be finished", Duration::from_secs(30), || async {
                    let response =
                        api.send(reqwest::Method::POST, "/cluster/upgrade", None, &[]).await?;
                    if response.status == 200 {
                        Ok(response.json())
                    } else {
                        Err(format!("{response:?}"))
                    }
                })
                .await;
            assert_eq!(raised, json!({ "from": version, "to": VERSION }));
            lists_upgrade(&api, false).await;
            if version_of(&fixture) == 4 {
                // The suspended formation is older than `gate`, but must not take a running formation's port.
                let port = async |app: &str| {
                    api.read(&format!("/orgs/acme/formations/{app}")).await["mesh_port"].as_u64()
                };
                assert!(port("field").await < port("gate").await);
                assert!(port("gate").await < port("idle").await);
            }

            // After a restart, the node recovers the upgraded state from the log and a snapshot.
            cluster.nodes[0].kill();
            for (name, _) in clock_of(responses) {
                cluster.nodes[0].unset(name);
            }
            cluster.nodes[0].start();
            ready(&api).await;
            let shown = api.read("/cluster").await;
            assert_eq!((&shown["version"], &shown["upgrade"]), (&json!(VERSION), &Value::Null));
            assert_eq!(api.read("/orgs/new").await["display_name"], "New");

            // New nodes join the upgraded cluster and get all its records.
            join_others(&mut cluster).await;
            cluster.wait_equal().await;
            let joined = cluster.api(2);
            for (path, expected) in responses {
                if !CHANGED.iter().any(|changed| path.ends_with(changed)) {
                    is_unchanged(&joined, path, expected).await;
                }
            }
        }
    });
}
