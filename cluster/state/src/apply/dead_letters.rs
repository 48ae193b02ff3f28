//! Dead letters: events that are moved out of a sink's queue because its destination rejects them.
//!
//! ```text
//!   journal row ──rejected─► dead letter ──redrive──► due ──delivered──► deleted
//!                                 ▲                    │
//!                                 └─── rejected again ─┘
//! ```
//!
//! The command that advances the sink's cursor past an event also copies the event out of the journal, so
//! that the journal can be trimmed up to the cursor as usual.

use super::work::{ApplyContext, Decided, reject};
use super::{coverage, cursors, jobs, sink, sink_row, staging, version};
use crate::command::{
    Actor, DeadLetterReport, DiscardDeadLetters, RedriveDeadLetters, RejectedEvent,
    SettleDeadLetters, StagedDeadLetter,
};
use crate::ids::{OrgId, SinkId};
use crate::outcome::Outcome;
use crate::record::{
    DeadLetter, DeadLetterCount, DeadLetterSelector, DeadLetterState, HaltCause, JobTask,
    JournalRow, REASON_BYTES_MAX, RESPONSE_BYTES_MAX, ResponseHeader,
};
use crate::rejection::Message;
use crate::space::{ReadError, Space};
use crate::version_gates::IDENTITY_FROM;
use crate::{codec, keys, query};

/// Records the outcome of a sink's rejected events.
pub(super) fn settle(work: &mut ApplyContext<'_>, command: SettleDeadLetters) -> Decided {
    let SettleDeadLetters { fence, org_id, sink_id, report } = command;
    // The sink may have been deleted in the meantime.
    let Some(mut cursor) = query::cursor(&work.rows, &org_id, &sink_id)? else {
        return Ok(Outcome::Done);
    };
    let DeadLetterReport { dead_lettered, delivered, refused } = report;
    let mut count = cursor.letters.unwrap_or_default();
    let mut last_row = None;
    for event in dead_lettered {
        let sequence = event.sequence;
        let row = match &event.staged {
            Some(staged) => staged_row(work, &org_id, staged)?.alone(sequence),
            None => event_row(work, &org_id, sequence, &mut last_row)?,
        };
        if query::dead_letter(&work.rows, &org_id, &sink_id, sequence)?.is_none() {
            let Some(row) = row else { continue };
            add_dead_letter(work, &org_id, &sink_id, event, &row, &mut count)?;
        }
        cursors::acknowledge(&mut cursor, sequence);
    }
    for sequence in delivered {
        remove(work, &org_id, &sink_id, sequence, &mut count)?;
    }
    for event in refused {
        let stored = query::dead_letter(&work.rows, &org_id, &sink_id, event.sequence)?;
        let Some(mut letter) = stored else { continue };
        letter.state = DeadLetterState::Rejected;
        letter.attempts = letter.attempts.saturating_add(event.attempts);
        letter.answer = truncate_response(&event.answer);
        letter.answer_headers = event.answer_headers.map(ResponseHeader::bounded);
        letter.refused_at = Some(work.entry.now);
        write(work, &org_id, &sink_id, &letter)?;
    }
    cursor.letters = Some(count).filter(|count| count.letters > 0);
    cursor.epoch = fence.epoch.unwrap_or(cursor.epoch);
    cursors::write(work, &org_id, &sink_id, cursor)?;
    Ok(Outcome::Done)
}

/// Marks rejected dead letters as due.
pub(super) fn redrive(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: &RedriveDeadLetters,
) -> Decided {
    let RedriveDeadLetters { org_id, sink_id, choice } = command;
    jobs::finish_redrives(work, org_id)?;
    let mut sequences = Vec::new();
    for mut letter in selected(work, org_id, sink_id, choice)? {
        if letter.state == DeadLetterState::Rejected {
            letter.state = DeadLetterState::Due;
            write(work, org_id, sink_id, &letter)?;
            sequences.push(letter.sequence);
        }
    }
    let count = sequences.len() as u64;
    if count > 0 && version::current(&work.rows)? >= IDENTITY_FROM {
        jobs::add(
            work,
            actor,
            Some(org_id),
            JobTask::Redrive { sink_id: sink_id.clone(), sequences },
        )?;
    }
    decided(work, org_id, sink_id, count)
}

/// Deletes dead letters.
pub(super) fn discard(work: &mut ApplyContext<'_>, command: &DiscardDeadLetters) -> Decided {
    let DiscardDeadLetters { org_id, sink_id, choice, reason } = command;
    if reason.trim().is_empty() || reason.len() > REASON_BYTES_MAX {
        return reject(Message::DiscardReasonLength);
    }
    let letters = selected(work, org_id, sink_id, choice)?;
    coverage::record_discards(work, org_id, sink_id, &letters)?;
    remove_all(work, org_id, sink_id, &letters)
}

