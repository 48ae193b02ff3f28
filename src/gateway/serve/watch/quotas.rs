//! Warns each organization before it reaches a quota, in every node's metrics and problems.

use std::time::Duration;

use peat_gateway_control::organizations::usage::{NearQuota, QUOTA_NAMES, near_quotas};
use peat_gateway_host::metrics::{Series, catalog};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind, TenantProblem};

use super::Context;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many organizations, the pause is this multiple of the time that a check takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Keeps the metrics and the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, .. }: Context) {
    let mut totals = Series::register(&registry, &catalog::QUOTAS_NEAR_LIMIT);
    let mut used = Series::register(&registry, &catalog::QUOTA_USED_PERCENT);
    let refresh = async move || {
        let near = handle.query_local(|view| Ok(near_quotas(view))).await??;
        let count = |name: &str| near.iter().filter(|one| one.quota == name).count() as u64;
        totals.replace(QUOTA_NAMES.into_iter().map(|name| ([name.to_owned()], count(name))));
        used.replace(near.iter().map(|one| {
            let labels =
                [one.org.clone(), one.app.clone().unwrap_or_default(), one.quota.to_owned()];
            (labels, one.used.saturating_mul(100) / one.allowed)
        }));
        problems.report_of_tenants(ProblemKind::QUOTA, near.iter().map(problem).collect());
        Ok(())
    };
    Periodic::new("check quotas", INTERVAL).throttled(IDLE_FACTOR, INTERVAL_MAX).run(refresh).await;
}

fn problem(near: &NearQuota) -> TenantProblem {
    let NearQuota { org, app, quota, used, allowed, consequence, .. } = near;
    let owner = app
        .as_ref()
        .map_or_else(|| "the organization".to_owned(), |app| format!("formation {app}"));
    let message = format!("{owner} is at {used} of {allowed} in quota {quota}; {consequence}");
    let subject = app.as_ref().map_or_else(|| (*quota).to_owned(), |app| format!("{app}/{quota}"));
    let mut problem = Problem::new(ProblemKind::QUOTA, message).about(subject);
    let owner = app
        .as_ref()
        .map_or_else(|| format!("Organization {org}"), |app| format!("Formation {org}/{app}"));
    let what = near.counts();
    problem.details.title = Some(format!("{owner} is at or near its quota of {what}"));
    // All quotas are edited on the organization's page.
    problem.details.page = Some(format!("/orgs/{org}"));
    problem.of_tenant(org, app.as_deref())
}
