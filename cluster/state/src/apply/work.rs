//! The context in which one command is applied: an overlay of rows, and the entry's position.

use super::overlay::Overlay;
use super::{ApplyError, Effects, version};
use crate::command::Origin;
use crate::ids::{AppId, OrgId};
use crate::outcome::Outcome;
use crate::query;
use crate::record::{Formation, LastChange, Organization};
pub(super) use crate::rejection::truncated;
use crate::rejection::{Message, Verdict};
use crate::space::ReadError;
use crate::version_gates::IDENTITY_FROM;

/// The entry's position, and the cluster's clock after advancing it for the entry.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    /// The entry's log index, which becomes the revision of the records that it writes.
    pub(super) index: u64,
    /// The term of the leader that appended the entry, used to fence leader-only commands.
    pub(super) term: u64,
    /// The cluster's clock, in Unix ms; never less than an earlier entry's, unless an operator has reset it.
    pub(super) now: u64,
    /// The leader's own clock, in Unix ms.
    pub(super) stamp: u64,
}

/// A command being applied.
pub(super) struct ApplyContext<'w> {
    /// All rows, including this command's changes.
    pub(super) rows: Overlay<'w>,
    /// The position and time of the command's entry.
    pub(super) entry: Entry,
    /// What the command changed, for the workers of this node.
    pub(super) effects: Effects,
    /// The caller's stable identity, if the proposer included it.
    pub(super) origin: Option<&'w Origin>,
    /// The principal that sent the command.
    principal: &'w str,
}

/// Why applying a command stopped early.
pub(super) enum Halt {
    /// The command is rejected; its changes are dropped.
    Rejected(Message),
    /// The store failed; the node stops.
    Read(ReadError),
}

impl From<ReadError> for Halt {
    fn from(error: ReadError) -> Self {
        Halt::Read(error)
    }
}

/// The result of a command handler.
pub(super) type Decided<T = Outcome> = Result<T, Halt>;

/// Rejects the command.
pub(super) fn reject<T>(message: Message) -> Decided<T> {
    Err(Halt::Rejected(message))
}

/// Runs a handler on its own overlay, and keeps the changes only if the command isn't rejected.
pub(super) fn attempt(
    overlay: &mut Overlay<'_>,
    entry: Entry,
    principal: &str,
    origin: Option<&Origin>,
    decide: impl FnOnce(&mut ApplyContext<'_>) -> Decided,
) -> Result<(Verdict, Effects), ApplyError> {
    let mut work = ApplyContext {
        rows: Overlay::new(overlay),
        entry,
        effects: Effects::default(),
        origin,
        principal,
    };
    match decide(&mut work) {
        Ok(outcome) => {
            let effects = work.effects;
            let changed = work.rows.into_changed();
            overlay.absorb(changed);
            Ok((Ok(outcome), effects))
        }
        Err(Halt::Rejected(message)) => Ok((Err(message.into()), Effects::default())),
        Err(Halt::Read(error)) => Err(error.into()),
    }
}

impl ApplyContext<'_> {
    /// Whether the cluster has reached a version.
    pub(super) fn has_version(&self, version: u16) -> Result<bool, ReadError> {
        Ok(version::current(&self.rows)? >= version)
    }

    /// Returns the time by which old rows are removed, which stands still while a jump of the clock is unresolved.
    pub(super) fn retention_time(&self) -> Result<u64, ReadError> {
        query::maintenance::retention_time(&self.rows, self.entry.now)
    }

    /// Returns the last-change metadata for records that this command writes; `None` while the cluster may
    /// include older builds, which don't record it.
    pub(super) fn last_change(&self) -> Result<Option<LastChange>, ReadError> {
        let is_recorded = version::current(&self.rows)? >= IDENTITY_FROM;
        Ok(is_recorded
            .then(|| LastChange { by: truncated(self.principal).to_owned(), at: self.entry.now }))
    }

    /// Returns the organization that contains a command's target.
    pub(super) fn parent_organization(&self, org: &OrgId) -> Decided<Organization> {
        found(query::organization(&self.rows, org)?, || Message::ParentOrganizationNotFound {
            org: echo(org.as_str()),
        })
    }

    /// Returns the formation that contains a command's target.
    pub(super) fn parent_formation(&self, org: &OrgId, app: &AppId) -> Decided<Formation> {
        found(query::formation(&self.rows, org, app)?, || Message::ParentFormationNotFound {
            org: echo(org.as_str()),
            app: echo(app.as_str()),
        })
    }
}

/// Rejects a command whose target doesn't exist.
pub(super) fn found<T>(record: Option<T>, message: impl FnOnce() -> Message) -> Decided<T> {
    record.ok_or_else(|| Halt::Rejected(message()))
}

/// Rejects a command whose `If-Match` doesn't match the revision.
pub(super) fn check_revision(expected: Option<u64>, revision: u64) -> Decided<()> {
    match expected {
        Some(expected) if expected != revision => {
            reject(Message::RevisionMismatch { expected, revision })
        }
        _ => Ok(()),
    }
}

/// Copies an unvalidated string from a command into a [`Message`], truncating it if necessary.
pub(super) fn echo(text: &str) -> String {
    truncated(text).to_owned()
}
