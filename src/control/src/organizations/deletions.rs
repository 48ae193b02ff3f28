//! The leader's task that removes the rows of deleted organizations and formations, and the content of erased documents, in
//! bounded steps. It also runs while a restored cluster is held.

use std::time::{Duration, Instant};

use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Command, ConfirmStop, ContinueDeletion, ContinueErasure, Fence};
use peat_gateway_state::query::{deleting_organizations, is_held};
use peat_gateway_state::record::RelocationPhase;
use peat_gateway_state::{ReadError, Reader, query};

/// Time between two searches for work.
const INTERVAL: Duration = Duration::from_secs(1);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs until this node loses leadership.
pub async fn finish_deletions(work: LeaderWork) {
    let mut pause = Duration::ZERO;
    while work.shutdown.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
        let started = Instant::now();
        let step = async {
            let fence = work.fence;
            let steps = work.read(move |view| next_steps(view, fence)).await?;
            for step in steps.iter().cloned() {
                work.propose(step).await?;
            }
            Ok::<_, Failure>(!steps.is_empty())
        };
        pause = match work.shutdown.run_until_cancelled(step).await {
            // Every node applies each step, so the task is busy at most half of the time.
            Some(Ok(true)) => started.elapsed(),
            Some(Err(error)) => {
                tracing::warn!(%error, "failed to continue a deletion or an erasure; retrying");
                INTERVAL
            }
            _ => INTERVAL,
        };
    }
}

fn next_steps(view: &dyn Reader, fence: Fence) -> Result<Vec<Command>, ReadError> {
    let deleting = deleting_organizations(view)?.into_iter();
    let mut steps = Vec::from_iter(
        deleting.map(|org_id| Command::ContinueDeletion(ContinueDeletion { fence, org_id })),
    );
    let erasing = query::erasing_organizations(view)?.into_iter();
    steps.extend(erasing.map(|org| Command::ContinueErasure(ContinueErasure::new(fence, org))));
    if is_held(view)? {
        // Delivery confirms that it has stopped for a move, but it hasn't started here.
        let stopping = query::relocations(view)?
            .into_iter()
            .filter(|one| one.phase == RelocationPhase::Stopping);
        steps.extend(
            stopping
                .map(|one| Command::ConfirmStop(ConfirmStop::new(fence, one.org_id, one.index))),
        );
    }
    Ok(steps)
}
