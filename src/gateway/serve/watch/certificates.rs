//! Publishes the device certificates that are about to expire in every node's problems.

use std::time::Duration;

use peat_gateway_api_types::FormationSettings;
use peat_gateway_control::expiry_time;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind, TenantProblem};
use peat_gateway_state::query::formation_settings;
use peat_gateway_state::record::{Certificate, Formation};
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, ENDING_KEPT_MS, counted, due_at, timestamp};

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many formations, the pause is this multiple of the time that a check takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The default of [`FormationSettings::certificate_warning_ms`] (7 days).
const WARNING_MS_DEFAULT: u64 = 7 * 86_400_000;
/// Maximum number of certificates per formation that are examined, in the order of their expiration.
const CERTIFICATES_MAX: usize = 1000;

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        let before = problems.of_tenants(|one| one.problem.kind == ProblemKind::CERTIFICATE_EXPIRY);
        let found = handle.query_local(move |view| read(view, &before, expiry_time(view)?)).await?;
        problems.report_of_tenants(ProblemKind::CERTIFICATE_EXPIRY, found);
        Ok(())
    };
    let schedule = Periodic::new("find expiring certificates", INTERVAL);
    schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(refresh).await;
}

fn read(
    view: &dyn Reader,
    before: &[TenantProblem],
    now: u64,
) -> Result<Vec<TenantProblem>, ReadError> {
    let mut found = Vec::new();
    for Formation { org_id: org, app_id: app, .. } in query::active_formations(view)? {
        let settings = FormationSettings::from_stored(&formation_settings(view, &org, &app)?);
        let warning_ms = settings.certificate_warning_ms.unwrap_or(WARNING_MS_DEFAULT);
        let due_at = |one: &Certificate| due_at(one.issued_at, one.expires_at, warning_ms);
        let mut due = query::certificates_expiring(
            view,
            &org,
            &app,
            now,
            now.saturating_add(warning_ms),
            CERTIFICATES_MAX,
        )?;
        due.retain(|one| due_at(one) <= now);
        let mut problem =
            Problem::new(ProblemKind::CERTIFICATE_EXPIRY, String::new()).about(app.to_string());
        if let Some(first) = due.first() {
            let certificates =
                counted(due.len(), "device certificate expires", "device certificates expire");
            problem.message = format!(
                "{certificates} soon in formation {app} without a renewal, first that of {} at {}",
                first.node_id,
                timestamp(first.expires_at)
            );
            problem.details.title = Some(format!("{certificates} soon in {org}/{app}"));
            problem.details.since = due.iter().map(due_at).min();
        } else if before
            .iter()
            .any(|one| one.org == org.as_str() && one.problem.subject == app.as_str())
            && query::certificates(view, &org, &app, None, usize::MAX)?.iter().any(|one| {
                one.revoked_at.is_none()
                    && (now.saturating_sub(ENDING_KEPT_MS)..=now).contains(&one.expires_at)
            })
        {
            problem.details.ending = Some("expired");
        } else {
            continue;
        }
        found.push(problem.of_tenant(org.as_str(), Some(app.as_str())));
    }
    Ok(found)
}
