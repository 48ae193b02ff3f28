//! The minimum cluster version of each command, defined in one table.
//!
//! A cluster's version ([`crate::record::ClusterSettings::version`]) is the latest version that every
//! member's build supports and to which an upgrade has been finalized. A command that requires a newer
//! version is rejected before it is proposed, and by `apply` if it reaches the log anyway. This lets builds
//! of two versions run side by side, and allows a rollback until the version is raised.
//!
//! ```text
//!   version 4   the features of the first release        [`FIRST_VERSION`]
//!   version 5   mesh slots, peer dialects, document extensions, re-creation of deleted documents
//!   version 6   per-formation mesh access, restored clusters held until an operator releases them,
//!               case-insensitive uniqueness of organization IDs, dead letters, described sink kinds,
//!               sink states and attempts, catching up by content, seeks
//!   version 7   identity providers, roles, API tokens, sessions, approvals, how an actor signed in,
//!               details of audit entries, audited reads, checkpoints, forwarding, jobs, senders of changes,
//!               response headers of dead letters
//!   version 8   diverged documents, the sending device in events, shared keys, devices without certificates,
//!               unwrapping of peat-node's content, message IDs instead of rejection texts in idempotency
//!               records, document images, redaction, checkpoints, repairs and verification of sinks,
//!               the shared port, adopted certificates, unsigned enrollment, checkpoints of documents,
//!               history retention, stable identities of callers
//!   version 9   measurements of links, their budgets, requests for checks, a quota of live documents,
//!               collection policies, reasons of deletions, erasure, application keys, audit retention,
//!               rotation of formations, renewal grace, relearning after a restore, trust in SCIM directories
//!   version 10  the sink option `deletion_reasons`, revocations during a move, true names in audit entries,
//!               formation settings, links and endings of notified problems, deletions in steps, jumps of the clock,
//!               permanent records of erasures, the recovery log, the uptime of formations, a limit on kept versions,
//!               position fields in collection policies
//!   version 11  the predecessors of a cluster, the order of rotations, forced releases in each organization's audit log,
//!               gaps of the clock, forced resets of the clock, the delivery periods and withheld content of sinks, audit entries that name devices and publications,
//!               security settings
//!   version 12  tokens and role bindings that end with a device or a person, missed deletions, withheld content of deleted formations,
//!               roles and people in the recovery log, the public URL and the outbound list, the device's time, the inventory and selectors
//! ```
//!
//! # Adding a command or a new form of one
//!
//! 1. A new command is a row in `table.rs`. It gets a free tag, and an arm in
//!    [`Command::minimum_version`] with the version of the release that introduces it, currently 12. It also gets a row
//!    in `description`. Neither match has a `_` arm, so the compiler enforces this.
//! 2. A new *form* of a variant (an optional field that is set, a new variant of a nested enum such as
//!    [`crate::record::SinkKind`], or a value that triggers new behavior in `apply`) requires the new
//!    version only in that form. Its arm inspects the command, as the arm for `RecordPeers` does. Older
//!    builds skip unknown fields and would write the record without them, making the replicas diverge.
//!    Therefore only such a command may write the new data (record fields, key spaces, audit actions).
//! 3. A command that is proposed on a cluster with an older version is rejected with
//!    `version_not_enabled`. Leader tasks check `Handle::cluster_version` first, and wait.
//! 4. All new commands of an unreleased version share that version. The first change after a release
//!    increments [`crate::VERSION`] and pins that release in `tests/fixtures/compat`.
//! 5. A change to how `apply` handles existing commands must be gated on the cluster version stored in
//!    the state. It must use a version that no build has yet, released or not, because nodes with
//!    different builds apply the same entries, and a node reapplies some entries after restarting with a
//!    different build. The constants that name these versions are in `version_gates.rs`.
//!
//! Never change a command's minimum version afterward: the logs of running clusters depend on it.

