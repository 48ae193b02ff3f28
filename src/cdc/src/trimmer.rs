//! Deletes journal rows that every enabled sink has acknowledged and whose retention period has passed. When
//! the organization's quota is nearly exhausted, acknowledged rows are deleted regardless of age. If that
//! doesn't free enough space, the trimmer suspends the sinks that still need the oldest rows.
//!
//! Only committed cursors are considered. `apply` checks again and rejects a trim of rows that a sink still
//! needs, so a sink that is enabled concurrently loses no events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::HaltCause;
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
const PATIENCE: Duration = Duration::from_secs(10);

/// Information about an organization's journal that is cached between rounds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrimState {
    /// The sequence up to which trimming is complete. Any older events that remain share a row with newer
    /// ones.
    reached: u64,
    /// The oldest retained event, as the sequence before it and the time it was observed, in ms.
    kept: Option<(u64, u64)>,
    /// Whether the journal was nearly full before the round.
    was_nearly_full: bool,
    /// The time since which the journal has remained nearly full despite trimming.
    full_since: Option<Instant>,
}

/// Trims every `interval` until canceled. Cancels `over` if the epoch has ended.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    interval: Duration,
    stop: CancellationToken,
    over: CancellationToken,
) {
    let mut known = BTreeMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(interval) => {}
        }
        let making_room = async {
            round(&journal, &mut known).await?;
            for (org, of_org) in &mut known {
                suspend_holders(journal.as_ref(), org, of_org).await?;
            }
            Ok(())
        };
        match stop.run_until_cancelled(making_room).await {
            None => return,
            Some(Ok(())) => {}
            Some(Err(WorkError::Over)) => {
                over.cancel();
                return;
            }
            Some(Err(error)) => tracing::warn!(%error, "failed to trim the journal"),
        }
    }
}

/// If a journal is still nearly full after trimming, suspends the sinks that need its oldest rows.
async fn suspend_holders<J: Journal>(
    journal: &J,
    org: &OrgId,
    known: &mut TrimState,
) -> Result<(), WorkError> {
    let is_full = known.was_nearly_full && journal.extent(org).map_err(read_failed)?.nearly_full;
    known.full_since = is_full.then(|| known.full_since.unwrap_or_else(Instant::now));
    if known.full_since.is_none_or(|since| since.elapsed() < PATIENCE)
        || !journal.keeps_letters().map_err(read_failed)?
    {
        return Ok(());
    }
    let overdue = unix_ms().saturating_sub(milliseconds(PATIENCE));
    let holders = journal.holders(org).map_err(read_failed)?;
    let Some(slowest) = holders.iter().map(|(_, after)| *after).min() else { return Ok(()) };
    let waiting = journal.events(org, slowest).map_err(read_failed)?;
    if waiting.first().is_some_and(|oldest| oldest.event.observed_at <= overdue) {
        for (sink, _) in holders.iter().filter(|(_, after)| *after == slowest) {
            halt_sink(journal, sink, HaltCause::Behind).await?;
        }
    }
    Ok(())
}

/// Trims each organization's journal once. `known` caches results to avoid repeating commands and reads.
pub(crate) async fn round<J: Journal>(
    journal: &Arc<J>,
    known: &mut BTreeMap<OrgId, TrimState>,
) -> Result<(), WorkError> {
    for TrimPlan { org, through, for_room } in plan_off_runtime(journal, unix_ms(), known).await? {
        let mut before = None;
        for _ in 0..COMMANDS_PER_ROUND_MAX {
            match journal.trim(org.clone(), through).await {
                Ok(()) => {}
                Err(WorkError::Refused(refusal)) => {
                    tracing::debug!(%org, through, reason = refusal.detail, "the journal is still in use");
                    break;
                }
                Err(error) => return Err(error),
            }
            let extent = journal.extent(&org).map_err(read_failed)?;
            let trimmed = extent.trimmed;
            if for_room && !extent.nearly_full {
                break;
            }
            // One command deletes a limited number of rows, so repeat while there is progress.
            if trimmed >= through || before == Some(trimmed) {
                known.entry(org).or_default().reached = through;
                break;
            }
            before = Some(trimmed);
        }
    }
    Ok(())
}

/// Computes how far each journal may be trimmed. Runs on a blocking thread, because it reads the
/// store.
async fn plan_off_runtime<J: Journal>(
    journal: &Arc<J>,
    now_ms: u64,
    known: &mut BTreeMap<OrgId, TrimState>,
) -> Result<Vec<TrimPlan>, WorkError> {
    let journal = Arc::clone(journal);
    let before = std::mem::take(known);
    let planning =
        tokio::task::spawn_blocking(move || plan(journal.as_ref(), now_ms, &before)).await;
    let planned = planning.map_err(|error| WorkError::Later(error.to_string()))?;
    let (planned, now_known) = planned.map_err(read_failed)?;
    *known = now_known;
    Ok(planned)
}

/// How far one organization's journal may be trimmed.
struct TrimPlan {
    org: OrgId,
    through: u64,
    /// Whether rows are trimmed before their retention period ends. If so, trimming stops once there is room.
    for_room: bool,
}

/// Plans a round. Also returns the updated cache entries for all non-empty journals.
fn plan<J: Journal>(
    journal: &J,
    now_ms: u64,
    before: &BTreeMap<OrgId, TrimState>,
) -> Result<(Vec<TrimPlan>, BTreeMap<OrgId, TrimState>), ReadError> {
    let mut planned = Vec::new();
    let mut known = BTreeMap::new();
    let retention_ms = journal.retention_ms()?;
    for extent in journal.extents()? {
        let limit = journal
            .holders(&extent.org_id)?
            .iter()
            .map(|(_, after)| *after)
            .fold(extent.last, u64::min);
        let mut of_this = before.get(&extent.org_id).copied().unwrap_or_default();
        let expired_before = now_ms.saturating_sub(retention_ms);
        let through = match retention_ms {
            0 => limit,
            _ => expired_through(journal, &extent, limit, expired_before, &mut of_this.kept)?,
        };
        let for_room = extent.nearly_full && limit > through;
        let through = if for_room { limit } else { through };
        of_this.was_nearly_full = extent.nearly_full;
        if through > extent.trimmed && through > of_this.reached {
            planned.push(TrimPlan { org: extent.org_id.clone(), through, for_room });
        }
        known.insert(extent.org_id, of_this);
    }
    Ok((planned, known))
}

/// Returns the highest sequence, at most `limit`, up to which all events were observed before
/// `expired_before`. Skips the read if the oldest event, as cached in `kept`, hasn't expired.
fn expired_through<J: Journal>(
    journal: &J,
    extent: &JournalExtent,
    limit: u64,
    expired_before: u64,
    kept: &mut Option<(u64, u64)>,
) -> Result<u64, ReadError> {
    let mut through = extent.trimmed;
    if let Some((after, observed_at)) = *kept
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
        for journalled in events {
            let observed_at = journalled.event.observed_at;
            if observed_at >= expired_before {
                *kept = Some((through, observed_at));
                return Ok(through);
            }
            if journalled.sequence > limit {
                return Ok(through);
            }
            through = journalled.sequence;
        }
    }
    Ok(through)
}

fn read_failed(error: ReadError) -> WorkError {
    WorkError::Later(error.to_string())
}
