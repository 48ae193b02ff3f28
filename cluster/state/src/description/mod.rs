//! One description per command, from which every guard derives (ADR 0070).
//!
//! ```text
//!                          ┌─ effect ─────► a full disk, a move
//!   Command ──describe──►  ├─ permission ─► the service's check before it proposes
//!                          ├─ approval ───► the two-person rule
//!                          └─ audit ──────► the entry's action and target
//! ```
//!
//! The table in `commands` has no wildcard arm and its rows have no defaults, so a new command
//! doesn't compile until it has answered every question. `apply` reads the description, so changing a row's audit
//! fields, or a client command's effect, requires a new cluster version.
//!
//! A row's approval is that of the command's worst parameters: if they can have an effect that the rule guards
//! elsewhere, the row names a review. Its [`Effect`] only decides about full disks and moves.

mod access;
mod commands;
mod formations;
mod platform;
mod target;

pub use target::{DEVICE_NAME_DETAIL, RESOURCE_NAME_DETAIL, Target, device_names, resource_name};

use crate::command::{
    ChangeDirectory, ChangeDocument, Command, CreateApiToken, CreateSink, Fence, PutProvider,
    RotateApiToken, SeekSink, SetAuditRetention, SetForwarding, SetPolicies, SetSinkDecoding,
    UpdateFormation, UpdateSink,
};
use crate::ids::{Hash32, OrgId, SinkId};
use crate::operation::Operation;
use crate::query;
use crate::query::recovery::publishes_withheld;
use crate::record::{AuditAction, Grant, Grantee, GuardedAction};
use crate::space::{ReadError, Reader};
use crate::version_gates::PUBLISHING_FROM;

/// What a command does, and what it needs.
#[derive(Debug)]
pub struct Description<'c> {
    /// What the command does.
    pub effect: Effect,
    /// Who proposes the command.
    pub proposer: Proposer<'c>,
}

impl<'c> Description<'c> {
    /// Returns what a client request needs; `None` for a leader-only command.
    pub fn request(self) -> Option<Request<'c>> {
        match self.proposer {
            Proposer::Client(request) => Some(*request),
            Proposer::Leader(_) => None,
        }
    }

    /// Returns the fence of a leader-only command; `None` for a client request.
    pub fn fence(&self) -> Option<Fence> {
        match self.proposer {
            Proposer::Client(_) => None,
            Proposer::Leader(fence) => Some(fence),
        }
    }
}

/// What a command does. If several apply, the first one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Revokes or suspends the access of a person, a program, a device or a destination.
    EndsAccess,
    /// Changes a small record without which nobody could act, such as a session, an approval or a cursor. A move
    /// leaves a client's records of this kind behind.
    Coordinates,
    /// Deletes stored content or undelivered events, or may make the gateway delete them.
    DestroysData,
    /// Lets the gateway release space that it uses for itself.
    FreesSpace,
    /// Reveals a secret, or changes where content goes or how much of it.
    ExposesData,
    /// Adds or changes any other record.
    Grows,
}

impl Effect {
    /// Whether the leader accepts the command while disks are nearly full. Operators must be able to respond to an
    /// incident, and to free space.
    pub const fn is_accepted_on_full_disk(self) -> bool {
        match self {
            Self::EndsAccess | Self::Coordinates | Self::DestroysData | Self::FreesSpace => true,
            Self::ExposesData | Self::Grows => false,
        }
    }

    /// Whether an organization accepts the request while it moves, and in the copy that the move leaves behind.
    pub const fn is_accepted_while_moving(self) -> bool {
        match self {
            Self::EndsAccess | Self::Coordinates => true,
            Self::DestroysData | Self::FreesSpace | Self::ExposesData | Self::Grows => false,
        }
    }
}

/// Who proposes a command.
#[derive(Debug)]
pub enum Proposer<'c> {
    /// Any node, for a client or for itself.
    Client(Box<Request<'c>>),
    /// Only the leader that holds this fence. Such a command writes its own audit entries, if any.
    Leader(Fence),
}

/// What a client request needs, and how it is audited.
#[derive(Debug)]
pub struct Request<'c> {
    /// The request's audit entry.
    pub audit: Audit,
    /// The resource that the request acts on.
    pub target: Target<'c>,
    /// What allows the request.
    pub permission: Permission,
    /// What the two-person rule demands.
    pub approval: Approval<'c>,
}

impl Request<'_> {
    /// Returns the request's audit entry, named after what the request does to this state.
    pub(crate) fn audit_in(&self, rows: &dyn Reader) -> Result<Audit, ReadError> {
        if let Approval::Reviewed(Change::Resolution(command, heads)) = self.approval
            && query::settings(rows)?.is_some_and(|settings| settings.version >= PUBLISHING_FROM)
            && publishes_withheld(rows, &command.org_id, &command.app_id, &command.document, heads)?
        {
            return Ok(Audit::As(AuditAction::PublishWithheldVersion));
        }
        Ok(self.audit)
    }
}

