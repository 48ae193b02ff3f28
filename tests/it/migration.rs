//! The data of every release is migrated by itself, and never next to an earlier build (INV-1).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peat_gateway_state::version_gates::FLOOR_VERSION;
use serde_json::Value;

use crate::compat::{
    backup_of, clock_of, fixtures, has_everything, join_others, ready, responses_of, unpack,
    version_of,
};
use crate::support::cluster::{BINARY, Cluster};
use crate::support::{self, cli, previous};

/// Timeout for a node to exit by itself.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a stopped cluster whose first node has a fixture's data, and whose clocks show the fixture's time.
fn prepare(fixture: &Path, nodes: usize) -> Cluster {
    let mut cluster = Cluster::prepare(nodes);
    unpack(fixture, &mut cluster);
    for (name, value) in clock_of(&responses_of(fixture)) {
        cluster.set(name, &value);
    }
    cluster
}

/// Checks that a restored or recovered node has a fixture's data.
async fn has_restored(cluster: &Cluster, fixture: &Path) {
    let mut responses = responses_of(fixture);
    // A new cluster skips the sequences that the lost one may have used.
    for response in responses.values_mut() {
        let records = match response {
            Value::Array(records) => records.as_mut_slice(),
            record => std::slice::from_mut(record),
        };
        let documents = records.iter_mut().filter_map(Value::as_object_mut);
        for document in documents.filter(|one| !one.contains_key("event_id")) {
            document.remove("document_sequence");
        }
    }
    ready(&cluster.api(0)).await;
    has_everything(&cluster.api(0), &responses).await;
}

/// Returns the content of every file below a directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in
        std::fs::read_dir(directory).expect("readable").map(|entry| entry.expect("readable").path())
    {
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), std::fs::read(path).expect("readable"));
        }
    }
    found
}

/// Runs an offline command on the first node's directory, with that node's clock.
fn offline(cluster: &Cluster, fixture: &Path, arguments: &[&str]) -> cli::CommandOutput {
    let mut command = support::cluster::command();
    command.args(arguments).arg("--data-dir").arg(&cluster.nodes[0].data);
    command.args(["-o", "json"]).envs(clock_of(&responses_of(fixture)));
    cli::finish(command)
}

#[test]
fn a_recovered_node_of_every_release_migrates_by_itself() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        for fixture in fixtures() {
            let mut cluster = prepare(&fixture, 1);
            let recover = ["cluster", "recover", "--keep-unconfirmed-entries"];
            let request = offline(&cluster, &fixture, &recover).failed(4);
            let confirmation = request.split_whitespace().last().unwrap();
            offline(&cluster, &fixture, &[&recover[..], &[confirmation]].concat()).json();
            cluster.start_all();
            has_restored(&cluster, &fixture).await;
        }
    });
}

#[test]
fn a_restored_backup_of_every_version_migrates_by_itself() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        for fixture in fixtures() {
            let mut cluster = prepare(&fixture, 1);
            std::fs::remove_dir_all(&cluster.nodes[0].data).unwrap();
            let backup = backup_of(&fixture, cluster.directory());
            let restore = ["snapshot", "restore", cli::text(&backup), "--keep-tokens"];
            offline(&cluster, &fixture, &restore).json();
            cluster.start_all();
            has_restored(&cluster, &fixture).await;
        }
    });
}

/// The last release still serves at every older version, so it stands for the builds that wrote the fixtures.
#[test]
fn an_older_cluster_is_migrated_only_as_a_whole() {
    let old = match previous::binary() {
        Ok(binary) => binary,
        Err(reason) => return support::not_run("the migration of older clusters", &reason),
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        for fixture in fixtures().into_iter().filter(|one| version_of(one) < FLOOR_VERSION) {
            let mut cluster = prepare(&fixture, 3);
            cluster.nodes.iter_mut().for_each(|node| node.binary = old.clone());
            cluster.nodes[0].start();
            join_others(&mut cluster).await;

            // Among earlier builds, a node changes nothing.
            let node = &mut cluster.nodes[2];
            node.stop();
            let before = contents(&node.data);
            node.binary = BINARY.into();
            node.start();
            assert!(!node.wait_exit(EXIT_TIMEOUT).await.success());
            node.wait_logged("upgrade every node to 0.1.2, and finalize that first").await;
            assert!(contents(&node.data) == before, "the data directory has changed");

            // It also leaves if it has started before them.
            cluster.nodes.iter_mut().for_each(|node| _ = node.stop());
            cluster.nodes[2].start();
            cluster.nodes[2].wait_logged("migrating the data of an earlier release").await;
            cluster.nodes[..2].iter_mut().for_each(|node| node.start());
            assert!(!cluster.nodes[2].wait_exit(EXIT_TIMEOUT).await.success());
            cluster.nodes[2].binary = old.clone();
            cluster.nodes[2].start();
            cluster.wait_ready().await;
            assert_eq!(cluster.api(2).read("/cluster").await["version"], version_of(&fixture));

            for node in &mut cluster.nodes {
                node.stop();
                node.binary = BINARY.into();
            }
            cluster.start_all();
            cluster.wait_ready().await;
            has_everything(&cluster.api(0), &responses_of(&fixture)).await;
            cluster.wait_equal().await;
        }
    });
}
