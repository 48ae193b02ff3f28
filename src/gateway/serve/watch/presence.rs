//! Publishes the presence of devices in every node's metrics and problems. `/health` is public, so it gets only a count.

use std::collections::BTreeSet;
use std::time::Duration;

use peat_gateway_api_types::FormationPresence;
use peat_gateway_control::devices::device::Device;
use peat_gateway_control::devices::reason::Reason as PresenceReason;
use peat_gateway_control::devices::rosters::ActiveRosters;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::metrics::{Series, catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{
    Diagnosis, INVALID_CERTIFICATES, Problem, ProblemDevice, ProblemKind, TenantProblem,
};
use peat_gateway_state::record::PresenceState;
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, timestamp};

/// Interval between two looks at all devices.
const INTERVAL: Duration = Duration::from_secs(2);
/// With many devices, the pause is this multiple of the time that a look takes, up to the maximum.
const IDLE_FACTOR: u32 = 200;
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The label of each count.
const STATES: [&str; 7] =
    ["connected", "disconnected", "silent", "muted", "retired", "never_seen", "not_enrolled"];

/// What is known about a formation at one time.
struct Sample {
    /// The organization and the formation.
    ids: [String; 2],
    summary: FormationPresence,
    /// The problems of its devices, including muted ones.
    problems: Vec<TenantProblem>,
}

/// Keeps the metrics and the problems up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, devices, .. }: Context) {
    let mut totals = Series::register(&registry, &catalog::DEVICES);
    let mut by_formation = Series::register(&registry, &catalog::FORMATION_DEVICES);
    let mut is_lost = Series::register(&registry, &catalog::FORMATION_LOST);
    let lost_total = register(&registry, catalog::FORMATIONS_LOST.int_gauge());
    let refresh = async move || {
        let rosters = devices.active_rosters().await?;
        let before = problems.of_tenants(|one| one.problem.kind == ProblemKind::SILENT_DEVICES);
        let before = before.into_iter().map(|one| (one.org, one.problem.subject)).collect();
        let all = handle.query_local(move |view| read(view, &rosters, &before)).await?;
        let total = |at: usize| all.iter().map(|sample| counts(&sample.summary)[at]).sum();
        totals.replace(
            STATES.iter().enumerate().map(|(at, state)| ([(*state).to_owned()], total(at))),
        );
        by_formation.replace(all.iter().flat_map(|Sample { ids: [org, app], summary, .. }| {
            STATES
                .iter()
                .zip(counts(summary))
                .map(|(state, count)| ([org.clone(), app.clone(), (*state).to_owned()], count))
        }));
        is_lost.replace(
            all.iter().map(|Sample { ids, summary, .. }| {
                (ids.clone(), summary.lost_since.is_some().into())
            }),
        );
        let mut lost: Vec<_> = all
            .iter()
            .filter_map(|Sample { ids, summary, .. }| Some(lost(ids, summary.lost_since?)))
            .collect();
        lost_total.set(lost.len() as i64);
        lost.extend(all.iter().filter_map(|Sample { ids, summary, .. }| still_lost(ids, summary)));
        problems.report_of_tenants(ProblemKind::FORMATION_LOST, lost);
        let (silent, excessive): (Vec<_>, _) = (all.into_iter().flat_map(|sample| sample.problems))
            .partition(|one| one.problem.kind == ProblemKind::SILENT_DEVICES);
        problems.report_of_tenants(ProblemKind::EXCESS_TRAFFIC, excessive);
        let count = silent.iter().filter(|one| one.problem.details.ending.is_none()).count();
        let notice =
            Diagnosis::new(format!("{count} overdue"), "`peat-gateway problems` names them");
        problems.diagnose(ProblemKind::SILENT_DEVICES, (count > 0).then_some(notice));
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
        summary.not_enrolled,
    ]
}

