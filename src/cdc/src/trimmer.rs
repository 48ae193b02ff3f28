//! Deletes journal rows that every sink has acknowledged and whose retention period has passed. A halted sink holds its
//! events like any other, until something has to give:
//!
//! ```text
//!   the quota is nearly exhausted   acknowledged rows of any age go, then those of the slowest halted sinks. If that isn't
//!                                   enough, the slowest running sinks are suspended, which halts them.
//!   a disk is short of space        the rows that only halted sinks hold go.
//! ```
//!
//! Only committed cursors are considered. `apply` checks again and rejects a trim of rows that a running sink still
//! needs, so a sink that is enabled concurrently loses no events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{HaltCause, Sink};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::attempt_log::halt_sink;
use super::journal::{Journal, JournalExtent, WorkError};
use super::milliseconds;

/// Maximum number of commands per organization in one round. A long journal takes several rounds.
const COMMANDS_PER_ROUND_MAX: usize = 64;
/// A sink is suspended only if the journal has been nearly full for this long and the sink's oldest event is
/// at least this old. A burst into a small journal therefore only throttles the mesh, and a sink that starts
/// at the oldest row has time to connect.
const SUSPEND_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Information about an organization's journal that is cached between rounds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrimState {
    /// The sequence up to which trimming is complete. Any older events that remain share a row with newer
    /// ones.
    trimmed_through: u64,
    oldest_retained: Option<RetainedEvent>,
    /// Whether the journal was nearly full before the round.
    was_nearly_full: bool,
    /// The time since which the journal has remained nearly full despite trimming.
    full_since: Option<Instant>,
}

/// Trims every `interval` until canceled. Cancels `fenced` if the epoch has ended.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    interval: Duration,
    stop: CancellationToken,
    fenced: CancellationToken,
) {
    let mut states = BTreeMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(interval) => {}
        }
        let trimming = async {
            round(&journal, &mut states).await?;
            for (org, state) in &mut states {
                suspend_lagging_sinks(journal.as_ref(), org, state).await?;
            }
            Ok(())
        };
        match stop.run_until_cancelled(trimming).await {
            None => return,
            Some(Ok(())) => {}
            Some(Err(WorkError::Fenced)) => {
                fenced.cancel();
                return;
            }
            Some(Err(error)) => tracing::warn!(%error, "failed to trim the journal"),
        }
    }
}

/// If a journal is still nearly full after trimming, suspends the sinks that need its oldest rows.
async fn suspend_lagging_sinks<J: Journal>(
    journal: &J,
    org: &OrgId,
    states: &mut TrimState,
) -> Result<(), WorkError> {
    let is_full = states.was_nearly_full && journal.extent(org).map_err(read_failed)?.nearly_full;
    states.full_since = is_full.then(|| states.full_since.unwrap_or_else(Instant::now));
    if states.full_since.is_none_or(|since| since.elapsed() < SUSPEND_GRACE_PERIOD) {
        return Ok(());
    }
    let overdue = unix_ms().saturating_sub(milliseconds(SUSPEND_GRACE_PERIOD));
    let mut sink_positions = journal.sink_positions(org).map_err(read_failed)?;
    sink_positions.retain(|(sink, _)| sink.enabled);
    let Some(slowest) = sink_positions.iter().map(|(_, after)| *after).min() else { return Ok(()) };
    let waiting = journal.events(org, slowest).map_err(read_failed)?;
    if waiting.first().is_some_and(|oldest| oldest.event.observed_at <= overdue) {
        for (sink, _) in sink_positions.iter().filter(|(_, after)| *after == slowest) {
            halt_sink(journal, sink, HaltCause::Behind).await?;
        }
    }
    Ok(())
}

/// Trims each organization's journal once. `states` caches results to avoid repeating commands and reads.
pub(crate) async fn round<J: Journal>(
    journal: &Arc<J>,
    states: &mut BTreeMap<OrgId, TrimState>,
) -> Result<(), WorkError> {
    for TrimPlan { org, through, is_early } in plan_blocking(journal, unix_ms(), states).await? {
        if is_early && !journal.extent(&org).map_err(read_failed)?.nearly_full {
            continue;
        }
        let mut before = None;
        for _ in 0..COMMANDS_PER_ROUND_MAX {
            match journal.trim(org.clone(), through).await {
                Ok(()) => {}
                Err(WorkError::Rejected(rejection)) => {
                    tracing::debug!(%org, through, reason = rejection.detail, "the journal is still in use");
                    break;
                }
                Err(error) => return Err(error),
            }
            let extent = journal.extent(&org).map_err(read_failed)?;
            let trimmed = extent.trimmed;
            if is_early && !extent.nearly_full {
                break;
            }
            // One command deletes a limited number of rows, so repeat while there is progress.
            if trimmed >= through || before == Some(trimmed) {
                states.entry(org).or_default().trimmed_through = through;
                break;
            }
            before = Some(trimmed);
        }
    }
    Ok(())
}

