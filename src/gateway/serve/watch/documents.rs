//! Publishes each formation's numbers of documents in every node's metrics, and warns in `/health` before a quota is
//! reached. `/health` is public, so it names no formation.

use std::time::Duration;

use peat_gateway_api_types::DocumentTotalsView;
use peat_gateway_control::documents::lifecycle::totals;
use peat_gateway_host::metrics::{Series, catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::query;

use super::Context;

/// Interval between checks for changes.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many formations, the pause is this multiple of the time that counting takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Keeps the metrics and the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, documents, .. }: Context) {
    let mut live = Series::register(&registry, &catalog::DOCUMENTS_LIVE);
    let mut quota = Series::register(&registry, &catalog::DOCUMENTS_QUOTA);
    let mut diverged = Series::register(&registry, &catalog::DOCUMENTS_DIVERGED);
    let near_quota = register(&registry, catalog::FORMATIONS_NEAR_QUOTA.int_gauge());
    let mut seen = None;
    let refresh = async move || {
        documents.trim_query_cache();
        let changes = *handle.changes().borrow();
        if seen == Some((changes.journal, changes.configuration)) {
            return Ok(());
        }
        let read = handle.query_local(|view| {
            let formations = query::active_formations(view)?;
            formations
                .iter()
                .filter(|one| one.documents > 0)
                .map(|one| totals(view, one))
                .collect::<Result<Vec<_>, _>>()
        });
        let all = read.await?;
        seen = Some((changes.journal, changes.configuration));
        let series = |value: fn(&DocumentTotalsView) -> u64| {
            all.iter().map(move |one| ([one.org_id.clone(), one.app_id.clone()], value(one)))
        };
        live.replace(series(|one| one.live));
        quota.replace(series(|one| one.quota));
        diverged.replace(series(|one| one.diverged));
        let count = all.iter().filter(|one| one.near_quota).count();
        near_quota.set(count as i64);
        problems.diagnose(ProblemKind::DOCUMENT_QUOTA, (count > 0).then(|| problem(count)));
        problems.report_of_tenants(
            ProblemKind::DIVERGED_DOCUMENTS,
            all.iter().filter_map(diverged_problem).collect(),
        );
        Ok(())
    };
    Periodic::new("count documents", INTERVAL)
        .throttled(IDLE_FACTOR, INTERVAL_MAX)
        .run(refresh)
        .await;
}

fn diverged_problem(totals: &DocumentTotalsView) -> Option<TenantProblem> {
    let DocumentTotalsView { org_id: org, app_id: app, diverged, .. } = totals;
    let documents =
        super::counted(usize::try_from(*diverged).ok()?, "document is", "documents are");
    let message = format!(
        "{documents} diverged in formation {app}, because devices hold conflicting versions"
    );
    let mut problem = Problem::new(ProblemKind::DIVERGED_DOCUMENTS, message).about(app.clone());
    problem.details.title = Some(format!("{documents} diverged in {org}/{app}"));
    (*diverged > 0).then(|| problem.of_tenant(org, Some(app)))
}

fn problem(count: usize) -> Diagnosis {
    let subject =
        if count == 1 { "1 formation uses".to_owned() } else { format!("{count} formations use") };
    Diagnosis::new(
        format!("{subject} at least 80 % of the document quota"),
        "let documents expire with `formation policy`, or raise max_documents_per_formation (the metric \
         `peat_documents_live` names the formation)",
    )
}
