//! Reports a cluster of two voters, which is less available than either of them alone. It doesn't degrade `/health`.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind};

use super::Context;

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long there may be two voters before notifiers are told (15 minutes), in ms. Every cluster that grows from one
/// node passes through this state. The alert `PeatGatewayProblem` allows the same.
const QUIET_MS: u64 = 900_000;

/// Keeps the problem up to date for as long as it is polled.
pub(super) async fn watch(Context { problems, handle, .. }: Context) {
    let refresh = async move || {
        let mut found = Vec::new();
        if let [one, other] = handle.voter_names().as_slice() {
            let cause = format!(
                "the only voters are {one} and {other}, so the cluster stops if either fails"
            );
            let mut problem = Problem::new(ProblemKind::TWO_VOTERS, cause);
            problem.details.quiet_until = problems.since(Some(""), &problem) + QUIET_MS;
            found.push(problem.of_tenant("", None));
        }
        problems.report_of_tenants(ProblemKind::TWO_VOTERS, found);
        Ok(())
    };
    Periodic::new("count the voters", INTERVAL).run(refresh).await;
}
