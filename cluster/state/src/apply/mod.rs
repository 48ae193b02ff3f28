//! Deciding: one entry, one outcome, and the rows that change.
//!
//! ```text
//!   entry ─► clock ─┬─ request ──► kept answer? ─► decide ─► audit entry ─► keep the answer
//!                   └─ leader work ─► fence ─► decide
//! ```
//!
//! A command is decided on an overlay of its own, which is dropped if the command is refused: each
//! family's file may refuse at any point, and nothing half-done can stay.

mod access;
mod audit;
mod cascade;
mod chain;
mod clock;
mod compaction;
mod cursors;
mod delivery;
mod details;
mod documents;
mod enrollment;
mod epoch;
mod evidence;
mod fence;
mod formation;
mod idempotency;
mod jobs;
mod journal;
mod letters;
mod membership;
mod organization;
mod overlay;
mod peers;
mod raise;
mod refusals;
pub mod restore;
mod sealing;
mod settings;
mod sink;
mod sink_history;
mod slots;
mod staging;
mod trim;
mod version;
mod work;

pub use overlay::{Overlay, RowChange};

use thiserror::Error;

use self::work::{Decided, Entry, Work, attempt};
use crate::codec;
use crate::command::{Actor, Command, Envelope, FIRST_VERSION, Fence, Idempotency};
use crate::outcome::{Outcome, RefusalKind};
use crate::query;
use crate::space::ReadError;

/// Where an entry stands and when the leader stamped it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryPosition {
    /// The entry's log index, which becomes the revision of the records that it writes.
    pub index: u64,
    /// The term of the leader that appended the entry, by which leader work is fenced.
    pub term: u64,
    /// Unix time in ms by the leader's clock when the entry was proposed.
    pub time_ms: u64,
}

/// What applying an entry gave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The answer for the command's proposer.
    pub outcome: Outcome,
    /// The index of the entry that did it: an earlier one where this is the answer to a retry.
    pub index: u64,
    /// What the node's own workers should look at.
    pub effects: Effects,
}

/// What changed, for workers that wait. Running them is the node's business, never `apply`'s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Organisations, formations, sinks or settings.
    pub configuration: bool,
    /// Formations: what the observer keeps links to. Documents that a formation gains don't count.
    pub formations: bool,
    /// Whether a sink was created, changed or deleted.
    pub sinks: bool,
    /// The cluster's settings changed.
    pub settings: bool,
    /// New journal rows, or an organisation is gone with all of its own.
    pub journal: bool,
    /// A sink's cursor changed.
    pub cursors: bool,
    /// Keys that are revoked.
    pub revocations: bool,
    /// Dead letters were redriven or discarded.
    pub letters: bool,
}

impl Effects {
    /// Returns the effects that either value has.
    #[must_use]
    pub fn or(self, other: Effects) -> Effects {
        Effects {
            configuration: self.configuration || other.configuration,
            formations: self.formations || other.formations,
            sinks: self.sinks || other.sinks,
            settings: self.settings || other.settings,
            journal: self.journal || other.journal,
            cursors: self.cursors || other.cursors,
            revocations: self.revocations || other.revocations,
            letters: self.letters || other.letters,
        }
    }
}

/// An entry can't be applied: the node must stop, because going on would make it differ.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// The store failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The cluster began with a version that this build doesn't understand any more.
    #[error(
        "could not apply log entry {index}: the cluster begins with version {version}, this build \
         understands {} and later; use the build that ran before",
        FIRST_VERSION
    )]
    TooOld {
        /// The log index of the entry at which the node stops.
        index: u64,
        /// The cluster version that the entry names.
        version: u16,
    },
    /// The entry is not something this build understands.
    #[error(
        "could not understand log entry {index}: {reason}; a newer version of peat-gateway wrote it"
    )]
    Unknown {
        /// The log index of the entry at which the node stops.
        index: u64,
        /// What the decoder said.
        reason: String,
    },
}

/// Decides one entry, and writes the changed rows into the overlay.
///
/// # Errors
/// See [`ApplyError`]: the node must stop. A refused command is no error.
pub fn apply(
    overlay: &mut Overlay<'_>,
    position: &EntryPosition,
    envelope: &[u8],
) -> Result<Applied, ApplyError> {
    let unknown = |reason| ApplyError::Unknown { index: position.index, reason };
    let envelope: Envelope = codec::decode(envelope).map_err(unknown)?;
    if envelope.version > crate::VERSION {
        return Err(unknown(format!(
            "it has version {}, this build understands up to {}",
            envelope.version,
            crate::VERSION
        )));
    }
    if let Command::InitializeCluster(command) = &envelope.command
        && command.settings.version < FIRST_VERSION
    {
        let (index, version) = (position.index, command.settings.version);
        return Err(ApplyError::TooOld { index, version });
    }
    let now = clock::advance(overlay, position.time_ms)?;
    let entry = Entry { index: position.index, term: position.term, now };
    let Envelope { actor, idempotency, command, reason, .. } = envelope;
    match command.fence() {
        Some(fence) => leader_work(overlay, entry, &actor, fence, command),
        None => request(overlay, entry, &actor, idempotency.as_ref(), command, reason),
    }
}

