//! Publishes history usage in every node's metrics and `/health`. `/health` is public, so it names no organization.

use std::time::Duration;

use peat_gateway_host::metrics::{Series, catalog};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};
use peat_gateway_state::query;

use super::Context;

/// Interval between checks for new measurements.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the metrics and the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, .. }: Context) {
    let mut bytes = Series::register(&registry, &catalog::HISTORY_BYTES);
    let mut over_limit = Series::register(&registry, &catalog::HISTORY_OVER_LIMIT);
    let mut seen = None;
    let refresh = async move || {
        let applied = handle.changes().borrow().applied;
        if seen == Some(applied) {
            return Ok(());
        }
        let all = handle.query_local(query::history_usages).await?;
        seen = Some(applied);
        bytes.replace(all.iter().map(|(org, usage)| ([org.to_string()], usage.bytes)));
        let flags = all.iter().map(|(org, usage)| ([org.to_string()], usage.over_limit.into()));
        over_limit.replace(flags);
        let count = all.iter().filter(|(_, usage)| usage.over_limit).count();
        problems.diagnose(ProblemKind::HISTORY, (count > 0).then(|| problem(count)));
        let of_tenants = all.iter().filter(|(_, usage)| usage.over_limit).map(|(org, _)| {
            let cause = "the history exceeds its size limit, and no more can be trimmed";
            Problem::new(ProblemKind::HISTORY, cause.to_owned()).of_tenant(org.as_str(), None)
        });
        problems.report_of_tenants(ProblemKind::HISTORY, of_tenants.collect());
        Ok(())
    };
    Periodic::new("read history usage", INTERVAL).run(refresh).await;
}

fn problem(count: usize) -> Diagnosis {
    let subject =
        if count == 1 { "organization exceeds its" } else { "organizations exceed their" };
    Diagnosis::new(
        format!(
            "{count} {subject} history size limit, and no more history can be trimmed; writes are still accepted"
        ),
        "raise the limit, or delete unused formations (the metric `peat_history_over_limit` names the organization)",
    )
}