/// `before` has the organization and the subject of each device that the last look has listed.
fn read(
    view: &dyn Reader,
    rosters: &ActiveRosters,
    before: &BTreeSet<(String, String)>,
) -> Result<Vec<Sample>, ReadError> {
    let mut samples = Vec::new();
    for formation in query::active_formations(view)? {
        let org = formation.org_id.to_string();
        let app = formation.app_id.to_string();
        let roster = rosters.read(view, formation, unix_ms())?;
        let mut found = Vec::new();
        for device in &roster.devices {
            let subject = || format!("{app}/{}", device.name());
            let of_device = |mut problem: Problem| {
                problem.details.device =
                    Some(ProblemDevice { name: device.name(), labels: device.labels.clone() });
                problem.about(subject()).of_tenant(&org, Some(&app))
            };
            let mut problem = Problem::new(ProblemKind::SILENT_DEVICES, String::new());
            problem.details.ending = match roster.state(device) {
                PresenceState::Silent => roster.expectation(device).muted_until.map(|_| "muted"),
                PresenceState::Retired => Some("retired"),
                PresenceState::Connected => {
                    let since = roster.link_report(view, device)?.excess_since;
                    let excess = since.map(|since| excess_traffic(&app, device, since));
                    found.extend(excess.map(of_device));
                    continue;
                }
                _ if roster.expectation(device).interval_ms.is_some() => continue,
                _ if before.is_empty() || !before.contains(&(org.clone(), subject())) => continue,
                _ => Some("no longer expected"),
            };
            if let Some(reason) = roster.reason(device).filter(|_| problem.details.ending.is_none())
            {
                problem = silent(&app, device, reason);
            }
            found.push(of_device(problem));
        }
        if !roster.devices.is_empty() || !roster.not_enrolled.is_empty() {
            samples.push(Sample { ids: [org, app], summary: roster.summary(), problems: found });
        }
    }
    Ok(samples)
}

fn silent(app: &str, device: &Device, reason: PresenceReason) -> Problem {
    let name = device.name();
    let cause = format!("{name} in formation {app} is silent: {reason}");
    let diagnosed = |remedy: String| {
        Problem::diagnosed(ProblemKind::SILENT_DEVICES, Diagnosis::new(cause.clone(), remedy))
    };
    match reason {
        PresenceReason::CertificateExpired { .. } => {
            let mut problem = diagnosed("let it renew, or enroll it again".to_owned());
            problem.details.shared_cause = Some(INVALID_CERTIFICATES);
            problem
        }
        PresenceReason::HeartbeatOverdue { .. } => diagnosed(
            "check that its application runs, and that each heartbeat changes the document"
                .to_owned(),
        ),
        PresenceReason::DocumentsOutstanding { .. } => diagnosed(format!(
            "reconnect it, or give up on the documents with `peat-gateway formation dismiss {app} --device {name}`"
        )),
        _ => Problem::new(ProblemKind::SILENT_DEVICES, cause),
    }
}

fn excess_traffic(app: &str, device: &Device, since: u64) -> Problem {
    let name = device.name();
    let cause = format!(
        "the link of {name} in formation {app} carries far more traffic than its changes explain"
    );
    let remedy = format!(
        "look for polling on the device, or limit the gateway's checks with `peat-gateway formation budget {app} \
         --device {name}`"
    );
    let mut problem =
        Problem::diagnosed(ProblemKind::EXCESS_TRAFFIC, Diagnosis::new(cause, remedy));
    problem.details.title = Some(format!("The link of {name} carries too much traffic"));
    problem.details.since = Some(since);
    problem
}

fn lost([org, app]: &[String; 2], since: u64) -> TenantProblem {
    let diagnosis = Diagnosis::new(
        format!("formation {app} has had no connected device since {}", timestamp(since)),
        "if that is normal, set a contact interval with `peat-gateway device expect`",
    );
    let mut problem = Problem::diagnosed(ProblemKind::FORMATION_LOST, diagnosis).about(app.clone());
    problem.details.title = Some(format!("Formation {org}/{app} has lost all its devices"));
    // If the gateway rejects the devices, that problem says why.
    problem.details.since = Some(since);
    problem.details.shared_cause = Some(INVALID_CERTIFICATES);
    problem.of_tenant(org, Some(app))
}

/// Returns the ending of a formation's loss if an operator has only explained why no device is connected.
fn still_lost([org, app]: &[String; 2], summary: &FormationPresence) -> Option<TenantProblem> {
    let mut problem = Problem::new(ProblemKind::FORMATION_LOST, String::new()).about(app.clone());
    problem.details.ending =
        Some(if summary.muted_until.is_some() { "muted" } else { "no longer expected" });
    (summary.lost_since.is_none() && summary.connected == 0)
        .then(|| problem.of_tenant(org, Some(app)))
}
