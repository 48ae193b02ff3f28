//! The cluster's clock: the latest applied timestamp. Only an operator can set it back.
//!
//! While a jump is unresolved, credentials expire by the new time, and nothing is removed because of its age.
//!
//! The clock's gaps are recorded too: the time in them isn't uptime, and only they can explain why the clock is ahead.

use super::overlay::Overlay;
use super::work::{ApplyContext, Decided, reject};
use super::{clock_reset, idempotency, version};
use crate::command::maintenance::{ChangeClock, ClockJump};
use crate::keys::{self, OwnedRow};
use crate::outcome::Outcome;
use crate::query;
use crate::query::maintenance::{clock_gaps, clock_jump, retention_time};
use crate::record::ClusterKey;
use crate::rejection::Message;
use crate::space::{ReadError, Space};
use crate::version_gates::CLOCK_GAPS_FROM;

/// Advances the clock to an entry's timestamp, purges expired idempotency records, and returns the time.
pub(super) fn advance(overlay: &mut Overlay<'_>, time_ms: u64) -> Result<u64, ReadError> {
    let before = query::clock(overlay)?;
    let mut clock = before;
    clock.now = clock.now.max(time_ms);
    let is_gap = before.now > 0 && clock.now - before.now > ClockJump::TOLERANCE_MS;
    if is_gap && version::current(overlay)? >= CLOCK_GAPS_FROM {
        let mut gaps = clock_gaps(overlay)?;
        gaps.record_outage(before.now, clock.now);
        overlay.put_record(Space::Cluster, OwnedRow::ClockGaps.key(None), &gaps)?;
    }
    if clock.forgotten_before < clock.now {
        let until = retention_time(overlay, clock.now)?.max(clock.forgotten_before);
        clock.forgotten_before =
            idempotency::purge_expired(overlay, clock.forgotten_before, until)?;
    }
    if clock != before {
        overlay.put_record(Space::Cluster, keys::cluster(ClusterKey::Clock), &clock)?;
    }
    Ok(clock.now)
}

pub(super) fn change(work: &mut ApplyContext<'_>, command: ChangeClock) -> Decided {
    let key = OwnedRow::ClockJump.key(None);
    let jump = clock_jump(&work.rows)?;
    let now = work.entry.now;
    let is_ahead = now > work.entry.stamp.saturating_add(ClockJump::TOLERANCE_MS);
    match command {
        // The first jump counts. A leader that hadn't applied the latest entries yet may have seen one that isn't there.
        ChangeClock::RecordJump(new)
            if jump.is_some() || now > new.from.saturating_add(ClockJump::TOLERANCE_MS) => {}
        ChangeClock::RecordJump(new) => {
            work.rows.put_record(
                Space::Cluster,
                key,
                &ClockJump { from: new.from.max(now), ..new },
            )?;
        }
        ChangeClock::Confirm if is_ahead => return reject(Message::ClockWasCorrected),
        ChangeClock::Confirm => work.rows.delete(Space::Cluster, key)?,
        ChangeClock::Reset | ChangeClock::ForceReset if !is_ahead => {
            return reject(Message::ClockNotAhead);
        }
        ChangeClock::Reset => {
            let from = start_of_jump(work, jump)?;
            work.rows.delete(Space::Cluster, key)?;
            clock_reset::set_back(work, from)?;
        }
        ChangeClock::ForceReset => {
            work.rows.delete(Space::Cluster, key)?;
            clock_reset::set_back(work, 0)?;
        }
    }
    work.effects.settings = true;
    work.effects.configuration = true;
    Ok(Outcome::Done)
}

/// Returns the last right time before the jump that a reset undoes. A jump that passed for a shutdown is only a gap.
fn start_of_jump(work: &ApplyContext<'_>, recorded: Option<ClockJump>) -> Decided<u64> {
    if let Some(jump) = recorded {
        return Ok(jump.from);
    }
    if !work.has_version(CLOCK_GAPS_FROM)? {
        return Ok(0);
    }
    let gaps = clock_gaps(&work.rows)?;
    match gaps.start_of_jump(work.entry.now, work.entry.stamp, ClockJump::TOLERANCE_MS) {
        Some(start) => Ok(start),
        None => reject(Message::NoJumpToUndo),
    }
}
