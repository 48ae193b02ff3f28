//! Publishes the formations' completeness in every node's metrics and `/health`. `/health` is
//! public, so it gets only counts and limits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use peat_gateway_api_types::{CompletenessStatus, FormationCompleteness, GapReason};
use peat_gateway_host::metrics::{Series, catalog};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{
    Diagnosis, INVALID_CERTIFICATES, Problem, ProblemKind, TenantProblem,
};

use super::Context;

/// Interval between polls of the leader.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a status may be unknown before `/health` is degraded. Every election and every new
/// formation makes it unknown briefly.
const UNKNOWN_GRACE: Duration = Duration::from_secs(10);
/// Maximum number of documents that a formation's problem names.
const NAMED_DOCUMENTS_MAX: usize = 5;

/// Keeps the service's cache, the metrics and the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { completeness, registry, problems, .. }: Context) {
    let mut totals = Series::register(&registry, &catalog::MESH_COMPLETENESS);
    let mut statuses = Series::register(&registry, &catalog::FORMATION_COMPLETENESS);
    let mut gaps = Series::register(&registry, &catalog::FORMATION_GAPS);
    let mut last_known = Instant::now();
    let refresh = async move || {
        let all = completeness.refresh().await?;
        let labels = |one: &FormationCompleteness, last: &str| {
            [one.org_id.clone(), one.app_id.clone(), last.to_owned()]
        };
        let total =
            |status: CompletenessStatus| ([status.name().to_owned()], count(&all, status) as u64);
        totals.replace(CompletenessStatus::ALL.into_iter().map(total));
        statuses.replace(all.iter().map(|one| (labels(one, one.status.name()), 1)));
        gaps.replace(all.iter().flat_map(|one| {
            let counts = one.gaps_by_reason.iter();
            counts.map(move |(reason, count)| (labels(one, reason.name()), *count))
        }));
        if count(&all, CompletenessStatus::Unknown) == 0 {
            last_known = Instant::now();
        }
        problems.diagnose(ProblemKind::OPEN_FILES, exceeded_limit(&all, GapReason::OpenFileLimit));
        problems.diagnose(ProblemKind::MESH_PORTS, exceeded_limit(&all, GapReason::PortNotExposed));
        let includes_unknown = last_known.elapsed() >= UNKNOWN_GRACE;
        problems.diagnose(ProblemKind::COMPLETENESS, problem(&all, includes_unknown));
        let of_tenants = all.iter().filter_map(|one| tenant_problem(one, includes_unknown));
        problems.report_of_tenants(ProblemKind::COMPLETENESS, of_tenants.collect());
        Ok(())
    };
    Periodic::new("check the completeness of formations", INTERVAL).run(refresh).await;
}

fn count(all: &[FormationCompleteness], status: CompletenessStatus) -> usize {
    all.iter().filter(|one| one.status == status).count()
}

/// Summarizes what needs an operator; `None` if nothing does.
fn problem(all: &[FormationCompleteness], includes_unknown: bool) -> Option<Diagnosis> {
    let mut by_reason = BTreeMap::<GapReason, u64>::new();
    for (reason, count) in all.iter().flat_map(|one| &one.gaps_by_reason) {
        *by_reason.entry(*reason).or_default() += count;
    }
    let of_all = |status| format!("{} of {} formations", count(all, status), all.len());
    let mut parts = Vec::new();
    if !by_reason.is_empty() {
        let reasons: Vec<_> = by_reason
            .iter()
            .map(|(reason, count)| format!("{}: {count}", label(*reason)))
            .collect();
        let incomplete = of_all(CompletenessStatus::Incomplete);
        parts.push(format!("{incomplete} incomplete ({})", reasons.join("; ")));
    }
    if includes_unknown {
        let unknown = of_all(CompletenessStatus::Unknown);
        parts.push(format!("{unknown} unknown (no report from the leader)"));
    }
    (!parts.is_empty())
        .then(|| Diagnosis::new(parts.join(", "), "see `peat-gateway formation completeness`"))
}

fn tenant_problem(one: &FormationCompleteness, includes_unknown: bool) -> Option<TenantProblem> {
    let reasons =
        one.gaps_by_reason.iter().map(|(reason, count)| format!("{}: {count}", label(*reason)));
    let state = match one.status {
        CompletenessStatus::Incomplete => {
            format!("is incomplete ({}){}", reasons.collect::<Vec<_>>().join("; "), documents(one))
        }
        CompletenessStatus::Unknown if includes_unknown => {
            "has no report from the leader".to_owned()
        }
        _ => return None,
    };
    let app = &one.app_id;
    let diagnosis = Diagnosis::new(
        format!("formation {app} {state}"),
        format!("see `peat-gateway formation completeness {app}`"),
    );
    let mut problem = Problem::diagnosed(ProblemKind::COMPLETENESS, diagnosis).about(app.clone());
    let details = &mut problem.details;
    let name = format!("{}/{}", one.org_id, one.app_id);
    details.is_critical = one.status == CompletenessStatus::Incomplete;
    details.title = Some(if details.is_critical {
        format!("Formation {name} is incomplete")
    } else {
        format!("The completeness of {name} is unknown")
    });
    details.since = one.gaps.iter().map(|gap| gap.since).min();
    let rejects_devices =
        one.gaps_by_reason.iter().any(|(reason, _)| *reason == GapReason::DeviceRejected);
    details.shared_cause = rejects_devices.then_some(INVALID_CERTIFICATES);
    Some(problem.of_tenant(&one.org_id, Some(&one.app_id)))
}

/// Names the first documents that have a gap.
fn documents(one: &FormationCompleteness) -> String {
    let keys: BTreeSet<_> = one.gaps.iter().filter_map(|gap| gap.document.as_deref()).collect();
    let named: Vec<_> =
        keys.iter().take(NAMED_DOCUMENTS_MAX).map(|key| format!("{key:?}")).collect();
    match named.len() {
        0 => String::new(),
        count if count < keys.len() => format!(": {} and others", named.join(", ")),
        _ => format!(": {}", named.join(", ")),
    }
}

/// Describes the newest gap with this reason and its remedy. Only for gaps whose text identifies no tenant.
fn exceeded_limit(all: &[FormationCompleteness], reason: GapReason) -> Option<Diagnosis> {
    let gaps = all.iter().flat_map(|one| &one.gaps).filter(|gap| gap.reason == reason);
    gaps.max_by_key(|gap| gap.since).map(|gap| Diagnosis::new(&gap.detail, &gap.remedy))
}

fn label(reason: GapReason) -> &'static str {
    match reason {
        GapReason::FormationUnavailable => "failed to open",
        GapReason::OpenFileLimit => "held back by the open file limit",
        GapReason::PortNotExposed => "without an exposed UDP port",
        GapReason::JournalFull => "blocked by a full journal or disk",
        GapReason::HandshakeFailed => "devices that failed the handshake",
        GapReason::DeviceRejected => "devices without a valid certificate",
        GapReason::DeviceNotPushing => "connected devices that stopped sending their writes",
        GapReason::MalformedFrame => "devices that sent malformed or oversized frames",
        GapReason::DocumentTooLarge => "documents over 16 MiB or too large to decode",
        GapReason::KeyTooLong => "document keys over 1,024 bytes",
        GapReason::NestingTooDeep => "documents nested over 100 levels",
        GapReason::DocumentRejected => {
            "documents that are invalid, withheld, stale or can't be stored"
        }
        GapReason::DocumentQuota => "documents over the quota",
    }
}
