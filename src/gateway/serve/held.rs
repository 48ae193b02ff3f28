//! A restored cluster delivers nothing and observes no mesh until an operator releases it.

use peat_gateway_cluster::Handle;
use peat_gateway_control::notices::Notices;
use peat_gateway_state::query;
use tokio_util::sync::CancellationToken;

/// The name of the notice that a restored cluster awaits its release.
const NOTICE: &str = "restored";

/// Waits until the cluster may deliver and observe; returns `false` if `shutdown` came first.
pub(super) async fn released(
    handle: &Handle,
    notices: &Notices,
    shutdown: &CancellationToken,
) -> bool {
    let mut changes = handle.changes();
    loop {
        let settings = changes.borrow_and_update().settings;
        // If the state can't be read, the cluster counts as not released.
        let is_held = query::origin(&handle.local_view())
            .map_or(true, |origin| origin.is_some_and(|origin| origin.is_held == Some(true)));
        if !is_held {
            notices.note(NOTICE, None);
            return true;
        }
        let held = "this cluster was restored from a backup: nothing is delivered and no mesh observed until \
                    `peat-gateway cluster release`; `peat-gateway cluster status` says what to look at before";
        if notices.note(NOTICE, Some(held.to_owned())) {
            tracing::warn!("{held}");
        }
        let changed = changes.wait_for(|now| now.settings != settings);
        match shutdown.run_until_cancelled(changed).await {
            Some(Ok(_)) => {}
            _ => {
                notices.note(NOTICE, None);
                return false;
            }
        }
    }
}
