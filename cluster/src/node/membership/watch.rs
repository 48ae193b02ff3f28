//! Caches what every call needs: the members' addresses, and the removed nodes whose calls are rejected.

use std::collections::BTreeSet;
use std::time::Duration;

use peat_gateway_state::query;
use tokio_util::sync::CancellationToken;

use crate::node::core::Core;
use crate::node::roles::RoleWatch;
use crate::transport::admission::Retired;
use peat_gateway_host::causes::chain;

/// Minimum interval between checks of the applied state. A new membership is noticed immediately.
const INTERVAL: Duration = Duration::from_millis(250);

/// Tracks the membership and the removed nodes until `shutdown`.
pub(crate) async fn run(core: &Core, retired: &Retired, shutdown: CancellationToken) {
    let mut roles = RoleWatch::new(core);
    let mut applied = core.store.applied();
    let mut seen = None;
    loop {
        applied.mark_unchanged();
        let configuration = core.store.changes().borrow().configuration;
        let now =
            (configuration, *core.membership().log_id(), core.store.view().membership_index());
        if seen.as_ref() != Some(&now) {
            follow_membership(core, retired);
            seen = Some(now);
        }
        let state_changed = async {
            applied.changed().await.ok();
            tokio::time::sleep(INTERVAL).await;
        };
        tokio::select! {
            () = shutdown.cancelled() => return,
            changed = roles.changed() => if !changed { return },
            () = state_changed => {}
        }
    }
}

fn follow_membership(core: &Core, retired: &Retired) {
    let view = core.store.view();
    match query::removed_nodes(&view) {
        // A retired node that is still a member is in the process of being removed, and its calls are
        // needed until that completes.
        Ok(removed) => {
            let members: BTreeSet<u64> = view.members().collect();
            let gone = removed.iter().map(|node| node.node.0);
            retired.replace(gone.filter(|node| !members.contains(node)).collect());
        }
        Err(error) => tracing::error!(error = chain(&error), "could not read the removed nodes"),
    }
}
