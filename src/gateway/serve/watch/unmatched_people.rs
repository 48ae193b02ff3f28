//! Publishes who has lost access because the migration of older data has made SCIM directories fail closed.

use std::collections::BTreeMap;
use std::time::Duration;

use peat_gateway_control::expiry_time;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, first_names};

/// Minimum interval between checks.
const INTERVAL_MIN: Duration = Duration::from_secs(2);
/// Maximum interval between checks.
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The interval as a multiple of the last check's duration, so that many accounts take 1% of a core.
const INTERVAL_FACTOR: u32 = 100;

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { handle, problems, .. }: Context) {
    let refresh = async move || {
        let found = handle.query_local(read).await?;
        let notice = Diagnosis::new(
            "people whom no SCIM user matches have lost their access in the upgrade",
            "see `peat-gateway problems`",
        );
        problems.diagnose(ProblemKind::UNMATCHED_PEOPLE, (!found.is_empty()).then_some(notice));
        problems.report_of_tenants(ProblemKind::UNMATCHED_PEOPLE, found);
        Ok(())
    };
    let schedule = Periodic::new("find people who have lost their access", INTERVAL_MIN);
    schedule.throttled(INTERVAL_FACTOR, INTERVAL_MAX).run(refresh).await;
}

/// Returns one problem for each provider.
fn read(view: &dyn Reader) -> Result<Vec<TenantProblem>, ReadError> {
    let mut names: BTreeMap<ScopedId, Vec<String>> = BTreeMap::new();
    for person in query::denied_by_migration(view, expiry_time(view)?)? {
        names.entry(person.provider).or_default().push(person.name);
    }
    let problem = |(provider, names): (ScopedId, Vec<String>)| {
        let diagnosis = Diagnosis::new(
            format!(
                "{provider} denies people whom no active SCIM user matches: {}",
                first_names(&names)
            ),
            "provision them, exempt them with `peat-gateway scim trust`, or offboard them",
        );
        let problem = Problem::diagnosed(ProblemKind::UNMATCHED_PEOPLE, diagnosis);
        problem.about(provider.id).of_tenant(provider.org.as_ref().map_or("", OrgId::as_str), None)
    };
    Ok(names.into_iter().map(problem).collect())
}
