//! Publishes the organizations that a move has stopped in every node's problems.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::record::{Relocation, RelocationPhase};
use peat_gateway_state::{ReadError, Reader, query};

use super::Context;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        let stopped = handle.query_local(read).await?;
        let notice = Diagnosis::new(
            format!("{} stopped for a move to another cluster", stopped.len()),
            "see `peat-gateway problems`",
        );
        problems
            .diagnose(ProblemKind::MOVING_ORGANIZATIONS, (!stopped.is_empty()).then_some(notice));
        problems.report_of_tenants(ProblemKind::MOVING_ORGANIZATIONS, stopped);
        Ok(())
    };
    Periodic::new("check moving organizations", INTERVAL).run(refresh).await;
}

fn read(view: &dyn Reader) -> Result<Vec<TenantProblem>, ReadError> {
    let mut stopped = Vec::new();
    for Relocation { org_id, phase, began_at, revoked_at, .. } in query::relocations(view)? {
        let cause = match phase {
            RelocationPhase::HandedOver(_) if revoked_at.is_some() => {
                "access was revoked in this cluster after the organization had moved, so repeat that on the target"
            }
            RelocationPhase::HandedOver(_) => {
                "the organization has moved to another cluster, and this copy is outdated"
            }
            _ => {
                "the organization is being moved to another cluster, and neither receives nor delivers changes"
            }
        };
        if query::has_organization(view, &org_id)? {
            let diagnosis =
                Diagnosis::new(cause, format!("see `peat-gateway org move status {org_id}`"));
            let mut problem = Problem::diagnosed(ProblemKind::MOVING_ORGANIZATIONS, diagnosis);
            problem.details.since = Some(began_at);
            // Notifiers send a problem with another subject again.
            if matches!(phase, RelocationPhase::HandedOver(_)) && revoked_at.is_some() {
                problem.subject = "revocation".to_owned();
            }
            stopped.push(problem.of_tenant(org_id.as_str(), None));
        }
    }
    Ok(stopped)
}
