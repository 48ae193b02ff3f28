//! The leader's task that removes the rows of deleted organizations and formations, in bounded steps.

use std::time::{Duration, Instant};

use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::Extension;
use peat_gateway_state::internal::{ContinueDeletion, deleting_organizations};

/// Time between two searches for work.
const INTERVAL: Duration = Duration::from_secs(1);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs until this node loses leadership.
pub async fn finish_deletions(work: LeaderWork) {
    let mut pause = Duration::ZERO;
    while work.shutdown.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
        let started = Instant::now();
        let step = async {
            let deleting = work.read(deleting_organizations).await?;
            for org_id in deleting.iter().cloned() {
                work.propose(
                    Extension::ContinueDeletion(ContinueDeletion { fence: work.fence, org_id })
                        .into(),
                )
                .await?;
            }
            Ok::<_, Failure>(!deleting.is_empty())
        };
        pause = match work.shutdown.run_until_cancelled(step).await {
            // Every node applies each step, so the task is busy at most half of the time.
            Some(Ok(true)) => started.elapsed(),
            Some(Err(error)) => {
                tracing::warn!(%error, "failed to continue a deletion; retrying");
                INTERVAL
            }
            _ => INTERVAL,
        };
    }
}
