//! Applying log entries. Each entry produces one outcome and a set of row changes.
//!
//! ```text
//!   entry ─► clock ─┬─ client request ─► stored result? ─► apply ─► audit entry ─► store the result
//!                   └─ leader-only command ─► fence ─► apply
//! ```
//!
//! Each command is applied to its own overlay, which is dropped if the command is rejected. A handler can
//! therefore reject at any point without leaving partial changes. Handlers reject with a [`Message`], never
//! with text; see [`crate::rejection`].

mod access;
mod audit;
mod audit_retention;
mod cascade;
mod chain;
mod clock;
mod clock_reset;
mod compaction;
mod contacts;
mod content;
mod coverage;
mod coverage_change;
mod cursors;
mod dead_letters;
mod deleted_content;
mod deleted_formations;
mod deletion_steps;
mod delivery;
mod details;
mod device_keys;
mod documents;
mod enrollment;
mod epoch;
mod erased;
mod erasure;
mod evidence;
mod fence;
mod formation;
mod formation_settings;
mod history;
mod idempotency;
mod import;
mod ingress;
mod inventory;
mod jobs;
mod journal;
mod links;
mod membership;
mod missed_deletions;
mod notification;
mod organization;
mod overlay;
mod peers;
mod presence;
mod raise;
mod recovery;
mod rejections;
mod relocation;
mod repair;
pub mod restore;
mod sealing;
mod security_settings;
mod settings;
mod sink;
mod sink_history;
mod sink_row;
mod slots;
mod staging;
pub mod transit;
mod trim;
mod version;
mod work;

pub use overlay::{Overlay, RowChange};

use thiserror::Error;

use self::idempotency::IdempotencyLookup;
use self::work::{ApplyContext, Decided, Entry, attempt};
use crate::command::{Actor, Command, Envelope, Fence, Idempotency, Origin};
use crate::description::{Description, Effect, Proposer};
use crate::outcome::{Outcome, RejectionKind};
use crate::rejection::{Message, Verdict};
use crate::space::ReadError;
use crate::version_gates::FIRST_VERSION;
use crate::{codec, query};

/// An entry's position in the log and the leader's timestamp for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryPosition {
    /// The entry's log index, which becomes the revision of the records that it writes.
    pub index: u64,
    /// The term of the leader that appended the entry, used to fence leader-only commands.
    pub term: u64,
    /// Unix time in ms by the leader's clock when the entry was proposed.
    pub time_ms: u64,
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The result for the command's proposer.
    pub outcome: Outcome,
    /// The index of the entry that applied the command. For a retry, this is an earlier entry.
    pub index: u64,
    /// The changes that the node's workers should be notified of.
    pub effects: Effects,
}

/// The result of applying an entry, before the text of a rejection is rendered.
struct Unrendered {
    verdict: Verdict,
    index: u64,
    effects: Effects,
}

/// What changed, for notifying workers. The node runs the workers; `apply` never does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Organizations, formations, sinks or settings changed.
    pub configuration: bool,
    /// Formations changed, which affects the observer's links. Adding documents to one doesn't set this.
    pub formations: bool,
    /// Whether a sink was created, changed or deleted.
    pub sinks: bool,
    /// The cluster's settings changed.
    pub settings: bool,
    /// Journal rows were appended, or an organization was deleted with its journal.
    pub journal: bool,
    /// A sink's cursor changed.
    pub cursors: bool,
    /// A key or a node ID was revoked, the latter was lifted, a document was erased, or an access decision was recorded.
    pub revocations: bool,
    /// Dead letters were redriven or discarded.
    pub letters: bool,
}

