//! The queues and dead letters of the NATS ingress.
//!
//! ```text
//!   Accept ─► Queued ─┬─ the command's own entry ─► Applied ─┬─ Finish ─► removed
//!               ▲     └─ Fail ────────────────────► Failed ──┘
//!               └────── Replay ◄── dead letter ◄──────┘
//! ```
//!
//! A command runs as an ordinary client request of [`INGRESS_PRINCIPAL`], whose idempotency key names its
//! row. The row replaces the idempotency record, so the guarantee doesn't expire.

use super::audit::{NewEntry, append};
use super::overlay::Overlay;
use super::work::{ApplyContext, Decided, Entry, found};
use super::{access, relocation};
use crate::command::{
    Actor, ChangeIngress, Idempotency, IngressChange, IngressUpdate, ReportIngress,
};
use crate::ids::OrgId;
use crate::outcome::Outcome;
use crate::record::{
    AuditAction, INGRESS_DEAD_LETTERS_MAX, INGRESS_PRINCIPAL, IngressCommand, IngressHealth,
    IngressState,
};
use crate::rejection::{Message, Verdict};
use crate::space::{ReadError, Space};
use crate::{codec, keys, query};

/// How a client request relates to the queues.
pub(super) enum Origin {
    /// The request doesn't run an ingress command.
    Client,
    /// The request runs the queued command with this key.
    Queued(Vec<u8>, Box<IngressCommand>),
    /// The request is a late attempt of a command that has already taken effect or failed.
    Settled,
}

/// Finds the queued command that a request runs.
pub(super) fn origin(
    overlay: &Overlay<'_>,
    actor: &Actor,
    idempotency: Option<&Idempotency>,
) -> Result<Origin, ReadError> {
    let Some(idempotency) = idempotency.filter(|_| actor.principal == INGRESS_PRINCIPAL) else {
        return Ok(Origin::Client);
    };
    let key = idempotency.key.split_once('/').and_then(|(org, id)| {
        Some(keys::ingress_command(&OrgId::from_trusted(org), id.parse().ok()?))
    });
    let Some(key) = key else { return Ok(Origin::Settled) };
    Ok(match query::record::<IngressCommand>(overlay, Space::IngressQueue, &key)? {
        Some(queued) if queued.state == IngressState::Queued => Origin::Queued(key, queued.into()),
        _ => Origin::Settled,
    })
}

/// Marks a command as applied, in the entry that applies it. After a rejection it stays queued.
pub(super) fn record_verdict(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    key: Vec<u8>,
    mut command: Box<IngressCommand>,
    verdict: &Verdict,
) -> Result<(), ReadError> {
    let Ok(outcome) = verdict else { return Ok(()) };
    command.state = IngressState::Applied { index: entry.index, outcome: codec::encode(outcome) };
    command.failure = None;
    command.changed_at = entry.now;
    overlay.put_record(Space::IngressQueue, key, &*command)
}

/// Applies a report of the leader.
pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportIngress) -> Decided {
    let ReportIngress { fence, org_id, update } = command;
    if let Some(org) = &org_id {
        work.parent_organization(org)?;
        relocation::check_running(work, org)?;
    }
    match (org_id, update) {
        (Some(org), IngressUpdate::Health(None)) => {
            work.rows.delete(Space::IngressHealth, keys::audit_head(Some(&org)))?;
        }
        (org, IngressUpdate::Health(problem)) => {
            let health = IngressHealth { epoch: fence.epoch.map_or(0, |epoch| epoch.0), problem };
            work.rows.put_record(Space::IngressHealth, keys::audit_head(org.as_ref()), &health)?;
        }
        (Some(org), IngressUpdate::Accept { message, rejected: failure }) => {
            let mut cursor = query::ingress_cursor(&work.rows, &org)?;
            if cursor.covers(message.position) {
                return Ok(Outcome::Done);
            }
            cursor.position.sequence = message.position.sequence;
            cursor.position.stored_at_ns =
                message.position.stored_at_ns.max(cursor.position.stored_at_ns);
            work.rows.put_record(Space::IngressCursor, keys::organization(&org), &cursor)?;
            let state = if failure.is_some() { IngressState::Failed } else { IngressState::Queued };
            let id = work.entry.index;
            let changed_at = work.entry.now;
            let accepted = IngressCommand { id, message, state, attempts: 0, failure, changed_at };
            store(work, &org, &accepted)?;
        }
        (Some(org), IngressUpdate::Fail { id, attempt, failure, is_final }) => {
            let queued = queued(work, &org, id)?;
            if let Some(mut command) = queued.filter(|one| one.state == IngressState::Queued) {
                command.attempts = attempt;
                command.changed_at = work.entry.now;
                command.failure = Some(failure);
                if is_final {
                    command.state = IngressState::Failed;
                }
                store(work, &org, &command)?;
            }
        }
        (Some(org), IngressUpdate::Finish { id }) => {
            if queued(work, &org, id)?.is_some_and(|one| one.state != IngressState::Queued) {
                work.rows.delete(Space::IngressQueue, keys::ingress_command(&org, id))?;
            }
        }
        (None, _) => {}
    }
    Ok(Outcome::Done)
}

