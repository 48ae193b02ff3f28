//! Conversions for node health.

use peat_gateway_api_types::{AlarmView, HealthStatus, HealthView};
use peat_gateway_host::problems::{Problem, ProblemKind};

/// Describes a node by its readiness and problems. The caller adds completeness.
pub(crate) fn health_view(ready: Result<(), String>, current: Vec<Problem>) -> HealthView {
    let status = if ready.is_ok() { HealthStatus::Ok } else { HealthStatus::Degraded };
    let mut alarms = Vec::new();
    let mut problems = Vec::new();
    for problem in current {
        match problem.kind {
            ProblemKind::ALARM => {
                alarms.push(AlarmView { code: problem.subject, detail: problem.message })
            }
            _ => problems.push(problem.to_string()),
        }
    }
    let version = env!("CARGO_PKG_VERSION").to_owned();
    HealthView {
        status,
        version,
        reason: ready.err(),
        alarms,
        problems,
        completeness: None,
        leaderless: false,
    }
}