impl Effects {
    /// Returns the union of both sets of effects.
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

/// An entry can't be applied. The node must stop, because continuing would make its state diverge.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// The store failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The cluster was initialized with a version that this build no longer supports.
    #[error(
        "could not apply log entry {index}: the cluster was initialized at version {version}, but \
         this build supports only version {} and later; run the previous build",
        FIRST_VERSION
    )]
    TooOld {
        /// The log index of the entry at which the node stops.
        index: u64,
        /// The cluster version that the entry specifies.
        version: u16,
    },
    /// This build doesn't support the entry.
    #[error(
        "could not decode log entry {index}: {reason}; a newer version of peat-gateway wrote it"
    )]
    Unknown {
        /// The log index of the entry at which the node stops.
        index: u64,
        /// The decoder's error message.
        reason: String,
    },
}

/// Applies one entry, and writes the changed rows to the overlay.
///
/// # Errors
/// See [`ApplyError`]; the node must stop. A rejected command is not an error.
pub fn apply(
    overlay: &mut Overlay<'_>,
    position: &EntryPosition,
    envelope: &[u8],
) -> Result<Applied, ApplyError> {
    let unknown = |reason| ApplyError::Unknown { index: position.index, reason };
    let envelope: Envelope =
        codec::decode_exact(envelope).map_err(|error| unknown(error.to_string()))?;
    if envelope.version > crate::VERSION {
        return Err(unknown(format!(
            "it has version {}, but this build supports only up to version {}",
            envelope.version,
            crate::VERSION
        )));
    }
    if let Command::InitializeCluster(command) = &envelope.command
        && command.settings.version < FIRST_VERSION
    {
        let index = position.index;
        let version = command.settings.version;
        return Err(ApplyError::TooOld { index, version });
    }
    let now = clock::advance(overlay, position.time_ms)?;
    let entry = Entry { index: position.index, term: position.term, now, stamp: position.time_ms };
    let Envelope { actor, idempotency, command, reason, origin, .. } = envelope;
    let Unrendered { verdict, index, effects } = match command.fence() {
        Some(fence) => leader_work(overlay, entry, &actor, fence, command)?,
        None => {
            request(overlay, entry, &actor, origin.as_ref(), idempotency.as_ref(), command, reason)?
        }
    };
    // All rows are written by now, so the wording can't affect the replicated state.
    let outcome = verdict.unwrap_or_else(|rejection| rejection.render().into());
    Ok(Applied { outcome, index, effects })
}

/// Applies a leader-only command. It is fenced, and its result is not stored.
fn leader_work(
    overlay: &mut Overlay<'_>,
    entry: Entry,
    actor: &Actor,
    fence: Fence,
    command: Command,
) -> Result<Unrendered, ApplyError> {
    let rejected = match fence::check(overlay, &entry, fence, &command)? {
        None => version::check(overlay, &command)?,
        rejected => rejected,
    };
    let (verdict, effects) = match rejected {
        Some(message) => (Err(message.into()), Effects::default()),
        None => {
            let parts = staging::referenced_parts(&command);
            let decided = attempt(overlay, entry, &actor.principal, None, |work| {
                decide(work, actor, command)
            })?;
            // A command rejected as unavailable is proposed again unchanged, and still needs its
            // staged parts.
            if let Err(rejection) = &decided.0
                && rejection.kind() != RejectionKind::Unavailable
            {
                staging::discard_parts(overlay, parts)?;
            }
            decided
        }
    };
    Ok(Unrendered { verdict, index: entry.index, effects })
}

