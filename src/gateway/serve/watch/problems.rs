//! Publishes the number of problems of each kind in every node's metrics.

use std::time::Duration;

use peat_gateway_control::monitoring::problems::{
    of_node as problems_of_node, shared as shared_problems,
};
use peat_gateway_host::metrics::{Series, catalog};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::ProblemKind;

use super::Context;

/// Interval between two counts.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many problems, the pause is this multiple of the time that a count takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Keeps the metric up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, .. }: Context) {
    let mut counts = Series::register(&registry, &catalog::PROBLEMS);
    let refresh = async move || {
        let shared = shared_problems(&problems);
        let own = problems_of_node(&problems);
        counts.replace(ProblemKind::ALL.iter().copied().map(|kind| {
            let shared = shared.iter().filter(|one| one.is_open() && one.view.kind == kind.name);
            let own = own.iter().filter(|one| one.kind == kind);
            ([kind.name.to_owned()], (shared.count() + own.count()) as u64)
        }));
        Ok(())
    };
    Periodic::new("count problems", INTERVAL)
        .throttled(IDLE_FACTOR, INTERVAL_MAX)
        .run(refresh)
        .await;
}