/// Computes how far each journal may be trimmed. Runs on a blocking thread, because it reads the
/// store.
async fn plan_blocking<J: Journal>(
    journal: &Arc<J>,
    now_ms: u64,
    states: &mut BTreeMap<OrgId, TrimState>,
) -> Result<Vec<TrimPlan>, WorkError> {
    let journal = Arc::clone(journal);
    let before = std::mem::take(states);
    let planning =
        tokio::task::spawn_blocking(move || plan(journal.as_ref(), now_ms, &before)).await;
    let planned = planning.map_err(|error| WorkError::Retryable(error.to_string()))?;
    let (planned, new_states) = planned.map_err(read_failed)?;
    *states = new_states;
    Ok(planned)
}

/// How far one organization's journal may be trimmed.
struct TrimPlan {
    org: OrgId,
    through: u64,
    /// Whether rows are trimmed before their retention period ends. If so, trimming stops once there is room.
    is_early: bool,
}

/// Plans a round. Also returns the updated cache entries for all non-empty journals.
fn plan<J: Journal>(
    journal: &J,
    now_ms: u64,
    before: &BTreeMap<OrgId, TrimState>,
) -> Result<(Vec<TrimPlan>, BTreeMap<OrgId, TrimState>), ReadError> {
    let mut planned = Vec::new();
    let mut states = BTreeMap::new();
    let retention_ms = journal.retention_ms()?;
    for extent in journal.extents()? {
        let stops = stops(&journal.sink_positions(&extent.org_id)?, &extent);
        let limit = if journal.needs_space() { stops.last() } else { stops.first() };
        let limit = *limit.expect("the running sinks or the journal's end are a stop");
        let mut state = before.get(&extent.org_id).copied().unwrap_or_default();
        let expired_before = now_ms.saturating_sub(retention_ms);
        let through = match retention_ms {
            0 => limit,
            _ => expired_through(
                journal,
                &extent,
                limit,
                expired_before,
                &mut state.oldest_retained,
            )?,
        };
        state.was_nearly_full = extent.nearly_full;
        let early = stops.into_iter().filter(|stop| extent.nearly_full && *stop > through);
        let plan = |through, is_early| TrimPlan { org: extent.org_id.clone(), through, is_early };
        let plans = [plan(through, false)].into_iter().chain(early.map(|stop| plan(stop, true)));
        let done = extent.trimmed.max(state.trimmed_through);
        planned.extend(plans.filter(|plan| plan.through > done));
        states.insert(extent.org_id, state);
    }
    Ok((planned, states))
}

/// Returns the sequences that a trim passes only if it must, ascending: those of the halted sinks, and last the one that
/// it never passes. A sink that already has a gap holds nothing, because it will catch up from snapshots.
fn stops(positions: &[(Sink, u64)], extent: &JournalExtent) -> BTreeSet<u64> {
    let running = positions.iter().filter(|(sink, _)| sink.enabled);
    let end = running.map(|(_, after)| *after).fold(extent.last, u64::min);
    let holding = positions.iter().map(|(_, after)| *after);
    holding.filter(|after| (extent.trimmed..end).contains(after)).chain([end]).collect()
}

/// An event that hadn't expired when it was read.
#[derive(Clone, Copy, Debug)]
struct RetainedEvent {
    /// The sequence before it.
    after: u64,
    /// When it was observed, as a Unix time in ms.
    observed_at: u64,
}

/// Returns the highest sequence, at most `limit`, up to which all events were observed before
/// `expired_before`. Skips the read if the oldest event, as cached in `oldest_retained`, hasn't expired.
fn expired_through<J: Journal>(
    journal: &J,
    extent: &JournalExtent,
    limit: u64,
    expired_before: u64,
    oldest_retained: &mut Option<RetainedEvent>,
) -> Result<u64, ReadError> {
    let mut through = extent.trimmed;
    if let Some(RetainedEvent { after, observed_at }) = *oldest_retained
        && after >= through
        && observed_at >= expired_before
    {
        return Ok(after.min(limit).max(through));
    }
    // Both the size and the number of reads are bounded, so only the oldest rows are scanned.
    for _ in 0..COMMANDS_PER_ROUND_MAX {
        let events = journal.events(&extent.org_id, through)?;
        if events.is_empty() {
            break;
        }
        for stored in events {
            let observed_at = stored.event.observed_at;
            if observed_at >= expired_before {
                *oldest_retained = Some(RetainedEvent { after: through, observed_at });
                return Ok(through);
            }
            if stored.sequence > limit {
                return Ok(through);
            }
            through = stored.sequence;
        }
    }
    Ok(through)
}

fn read_failed(error: ReadError) -> WorkError {
    WorkError::Retryable(error.to_string())
}