fn queued(
    work: &ApplyContext<'_>,
    org: &OrgId,
    id: u64,
) -> Result<Option<IngressCommand>, ReadError> {
    query::record(&work.rows, Space::IngressQueue, &keys::ingress_command(org, id))
}

/// Writes a command to the queue. One that failed permanently also gets a dead letter and an audit entry.
fn store(work: &mut ApplyContext<'_>, org: &OrgId, command: &IngressCommand) -> Decided<()> {
    let key = keys::ingress_command(org, command.id);
    work.rows.put_record(Space::IngressQueue, key.clone(), command)?;
    if command.state != IngressState::Failed {
        return Ok(());
    }
    let Some(failure) = &command.failure else { return Ok(()) };
    let count = query::count_ingress_commands(&work.rows, Space::IngressDeadLetter, Some(org))?;
    if count >= INGRESS_DEAD_LETTERS_MAX
        && let Some(oldest) = query::ingress_dead_letters(&work.rows, org, None, 1)?.first()
    {
        work.rows.delete(Space::IngressDeadLetter, keys::ingress_command(org, oldest.id))?;
        let mut cursor = query::ingress_cursor(&work.rows, org)?;
        cursor.evicted = cursor.evicted.saturating_add(1);
        work.rows.put_record(Space::IngressCursor, keys::organization(org), &cursor)?;
    }
    work.rows.put_record(Space::IngressDeadLetter, key, command)?;
    let actor = Actor {
        principal: INGRESS_PRINCIPAL.to_owned(),
        source: "nats".to_owned(),
        request_id: format!("ingress-{}", command.id),
        method: None,
    };
    let target = &command.message.subject;
    let result = &failure.code;
    let new = NewEntry { actor: &actor, action: AuditAction::Rejected, target, result, count: 1 };
    Ok(append(&mut work.rows, &work.entry, Some(org), new)?)
}

/// Replays or discards dead letters, or refreshes providers. Returns how many there were.
pub(super) fn change(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: ChangeIngress,
) -> Decided {
    let ChangeIngress { org_id: org, change } = command;
    work.parent_organization(&org)?;
    let (id, replays) = match change {
        IngressChange::Replay(id) => (id, true),
        IngressChange::Discard(id) => (id, false),
        IngressChange::RefreshProviders(id) => {
            return access::refresh_providers(work, actor, org, id);
        }
    };
    let selected: Vec<IngressCommand> = match id {
        None => query::ingress_dead_letters(&work.rows, &org, None, usize::MAX)?,
        Some(id) => {
            let key = keys::ingress_command(&org, id);
            let dead_letter = query::record(&work.rows, Space::IngressDeadLetter, &key)?;
            vec![found(dead_letter, || Message::IngressDeadLetterNotFound { id })?]
        }
    };
    let count = selected.len() as u64;
    for mut command in selected {
        work.rows.delete(Space::IngressDeadLetter, keys::ingress_command(&org, command.id))?;
        if replays {
            command.state = IngressState::Queued;
            command.failure = None;
            command.attempts = 0;
            command.changed_at = work.entry.now;
            store(work, &org, &command)?;
        }
    }
    work.effects.letters = true;
    Ok(Outcome::DeadLetters(count))
}
