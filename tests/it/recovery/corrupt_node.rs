//! Follows the advice that a node with corrupt data gives, and checks what it keeps.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use super::TIMEOUT;
use crate::backup::one_node_on;
use crate::support::api::Api;
use crate::support::cli::{run, text};
use crate::support::cluster::{Cluster, NodeProcess};
use crate::support::{self, wait_for};

/// The organizations in the order of their creation and of their IDs. Only the first is in the backup and in SST files.
const ORGANIZATIONS: [&str; 3] = ["a-backed-up", "b-later", "c-last"];
const REJOIN: &str =
    "remove this node from the cluster, move its data aside, and let it join again";

/// A kind of corruption, and what following the advice must keep.
struct Case {
    name: &'static str,
    corrupt: fn(&Path),
    needs_backup: bool,
    /// The number of organizations.
    kept: usize,
}

const CASES: [Case; 9] = [
    Case { name: "log entry", corrupt: corrupt_last_entry, needs_backup: false, kept: 2 },
    Case {
        name: "log header",
        corrupt: |data| overwrite_starts(&data.join("log"), ".segment"),
        needs_backup: false,
        kept: 1,
    },
    Case {
        name: "no log",
        corrupt: |data| fs::remove_dir_all(data.join("log")).expect("the log"),
        needs_backup: false,
        kept: 1,
    },
    Case {
        name: "vote",
        corrupt: |data| fs::write(data.join("synced"), "XX").expect("the mark"),
        needs_backup: false,
        kept: 3,
    },
    Case {
        name: "FORMAT",
        corrupt: |data| overwrite_starts(data, "FORMAT"),
        needs_backup: false,
        kept: 3,
    },
    Case {
        name: "no FORMAT",
        corrupt: |data| fs::remove_file(data.join("FORMAT")).expect("the file"),
        needs_backup: false,
        kept: 3,
    },
    Case {
        name: "SST files",
        corrupt: |data| overwrite_starts(&data.join("db"), ".sst"),
        needs_backup: true,
        kept: 1,
    },
    Case { name: "MANIFEST", corrupt: corrupt_manifest, needs_backup: true, kept: 1 },
    Case {
        name: "no CURRENT",
        corrupt: |data| fs::remove_file(data.join("db/CURRENT")).expect("the file"),
        needs_backup: true,
        kept: 1,
    },
];

#[test]
fn the_only_copy_is_repaired_by_the_command_that_its_error_names() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut original = Cluster::start(1).await;
        let backup = original.directory().join("today.snapshot");
        create(&original.any(), ORGANIZATIONS[0]).await;
        let url = original.nodes[0].url();
        assert_eq!(run(&["snapshot", "save", text(&backup), "--url", &url]).code, 0);
        original.nodes[0].stop();
        // Startup used to empty this folder, although its name suggests that backups belong there.
        let second_backup = original.nodes[0].data.join("snapshots/today.snapshot");
        fs::copy(&backup, &second_backup).expect("a copy");
        original.start_all();
        original.wait_ready().await;
        assert!(second_backup.exists());
        create(&original.any(), ORGANIZATIONS[1]).await;
        create(&original.any(), ORGANIZATIONS[2]).await;
        original.nodes[0].kill();

        for (number, case) in CASES.iter().enumerate() {
            println!("{}", case.name);
            let data = original.directory().join(format!("case-{number}"));
            let copied =
                Command::new("cp").arg("-a").args([&original.nodes[0].data, &data]).status();
            assert!(copied.expect("cp runs").success());
            (case.corrupt)(&data);
            let sst_files = files(&data.join("db"), ".sst");
            let mut cluster = one_node_on(&data);
            let message = startup_error(&mut cluster.nodes[0]).await;
            assert!(message.contains("the only copy") && !message.contains("empty"), "{message}");
            let command = first_recovery(&message);
            assert_eq!(command.contains("--from-snapshot"), case.needs_backup, "{message}");
            if case.needs_backup {
                // A service manager restarts the node, which must not make matters worse.
                startup_error(&mut cluster.nodes[0]).await;
                assert!(sst_files.iter().all(|file| file.exists()), "{sst_files:?}");
            }
            confirm(&command.replace("FILE", text(&backup)));
            assert_eq!(organizations(&mut cluster).await, ORGANIZATIONS[..case.kept], "{message}");
        }
    });
}

#[test]
fn the_only_copy_is_recovered_after_a_scrub_took_it_out_of_service() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_SCRUB_INTERVAL_S", "1");
        populate(&mut cluster).await;
        corrupt_last_entry(&cluster.nodes[0].data);
        let api = cluster.any();
        let alarm = wait_for("the alarm", TIMEOUT, || async {
            api.alarms().await?.remove("damaged").ok_or_else(|| "not raised".to_owned())
        })
        .await;
        assert!(alarm.contains("is the only copy"), "{alarm}");
        let marker = cluster.nodes[0].data.join("OUT-OF-SERVICE");
        wait_for("the marker", TIMEOUT, || async { marker.metadata() }).await;
        cluster.nodes[0].kill();
        let message = startup_error(&mut cluster.nodes[0]).await;
        assert_eq!(first_recovery(&message), first_recovery(&alarm));
        confirm(first_recovery(&alarm));
        assert_eq!(organizations(&mut cluster).await, ORGANIZATIONS[..2]);
    });
}

