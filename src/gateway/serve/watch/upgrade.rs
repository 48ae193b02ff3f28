//! Publishes a pending upgrade in every node's problems. It doesn't degrade `/health`.

use std::time::Duration;

use peat_gateway_cluster::Upgrade;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};

use super::{Context, timestamp};

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for members to report their supported versions.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an upgrade may be pending before notifiers are told (three days), in ms. A routine one finishes after a
/// day. The alert `PeatGatewayUpgradePending` allows the same.
const QUIET_MS: u64 = 3 * 86_400_000;

/// Keeps the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        let members = handle.members(QUERY_TIMEOUT).await;
        let pending = handle.upgrade(&members).map(|upgrade| {
            let mut problem = problem(&upgrade, unix_ms());
            problem.details.quiet_until = problems.since(Some(""), &problem) + QUIET_MS;
            problem.of_tenant("", None)
        });
        problems.report_of_tenants(ProblemKind::UPGRADE, Vec::from_iter(pending));
        Ok(())
    };
    Periodic::new("check for a pending upgrade", INTERVAL).run(refresh).await;
}

fn problem(Upgrade { to, held_back_by, automatic_in }: &Upgrade, now_ms: u64) -> Problem {
    let (state, diagnosis) = if held_back_by.is_empty() {
        let cause =
            format!("every member supports version {to}, but the cluster doesn't use it yet");
        let finish = "run `peat-gateway cluster upgrade`, after which you can't roll back";
        let remedy = match automatic_in {
            Some(delay) => {
                let at = timestamp(now_ms.saturating_add(delay.as_millis() as u64));
                format!("wait until it finishes automatically at {at}, or {finish}")
            }
            None => finish.to_owned(),
        };
        ("can be finished", Diagnosis::new(cause, remedy))
    } else {
        let cause = format!("the upgrade to version {to} is blocked: {}", held_back_by.join("; "));
        ("is blocked", Diagnosis::new(cause, "run the new build on every member, or roll back"))
    };
    let mut problem = Problem::diagnosed(ProblemKind::UPGRADE, diagnosis);
    problem.details.title = Some(format!("The upgrade to version {to} {state}"));
    problem
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrade_names_what_blocks_it_or_when_it_finishes() {
        let mut upgrade = Upgrade { to: 12, held_back_by: Vec::new(), automatic_in: None };
        let remedy = |upgrade: &Upgrade| problem(upgrade, 0).diagnosis().remedy.unwrap();
        assert!(remedy(&upgrade).starts_with("run `peat-gateway cluster upgrade`"));
        upgrade.automatic_in = Some(Duration::from_secs(60));
        assert!(remedy(&upgrade).contains("automatically at 1970-01-01T00:01:00Z"));

        upgrade.held_back_by = vec!["node a is down".to_owned(), "node b is old".to_owned()];
        let blocked = problem(&upgrade, 0);
        assert!(blocked.diagnosis().cause.ends_with("node a is down; node b is old"));
        assert_eq!(blocked.details.title.unwrap(), "The upgrade to version 12 is blocked");
    }
}
