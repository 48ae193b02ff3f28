//! Publishes the notifiers that fail, which can't report that themselves, in every node's metrics and problems.

use std::time::Duration;

use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};
use peat_gateway_state::query;
use peat_gateway_state::record::without_response;

use super::Context;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many notifiers, the pause is this multiple of the time that a check takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Keeps the metric and the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, .. }: Context) {
    let gauge = register(&registry, catalog::NOTIFIERS_FAILING.int_gauge());
    let refresh = async move || {
        let mut failing = handle.query_local(query::all_notifiers).await?;
        failing.retain(|notifier| notifier.failure.is_some());
        gauge.set(failing.len() as i64);
        let notice = Diagnosis::new(
            format!("{} failing", failing.len()),
            "see `peat-gateway notifier list`",
        );
        problems.diagnose(ProblemKind::NOTIFIERS, (!failing.is_empty()).then_some(notice));
        let of_tenants = failing.into_iter().filter_map(|notifier| {
            let message = format!(
                "notifier {} fails: {}",
                notifier.name,
                without_response(notifier.failure.as_ref()?)
            );
            let org = notifier.org_id.as_ref().map(|org| org.as_str());
            let title =
                format!("Notifier {} ({}) is failing", notifier.name, org.unwrap_or("platform"));
            let mut problem = Problem::new(ProblemKind::NOTIFIERS, message).about(notifier.name);
            problem.details.title = Some(title);
            Some(problem.of_tenant(org.unwrap_or_default(), None))
        });
        problems.report_of_tenants(ProblemKind::NOTIFIERS, of_tenants.collect());
        Ok(())
    };
    Periodic::new("check notifiers", INTERVAL)
        .throttled(IDLE_FACTOR, INTERVAL_MAX)
        .run(refresh)
        .await;
}