/// How a request appears in the audit log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    /// It has no entry, because it only records a use or writes entries of its own.
    Skipped,
    /// Under this action.
    As(AuditAction),
}

/// What allows a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// A role that allows this operation on the target.
    Role(Operation),
    /// A role that depends on the stored target, such as a job's kind or a token's formation. The proposer looks it up.
    OfTarget,
    /// A credential that the proposer has verified: a device's proof, a provider's token or the caller's own session.
    /// This also covers what a node proposes for itself.
    Credential,
}

/// What the two-person rule demands of a request.
#[derive(Debug)]
pub enum Approval<'c> {
    /// Nothing.
    Never,
    /// An approval of this action, which the proposer names in the command's origin.
    Always(GuardedAction),
    /// An approval of this action. It predates origins, so `apply` demands it whatever the proposer says.
    InApply(GuardedAction),
    /// It depends on how the request differs from the stored state, which the proposer reviews.
    Reviewed(Change<'c>),
}

/// A change that needs an approval, and perhaps a further permission, if it goes beyond what is stored.
#[derive(Clone, Copy, Debug)]
pub enum Change<'c> {
    /// May skip undelivered events.
    Seek(&'c SeekSink),
    /// May deliver what another sink redacts to that one's destination, or delete entries there.
    NewSink(&'c CreateSink),
    /// May do the same, weaken its own redaction, redirect decrypted content, or delete delivered events sooner.
    Sink(&'c UpdateSink),
    /// Deletes the documents that only this sink's destination has.
    Repair(&'c OrgId, &'c SinkId),
    /// May reveal the formation's secret to whoever enrolls a device.
    Formation(&'c UpdateFormation),
    /// May undo an erasure, by choosing the version with these heads.
    Resolution(&'c ChangeDocument, &'c [Hash32]),
    /// May start decryption, or move fields away from a redaction.
    Decoding(&'c SetSinkDecoding),
    /// May delete documents or versions, keep versions beyond the organization's limit, or undo an erasure.
    Policies(&'c SetPolicies),
    /// May hide later actions from those who watch the audit log, or delete a sink's entries.
    Forwarding(&'c SetForwarding),
    /// May remove audit entries sooner.
    AuditRetention(&'c SetAuditRetention),
    /// Starts a move, unless it has already begun.
    Move(&'c OrgId),
    /// May trust a directory for longer, or exempt more people from it.
    Directory(&'c ChangeDirectory),
    /// May change who can sign in.
    Provider(&'c PutProvider),
    /// May create another approver.
    Role(&'c Grantee, &'c Grant),
    /// May create a token that manages access.
    NewToken(&'c CreateApiToken),
    /// May take over such a token.
    TokenRotation(&'c RotateApiToken),
}

impl Command {
    /// Returns what the command does, and what it needs.
    pub fn describe(&self) -> Description<'_> {
        commands::describe(self)
    }

    /// Returns the fence of a leader-only command, or `None` for a client request.
    ///
    /// `ClaimEpoch` and `InitializeCluster` are also leader-only. They carry a term but no epoch yet.
    pub fn fence(&self) -> Option<Fence> {
        self.describe().fence()
    }

    /// Whether only the leader may propose the command, which is then never forwarded.
    pub fn is_leader_work(&self) -> bool {
        self.fence().is_some()
    }
}

/// How a request is audited, and what it targets.
struct AuditedTarget<'c> {
    audit: Audit,
    target: Target<'c>,
}

impl Audit {
    fn on(self, target: Target<'_>) -> AuditedTarget<'_> {
        AuditedTarget { audit: self, target }
    }
}

/// Returns the row of a client request.
fn client<'c>(
    effect: Effect,
    audited: AuditedTarget<'c>,
    permission: Permission,
    approval: Approval<'c>,
) -> Description<'c> {
    let AuditedTarget { audit, target } = audited;
    let request = Box::new(Request { audit, target, permission, approval });
    Description { effect, proposer: Proposer::Client(request) }
}

/// Returns the row of a leader-only command.
fn leader(effect: Effect, fence: Fence) -> Description<'static> {
    Description { effect, proposer: Proposer::Leader(fence) }
}

/// Returns the approval of exactly the change that has this text.
fn change(text: String) -> Approval<'static> {
    Approval::Always(GuardedAction::Change(text))
}

/// Quotes text for an approver. A backtick is escaped, because error messages put the whole change between two.
pub fn quoted(text: &str) -> String {
    format!("{text:?}").replace('`', "\\u{60}")
}
