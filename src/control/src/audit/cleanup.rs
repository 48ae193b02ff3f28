//! The leader's task that applies the retention of audit chains, in bounded steps.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Command, TrimAudit};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;

/// Time between two searches for work.
const INTERVAL: Duration = Duration::from_secs(1);
/// Each trim adds an entry, so a chain is trimmed only this many times within its maximum age.
const TRIMS_PER_AGE: u64 = 8;
/// Maximum time between two trims of a chain.
const TRIM_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// A chain with more removable entries than this is trimmed again without waiting.
const BACKLOG_ENTRIES_MIN: u64 = 1000;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs until this node loses leadership.
pub async fn run(work: LeaderWork) {
    let mut trimmed = BTreeMap::new();
    let mut pause = INTERVAL;
    while work.shutdown.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
        let started = Instant::now();
        pause = match step(&work, &mut trimmed).await {
            // Every node applies each step, so the task is busy at most half of the time.
            Ok(true) => started.elapsed(),
            Ok(false) => INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "failed to trim the audit log; retrying");
                INTERVAL * 5
            }
        };
    }
}

/// Does one step for each chain that needs one. Returns whether more may be left.
async fn step(
    work: &LeaderWork,
    trimmed: &mut BTreeMap<Option<OrgId>, Instant>,
) -> Result<bool, Failure> {
    let retentions = work.read(query::audit_retentions).await?;
    let mut has_more = false;
    let previous = std::mem::take(trimmed);
    for (chain, age_ms) in retentions {
        let interval = Duration::from_millis(age_ms / TRIMS_PER_AGE).min(TRIM_INTERVAL_MAX);
        if let Some(at) = previous.get(&chain).filter(|at| at.elapsed() < interval) {
            trimmed.insert(chain, *at);
            continue;
        }
        let before = removable(work, chain.clone()).await?;
        if before.entries > 0 {
            work.propose(Command::TrimAudit(TrimAudit::new(work.fence, chain.clone()))).await?;
        }
        // A trim stops at an entry that doesn't verify.
        let after = removable(work, chain.clone()).await?;
        if after.floor > before.floor && after.entries > BACKLOG_ENTRIES_MIN {
            has_more = true;
        } else {
            trimmed.insert(chain, Instant::now());
        }
    }
    Ok(has_more)
}

/// The part of an audit chain that may be removed.
struct Removable {
    /// The number of the last entry that is already removed.
    floor: u64,
    /// How many more may be removed.
    entries: u64,
}

async fn removable(work: &LeaderWork, chain: Option<OrgId>) -> Result<Removable, Failure> {
    let now = work.handle.retention_time();
    let read = work.read(move |view| {
        let floor = query::audit_floor(view, chain.as_ref())?.number;
        let last = query::removable_audit(view, chain.as_ref(), now)?;
        Ok(Removable { floor, entries: last.map_or(0, |last| last - floor) })
    });
    Ok(read.await?)
}
