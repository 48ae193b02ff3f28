//! Reports nodes whose own public URL or outbound list differs from another node's, or from the cluster's.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::ProblemKind;

use super::Context;

/// Interval between two comparisons, each of which queries every member.
const INTERVAL: Duration = Duration::from_secs(5);

/// Keeps the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, nodes, .. }: Context) {
    let compare = async move || {
        let conflicts = nodes.setting_conflicts().await?;
        let cause = (!conflicts.is_empty()).then(|| conflicts.join(", and "));
        problems.report(ProblemKind::SETTINGS_CONFLICT, cause);
        Ok(())
    };
    Periodic::new("compare the nodes' settings", INTERVAL).run(compare).await;
}
