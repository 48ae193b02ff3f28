//! Tests of a node whose disk or data fails while the other nodes are healthy. They aren't in
//! `cluster/tests`, because injecting the faults requires the crate's private items.

mod clock;
mod data;
mod lag;
mod shutdown;
mod space;
mod stall;
mod transfer;

use std::time::Duration;

use crate::handle::{Handle, Leadership};
use crate::support::{Cluster, wait};

/// Timeout for a condition, allowing for a busy machine.
const WAIT_TIMEOUT: Duration = crate::support::WAIT_TIMEOUT;

fn leads(handle: &Handle) -> bool {
    matches!(*handle.leadership().borrow(), Leadership::Leader { .. })
}

/// Waits until a node other than the one at `node_index` is the leader, and returns its index.
async fn other_leads(cluster: &Cluster, node_index: usize) -> usize {
    wait("another node leads", || {
        (0..cluster.nodes.len())
            .find(|other| {
                *other != node_index
                    && cluster.nodes[*other].is_some()
                    && leads(&cluster.handle(*other))
            })
            .ok_or("none does")
    })
    .await
}

fn codes(handle: &Handle) -> Vec<String> {
    handle.local_status().alarms.into_iter().map(|alarm| alarm.code).collect()
}

/// Waits until a node has exactly these alarms.
async fn alarms_are(handle: &Handle, wanted: &[&str]) {
    wait(&format!("the alarms are {wanted:?}"), || {
        let codes = codes(handle);
        if codes == wanted { Ok(()) } else { Err(codes) }
    })
    .await;
}

/// Waits until the node `observer` reports exactly the `wanted` alarms for the node `of`.
async fn alarms_seen(observer: &Handle, of: &Handle, wanted: &[&str]) {
    let end = std::time::Instant::now() + WAIT_TIMEOUT;
    loop {
        let members = observer.members(Duration::from_secs(2)).await;
        let node = members.into_iter().find(|node| node.node_id == of.node_id());
        let codes: Vec<_> =
            node.into_iter().flat_map(|node| node.alarms).map(|alarm| alarm.code).collect();
        if codes == wanted {
            return;
        }
        assert!(std::time::Instant::now() < end, "waited for {wanted:?}, seen: {codes:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
