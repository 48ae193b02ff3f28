//! Publishes the presence of devices in every node's metrics and problems. `/health` is public, so it gets only a count.

use std::time::Duration;

use peat_gateway_api_types::FormationPresence;
use peat_gateway_control::devices::roster::Roster;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind, TenantProblem};
use peat_gateway_metrics::{Series, catalog, register};
use peat_gateway_state::command::PRESENCE_FROM;
use peat_gateway_state::{ReadError, Reader, query};

use super::Context;

/// Interval between two looks at all devices.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many devices, the pause is this multiple of the time that a look takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The label of each count.
const STATES: [&str; 6] = ["connected", "disconnected", "silent", "muted", "retired", "never_seen"];

/// The organization and the formation, their summary, and the formation's silent devices.
type Sample = ([String; 2], FormationPresence, Vec<TenantProblem>);

/// Keeps the metrics and the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, devices, .. }: Context) {
    let mut totals = Series::register(&registry, &catalog::DEVICES);
    let mut by_formation = Series::register(&registry, &catalog::FORMATION_DEVICES);
    let mut is_lost = Series::register(&registry, &catalog::FORMATION_LOST);
    let lost_total = register(&registry, catalog::FORMATIONS_LOST.int_gauge());
    let refresh = async move || {
        let gateway = devices.gateway();
        let all = handle.query_local(move |view| read(view, &gateway)).await?;
        let total = |at: usize| all.iter().map(|(_, summary, _)| counts(summary)[at]).sum();
        totals.replace(
            STATES.iter().enumerate().map(|(at, state)| ([(*state).to_owned()], total(at))),
        );
        by_formation.replace(all.iter().flat_map(|([org, app], summary, _)| {
            STATES
                .iter()
                .zip(counts(summary))
                .map(|(state, count)| ([org.clone(), app.clone(), (*state).to_owned()], count))
        }));
        is_lost.replace(
            all.iter().map(|(ids, summary, _)| (ids.clone(), summary.lost_since.is_some().into())),
        );
        let lost: Vec<_> = all
            .iter()
            .filter_map(|(ids, summary, _)| Some(lost(ids, summary.lost_since?)))
            .collect();
        lost_total.set(lost.len() as i64);
        problems.report_of_tenants(ProblemKind::FORMATION_LOST, lost);
        let silent: Vec<_> = all.into_iter().flat_map(|(.., silent)| silent).collect();
        let notice = format!("{} overdue; `peat-gateway problems` names them", silent.len());
        problems.report(ProblemKind::SILENT_DEVICES, (!silent.is_empty()).then_some(notice));
        problems.report_of_tenants(ProblemKind::SILENT_DEVICES, silent);
        Ok(())
    };
    let schedule = Periodic::new("read the presence of devices", INTERVAL);
    schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(refresh).await;
}

fn counts(summary: &FormationPresence) -> [u64; STATES.len()] {
    [
        summary.connected,
        summary.disconnected,
        summary.silent,
        summary.muted,
        summary.retired,
        summary.never_seen,
    ]
}

fn read(view: &dyn Reader, gateway: &str) -> Result<Vec<Sample>, ReadError> {
    let mut samples = Vec::new();
    if query::settings(view)?.is_none_or(|settings| settings.version < PRESENCE_FROM) {
        return Ok(samples);
    }
    for formation in query::active_formations(view)? {
        let (org, app) = (formation.org_id.to_string(), formation.app_id.to_string());
        let roster = Roster::read(view, formation, gateway, unix_ms())?;
        let silent = roster.silent().map(|device| {
            let since = device.last_contact.map_or_else(
                || "it has never been in contact".to_owned(),
                |at| format!("its last contact was at {}", timestamp(at)),
            );
            let message = format!("{} in formation {app} is silent: {since}", device.name());
            let problem = Problem::new(ProblemKind::SILENT_DEVICES, message);
            problem.about(format!("{app}/{}", device.name())).of_tenant(&org, Some(&app))
        });
        let silent = silent.collect();
        if !roster.devices.is_empty() {
            samples.push(([org, app], roster.summary(), silent));
        }
    }
    Ok(samples)
}

fn lost([org, app]: &[String; 2], since: u64) -> TenantProblem {
    let message = format!(
        "formation {app} has had no connected device since {}; if that is normal, set a contact interval with \
         `peat-gateway device expect`",
        timestamp(since)
    );
    Problem::new(ProblemKind::FORMATION_LOST, message).about(app.clone()).of_tenant(org, Some(app))
}

fn timestamp(unix_ms: u64) -> String {
    humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + Duration::from_millis(unix_ms))
        .to_string()
}
