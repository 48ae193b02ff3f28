//! Owns the core and the state of each subsystem, and lends each subsystem what it needs.
//!
//! Only the handle, the peer services and node startup see all parts. No subsystem imports this module.

use std::sync::Arc;

use super::bootstrap::Bootstrapper;
use super::bootstrap::initial_members::Bootstrap;
use super::core::{Core, SharedCore};
use super::credentials::Credentials;
use super::departure::Exit;
use super::handshake::HandshakeClient;
use super::membership::announce::Announcer;
use super::membership::change::{Members, MembershipState};
use super::membership::check_is_voter;
use super::membership::route::{HasMembers, MembershipRouter};
use super::monitor::checks::Checks;
use super::peer_query::PeerQueries;
use super::raise::VersionUpgrader;
use super::read::ReadRounds;
use super::readiness::{Readiness, check_readiness};
use super::snapshot_receiver::SnapshotReceiver;
use super::versions::{KnownVersion, Versions};
use super::write::streams::ProposalStreams;
use super::write::{Proposals, WriteQueues};
use crate::error::ReadinessError;
use crate::transport::peer_acks::PeerAcks;

/// A running node's parts.
pub(crate) struct Parts {
    pub(crate) core: Core,
    pub(crate) writes: WriteQueues,
    pub(crate) reads: ReadRounds,
    /// The counters of the disk and data checks.
    pub(crate) checks: Checks,
    /// The streams on which other nodes forward proposals.
    pub(super) forwarded: ProposalStreams,
    pub(crate) credentials: Credentials,
    /// What this node is waiting for before it is ready.
    pub(super) readiness: Readiness,
    /// The highest index that the log or the state had when the data directory was opened.
    pub(crate) index_at_startup: u64,
    pub(super) known_version: KnownVersion,
    pub(super) handshakes: HandshakeClient,
    pub(crate) peer_queries: PeerQueries,
    /// The other initial members, for an operator-initiated bootstrap; `None` if there are none.
    pub(super) other_initial_members: Option<Vec<String>>,
    pub(super) membership: MembershipState,
    /// The votes and acks that this node has received from other nodes.
    pub(super) peer_acks: PeerAcks,
    pub(super) exit: Exit,
    pub(super) snapshots: SnapshotReceiver,
}

impl Parts {
    pub(crate) fn versions(&self) -> Versions<'_> {
        Versions { core: &self.core, known: &self.known_version, reads: &self.reads }
    }

    pub(crate) fn proposals(&self) -> Proposals<'_> {
        Proposals { core: &self.core, queues: &self.writes, versions: self.versions() }
    }

    pub(crate) fn upgrader(&self) -> VersionUpgrader<'_> {
        VersionUpgrader { core: &self.core, versions: self.versions(), proposals: self.proposals() }
    }

    pub(crate) fn bootstrapper(&self) -> Bootstrapper<'_> {
        let Self { core, readiness, handshakes, exit, other_initial_members, .. } = self;
        let bootstrap = Bootstrap {
            core,
            readiness,
            handshakes,
            versions: self.versions(),
            certificates: self.credentials.certificates.as_deref(),
            config: &self.membership.config,
        };
        let apply_lag_max = self.writes.apply_lag_max;
        Bootstrapper {
            core,
            readiness,
            handshakes,
            exit,
            bootstrap,
            other_initial_members,
            apply_lag_max,
        }
    }

    pub(crate) fn membership_router(self: &Arc<Self>) -> MembershipRouter {
        MembershipRouter(self.clone())
    }

    pub(super) fn announcer(self: &Arc<Self>) -> Announcer<'_> {
        Announcer {
            core: &self.core,
            membership_router: self.membership_router(),
            exit: &self.exit,
        }
    }

    pub(super) fn shared_core(self: &Arc<Self>) -> SharedCore {
        SharedCore(self.clone())
    }

    /// Checks that this node is ready to serve. The error describes what is missing.
    pub(crate) fn check_readiness(&self) -> Result<(), ReadinessError> {
        check_readiness(&self.core, &self.readiness, self.writes.apply_lag_max)?;
        check_is_voter(&self.core, &self.membership.config)
    }
}

impl AsRef<Core> for Parts {
    fn as_ref(&self) -> &Core {
        &self.core
    }
}

impl HasMembers for Parts {
    fn members(&self) -> Members<'_> {
        Members {
            core: &self.core,
            state: &self.membership,
            handshakes: &self.handshakes,
            versions: self.versions(),
            proposals: self.proposals(),
        }
    }
}
