//! Waits until this node's state is as fresh as a read requires.

use std::time::Duration;

use tokio::time::Instant;

use super::ReadRounds;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, is_injected};
use crate::error::ReadIndexError;
use crate::node::core::{Core, RETRY_DELAY, SHUTTING_DOWN};
use crate::node::roles::RoleWatch;
use crate::request::Consistency;
use crate::store::View;

pub(crate) async fn read(
    core: &Core,
    rounds: &ReadRounds,
    consistency: Consistency,
    timeout: Duration,
) -> Result<View, ReadIndexError> {
    check_in_service(core)?;
    #[cfg(any(test, feature = "mutants"))]
    let stale = consistency.stale || is_injected(Bug::StaleReadAsLinearizable);
    #[cfg(any(test, feature = "mutants"))]
    let consistency = Consistency { stale, ..consistency };
    let deadline = Instant::now() + timeout;
    let mut demanded = consistency.min_index;
    if !consistency.stale {
        demanded = demanded.max(newest_index(core, rounds, deadline).await?);
    } else if let Some(limit) = consistency.max_staleness {
        match core.known_commits() {
            Some(known) if known.age <= limit => demanded = demanded.max(known.index),
            known => {
                return Err(ReadIndexError::Stale {
                    age_ms: known.map_or(u64::MAX, |known| known.age.as_millis() as u64),
                    limit_ms: limit.as_millis() as u64,
                });
            }
        }
    }
    wait_applied(core, demanded, deadline).await?;
    // Check again, because corruption may have been detected during the wait.
    check_in_service(core)?;
    Ok(core.store.view())
}

/// Requests the latest index, retrying until a round succeeds or the deadline passes.
async fn newest_index(
    core: &Core,
    rounds: &ReadRounds,
    deadline: Instant,
) -> Result<u64, ReadIndexError> {
    let mut changes = None;
    loop {
        if let Some(reason) = unhealthy_leader_reason(core) {
            return Err(ReadIndexError::Unavailable(reason));
        }
        let error = match rounds.index(deadline).await {
            Ok(index) => return Ok(index),
            Err(error) => error,
        };
        let retry_at = Instant::now() + RETRY_DELAY;
        if retry_at >= deadline {
            return Err(ReadIndexError::Unavailable(error.to_string()));
        }
        let changes = changes.get_or_insert_with(|| RoleWatch::new(core));
        if let Ok(false) = tokio::time::timeout_at(retry_at, changes.changed()).await {
            return Err(ReadIndexError::Unavailable(SHUTTING_DOWN.to_owned()));
        }
    }
}

async fn wait_applied(core: &Core, demanded: u64, deadline: Instant) -> Result<(), ReadIndexError> {
    if core.store.applied_index() >= demanded {
        return Ok(());
    }
    let mut applied = core.store.applied();
    let reached = applied.wait_for(|applied| *applied >= demanded);
    if let Ok(Ok(_)) = tokio::time::timeout_at(deadline, reached).await {
        return Ok(());
    }
    Err(ReadIndexError::Behind { applied: core.store.applied_index(), demanded })
}

fn check_in_service(core: &Core) -> Result<(), ReadIndexError> {
    match core.corruption() {
        Some(reason) => Err(ReadIndexError::OutOfService(reason)),
        None => Ok(()),
    }
}

/// Returns the reason if this node is the leader but has corrupt data or a stalled disk.
fn unhealthy_leader_reason(core: &Core) -> Option<String> {
    let reason = core.health.unhealthy_reason()?;
    (core.leader() == Some(core.node_id())).then_some(reason)
}
