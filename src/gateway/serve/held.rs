//! Pauses delivery and mesh observation on a restored cluster until an operator releases it.

use peat_gateway_cluster::Handle;
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_state::query;
use tokio_util::sync::CancellationToken;

/// Waits until delivery and observation are allowed. Returns `false` if `shutdown` is canceled first.
pub(super) async fn released(
    handle: &Handle,
    problems: &ProblemRegistry,
    shutdown: &CancellationToken,
) -> bool {
    let mut changes = handle.changes();
    loop {
        let settings = changes.borrow_and_update().settings;
        // If the state can't be read, treat the cluster as not released.
        let is_held = query::origin(&handle.local_view())
            .map_or(true, |origin| origin.is_some_and(|origin| origin.is_held == Some(true)));
        if !is_held {
            problems.report(ProblemKind::RESTORED, None);
            return true;
        }
        let held = Diagnosis::new(
            "this cluster was restored from a backup: delivery and mesh observation are paused until \
             `peat-gateway cluster release`",
            "`peat-gateway cluster status` lists what to check first",
        );
        if problems.diagnose(ProblemKind::RESTORED, Some(held.clone())) {
            tracing::warn!("{held}");
        }
        let changed = changes.wait_for(|now| now.settings != settings);
        match shutdown.run_until_cancelled(changed).await {
            Some(Ok(_)) => {}
            _ => {
                problems.report(ProblemKind::RESTORED, None);
                return false;
            }
        }
    }
}
