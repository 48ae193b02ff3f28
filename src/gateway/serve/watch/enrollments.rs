//! Publishes the devices that wait for an operator's approval in every node's problems.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind, TenantProblem};
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, counted};

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many formations, the pause is this multiple of the time that a check takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        problems
            .report_of_tenants(ProblemKind::PENDING_ENROLLMENTS, handle.query_local(read).await?);
        Ok(())
    };
    let schedule = Periodic::new("count pending enrollments", INTERVAL);
    schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(refresh).await;
}

fn read(view: &dyn Reader) -> Result<Vec<TenantProblem>, ReadError> {
    let mut found = Vec::new();
    for formation in query::active_formations(view)? {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let mut waiting = query::enrollment_requests(view, org, app, None, usize::MAX)?;
        waiting.retain(|request| request.denied.is_none());
        let Some(oldest) = waiting.iter().min_by_key(|request| request.requested_at) else {
            continue;
        };
        let devices = counted(waiting.len(), "device is", "devices are");
        let message =
            format!("{devices} waiting for approval in formation {app}, first {}", oldest.node_id);
        let mut problem =
            Problem::new(ProblemKind::PENDING_ENROLLMENTS, message).about(app.to_string());
        problem.details.title = Some(format!("{devices} waiting for approval in {org}/{app}"));
        problem.details.since = Some(oldest.requested_at);
        problem.details.page = Some("/inbox".to_owned());
        found.push(problem.of_tenant(org.as_str(), Some(app.as_str())));
    }
    Ok(found)
}
