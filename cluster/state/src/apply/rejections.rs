//! Writes the rejections that nodes collected to the audit log.

use super::audit::{NewEntry, append_detailed};
use super::work::{ApplyContext, Decided, reject};
use crate::command::{REJECTIONS_PER_COMMAND_MAX, RecordRejections};
use crate::outcome::Outcome;
use crate::query;
use crate::record::AuditAction;
use crate::rejection::Message;

/// Writes one entry per rejection, to its organization's chain if the organization exists.
pub(super) fn record(work: &mut ApplyContext<'_>, command: RecordRejections) -> Decided {
    let count = command.rejections.len();
    if count > REJECTIONS_PER_COMMAND_MAX {
        return reject(Message::TooManyRejections { count });
    }
    for record in command.rejections {
        let chain = match record.org_id {
            Some(org) if query::has_organization(&work.rows, &org)? => Some(org),
            _ => None,
        };
        let new = NewEntry {
            actor: &record.actor,
            action: AuditAction::Rejected,
            target: &record.target,
            result: &record.code,
            count: record.count.max(1),
        };
        let details = record.details.unwrap_or_default();
        append_detailed(&mut work.rows, &work.entry, chain.as_ref(), new, details)?;
    }
    Ok(Outcome::Done)
}
