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
mod search;
mod tap;
mod watched;

use crate::support;
use watched::RecordedCluster;

/// With fewer bytes than this, the tap can't have captured the nodes' traffic.
const TRAFFIC_BYTES_MIN: usize = 10_000;

#[test]
fn no_secret_is_found_on_disk_in_logs_in_responses_or_between_nodes() {
    let _alone = support::alone();
    support::runtime().block_on(async {
        let mut watched = RecordedCluster::prepare().await;
        // At first there is no TLS between the nodes, so the tap can read their traffic.
        watched.start().await;
        watched.manage().await;
        watched.restart_with_tls_and_another_key().await;
        watched.begin_migrating_keys().await;
        watched.enroll_over_the_mesh().await;
        watched.read_everything().await;
        watched.finish_migrating_keys().await;
        watched.back_up().await;
        let (plain, tls) = watched.traffic_bytes();
        assert!(plain.min(tls) > TRAFFIC_BYTES_MIN, "the tap captured {plain} and {tls} bytes");
        let found = watched.search();
        assert_eq!(found, watched.may_be_shown(), "left is what was found, right what is allowed");
    });
}

#[test]
fn without_encryption_the_same_scan_finds_every_stored_secret_in_every_location() {
    let _alone = support::alone();
    support::runtime().block_on(async {
        let mut watched = RecordedCluster::prepare().await;
        watched.cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_KEK"));
        watched.cluster.set("PEAT_KEY_PROVIDER", "plaintext");
        watched.start().await;
        watched.manage().await;
        watched.begin_migrating_keys().await;
        watched.enroll_over_the_mesh().await;
        watched.read_everything().await;
        watched.back_up().await;
        let found = watched.search();
        let missed: Vec<_> = watched
            .expected_unsealed()
            .into_iter()
            .filter(|(place, secret)| {
                !found.iter().any(|(at, found)| found == secret && at.starts_with(place))
            })
            .collect();
        assert!(missed.is_empty(), "not found: {missed:#?}\nfound: {found:#?}");
    });
}