use super::{
    ChangeAccess, ChangeClock, ChangeDocument, ChangeLinks, ChangePresence, ChangeSecuritySettings,
    ChangeTrust, Command, CoverageUpdate, CreateFormation, Entitlement, EventBody, NewEvent,
    NotifierUpdate, ReportCoverage, ReportNotifier, SequencedEvent, SetNotifier, SetPolicies,
    SinkUpdate, StartJob, TrimPastVersions, TrustChange, UpdateFormation,
};
use crate::query::security_settings::{OUTBOUND_ALLOW, PUBLIC_URL};
use crate::record::{
    GuardedAction, Opening, Peer, SinkFilter, SinkKind, SinkStart, keyless_subject,
};
use crate::version_gates::*;

impl Command {
    /// Returns the minimum version that both the cluster and the build need for this command.
    ///
    /// The two commands that set the version need that version themselves, so that an older build
    /// stops at their entry, before anything that it could misread.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub fn minimum_version(&self) -> u16 {
        match self {
            Command::DeleteFormation(c) if c.sends_deletions.is_some() => SAFE_DEFAULTS_FROM,
            Command::RevokeCertificate(c) if c.revokes_token.is_some() => SAFE_DEFAULTS_FROM,
            Command::IssueCertificate(c)
                if matches!(c.entitlement, Entitlement::Adopted | Entitlement::Unsigned(_)) =>
            {
                ADOPTION_FROM
            }
            Command::CreateFormation(CreateFormation { enrollment: Some(settings), .. })
            | Command::UpdateFormation(UpdateFormation { enrollment: Some(settings), .. })
                if settings.adopts_certificates.is_some() || settings.unsigned_until.is_some() =>
            {
                ADOPTION_FROM
            }
            Command::IssueCertificate(c)
                if matches!(c.entitlement, Entitlement::Provider { .. }) =>
            {
                IDENTITY_FROM
            }
            Command::ChangeIngress(_) | Command::ReportIngress(_) => INGRESS_FROM,
            Command::RequestEnrollment(c) if c.subject == keyless_subject(&c.node_id) => {
                INGRESS_FROM
            }
            Command::ImportResource(c) => c.create.minimum_version().max(IMPORT_FROM),
            Command::ImportAudit(_) => IMPORT_FROM,
            Command::CreateToken(c) if c.node_id.is_some() => SAFE_DEFAULTS_FROM,
            Command::ChangeRule(_) => IDENTITY_FROM,
            Command::RecordRejections(c)
                if c.rejections.iter().any(|one| one.details.is_some()) =>
            {
                ORIGIN_FROM
            }
            Command::CreateOrganization(_)
            | Command::UpdateOrganization(_)
            | Command::DeleteOrganization(_)
            | Command::DeleteFormation(_)
            | Command::DeleteSink(_)
            | Command::RecordRejections(_)
            | Command::IssueCertificate(_)
            | Command::RenewCertificate(_)
            | Command::RevokeCertificate(_)
            | Command::CreateToken(_)
            | Command::RevokeToken(_)
            | Command::DeleteToken(_)
            | Command::RequestEnrollment(_)
            | Command::DenyEnrollment(_)
            | Command::ReportKeys(_)
            | Command::BeginRewrap(_)
            | Command::ExportCredentials(_)
            | Command::ClaimEpoch(_)
            | Command::StagePart(_)
            | Command::CompactDocument(_)
            | Command::TrimJournal(_)
            | Command::RecordMembership(_)
            | Command::RewrapSecrets(_) => FIRST_VERSION,
            Command::ReopenEnrollment(_) => IDENTITY_FROM,
            Command::CreateSink(c) if c.device_time.is_some() => {
                sink_version(Some(&c.sink_type), None, true).max(SAFE_DEFAULTS_FROM)
            }
            Command::UpdateSink(c) if c.device_time.is_some() => {
                sink_version(c.sink_type.as_ref(), None, true).max(SAFE_DEFAULTS_FROM)
            }
            Command::CreateSink(c) if c.payload.is_some() || c.redaction.is_some() => {
                sink_version(Some(&c.sink_type), None, true).max(IMAGES_FROM)
            }
            Command::UpdateSink(c) if c.payload.is_some() || c.redaction.is_some() => {
                sink_version(c.sink_type.as_ref(), None, true).max(IMAGES_FROM)
            }
            Command::CommitCursors(c) if c.advances.iter().any(|one| one.checkpoint.is_some()) => {
                REPAIR_FROM
            }
            Command::CommitCursors(c) if c.advances.iter().any(|one| one.delivered.is_some()) => {
                REPAIR_FROM
            }
            Command::ReportSink(c) => match &c.update {
                SinkUpdate::Tried { attempts, .. }
                    if attempts
                        .iter()
                        .any(|one| one.event_id.is_some() || one.document.is_some()) =>
                {
                    REPAIR_FROM
                }
                SinkUpdate::Tried { .. } | SinkUpdate::CatchesUp(_) | SinkUpdate::Halted(_) => {
                    DELIVERY_FROM
                }
                SinkUpdate::LacksImages(_) => IMAGES_FROM,
                SinkUpdate::Lost { .. } | SinkUpdate::Warnings(_) => REPAIR_FROM,
            },
            Command::StartJob(StartJob::VerifySink { .. }) => REPAIR_FROM,
            Command::ReportJob(c) if c.progress.comparison.is_some() => REPAIR_FROM,
            Command::CreateSink(c) if c.unwrap_value.is_some() => {
                sink_version(Some(&c.sink_type), None, true).max(PEAT_NODE_FROM)
            }
            Command::UpdateSink(c) if c.unwrap_value.is_some() => {
                sink_version(c.sink_type.as_ref(), None, true).max(PEAT_NODE_FROM)
            }
            Command::CreateSink(c) if c.name.is_some() => {
                sink_version(Some(&c.sink_type), None, true).max(IDENTITY_FROM)
            }
            Command::UpdateSink(c) if c.name.is_some() => {
                sink_version(c.sink_type.as_ref(), None, true).max(IDENTITY_FROM)
            }
            Command::CreateSink(c) => {
                let is_new =
                    c.order.is_some() || c.attempts_max.is_some() || c.start == SinkStart::Snapshot;
                sink_version(Some(&c.sink_type), Some(&c.filter), is_new)
            }
            Command::UpdateSink(c) => {
                let is_new = c.order.is_some() || c.attempts_max.is_some();
                sink_version(c.sink_type.as_ref(), c.filter.as_ref(), is_new)
            }
            Command::CommitCursors(c) => {
                if c.advances.iter().any(|one| one.round.is_some()) {
                    DELIVERY_FROM
                } else {
                    FIRST_VERSION
                }
            }
            Command::SettleDeadLetters(c) if c.report.has_response_headers() => IDENTITY_FROM,
            Command::RedriveDeadLetters(_)
            | Command::DiscardDeadLetters(_)
            | Command::SettleDeadLetters(_)
            | Command::SeekSink(_) => DELIVERY_FROM,
            Command::ChangeAccess(change)
                if matches!(
                    **change,
                    ChangeAccess::RequestApproval { act: GuardedAction::LimitHistory(_), .. }
                ) =>
            {
                CHECKPOINTS_FROM
            }
            Command::ChangeAccess(change)
                if matches!(
                    **change,
                    ChangeAccess::RequestApproval {
                        act: GuardedAction::DeleteFormation(_)
                            | GuardedAction::DeleteSink(_)
                            | GuardedAction::DiscardDeadLetters(_)
                            | GuardedAction::SkipEvents(_)
                            | GuardedAction::Change(_),
                        ..
                    }
                ) =>
            {
                ORIGIN_FROM
            }
            Command::ChangeAccess(change)
                if matches!(**change, ChangeAccess::StoreFetched { .. }) =>
            {
                FETCHED_FROM
            }
            Command::ChangeAccess(change) if change.is_lifecycle() => LIFECYCLE_FROM,
            Command::ChangeAccess(_) => IDENTITY_FROM,
            Command::UpdateSettings(c) => match c.releases_restored {
                None => FIRST_VERSION,
                Some(_) => RELEASE_FROM,
            },
            Command::CreateFormation(c) if c.shared_port_key.is_some() => SHARED_PORT_FROM,
            Command::CreateFormation(CreateFormation { enrollment, .. })
            | Command::UpdateFormation(UpdateFormation { enrollment, .. }) => {
                if enrollment.is_some_and(|settings| settings.mesh_access.is_some()) {
                    ACCESS_FROM
                } else {
                    FIRST_VERSION
                }
            }
            Command::RecordAccesses(_)
            | Command::SignAudit(_)
            | Command::SetForwarding(_)
            | Command::StartJob(_)
            | Command::CancelJob(_)
            | Command::ReportForwarding(_)
            | Command::ReportJob(_) => IDENTITY_FROM,
            Command::AppendChanges(c) => {
                let names_sender = c.batches.iter().any(|batch| batch.sender.is_some());
                let minimum = if names_sender { IDENTITY_FROM } else { FIRST_VERSION };
                let events = c.batches.iter().flat_map(|batch| &batch.events);
                events.map(SequencedEvent::minimum_version).fold(minimum, u16::max)
            }
            Command::RecordPeers(c) if c.peers.iter().any(|peer| peer.uncertified.is_some()) => {
                PEAT_NODE_FROM
            }
            Command::RecordPeers(c) if c.peers.iter().any(|peer| peer.link.is_some()) => {
                IDENTITY_FROM
            }
            Command::RecordPeers(c) => {
                if c.peers.iter().any(Peer::has_details) {
                    5
                } else {
                    FIRST_VERSION
                }
            }
            Command::SetHistoryRetention(_)
            | Command::CheckpointDocument(_)
            | Command::TrimHistory(_)
            | Command::ForgetChanges(_)
            | Command::PurgeReplacedChanges(_)
            | Command::ReportHistoryUsage(_) => CHECKPOINTS_FROM,
            Command::ChangeClock(ChangeClock::ForceReset) => CLOCK_GAPS_FROM,
            Command::ChangeClock(_) => CLOCK_JUMPS_FROM,
            Command::ChangeRecovery(change) => change.minimum_version(),
            Command::ChangeTrust(ChangeTrust { change: TrustChange::Confirm(_), .. }) => {
                RECOVERY_LOG_FROM
            }
            Command::ChangeDocument(ChangeDocument { terms: Some(_), .. }) => ERASURE_RECORDS_FROM,
            Command::ChangeSecuritySettings(ChangeSecuritySettings {
                encrypted_keys: Some(_),
                ..
            }) => SAFE_DEFAULTS_FROM,
            // An older build would store these, and ignore them.
            Command::ChangeSecuritySettings(c)
                if c.names(OUTBOUND_ALLOW) || c.names(PUBLIC_URL) =>
            {
                SAFE_DEFAULTS_FROM
            }
            Command::ChangeSecuritySettings(_) => SECURITY_SETTINGS_FROM,
            Command::RecordUptime(_) => UPTIME_FROM,
            Command::SetPolicies(SetPolicies { peat_defaults: Some(_), .. }) => SAFE_DEFAULTS_FROM,
            Command::SetPolicies(c) if c.policies.iter().any(|one| one.time_field.is_some()) => {
                SAFE_DEFAULTS_FROM
            }
            Command::SetPolicies(SetPolicies { policies, .. })
                if policies
                    .iter()
                    .any(|one| one.latitude_field.is_some() || one.longitude_field.is_some()) =>
            {
                POSITION_FIELDS_FROM
            }
            Command::TrimPastVersions(TrimPastVersions { before: Some(_), .. }) => RETENTION_FROM,
            Command::ChangePresence(c) if c.changes_inventory() || c.changes_selectors() => {
                SAFE_DEFAULTS_FROM
            }
            Command::SetNotifier(SetNotifier { settings: Some((settings, _)), .. })
                if settings.selector.is_some() =>
            {
                SAFE_DEFAULTS_FROM
            }
            Command::ChangePresence(ChangePresence { derived_names: Some(_), .. })
            | Command::ChangeLinks(ChangeLinks { derived_names: Some(_), .. }) => DEVICE_NAMES_FROM,
            Command::ChangePresence(change) if change.changes_keys() => DEVICE_KEYS_FROM,
            Command::ContinueDeletion(_) => DELETION_STEPS_FROM,
            Command::ChangeFormationSettings(_) => FORMATION_SETTINGS_FROM,
            Command::ReportNotifier(ReportNotifier {
                update: NotifierUpdate::Queue(problems),
                ..
            }) if problems.iter().any(|one| one.link.is_some() || one.ending.is_some()) => {
                PROBLEM_ENDINGS_FROM
            }
            Command::ChangeLinks(_) | Command::ReportLinks(_) => LINKS_FROM,
            Command::ChangeDirectory(_)
            | Command::ChangeTrust(_)
            | Command::Relearn(_)
            | Command::MoveOrganization(_)
            | Command::ConfirmStop(_) => RECOVERY_FROM,
            Command::ReportCoverage(ReportCoverage {
                update:
                    CoverageUpdate::Withheld(_)
                    | CoverageUpdate::Opened(Opening { location: Some(_), .. }),
                ..
            }) => DELIVERY_PERIODS_FROM,
            Command::ChangeCoverage(_) | Command::SendDeletions(_) | Command::ReportCoverage(_) => {
                COVERAGE_FROM
            }
            Command::ChangePresence(_)
            | Command::ReportPresence(_)
            | Command::SetNotifier(_)
            | Command::ReportNotifier(_) => PRESENCE_FROM,
            Command::SetPolicies(_)
            | Command::TrimPastVersions(_)
            | Command::ChangeDocument(_)
            | Command::SetApplicationKey(_)
            | Command::SetSinkDecoding(_)
            | Command::SetAuditRetention(_)
            | Command::ContinueErasure(_)
            | Command::TrimAudit(_) => POLICIES_FROM,
            Command::InitializeCluster(c) => c.settings.version.max(FIRST_VERSION),
            Command::RaiseVersion(c) => c.version.max(FIRST_VERSION),
        }
    }

    /// Whether the command sets the cluster's version, and so may need more than the current
    /// version.
    pub fn sets_version(&self) -> bool {
        matches!(self, Command::InitializeCluster(_) | Command::RaiseVersion(_))
    }
}

