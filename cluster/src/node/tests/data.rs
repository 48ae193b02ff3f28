use std::time::Duration;

use super::{alarms_are, alarms_seen, codes, other_leads};
use crate::config::ClusterConfig;
use crate::error::{ReadIndexError, StartError};
use crate::handle::{Consistency, Handle};
use crate::node::Node;
use crate::support::{Cluster, TIMEOUT, at_least, wait, write};

fn compares_often(config: &mut ClusterConfig) {
    config.timing.storage.comparison_interval = Duration::from_millis(200);
    config.timing.storage.scrub_interval = Duration::ZERO;
}

fn scrubs_often(config: &mut ClusterConfig) {
    config.timing.storage.comparison_interval = Duration::ZERO;
    config.timing.storage.scrub_interval = Duration::from_millis(200);
}

/// Checks that a node serves nothing, and that its data directory is rejected on the next start.
async fn is_out_of_service(cluster: &mut Cluster, node_index: usize, because: &str) {
    let handle = cluster.handle(node_index);
    alarms_are(&handle, &["damaged"]).await;
    for consistency in [Consistency::default(), at_least(0)] {
        let error = handle.read(consistency, TIMEOUT).await.err();
        assert!(matches!(error, Some(ReadIndexError::OutOfService(_))), "{error:?}");
    }
    let reason = handle.check_readiness().unwrap_err().to_string();
    assert!(reason.contains(because) && reason.contains("remove this node"), "{reason}");
    let path = cluster.configs[node_index].data_dir.join("OUT-OF-SERVICE");
    wait("the directory is marked", || path.metadata().map(drop)).await;
    drop(handle);
    cluster.kill(node_index);
    let end = std::time::Instant::now() + super::WAIT_TIMEOUT;
    let error = loop {
        match Node::start(cluster.configs[node_index].clone()).await {
            Ok(_) => panic!("an out-of-service directory was opened"),
            Err(StartError::DataDirectory { reason, .. }) if reason.contains("out of service") => {
                break reason;
            }
            // The killed node still holds the data directory.
            Err(error) => assert!(std::time::Instant::now() < end, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(error.contains(because), "{error}");
}

fn inject_row(handle: &Handle, updates_hash: bool) {
    handle.parts.core.store.inject_row(b"planted", b"row", updates_hash);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_whose_state_differs_from_the_majority_takes_itself_out_of_service() {
    let mut cluster = Cluster::of_three_with(compares_often).await;
    let wrong = cluster.follower().await;
    write(&cluster.handle(wrong), "before").await.unwrap();
    cluster.wait_agreement().await;
    inject_row(&cluster.handle(wrong), true);
    is_out_of_service(&mut cluster, wrong, "the majority of the voters has").await;
    let leader = cluster.leader().await;
    write(&cluster.handle(leader), "after").await.unwrap();
    // A comparison in which one node responded late had no majority. The next one clears that alarm.
    for handle in cluster.running() {
        alarms_are(&handle, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_whose_state_differs_stops_leading() {
    let mut cluster = Cluster::of_three_with(compares_often).await;
    let wrong = cluster.leader().await;
    write(&cluster.handle(wrong), "before").await.unwrap();
    cluster.wait_agreement().await;
    inject_row(&cluster.handle(wrong), true);
    let new = other_leads(&cluster, wrong).await;
    write(&cluster.handle(new), "after").await.unwrap();
    alarms_seen(&cluster.handle(new), &cluster.handle(wrong), &["damaged"]).await;
    is_out_of_service(&mut cluster, wrong, "the majority of the voters has").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn all_nodes_report_divergence_until_a_majority_identifies_the_faulty_one() {
    let mut cluster = Cluster::of_three_with(compares_often).await;
    let wrong = cluster.follower().await;
    let leader = cluster.leader().await;
    let away = (0..3).find(|node_index| ![wrong, leader].contains(node_index)).unwrap();
    cluster.stop(away).await;
    // A comparison in progress may already have the stopped node's hashes, and with them a majority.
    let before = cluster.handle(wrong).health().comparisons;
    wait("another comparison has ended", || match cluster.handle(wrong).health().comparisons {
        now if now > before => Ok(()),
        now => Err(now),
    })
    .await;
    inject_row(&cluster.handle(wrong), true);
    for handle in cluster.running() {
        alarms_are(&handle, &["state_differs"]).await;
    }
    cluster.start(away).await;
    for node_index in 0..3 {
        let wanted: &[&str] = if node_index == wrong { &["damaged"] } else { &[] };
        alarms_are(&cluster.handle(node_index), wanted).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn scrub_detects_rows_that_were_never_written() {
    let mut cluster = Cluster::of_three_with(scrubs_often).await;
    let corrupt = cluster.follower().await;
    write(&cluster.handle(corrupt), "before").await.unwrap();
    cluster.wait_agreement().await;
    let handle = cluster.handle(corrupt);
    wait("a scrub pass has completed", || match handle.health() {
        health if health.scrubs > 0 && health.scrubbed_rows > 0 => Ok(()),
        health => Err(format!("{health:?}")),
    })
    .await;
    assert_eq!(handle.health().scrub_failures, 0);
    inject_row(&handle, false);
    drop(handle);
    is_out_of_service(&mut cluster, corrupt, "the rows of the state").await;
    let leader = cluster.leader().await;
    write(&cluster.handle(leader), "after").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn healthy_nodes_compare_equal_during_writes() {
    let cluster = Cluster::of_three_with(compares_often).await;
    let leader = cluster.leader().await;
    let handle = cluster.handle(leader);
    for number in 0..50 {
        write(&handle, &format!("org{number}")).await.unwrap();
    }
    let applied = handle.local_status().applied_index;
    for handle in cluster.running() {
        wait("states were compared at the latest index", || match handle.health() {
            health if health.compared_index >= applied => Ok(()),
            health => Err((health.compared_index, health.comparisons)),
        })
        .await;
        assert!(codes(&handle).is_empty());
    }
}