/// Applies a client request, once per idempotency key and always together with its audit entry.
fn request(
    overlay: &mut Overlay<'_>,
    entry: Entry,
    actor: &Actor,
    origin: Option<&Origin>,
    idempotency: Option<&Idempotency>,
    command: Command,
    reason: Option<String>,
) -> Result<Unrendered, ApplyError> {
    let (queued, idempotency) = match ingress::origin(overlay, actor, idempotency)? {
        ingress::Origin::Client => (None, idempotency),
        ingress::Origin::Queued(key, command) => (Some((key, command)), None),
        ingress::Origin::Settled => {
            let verdict = Err(Message::IngressCommandSettled.into());
            return Ok(Unrendered { verdict, index: entry.index, effects: Effects::default() });
        }
    };
    let scope = origin.and_then(Origin::idempotency_scope);
    let scope = scope.as_deref().unwrap_or(&actor.principal);
    let mut known = idempotency::look_up(overlay, &entry, scope, idempotency)?;
    if scope != actor.principal && matches!(known, IdempotencyLookup::New) {
        // The first attempt may have been applied before the upgrade to version 8.
        known = idempotency::look_up(overlay, &entry, &actor.principal, idempotency)?;
    }
    if let IdempotencyLookup::Replayed { verdict, index } = known {
        return Ok(Unrendered { verdict, index, effects: Effects::default() });
    }
    let Description { effect, proposer: Proposer::Client(described) } = command.describe() else {
        unreachable!("a command without a fence is a client request")
    };
    let subject = audit::Subject::of(overlay, &command, &described, origin, reason)?;
    let revokes_in = (effect == Effect::EndsAccess).then(|| described.target.org.cloned());
    let rejected = match known {
        IdempotencyLookup::Rejected(message) => Some(message),
        _ if !query::is_initialized(overlay)? => Some(Message::NotInitialized),
        _ => match version::check(overlay, &command)? {
            None => relocation::check_request(overlay, &command, effect, &described)?,
            rejected => rejected,
        },
    };
    let may_set_clock = matches!(command, Command::ChangeClock(_));
    let (verdict, effects) = match rejected {
        Some(message) => (Err(message.into()), Effects::default()),
        None => attempt(overlay, entry, &actor.principal, origin, |work| {
            let outcome = decide(work, actor, command)?;
            if let Some(owner) = revokes_in {
                relocation::record_revocation(work, owner.as_ref())?;
            }
            Ok(outcome)
        })?,
    };
    let entry =
        if may_set_clock { Entry { now: query::clock(overlay)?.now, ..entry } } else { entry };
    audit::record_request(overlay, &entry, actor, subject, &verdict)?;
    if let Some((key, command)) = queued {
        ingress::record_verdict(overlay, &entry, key, command, &verdict)?;
    }
    let verdict = idempotency::store(overlay, &entry, scope, idempotency, verdict)?;
    Ok(Unrendered { verdict, index: entry.index, effects })
}

