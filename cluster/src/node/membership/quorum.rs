//! Checks whether the currently reachable voters would form a quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use super::change::MembershipContext;
use crate::node::core::Core;
use crate::node::status;

/// A voter that doesn't respond within this time is considered down.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Checks that a majority of a planned set of voters is reachable.
///
/// # Errors
/// The reachable voters are not a majority.
pub(super) async fn check_quorum(
    core: &Core,
    context: &MembershipContext,
    voters: &BTreeSet<u64>,
) -> Result<(), String> {
    let queries = voters.iter().map(|node| responds(core, context, *node));
    let reachable = join_all(queries).await.into_iter().filter(|responded| *responded).count();
    let needed = voters.len() / 2 + 1;
    if reachable >= needed && !voters.is_empty() {
        return Ok(());
    }
    Err(format!(
        "of the {} remaining voters, only {reachable} responded and a quorum requires {needed}: the \
         cluster would become unavailable",
        voters.len()
    ))
}

/// Whether a member responds now.
pub(super) async fn responds(core: &Core, context: &MembershipContext, node: u64) -> bool {
    if node == core.node_id().0 {
        return true;
    }
    let Some(member) = context.member(node) else { return false };
    let peer = core.peers.peer(node, &member.peer_address);
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, status::query(&peer)).await;
    matches!(response, Ok(Ok(_)))
}
