//! `cluster promote --wait`: promotes a node once it has joined and caught up, also across a leader change.
//!
//! Membership changes have no idempotency key. After a lost response, repeating the request fails if it took effect, so
//! the membership decides whether the promotion is done.

use std::time::Duration;

use peat_gateway_api_types::{ClusterView, MembershipChangedView, Promotion};
use peat_gateway_client::requests;

use crate::node_names::node_id;
use crate::{Context, Exit, Failure, wait};

/// A promotion, with the nodes as the user named them.
pub(super) struct PendingPromotion<'a> {
    pub(super) node: &'a str,
    pub(super) replaces: Option<&'a str>,
    /// The membership revision that the user expects.
    pub(super) expect: Option<u64>,
}

/// What earlier checks have learned.
#[derive(Default)]
struct Progress {
    /// The ID of the replaced member, whose name disappears with the promotion.
    replaced: Option<String>,
    may_have_applied: bool,
    result: Option<MembershipChangedView>,
}

impl PendingPromotion<'_> {
    /// Waits at most `limit` until the node is a voter.
    pub(super) async fn complete(
        &self,
        context: &Context,
        limit: Duration,
    ) -> Result<Option<MembershipChangedView>, Failure> {
        let mut progress = Progress::default();
        let result = wait::until(limit, async || self.advance(context, &mut progress).await).await;
        match result {
            Ok(()) => Ok(progress.result),
            Err(failure) if progress.may_have_applied => {
                let message = format!(
                    "{}; the promotion may have taken effect, so check `peat-gateway cluster status`",
                    failure.message()
                );
                Err(Failure::new(Exit::UnknownOutcome, message))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Attempts the promotion unless it is done, and returns the reason to keep waiting.
    async fn advance(
        &self,
        context: &Context,
        progress: &mut Progress,
    ) -> Result<Option<String>, Failure> {
        let node = match node_id(context, self.node).await {
            Err(failure) if failure.exit() == Exit::NotFound => {
                return Ok(Some(failure.message().to_owned()));
            }
            node => node?,
        };
        if let Some(name) = self.replaces
            && progress.replaced.is_none()
        {
            progress.replaced = Some(node_id(context, name).await?);
        }
        let cluster = context.client.call(requests::get_cluster()).await?;
        if cluster.nodes.iter().all(|one| one.node_id != node) {
            return Ok(Some(format!("{node} hasn't joined the cluster")));
        }
        // Only the gateway checks an expected revision, so the request must have reached it.
        let is_unchecked = self.expect.is_some() && !progress.may_have_applied;
        if !is_unchecked && is_promoted(&cluster, &node, progress.replaced.as_deref()) {
            progress.result =
                Some(MembershipChangedView { node_id: node, membership: cluster.membership });
            return Ok(None);
        }
        let promotion = Promotion { replaces: progress.replaced.clone() };
        let request = requests::promote_member(node, &promotion).if_match(self.expect);
        match context.client.call(request).await {
            Ok(changed) => {
                progress.result = Some(changed);
                Ok(None)
            }
            Err(error) => {
                progress.may_have_applied |= error.is_outcome_unknown();
                // After a lost response, the status above can be older than the promotion that causes this error.
                let is_transient =
                    progress.may_have_applied || error.code() == Some("not_caught_up");
                if is_transient { Ok(Some(error.to_string())) } else { Err(error.into()) }
            }
        }
    }
}

fn is_promoted(cluster: &ClusterView, node: &str, replaced: Option<&str>) -> bool {
    let is_voter = cluster.nodes.iter().any(|one| one.node_id == node && one.voter);
    let is_replaced = replaced.is_none_or(|id| cluster.removed.iter().any(|one| one.node_id == id));
    is_voter && is_replaced && !cluster.joint
}