fn decide(work: &mut ApplyContext<'_>, actor: &Actor, command: Command) -> Decided {
    access::consume_approval(work, actor, &command)?;
    match command {
        Command::ChangeAccess(change) => access::decide(work, actor, *change),
        Command::ImportResource(command) => import::resource(work, actor, command),
        Command::ImportAudit(command) => import::audit_entries(work, command),
        Command::CreateOrganization(command) => organization::create(work, command),
        Command::UpdateOrganization(command) => organization::update(work, command),
        Command::SetHistoryRetention(command) => {
            relocation::record_pruning(work, &command.org_id)?;
            organization::set_retention(work, &command)
        }
        Command::DeleteOrganization(command) => organization::delete(work, &command),
        Command::CreateFormation(command) => formation::create(work, command),
        Command::UpdateFormation(command) => formation::update(work, command),
        Command::DeleteFormation(command) => {
            relocation::record_pruning(work, &command.org_id)?;
            formation::delete(work, &command)
        }
        Command::CreateSink(command) => sink::create(work, command),
        Command::UpdateSink(command) => sink::update(work, command),
        Command::DeleteSink(command) => sink::delete(work, &command),
        Command::UpdateSettings(command) => settings::update(work, &command),
        Command::RecordRejections(command) => rejections::record(work, command),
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
        Command::RedriveDeadLetters(command) => dead_letters::redrive(work, actor, &command),
        Command::DiscardDeadLetters(command) => dead_letters::discard(work, &command),
        Command::SeekSink(command) => sink::seek(work, &command),
        Command::InitializeCluster(command) => settings::initialize(work, actor, &command),
        Command::ClaimEpoch(command) => epoch::claim(work, actor, &command),
        Command::AppendChanges(command) => journal::append(work, command),
        Command::StagePart(command) => staging::stage(work, command),
        Command::CompactDocument(command) => compaction::compact(work, command),
        Command::CheckpointDocument(command) => history::checkpoint(work, command),
        Command::TrimHistory(command) => history::trim(work, command),
        Command::ForgetChanges(command) => history::forget(work, &command),
        Command::PurgeReplacedChanges(command) => history::purge(work, &command),
        Command::ReportHistoryUsage(command) => history::report_usage(work, &command),
        Command::CommitCursors(command) => cursors::commit(work, command),
        Command::TrimJournal(command) => trim::trim(work, &command),
        Command::RecordPeers(command) => peers::remember(work, command),
        Command::RaiseVersion(command) => raise::raise(work, actor, &command),
        Command::RecordMembership(command) => membership::record(work, actor, command),
        Command::SettleDeadLetters(command) => dead_letters::settle(work, command),
        Command::ReportSink(command) => delivery::report(work, actor, command),
        Command::RewrapSecrets(command) => sealing::rewrap(work, actor, command),
        Command::RecordAccesses(command) => evidence::record_accesses(work, command),
        Command::SignAudit(command) => evidence::sign(work, actor, &command),
        Command::SetForwarding(command) => evidence::set_forwarding(work, command),
        Command::StartJob(command) => jobs::start(work, actor, &command),
        Command::CancelJob(command) => jobs::cancel(work, &command),
        Command::ReportForwarding(command) => evidence::report_forwarding(work, &command),
        Command::ReportIngress(command) => ingress::report(work, command),
        Command::ChangeIngress(command) => ingress::change(work, actor, command),
        Command::ReportJob(command) => jobs::report(work, command),
        Command::ChangeLinks(command) => links::change(work, &command),
        Command::ReportLinks(command) => links::report(work, &command),
        Command::ChangeFormationSettings(command) => formation_settings::change(work, command),
        Command::ChangeSecuritySettings(command) => security_settings::change(work, command),
        Command::SetPolicies(command) => content::set_policies(work, command),
        Command::ChangeDocument(command) => content::change_document(work, command),
        Command::ContinueErasure(command) => erasure::continue_erasure(work, &command),
        Command::SetApplicationKey(command) => content::set_application_key(work, command),
        Command::SetSinkDecoding(command) => content::set_decoding(work, &command),
        Command::SetAuditRetention(command) => audit_retention::set(work, &command),
        Command::ChangeCoverage(command) => coverage_change::apply(work, actor, command),
        Command::ReportCoverage(command) => coverage::report(work, command),
        Command::SendDeletions(command) => {
            work.parent_organization(&command.org_id)?;
            deletion_steps::remove_from_sinks(work, &command.org_id, &command.app_id)?;
            Ok(Outcome::Done)
        }
        Command::ChangeDirectory(command) => access::change_directory(work, command),
        Command::ChangeTrust(command) => enrollment::change_trust(work, &actor.principal, command),
        Command::Relearn(command) => enrollment::relearn(work, &actor.principal, command),
        Command::ChangePresence(command) => presence::change(work, command),
        Command::ReportPresence(command) => presence::report(work, command),
        Command::SetNotifier(command) => notification::set(work, command),
        Command::ReportNotifier(command) => notification::report(work, command),
        Command::TrimPastVersions(command) => documents::past::trim(work, &command),
        Command::MoveOrganization(command) => relocation::step(work, command),
        Command::ChangeClock(command) => clock::change(work, command),
        Command::ContinueDeletion(command) => {
            deletion_steps::continue_deletion(work, &command.org_id)
        }
        Command::ChangeRecovery(command) => recovery::change(work, actor, command),
        Command::RecordUptime(command) => content::record_uptime(work, &command),
        Command::ConfirmStop(command) => relocation::confirm_stop(work, &command),
        Command::TrimAudit(command) => audit_retention::trim(work, actor, &command),
    }
}
