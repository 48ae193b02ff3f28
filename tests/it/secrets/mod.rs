//! No secret appears in plaintext on disk, in logs, in API responses or in traffic between nodes (INV-7).
//!
//! ```text
//!   features ──► a cluster, its clients and devices ──► all their files, output and traffic
//!      │                                                          │
//!      └──► canaries: the secrets that were in use ──► search ◄───┘ ──► which was found where
//! ```
//!
//! The search also runs on a cluster with encryption off, to prove that it can find every secret.

mod canary;
mod features;
mod providers;
mod recorded_cluster;
mod responses;
mod search;
mod tap;

use crate::support;
use recorded_cluster::RecordedCluster;

/// With fewer bytes than this, the tap can't have captured the nodes' traffic.
const TRAFFIC_BYTES_MIN: usize = 10_000;

#[test]
fn no_secret_is_found_on_disk_in_logs_in_responses_or_between_nodes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut recorded = RecordedCluster::prepare().await;
        // At first there is no TLS between the nodes, so the tap can read their traffic.
        recorded.start().await;
        recorded.manage().await;
        recorded.restart_with_tls_and_another_key().await;
        recorded.begin_migrating_keys().await;
        recorded.enroll_over_the_mesh().await;
        recorded.read_everything().await;
        recorded.finish_migrating_keys().await;
        recorded.begin_and_cancel_a_move().await;
        recorded.back_up().await;
        let (plain, tls) = recorded.traffic_bytes();
        assert!(plain.min(tls) > TRAFFIC_BYTES_MIN, "the tap captured {plain} and {tls} bytes");
        let found = recorded.search();
        assert_eq!(found, recorded.may_be_shown(), "left is what was found, right what is allowed");
    });
}

#[test]
fn without_encryption_the_same_scan_finds_every_stored_secret_in_every_location() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut recorded = RecordedCluster::prepare().await;
        recorded.cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_KEK"));
        recorded.cluster.set("PEAT_KEY_PROVIDER", "plaintext");
        recorded.start().await;
        recorded.manage().await;
        recorded.begin_migrating_keys().await;
        recorded.enroll_over_the_mesh().await;
        recorded.read_everything().await;
        recorded.begin_and_cancel_a_move().await;
        recorded.back_up().await;
        let found = recorded.search();
        let missed: Vec<_> = recorded
            .expected_unsealed()
            .into_iter()
            .filter(|(location, secret)| {
                !found.iter().any(|(at, found)| found == secret && at.starts_with(location))
            })
            .collect();
        assert!(missed.is_empty(), "not found: {missed:#?}\nfound: {found:#?}");
    });
}
