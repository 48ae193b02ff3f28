//! The cluster's clock: the latest applied timestamp. Only an operator can set it back.
//!
//! While a jump is unresolved, credentials expire by the new time, and nothing is removed because of its age.

use super::overlay::Overlay;
use super::work::{ApplyContext, Decided, reject};
use super::{clock_reset, idempotency};
use crate::command::maintenance::{ChangeClock, ClockJump};
use crate::keys::{self, OwnedRow};
use crate::outcome::Outcome;
use crate::query;
use crate::query::maintenance::{clock_jump, retention_time};
use crate::record::ClusterKey;
use crate::rejection::Message;
use crate::space::{ReadError, Space};

/// Advances the clock to an entry's timestamp, purges expired idempotency records, and returns the time.
pub(super) fn advance(overlay: &mut Overlay<'_>, time_ms: u64) -> Result<u64, ReadError> {
    let before = query::clock(overlay)?;
    let mut clock = before;
    clock.now = clock.now.max(time_ms);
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
        ChangeClock::Reset if !is_ahead => return reject(Message::ClockNotAhead),
        ChangeClock::Reset => {
            // What had expired before the jump stays expired, even if the leader's clock is now too far behind.
            let to = work.entry.stamp.max(jump.map_or(0, |jump| jump.from));
            work.rows.delete(Space::Cluster, key)?;
            clock_reset::set_back(work, to)?;
        }
    }
    work.effects.settings = true;
    work.effects.configuration = true;
    Ok(Outcome::Done)
}
