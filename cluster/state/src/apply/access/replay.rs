//! Replays the recovery log's access decisions after a restore (ADR 0007).

use super::{accounts, decisions, directory, roles};
use crate::apply::work::{ApplyContext, Decided};
use crate::command::Actor;
use crate::query;
use crate::record::{AccessDecision, AccessSubject, RoleBinding};

/// Applies a record of the recovery log, unless the state has a later decision. It never grants anything.
pub(in crate::apply) fn replay_access(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    record: &AccessDecision,
) -> Decided<()> {
    if !query::lacks_access_decision(&work.rows, record)? {
        return Ok(());
    }
    if record.is_ended {
        end(work, actor, &record.subject)?;
        work.effects.configuration = true;
    }
    // This replaces the record that `end` may have made, because the replay isn't a new decision.
    decisions::store(work, record)
}

fn end(work: &mut ApplyContext<'_>, actor: &Actor, subject: &AccessSubject) -> Decided<()> {
    match subject {
        AccessSubject::Role(id) => {
            if query::scoped::<RoleBinding>(&work.rows, id)?.is_some() {
                roles::delete(work, id)?;
            }
            Ok(())
        }
        AccessSubject::User(provider, id) => directory::deactivate(work, actor, provider, id),
        AccessSubject::Person(provider, subject) => {
            accounts::offboard_subject(work, provider, subject)
        }
    }
}
