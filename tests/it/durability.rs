//! Acknowledged writes survive crashes and power cuts (INV-1, INV-10).

use std::time::Duration;

use fastrand::Rng;
use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::disks::{self, Disk, FileSystem};
use crate::support::load::Load;
use crate::support::random::seeded_rng;
use crate::support::{self, wait_for};

/// Number of power cuts per run on each file system. `PEAT_TEST_POWER_CUTS` overrides it.
const POWER_CUTS: u64 = 5;
/// Number of whole-cluster kills per run.
const KILLS: u64 = 5;
/// Number of concurrent writers while faults are injected.
const WRITERS: usize = 8;

#[test]
fn acknowledged_writes_survive_kill_9_of_all_nodes_at_once() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("kill 9 of all nodes");
        let mut cluster = Cluster::start(3).await;
        let load = Load::start(&cluster.any(), WRITERS).await;
        for _ in 0..KILLS {
            some_progress(&load, &mut rng).await;
            cluster.nodes.iter_mut().for_each(support::cluster::NodeProcess::kill);
            cluster.start_all();
            cluster.wait_ready().await;
            load.check(&cluster.any()).await;
        }
        let total = load.stop().await;
        cluster.wait_equal().await;
        println!("{total} acknowledged writes survived {KILLS} kills of all nodes");
    });
}

#[test]
fn acknowledged_writes_survive_power_cuts_of_all_nodes_at_once() {
    power_cuts(FileSystem::Ext4);
}

#[test]
fn acknowledged_writes_survive_power_cuts_of_all_nodes_at_once_on_xfs() {
    power_cuts(FileSystem::Xfs);
}

fn power_cuts(kind: FileSystem) {
    if let Err(reason) = disks::available(kind) {
        support::not_run(&format!("power cuts of all nodes on {kind:?}"), &reason);
        return;
    }
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng(&format!("power cuts on {kind:?}"));
        let cuts = std::env::var("PEAT_TEST_POWER_CUTS")
            .ok()
            .and_then(|text| text.parse().ok())
            .unwrap_or(POWER_CUTS);
        let mounts = tempfile::tempdir().expect("a temporary directory");
        let disks: Vec<_> = (1..=3)
            .map(|number| {
                let name = format!("disk-{number}");
                Disk::make(mounts.path(), &name, kind).expect("a disk")
            })
            .collect();
        let mut cluster = Cluster::prepare_with(3, |_, number| {
            mounts.path().join(format!("disk-{number}")).join("data")
        });
        cluster.start_all();
        cluster.wait_ready().await;
        let load = Load::start(&cluster.any(), WRITERS).await;
        for cut in 1..=cuts {
            some_progress(&load, &mut rng).await;
            cluster.nodes.iter().for_each(support::cluster::NodeProcess::freeze);
            for disk in &disks {
                disk.cut().expect("the file system can be shut down");
            }
            for (node, disk) in cluster.nodes.iter_mut().zip(&disks) {
                node.kill();
                disk.remount().expect("the file system can be mounted again");
            }
            cluster.start_all();
            cluster.wait_ready().await;
            load.check(&cluster.any()).await;
            println!("power cut {cut}: {} acknowledged writes survived", load.acknowledged());
        }
        let total = load.stop().await;
        cluster.wait_equal().await;
        println!("{total} acknowledged writes survived {cuts} power cuts of all nodes on {kind:?}");
        drop(cluster);
    });
}

#[test]
fn a_retry_after_an_unknown_outcome_with_the_same_key_has_one_effect() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let any = cluster.any();
        let body = json!({ "org_id": "once", "display_name": "Once" });
        let key = [("idempotency-key", "retry-1")];
        let first = any.send(reqwest::Method::POST, "/orgs", Some(&body), &key).await;
        assert_eq!(first.expect("a response").status, 201);
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        let again = wait_for("the retry's response", Duration::from_secs(20), || async {
            let response = any.send(reqwest::Method::POST, "/orgs", Some(&body), &key).await?;
            if response.status == 201 { Ok(response) } else { Err(format!("{response:?}")) }
        })
        .await;
        assert_eq!(again.json()["org_id"], "once");
        let other = json!({ "org_id": "twice", "display_name": "Twice" });
        let reused = any.send(reqwest::Method::POST, "/orgs", Some(&other), &key).await;
        let reused = match reused {
            Ok(response) => response,
            Err(_) => any
                .send(reqwest::Method::POST, "/orgs", Some(&other), &key)
                .await
                .expect("the next node responds"),
        };
        assert_eq!(
            (reused.status, &reused.json()["code"]),
            (409, &json!("idempotency_key_reused"))
        );
    });
}

#[test]
fn a_write_with_an_idempotency_key_is_applied_once_even_if_its_leader_freezes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(3).await;
        let leader = cluster.leader().await;
        let follower = cluster.api((leader + 1) % 3);
        // This write opens the stream to the leader, so that the following writes are sent, not rejected.
        follower.create("/orgs", &json!({ "org_id": "first", "display_name": "First" })).await;
        cluster.nodes[leader].freeze();
        let requests = (0..10).map(|number| {
            let follower = follower.clone();
            tokio::spawn(async move {
                let body = json!({ "org_id": format!("o{number}"), "display_name": "Once" });
                let key = format!("silent-{number}");
                let key = [("idempotency-key", key.as_str())];
                follower.send(reqwest::Method::POST, "/orgs", Some(&body), &key).await
            })
        });
        for request in requests.collect::<Vec<_>>() {
            let response = request.await.expect("no panic").expect("a response");
            assert_eq!(response.status, 201, "{}", response.body);
        }
        // The old leader must discard the writes that reached it while it was frozen.
        cluster.nodes[leader].thaw();
        cluster.wait_equal().await;
        let organizations = cluster.any().read("/orgs").await;
        assert_eq!(organizations.as_array().map(Vec::len), Some(11));
    });
}

/// Waits until a random number of additional writes have been acknowledged.
async fn some_progress(load: &Load, rng: &mut Rng) {
    let goal = load.acknowledged() + rng.u64(50..400);
    wait_for("acknowledged writes", Duration::from_secs(60), || async {
        match load.acknowledged() {
            now if now >= goal => Ok(()),
            now => Err(format!("{now} of {goal}")),
        }
    })
    .await;
}
