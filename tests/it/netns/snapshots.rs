//! A node catches up from a snapshot over a narrow link that fails, and onto a disk that is too full.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::{TIMEOUT, leader_of, scenario, start};
use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::disks::{self, Disk, FileSystem};
use crate::support::net::Network;
use crate::support::{cli, not_run, wait_for};

/// The size of each document's random content, which doesn't compress.
const DOCUMENT_BYTES: usize = 128 << 10;
const SNAPSHOT_ENTRIES: usize = 100;
/// The node that falls behind.
const BEHIND: usize = 3;

/// Starts a cluster, stops one node, and writes until that node needs a snapshot. Returns the leader's number.
async fn leave_behind(
    network: &Network,
    documents: usize,
    change: impl FnOnce(&mut Cluster),
) -> (Cluster, usize) {
    let mut cluster = start(network, |cluster| {
        cluster.relax_timeouts();
        cluster.set("PEAT_SNAPSHOT_ENTRIES", &SNAPSHOT_ENTRIES.to_string());
        cluster.set("PEAT_LOG_ENTRIES_KEPT", "10");
        change(cluster);
    })
    .await;
    cluster.nodes[BEHIND - 1].stop();
    let (leader, _) = leader_of(&cluster, &[1, 2]).await;
    let api = cluster.api(leader - 1);
    let fleet = DeviceFleet::start_at(&api, &Network::client(), 1, 0, 1).await;
    let mut rng = fastrand::Rng::with_seed(1);
    for number in 0..documents {
        let mut content = vec![0; DOCUMENT_BYTES];
        rng.fill(&mut content);
        fleet.put(&format!("scans:{number}"), STANDARD.encode(content));
    }
    wait_for("the documents", TIMEOUT, || async {
        let stored = api.get_json("/orgs/acme/formations/field").await?["documents"].take();
        if stored == documents { Ok(()) } else { Err(stored.to_string()) }
    })
    .await;
    for number in 0..3 * SNAPSHOT_ENTRIES {
        api.patch("/orgs/acme", &json!({ "display_name": number.to_string() })).await;
    }
    wait_for("the documents to be purged from the log", TIMEOUT, || async {
        let metrics = api.get("/metrics").await?.body;
        let bytes = metrics.lines().find_map(|line| line.strip_prefix("peat_storage_log_bytes "));
        let is_purged = bytes
            .and_then(|bytes| bytes.parse().ok())
            .is_some_and(|bytes: usize| (1..DOCUMENT_BYTES).contains(&bytes));
        if is_purged { Ok(()) } else { Err(format!("{bytes:?}")) }
    })
    .await;
    (cluster, leader)
}

/// Returns how much of its snapshot a node reports to have received.
async fn percent(api: &Api) -> Result<u32, String> {
    let alarms = api.alarms().await?;
    let percent = alarms
        .get("receiving_snapshot")
        .and_then(|detail| detail.split_once("%)")?.0.rsplit_once('(')?.1.parse().ok());
    percent.ok_or_else(|| format!("{alarms:?}"))
}

#[test]
fn a_snapshot_shows_its_progress_and_resumes_after_its_connection_breaks() {
    let test = "a_snapshot_shows_its_progress_and_resumes_after_its_connection_breaks";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        if let Err(reason) = network.limit_rate(BEHIND, "4mbit") {
            return not_run(test, &reason);
        }
        let (mut cluster, leader) = leave_behind(&network, 24, |cluster| {
            cluster.set("PEAT_LOG", "warn,peat_gateway_cluster::transport::snapshot=debug")
        })
        .await;
        cluster.start_all();
        let api = cluster.api(BEHIND - 1);
        let sender = &cluster.nodes[leader - 1];
        wait_for("the status to show the transfer", TIMEOUT, || async {
            let mut status = crate::support::cluster::command();
            status.args(["cluster", "status", "--url", &sender.url()]);
            status
                .env("PEAT_ADMIN_TOKEN", crate::support::cluster::ADMIN_TOKEN)
                .env("PEAT_ALLOW_PLAIN_HTTP", "true");
            let status = cli::finish(status).stdout;
            if status.contains("receiving_snapshot") && status.contains("%)") {
                Ok(())
            } else {
                Err(status)
            }
        })
        .await;
        let before = wait_for("a part of the snapshot", TIMEOUT, || async {
            percent(&api)
                .await
                .and_then(|now| if now >= 20 { Ok(now) } else { Err(now.to_string()) })
        })
        .await;
        network.isolate(BEHIND);
        sender.wait_logged("a snapshot transfer was interrupted").await;
        let files =
            std::fs::read_dir(sender.data.join("snapshots")).into_iter().flatten().flatten();
        let bytes: u64 = files.map(|file| file.metadata().unwrap().len()).sum();
        assert!(bytes < DOCUMENT_BYTES as u64, "the sender has written {bytes} bytes");
        network.heal();
        wait_for("the node to be ready", TIMEOUT, || async {
            assert!(
                !percent(&api).await.is_ok_and(|now| now < before),
                "the transfer has restarted"
            );
            api.get_json("/readyz").await
        })
        .await;
        cluster.wait_equal().await;
    });
}

#[test]
fn a_node_without_space_for_its_snapshot_says_so_and_catches_up_once_there_is() {
    let test = "a_node_without_space_for_its_snapshot_says_so_and_catches_up_once_there_is";
    if let Err(reason) = disks::available(FileSystem::Ext4) {
        return not_run(test, &reason);
    }
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let root = tempfile::tempdir().unwrap();
        let disk = Disk::make(root.path(), "small", FileSystem::Ext4).unwrap();
        let (mut cluster, _) = leave_behind(&network, 80, |cluster| {
            cluster.nodes[BEHIND - 1].set_data_dir(disk.mount.join("data"));
        })
        .await;
        // Even with the space of its ballast, the node has less than the snapshot needs.
        disk.fill_up_to(8);
        cluster.start_all();
        let api = cluster.api(BEHIND - 1);
        wait_for("the alarm", TIMEOUT, || async {
            let alarms = api.alarms().await?;
            if alarms.contains_key("snapshot_no_space") {
                Ok(())
            } else {
                Err(format!("{alarms:?}"))
            }
        })
        .await;
        cluster.nodes[BEHIND - 1].wait_logged("could not receive the leader's snapshot").await;
        wait_for("the leader's warning", TIMEOUT, || async {
            let logs = cluster.nodes.iter().flat_map(|node| std::fs::read_to_string(&node.log));
            let logs: String = logs.collect();
            if logs.contains("could not send a snapshot") { Ok(()) } else { Err(logs) }
        })
        .await;
        disk.free();
        cluster.wait_ready().await;
        cluster.wait_equal().await;
        // Stop the process before unmounting its disk.
        drop(cluster);
    });
}