/// Deletes these dead letters of a sink.
pub(super) fn remove_all(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink_id: &SinkId,
    letters: &[DeadLetter],
) -> Decided {
    jobs::finish_redrives(work, org)?;
    let mut cursor = query::cursor(&work.rows, org, sink_id)?.unwrap_or_default();
    let mut count = cursor.letters.unwrap_or_default();
    for letter in letters {
        remove(work, org, sink_id, letter.sequence, &mut count)?;
    }
    cursor.letters = Some(count).filter(|count| count.letters > 0);
    cursors::write(work, org, sink_id, cursor)?;
    decided(work, org, sink_id, letters.len() as u64)
}

/// Completes a redrive or a discard. Either frees capacity, so a sink that was suspended at its dead-letter
/// limit resumes.
fn decided(work: &mut ApplyContext<'_>, org: &OrgId, sink_id: &SinkId, letters: u64) -> Decided {
    let sink = sink_row::existing(work, org, sink_id)?;
    if letters > 0 && sink.halt.is_some_and(|halt| halt.cause == HaltCause::LettersFull) {
        sink::resume(work, sink)?;
    }
    work.effects.letters = true;
    Ok(Outcome::DeadLetters(letters))
}

fn staged_row(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    staged: &StagedDeadLetter,
) -> Decided<JournalRow> {
    let StagedDeadLetter { app_id, document, id, parts } = staged;
    let bytes = staging::take(work, org, app_id, document, id, *parts)?;
    codec::decode_exact(&bytes).or_else(|_| reject(Message::StagedRowMalformed { id: *id }))
}

fn selected(
    work: &ApplyContext<'_>,
    org: &OrgId,
    sink: &SinkId,
    choice: &DeadLetterSelector,
) -> Decided<Vec<DeadLetter>> {
    sink_row::existing(work, org, sink)?;
    let mut letters = query::dead_letters(&work.rows, org, sink, None, usize::MAX)?;
    letters.retain(|letter| choice.matches(letter));
    Ok(letters)
}

/// Returns a journal row that contains only this event; `None` if it is no longer in the journal.
/// Consecutive events share rows, so the last row read is cached.
fn event_row(
    work: &ApplyContext<'_>,
    org: &OrgId,
    sequence: u64,
    last: &mut Option<JournalRow>,
) -> Result<Option<JournalRow>, ReadError> {
    if let Some(event) = last.as_ref().and_then(|row| row.alone(sequence)) {
        return Ok(Some(event));
    }
    *last = query::journal_row(&work.rows, org, sequence)?;
    Ok(last.as_ref().and_then(|row| row.alone(sequence)))
}

fn add_dead_letter(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink_id: &SinkId,
    event: RejectedEvent,
    row: &JournalRow,
    count: &mut DeadLetterCount,
) -> Decided<()> {
    let encoded = codec::encode(row);
    let bytes = encoded.len() as u64;
    if !count.has_room(bytes) {
        return reject(Message::DeadLettersFull {
            org: org.clone(),
            sink: sink_id.clone(),
            count: count.letters,
        });
    }
    let Some((sequence, mut stored)) = row.clone().into_events(org, event.sequence).next() else {
        return Ok(());
    };
    stored.bind_id(sequence, query::bound_ids_from(&work.rows)?);
    count.letters += 1;
    count.bytes += bytes;
    let was_tried = event.attempts > 0;
    let letter = DeadLetter {
        sequence,
        app_id: stored.app_id,
        document: stored.document,
        event_id: stored.event_id,
        state: if was_tried { DeadLetterState::Rejected } else { DeadLetterState::Due },
        attempts: event.attempts,
        answer: truncate_response(&event.answer),
        answer_headers: event.answer_headers.map(ResponseHeader::bounded),
        set_aside_at: work.entry.now,
        refused_at: was_tried.then_some(work.entry.now),
        bytes,
    };
    work.rows.put(Space::DeadLetterEvent, keys::dead_letter(org, sink_id, sequence), encoded)?;
    write(work, org, sink_id, &letter)
}

fn remove(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink_id: &SinkId,
    sequence: u64,
    count: &mut DeadLetterCount,
) -> Decided<()> {
    let Some(letter) = query::dead_letter(&work.rows, org, sink_id, sequence)? else {
        return Ok(());
    };
    for space in [Space::DeadLetter, Space::DeadLetterEvent] {
        work.rows.delete(space, keys::dead_letter(org, sink_id, sequence))?;
    }
    count.letters = count.letters.saturating_sub(1);
    count.bytes = count.bytes.saturating_sub(letter.bytes);
    Ok(())
}

fn write(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    sink_id: &SinkId,
    letter: &DeadLetter,
) -> Decided<()> {
    let key = keys::dead_letter(org, sink_id, letter.sequence);
    Ok(work.rows.put_record(Space::DeadLetter, key, letter)?)
}

fn truncate_response(text: &str) -> String {
    let end = text.floor_char_boundary(RESPONSE_BYTES_MAX.min(text.len()));
    text.get(..end).unwrap_or_default().to_owned()
}