/// Returns the version that a sink's kind and filter require. `has_new_option` indicates whether the
/// command sets any other field that the first release doesn't support.
fn sink_version(kind: Option<&SinkKind>, filter: Option<&SinkFilter>, has_new_option: bool) -> u16 {
    let has_new_filter =
        filter.is_some_and(|filter| filter.kinds.is_some() || filter.key_prefixes.is_some());
    match kind {
        Some(SinkKind::Described { version, .. }) => DELIVERY_FROM.max(*version),
        _ if has_new_option || has_new_filter => DELIVERY_FROM,
        _ => FIRST_VERSION,
    }
}

impl SequencedEvent {
    /// Returns the version that the event needs. A staged event's content isn't visible here, and
    /// is checked by `apply`.
    fn minimum_version(&self) -> u16 {
        match self {
            SequencedEvent::Inline(event) => event.minimum_version(),
            SequencedEvent::Staged { .. } => FIRST_VERSION,
        }
    }
}

impl NewEvent {
    /// Returns the version that a cluster must have for this event.
    pub fn minimum_version(&self) -> u16 {
        match self.body {
            _ if self.reported_time.is_some() => SAFE_DEFAULTS_FROM,
            _ if self.deletion().is_some() => POLICIES_FROM,
            _ if self.images.is_some() => IMAGES_FROM,
            _ if self.wrapping.is_some() || self.too_deep.is_some() => PEAT_NODE_FROM,
            EventBody::Change { .. } | EventBody::Snapshot { .. } | EventBody::Tombstone => {
                FIRST_VERSION
            }
            EventBody::Extension { .. } => 5,
            EventBody::Versions { .. } => DIVERGENCE_FROM,
        }
    }
}