/// Decides leader work: fenced, and its answer isn't kept.
fn leader_work(
    overlay: &mut Overlay<'_>,
    entry: Entry,
    actor: &Actor,
    fence: Fence,
    command: Command,
) -> Result<Applied, ApplyError> {
    let refused = match fence::check(overlay, &entry, fence, &command)? {
        None => version::check(overlay, &command)?,
        refused => refused,
    };
    let (outcome, effects) = match refused {
        Some(refusal) => (refusal.into(), Effects::default()),
        None => {
            let parts = staging::named_by(&command);
            let decided =
                attempt(overlay, entry, &actor.principal, |work| decide(work, actor, command))?;
            // A command refused as unavailable is proposed again unchanged, and still needs its
            // staged parts.
            if let Outcome::Refused(refusal) = &decided.0
                && refusal.kind != RefusalKind::Unavailable
            {
                staging::forget(overlay, parts)?;
            }
            decided
        }
    };
    Ok(Applied { outcome, index: entry.index, effects })
}

/// Decides a client's request: once per idempotency key, and never without its audit entry.
fn request(
    overlay: &mut Overlay<'_>,
    entry: Entry,
    actor: &Actor,
    idempotency: Option<&Idempotency>,
    command: Command,
    reason: Option<String>,
) -> Result<Applied, ApplyError> {
    let known = idempotency::look_up(overlay, &entry, actor, idempotency)?;
    if let idempotency::Known::Answered { outcome, index } = known {
        return Ok(Applied { outcome, index, effects: Effects::default() });
    }
    let subject = audit::Subject::of(overlay, &command, reason)?;
    let refused = match known {
        idempotency::Known::Refused(refusal) => Some(refusal),
        _ if !query::is_initialized(overlay)? => Some(settings::not_initialized()),
        _ => version::check(overlay, &command)?,
    };
    let (outcome, effects) = match refused {
        Some(refusal) => (refusal.into(), Effects::default()),
        None => attempt(overlay, entry, &actor.principal, |work| decide(work, actor, command))?,
    };
    audit::record_request(overlay, &entry, actor, subject, &outcome)?;
    idempotency::keep(overlay, &entry, actor, idempotency, &outcome)?;
    Ok(Applied { outcome, index: entry.index, effects })
}

fn decide(work: &mut Work<'_>, actor: &Actor, command: Command) -> Decided {
    access::spend_approval(work, actor, &command)?;
    match command {
        Command::ChangeAccess(change) => access::decide(work, actor, *change),
        Command::CreateOrganization(command) => organization::create(work, command),
        Command::UpdateOrganization(command) => organization::update(work, command),
        Command::DeleteOrganization(command) => organization::delete(work, &command),
        Command::CreateFormation(command) => formation::create(work, command),
        Command::UpdateFormation(command) => formation::update(work, command),
        Command::DeleteFormation(command) => formation::delete(work, &command),
        Command::CreateSink(command) => sink::create(work, command),
        Command::UpdateSink(command) => sink::update(work, command),
        Command::DeleteSink(command) => sink::delete(work, &command),
        Command::UpdateSettings(command) => settings::update(work, &command),
        Command::RecordRefusals(command) => refusals::record(work, command),
        Command::IssueCertificate(command) => enrollment::issue(work, &actor.principal, command),
        Command::RenewCertificate(command) => enrollment::renew(work, &actor.principal, command),
        Command::RevokeCertificate(command) => enrollment::revoke(work, &actor.principal, &command),
        Command::CreateToken(command) => enrollment::create_token(work, &actor.principal, command),
        Command::RevokeToken(command) => enrollment::revoke_token(work, &command),
        Command::ChangeRule(command) => access::change_rule(work, actor, command),
        Command::DeleteToken(command) => enrollment::delete_token(work, &command),
        Command::RequestEnrollment(command) => enrollment::request(work, &actor.source, command),
        Command::DenyEnrollment(command) => enrollment::deny(work, command),
        Command::ReopenEnrollment(command) => enrollment::reopen(work, &command),
        Command::ReportKeys(command) => sealing::report(work, command),
        Command::BeginRewrap(command) => sealing::begin(work, command),
        Command::ExportCredentials(command) => sealing::export(work, &command),
        Command::RedriveLetters(command) => letters::redrive(work, actor, &command),
        Command::DiscardLetters(command) => letters::discard(work, &command),
        Command::SeekSink(command) => sink::seek(work, &command),
        Command::InitializeCluster(command) => settings::initialize(work, actor, &command),
        Command::ClaimEpoch(command) => epoch::claim(work, actor, &command),
        Command::AppendChanges(command) => journal::append(work, command),
        Command::StagePart(command) => staging::stage(work, command),
        Command::CompactDocument(command) => compaction::compact(work, command),
        Command::CommitCursors(command) => cursors::commit(work, command),
        Command::TrimJournal(command) => trim::trim(work, &command),
        Command::RememberPeers(command) => peers::remember(work, command),
        Command::RaiseVersion(command) => raise::raise(work, actor, &command),
        Command::RecordMembership(command) => membership::record(work, actor, command),
        Command::SettleLetters(command) => letters::settle(work, command),
        Command::ReportSink(command) => delivery::report(work, actor, command),
        Command::RewrapSecrets(command) => sealing::rewrap(work, actor, command),
        Command::RecordAccesses(command) => evidence::record_accesses(work, command),
        Command::SignAudit(command) => evidence::sign(work, actor, &command),
        Command::SetForwarding(command) => evidence::set_forwarding(work, command),
        Command::StartJob(command) => jobs::start(work, actor, &command),
        Command::CancelJob(command) => jobs::cancel(work, &command),
        Command::ReportForwarding(command) => evidence::report_forwarding(work, &command),
        Command::ReportJob(command) => jobs::report(work, command),
    }
}
