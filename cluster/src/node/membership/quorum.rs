//! Whether the voters that answer now would be a quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use super::change::Standing;
use crate::node::core::Core;
use crate::node::status;

/// A voter that doesn't answer within this time counts as down.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Checks that a majority of a planned set of voters is reachable.
///
/// # Errors
/// The voters that answer are no majority.
pub(super) async fn check_quorum(
    core: &Core,
    standing: &Standing,
    voters: &BTreeSet<u64>,
) -> Result<(), String> {
    let asked = voters.iter().map(|node| async move {
        if *node == core.node_id().0 {
            return true;
        }
        let Some(member) = standing.member(*node) else { return false };
        let peer = core.peers.peer(*node, &member.peer_address);
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, status::ask(&peer)).await;
        matches!(answer, Ok(Ok(_)))
    });
    let answering = join_all(asked).await.into_iter().filter(|answers| *answers).count();
    let needed = voters.len() / 2 + 1;
    if answering >= needed && !voters.is_empty() {
        return Ok(());
    }
    Err(format!(
        "of the {} voters that would be left {answering} answer, {needed} are needed: the cluster \
         would stand still",
        voters.len()
    ))
}
