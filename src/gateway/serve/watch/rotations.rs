//! Publishes the rotations that need an operator after a restore in every node's problems.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::query::{all_formations, restore_state, unconfirmed_certificates};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, counted};

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let mut seen = None;
    let refresh = async move || {
        let changes = *handle.changes().borrow();
        let counters = Some((changes.configuration, changes.revocations));
        if seen != counters {
            let found = handle.query_local(read).await?;
            let notice = Diagnosis::new(
                "a restore has left a rotation open, or devices unconfirmed",
                "see `peat-gateway problems`",
            );
            problems
                .diagnose(ProblemKind::RESTORED_ROTATION, (!found.is_empty()).then_some(notice));
            problems.report_of_tenants(ProblemKind::RESTORED_ROTATION, found);
            seen = counters;
        }
        Ok(())
    };
    Periodic::new("check rotations after a restore", INTERVAL).run(refresh).await;
}

fn read(view: &dyn Reader) -> Result<Vec<TenantProblem>, ReadError> {
    let state = restore_state(view)?;
    let mut found = Vec::new();
    if state.index == 0 {
        return Ok(found);
    }
    for Formation { org_id: org, app_id: app, .. } in all_formations(view)? {
        let mut add = |condition: &str, diagnosis| {
            let problem = Problem::diagnosed(ProblemKind::RESTORED_ROTATION, diagnosis)
                .about(format!("{app} {condition}"));
            found.push(problem.of_tenant(org.as_str(), Some(app.as_str())));
        };
        if state.reopens(&query::rotation(view, &org, &app)?) {
            let cause = format!(
                "the restored backup has a rotation of {app} in progress, so its old credentials work again"
            );
            let remedy = format!("run `peat-gateway formation rotate {app} --org {org} --finish`");
            add("reopened", Diagnosis::new(cause, remedy));
        }
        if let count @ 1.. = unconfirmed_certificates(view, &org, &app)?.len() {
            let devices = counted(count, "device", "devices");
            let cause = format!(
                "the new secret of {app} is withheld from {devices} that may have been revoked after the backup"
            );
            let remedy = format!(
                "revoke the lost ones, and run `peat-gateway certificate confirm --all --formation {app} --org {org}`"
            );
            add("unconfirmed", Diagnosis::new(cause, remedy));
        }
    }
    Ok(found)
}
