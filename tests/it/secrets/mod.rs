//! Promise 7: no secret in clear on disk, in logs, in API answers or between nodes (INV-7).
//!
//! ```text
//!   features ──► a cluster, its clients and devices ──► everything that they leave or say
//!      │                                                          │
//!      └──► canaries: the secrets that were in use ──► search ◄───┘ ──► which was found where
//! ```
//!
//! The search is also run on a cluster that seals nothing, to prove that it can find every secret.

mod canary;
mod features;
mod providers;
mod search;
mod tap;
mod watched;

use crate::support;
use watched::Watched;

/// With fewer bytes than this, the tap can't have captured the nodes' traffic.
const TRAFFIC_BYTES_MIN: usize = 10_000;

#[test]
fn no_secret_is_found_on_disk_in_logs_in_answers_or_between_nodes() {
    let _alone = support::alone();
    support::runtime().block_on(async {
        let mut watched = Watched::prepare().await;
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
        assert!(plain.min(tls) > TRAFFIC_BYTES_MIN, "the tap heard {plain} and {tls} bytes");
        let found = watched.search();
        assert_eq!(found, watched.may_be_shown(), "left is what was found, right what may be");
    });
}

#[test]
fn without_sealing_the_same_scan_finds_every_sealed_secret_in_every_place() {
    let _alone = support::alone();
    support::runtime().block_on(async {
        let mut watched = Watched::prepare().await;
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
