//! Cursors: the acknowledged position of each sink. Only a new round moves a cursor backward.

use super::version;
use super::work::{ApplyContext, Decided, reject};
use crate::command::{CommitCursors, CursorAdvance, SeekTarget};
use crate::ids::{OrgId, SinkId};
use crate::outcome::Outcome;
use crate::record::{
    CHECKPOINT_BYTES_MAX, CURSOR_RANGES_MAX, Cursor, OrganizationCounters, SinkStart,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::DELIVERY_FROM;
use crate::{keys, query};

/// Advances cursors. An invalid advance is dropped without affecting the rest.
pub(super) fn commit(work: &mut ApplyContext<'_>, command: CommitCursors) -> Decided {
    for advance in command.advances {
        let CursorAdvance { org_id, sink_id, acknowledged, ahead, round, checkpoint, delivered } =
            advance;
        let Some(stored) = query::cursor(&work.rows, &org_id, &sink_id)? else {
            continue;
        };
        let last = query::counters(&work.rows, &org_id)?.journal_last;
        if round != stored.round
            || !is_within_journal(acknowledged, &ahead, last)
            || !is_forward(&stored, acknowledged, &ahead)
        {
            continue;
        }
        let epoch = command.fence.epoch.unwrap_or(stored.epoch);
        let checkpoint = bounded(checkpoint).or(stored.checkpoint);
        let delivered = delivered.max(stored.delivered);
        write(
            work,
            &org_id,
            &sink_id,
            Cursor { acknowledged, ahead, epoch, checkpoint, delivered, ..stored },
        )?;
    }
    Ok(Outcome::Done)
}

/// Drops a checkpoint that exceeds the limit.
pub(super) fn bounded(checkpoint: Option<String>) -> Option<String> {
    checkpoint.filter(|checkpoint| checkpoint.len() <= CHECKPOINT_BYTES_MAX)
}

/// Stores a cursor with the entry's time.
pub(super) fn write(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
    mut cursor: Cursor,
) -> Decided<()> {
    cursor.updated_at = work.entry.now;
    work.effects.cursors = true;
    Ok(work.rows.put_record(Space::Cursor, keys::sink(org, sink), &cursor)?)
}

/// Positions a cursor, regardless of what the sink has acknowledged.
pub(super) fn set_position(
    cursor: &mut Cursor,
    to: SeekTarget,
    counters: &OrganizationCounters,
) -> Decided<()> {
    let trimmed = counters.journal_trimmed;
    let last = counters.journal_last;
    (cursor.acknowledged, cursor.by_content_through) = match to {
        SeekTarget::Start(SinkStart::Now) => (last, None),
        SeekTarget::Start(SinkStart::Earliest) => (trimmed, None),
        SeekTarget::Start(SinkStart::Snapshot) => (0, Some(last)),
        SeekTarget::Sequence(next) if next > trimmed && next - 1 <= last => (next - 1, None),
        SeekTarget::Sequence(next) => {
            return reject(Message::SeekOutOfRange {
                sequence: next,
                first: trimmed + 1,
                last: last + 1,
            });
        }
    };
    cursor.ahead.clear();
    cursor.missed = None;
    Ok(())
}

/// Adjusts the cursor of a re-enabled or rewound sink if events that it has not received were trimmed in the meantime.
pub(super) fn catch_up_with_trimming(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
) -> Decided<()> {
    let counters = query::counters(&work.rows, org)?;
    let stored = query::cursor(&work.rows, org, sink)?;
    let Some(mut cursor) = stored.filter(|cursor| cursor.acknowledged < counters.journal_trimmed)
    else {
        return Ok(());
    };
    if version::current(&work.rows)? < DELIVERY_FROM {
        cursor.acknowledged = counters.journal_trimmed;
        absorb(&mut cursor);
        return write(work, org, sink, cursor);
    }
    cursor.missed = Some((cursor.acknowledged + 1, counters.journal_trimmed));
    if Some(cursor.acknowledged) < counters.numbered_through && !cursor.is_catching_up() {
        // Documents from before the upgrade don't record whether they changed after this cursor, so the
        // sink receives all of them.
        cursor.acknowledged = 0;
        cursor.ahead.clear();
        cursor.round = Some(work.entry.index);
    }
    cursor.by_content_through = Some(counters.journal_last);
    write(work, org, sink, cursor)
}

/// Marks an event as acknowledged. If the cursor can't hold another range, it is left unchanged, because
/// the event's dead letter records the same fact.
pub(super) fn acknowledge(cursor: &mut Cursor, sequence: u64) {
    if sequence <= cursor.acknowledged {
        return;
    }
    // Merges the event with the ranges that contain or adjoin it.
    let begin = cursor.ahead.partition_point(|&(_, last)| last.saturating_add(1) < sequence);
    let touching = cursor.ahead.iter().skip(begin);
    let count = touching.take_while(|&&(first, _)| first <= sequence.saturating_add(1)).count();
    let is_next = sequence == cursor.acknowledged + 1;
    if count == 0 && !is_next && cursor.ahead.len() >= CURSOR_RANGES_MAX {
        return;
    }
    let joined = cursor.ahead.drain(begin..begin + count);
    let range = joined.fold((sequence, sequence), |all, one| (all.0.min(one.0), all.1.max(one.1)));
    cursor.ahead.insert(begin, range);
    absorb(cursor);
}

/// Merges the ranges that the watermark has reached into the watermark.
fn absorb(cursor: &mut Cursor) {
    let Cursor { acknowledged, ahead, .. } = cursor;
    ahead.retain(|&(first, last)| {
        if first <= acknowledged.saturating_add(1) {
            *acknowledged = (*acknowledged).max(last);
            return false;
        }
        true
    });
}

/// Whether an advance is well-formed: its ranges are ascending, disjoint and not adjacent to the watermark,
/// and nothing is beyond the newest event.
fn is_within_journal(acknowledged: u64, ahead: &[(u64, u64)], journal_last: u64) -> bool {
    if acknowledged > journal_last || ahead.len() > CURSOR_RANGES_MAX {
        return false;
    }
    // The event right above the watermark isn't acknowledged, or the watermark would be higher.
    let mut above = acknowledged.saturating_add(1);
    ahead.iter().all(|&(first, last)| {
        let good = above < first && first <= last && last <= journal_last;
        above = last;
        good
    })
}

/// Whether an advance moves forward. At the same watermark it must keep everything already acknowledged. A
/// higher watermark may come with fewer ranges, because a cursor holds only a limited number of them.
fn is_forward(stored: &Cursor, acknowledged: u64, ahead: &[(u64, u64)]) -> bool {
    match acknowledged.cmp(&stored.acknowledged) {
        std::cmp::Ordering::Less => false,
        std::cmp::Ordering::Greater => true,
        std::cmp::Ordering::Equal => stored.ahead.iter().all(|&(first, last)| {
            // Adjacent new ranges can together cover one long stored range.
            let mut next = first;
            for &(new_first, new_last) in ahead {
                if new_first <= next && next <= new_last {
                    if new_last >= last {
                        return true;
                    }
                    next = new_last.saturating_add(1);
                }
            }
            false
        }),
    }
}
