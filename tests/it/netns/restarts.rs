//! Rolling restarts.

use super::{TIMEOUT, finish, scenario, start};
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;

/// Number of times each node is restarted.
const ROUNDS: usize = 2;

#[test]
fn clients_make_progress_during_rolling_restarts() {
    let test = "clients_make_progress_during_rolling_restarts";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let mut cluster = start(&network, |_| {}).await;
        let registers = Registers::start(&cluster, &mut rng).await;
        for _ in 0..ROUNDS {
            for node in 0..cluster.nodes.len() {
                registers.progress(100, TIMEOUT).await;
                let status = cluster.nodes[node].stop().expect("it ran");
                assert!(status.success(), "node {}: {status}", node + 1);
                // Writes must continue while the node is down.
                registers.progress(20, TIMEOUT).await;
                cluster.nodes[node].start();
                cluster.wait_ready().await;
            }
        }
        let totals = finish(&cluster, registers).await;
        assert!(totals.written > 100 * ROUNDS * 3, "{totals:?}");
    });
}