#[test]
fn a_corrupt_member_of_three_is_told_to_join_again() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        populate(&mut cluster).await;
        let healthy = cluster.api(0);
        let peer = cluster.nodes[0].peer_address();
        let status = healthy.read("/cluster").await;
        let members = status["nodes"].as_array().expect("members");
        let member = members.iter().find(|node| node["name"] == "node-3").expect("the member");
        let node = &mut cluster.nodes[2];
        // Unlike a kill, this syncs the log, whose last entries a quorum didn't need from this node.
        node.stop();
        for corrupt in [corrupt_last_entry, corrupt_manifest] {
            corrupt(&node.data);
            let message = startup_error(node).await;
            assert!(message.contains("other members have a copy"), "{message}");
            assert!(message.contains(REJOIN) && !message.contains("cluster recover"), "{message}");
        }
        healthy.remove_member(member["node_id"].as_str().expect("an ID")).await;
        fs::rename(&node.data, node.data.with_extension("corrupt")).expect("the directory");
        node.unset("PEAT_INITIAL_PEERS");
        node.set("PEAT_JOIN", &peer);
        assert_eq!(organizations(&mut cluster).await, ORGANIZATIONS);
        cluster.wait_equal().await;
    });
}

#[test]
fn a_corrupt_voter_of_two_is_told_to_recover_the_better_copy() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(2);
        populate(&mut cluster).await;
        cluster.nodes.iter_mut().for_each(NodeProcess::kill);
        corrupt_last_entry(&cluster.nodes[0].data);
        let message = startup_error(&mut cluster.nodes[0]).await;
        assert!(message.contains("no quorum without this node"), "{message}");
        assert!(!message.contains(REJOIN), "{message}");
        let intact = &cluster.nodes[1].data;
        confirm(&first_recovery(&message).replace("DIR", text(intact)));
        assert_eq!(organizations(&mut one_node_on(intact)).await, ORGANIZATIONS);
    });
}

async fn create(api: &Api, org: &str) {
    api.create("/orgs", &json!({ "org_id": org, "display_name": org })).await;
}

async fn populate(cluster: &mut Cluster) {
    cluster.start_all();
    cluster.wait_ready().await;
    for org in ORGANIZATIONS {
        create(&cluster.any(), org).await;
    }
    cluster.wait_equal().await;
}

/// Starts the nodes, and returns the IDs of the organizations.
async fn organizations(cluster: &mut Cluster) -> Vec<String> {
    cluster.start_all();
    cluster.wait_ready().await;
    let listed = cluster.any().read("/orgs").await;
    let listed = listed.as_array().expect("a list").iter();
    listed.map(|org| org["org_id"].as_str().expect("an ID").to_owned()).collect()
}

/// Starts a node that must exit, and returns the last line of its log.
async fn startup_error(node: &mut NodeProcess) -> String {
    node.start();
    assert_eq!(node.wait_exit(TIMEOUT).await.code(), Some(1));
    node.log_tail().lines().last().expect("a message").to_owned()
}

/// Returns the first recovery command in a message.
fn first_recovery(message: &str) -> &str {
    let command = message.split('`').find(|part| part.starts_with("peat-gateway cluster recover"));
    command.unwrap_or_else(|| panic!("no recovery is named: {message}"))
}

/// Runs a recovery command, and then again with the confirmation that it requests.
fn confirm(command: &str) {
    let mut arguments: Vec<&str> = command.split(' ').skip(1).collect();
    let request = run(&arguments).failed(4);
    let confirmation = request.split_whitespace().last().expect("a message");
    assert!(confirmation.starts_with("--i-accept-data-loss="), "{request}");
    arguments.push(confirmation);
    let recovered = run(&arguments);
    assert_eq!(recovered.code, 0, "{recovered:?}");
}

fn files(folder: &Path, name_part: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry"));
    let matching = entries.filter(|entry| entry.file_name().to_string_lossy().contains(name_part));
    let paths: Vec<PathBuf> = matching.map(|entry| entry.path()).collect();
    assert!(!paths.is_empty(), "{} has no {name_part}", folder.display());
    paths
}

fn overwrite(path: &Path, offset: usize) {
    let file = fs::File::options().write(true).open(path).expect("the file");
    file.write_all_at(b"XX", offset as u64).expect("the write");
    file.sync_all().expect("the sync");
}

fn overwrite_starts(folder: &Path, name_part: &str) {
    for file in files(folder, name_part) {
        overwrite(&file, 0);
    }
}

fn corrupt_manifest(data: &Path) {
    overwrite_starts(&data.join("db"), "MANIFEST");
}

/// Corrupts the log entry that creates the last organization.
fn corrupt_last_entry(data: &Path) {
    let (path, offset) = find_last_entry(data).expect("the entry is in the log");
    overwrite(&path, offset);
}

fn find_last_entry(data: &Path) -> Option<(PathBuf, usize)> {
    let org = ORGANIZATIONS[2].as_bytes();
    files(&data.join("log"), ".segment").into_iter().find_map(|path| {
        let bytes = fs::read(&path).ok()?;
        let offset = bytes.windows(org.len()).position(|window| window == org)?;
        Some((path, offset))
    })
}
