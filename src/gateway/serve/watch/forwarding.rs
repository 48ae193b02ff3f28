//! Publishes the audit chains whose forwarding fails in every node's problems.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use peat_gateway_state::record::{Forwarding, without_response};

use super::Context;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many chains, the pause is this multiple of the time that a check takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        let forwardings = handle.query_local(query::forwardings).await?;
        let failing: Vec<_> = forwardings.iter().filter_map(problem).collect();
        let notice = Diagnosis::new(
            format!("{} failing", failing.len()),
            "run `peat-gateway audit forward show` for details",
        );
        problems.diagnose(ProblemKind::AUDIT_FORWARDING, (!failing.is_empty()).then_some(notice));
        problems.report_of_tenants(ProblemKind::AUDIT_FORWARDING, failing);
        Ok(())
    };
    Periodic::new("check audit forwarding", INTERVAL)
        .throttled(IDLE_FACTOR, INTERVAL_MAX)
        .run(refresh)
        .await;
}

fn problem(forwarding: &Forwarding) -> Option<TenantProblem> {
    let failure = without_response(forwarding.failure.as_ref()?);
    let cause = format!("forwarding the audit log fails: {failure}");
    let mut problem = Problem::new(ProblemKind::AUDIT_FORWARDING, cause);
    problem.details.is_critical = true;
    Some(problem.of_tenant(forwarding.org_id.as_ref().map_or("", OrgId::as_str), None))
}
