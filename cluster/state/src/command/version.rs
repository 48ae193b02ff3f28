//! Which version of the cluster a command needs: the one table.
//!
//! A cluster has a version ([`crate::record::ClusterSettings::version`]): the newest that every
//! member's build understands and that an upgrade was finished to. A command that needs more is
//! refused before it is proposed, and refused by `apply` if it gets there all the same. So builds of
//! two versions run side by side, and the older one can come back until the version is raised.
//!
//! ```text
//!   version 4   what the first release has               [`FIRST_VERSION`]
//!   version 5   mesh slots, dialects of peers, extensions of documents, deleted documents that come back
//!   version 6   which mesh nodes a formation takes changes from, restored clusters that wait for an operator,
//!               ids of organisations that differ in more than their case, dead letters, described kinds of sinks,
//!               their states and attempts, catching up by content, seeks
//!   version 7   identity providers, roles, API tokens, sessions, approvals, how an actor signed in,
//!               details of audit entries, audited reads, checkpoints, forwarding, jobs, senders of changes,
//!               response headers of dead letters
//!   version 8   diverged documents, the sending device in events, shared keys, devices without certificates,
//!               unwrapping of peat-node's content
//! ```
//!
//! # How to add a command, or a form of one
//!
//! 1. A new variant of [`Command`] gets the next free number, and its arm in
//!    [`Command::minimum_version`]: the version of the release that brings it, today 8. The match has no
//!    `_`, so that the compiler asks for the arm. A variant that the first release doesn't have and that claims its
//!    version fails the test `commands_that_the_first_release_does_not_know_need_more`.
//! 2. A new *form* of a variant (an optional field that is set, a new variant of an enum inside it, such
//!    as another [`crate::record::SinkKind`], or a value that makes `apply` do something new) needs the
//!    new version only in that form: the arm looks into the command, as that of `RememberPeers` does.
//!    Older builds skip a field that they don't know, and then write a record without it: the nodes would
//!    differ. What such a command writes (new record fields, new spaces, new audit actions) may
//!    therefore be written by it alone.
//! 3. A command that is proposed on a cluster of an older version gets
//!    `version_not_enabled`; leader work asks `Handle::cluster_version` first, and waits.
//! 4. While a release isn't out, its new commands share its version. The first change after a release
//!    raises [`crate::VERSION`] by one, and pins that release in `tests/fixtures/compat`.
//! 5. A change to how `apply` treats existing commands must depend on the cluster's version in the
//!    state. Such a change takes a version that no build has yet, released or not: nodes of two
//!    builds apply the same entries, and a node applies some entries again after a restart with
//!    another build.
//!
//! What a command needs is never changed afterwards: the logs of running clusters depend on it.

use super::{
    Command, CreateFormation, Entitlement, EventBody, NewEvent, SequencedEvent, UpdateFormation,
};
use crate::record::{Peer, SinkFilter, SinkKind, SinkStart};

/// The oldest version that a cluster can have; what every build understands.
pub const FIRST_VERSION: u16 = 4;
/// The cluster's version from which on formations say which mesh nodes they take changes from.
pub const ACCESS_FROM: u16 = 6;
/// The cluster's version from which on a restored cluster can be released.
pub const RELEASE_FROM: u16 = 6;
/// The cluster's version from which on sinks have dead letters and states, and catch up by content.
pub const DELIVERY_FROM: u16 = 6;
/// The cluster's version from which on there are identity providers, roles, API tokens and sessions.
pub const IDENTITY_FROM: u16 = 7;
/// The first cluster version in which documents can be diverged and events name their sender.
pub const DIVERGENCE_FROM: u16 = 8;
/// The first cluster version with shared keys, records of uncertified devices, and sinks that unwrap peat-node's content.
pub const PEAT_NODE_FROM: u16 = 8;

impl Command {
    /// Returns the version that a cluster must have for this command, and a build to understand it.
    ///
    /// The two commands that set the version need that version themselves, so that an older build
    /// stops at their entry, before anything that it could misread.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub fn minimum_version(&self) -> u16 {
        match self {
            Command::IssueCertificate(c)
                if matches!(c.entitlement, Entitlement::Provider { .. }) =>
            {
                IDENTITY_FROM
            }
            Command::ChangeRule(_) => IDENTITY_FROM,
            Command::CreateOrganization(_)
            | Command::UpdateOrganization(_)
            | Command::DeleteOrganization(_)
            | Command::DeleteFormation(_)
            | Command::DeleteSink(_)
            | Command::RecordRefusals(_)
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
            Command::CommitCursors(c) => match c.advances.iter().any(|one| one.round.is_some()) {
                false => FIRST_VERSION,
                true => DELIVERY_FROM,
            },
            Command::SettleLetters(c) if c.report.has_answer_headers() => IDENTITY_FROM,
            Command::RedriveLetters(_)
            | Command::DiscardLetters(_)
            | Command::SettleLetters(_)
            | Command::SeekSink(_)
            | Command::ReportSink(_) => DELIVERY_FROM,
            Command::ChangeAccess(_) => IDENTITY_FROM,
            Command::UpdateSettings(c) => match c.releases_restored {
                None => FIRST_VERSION,
                Some(_) => RELEASE_FROM,
            },
            Command::CreateFormation(CreateFormation { enrollment, .. })
            | Command::UpdateFormation(UpdateFormation { enrollment, .. }) => {
                match enrollment.is_some_and(|settings| settings.mesh_access.is_some()) {
                    false => FIRST_VERSION,
                    true => ACCESS_FROM,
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
                let least = if names_sender { IDENTITY_FROM } else { FIRST_VERSION };
                let events = c.batches.iter().flat_map(|batch| &batch.events);
                events.map(SequencedEvent::minimum_version).fold(least, u16::max)
            }
            Command::RememberPeers(c) if c.peers.iter().any(|peer| peer.uncertified.is_some()) => {
                PEAT_NODE_FROM
            }
            Command::RememberPeers(c) if c.peers.iter().any(|peer| peer.link.is_some()) => {
                IDENTITY_FROM
            }
            Command::RememberPeers(c) => match c.peers.iter().any(Peer::has_details) {
                false => FIRST_VERSION,
                true => 5,
            },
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

/// Returns the version that a sink's kind and filter need. `has_new_option` says whether the command sets another field
/// that the first release doesn't know.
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
            _ if self.wrapping.is_some() || self.too_deep.is_some() => PEAT_NODE_FROM,
            EventBody::Change { .. } | EventBody::Snapshot { .. } | EventBody::Tombstone => {
                FIRST_VERSION
            }
            EventBody::Extension { .. } => 5,
            EventBody::Versions { .. } => DIVERGENCE_FROM,
        }
    }
}
