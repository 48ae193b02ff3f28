//! Spawns a node's background tasks, giving each one only the parts that it needs.

use std::sync::Arc;

use futures_util::future::join4;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::bootstrap::{self, BootstrapMode};
use super::core::disk::DiskConfirmation;
use super::early_election::{self, LostLeaders};
use super::membership::announce;
use super::membership::locate::Locator;
use super::membership::route::HasMembers;
use super::membership::{self, reconcile};
use super::monitor::disk_confirmation::{self, Confirmation};
use super::monitor::scrub::{self, ScrubTrigger};
use super::monitor::{
    clock, consistency, corruption, database, log_bound, network, space, watchdog,
};
use super::other_clusters::survey::Survey;
use super::parts::Parts;
use super::readiness::watch_recovery;
use super::{fips, floor, leadership, quorum_loss, quorum_probe, raise, versions};
use crate::config::StorageLimits;
use crate::status::Leadership;
use crate::store::PeerAcksFile;

/// Spawns tasks that keep the node's parts alive and stop on `shutdown`.
pub(super) struct Tasks<'a> {
    pub(super) parts: &'a Arc<Parts>,
    pub(super) shutdown: &'a CancellationToken,
}

impl Tasks<'_> {
    /// Starts bootstrapping or joining a cluster.
    pub(super) fn bootstrap(
        &self,
        bootstrap_mode: BootstrapMode,
        failure: watch::Sender<Option<String>>,
    ) {
        self.spawn(|parts, shutdown| async move {
            bootstrap::run(bootstrap_mode, parts.bootstrapper(), failure, shutdown).await;
        });
    }

    /// Starts the tasks that confirm this node's disk and persist the other nodes' votes and acks. A node that
    /// isn't in a cluster has sent no votes or acks, so it needs no confirmation. Also starts the search for moved
    /// members, whose check for copies comes first.
    pub(super) fn confirm_disk(&self, file: PeerAcksFile, is_copy: bool, initialized: bool) {
        let parts = self.parts;
        self.spawn(|parts, shutdown| async move {
            disk_confirmation::write(&parts.core.disk, &parts.peer_acks, file, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            let locator = Locator {
                core: &parts.core,
                state: &parts.membership,
                handshakes: &parts.handshakes,
                certificates: parts.credentials.certificates.as_deref(),
                announcer: parts.announcer(),
                initial_peers: parts.other_initial_members.as_deref().unwrap_or_default(),
                is_copy,
            };
            shutdown.run_until_cancelled(locator.run()).await;
        });
        if initialized {
            self.spawn(|parts, shutdown| async move {
                let core = &parts.shared_core();
                let confirmation =
                    Confirmation { core, readiness: &parts.readiness, exit: &parts.exit };
                let confirming = async {
                    parts.membership.search.wait_for_copy_check().await;
                    confirmation.run(is_copy).await;
                };
                shutdown.run_until_cancelled(confirming).await;
            });
        } else {
            parts.core.disk.set(DiskConfirmation::Confirmed);
            parts.core.update_election_eligibility();
        }
    }

    /// Starts probing the members that a restarted node is waiting for.
    pub(super) fn probe_quorum(&self) {
        self.spawn(|parts, shutdown| async move {
            quorum_probe::run(&parts.core, &parts.readiness, shutdown).await;
        });
    }

    /// Starts the tasks that trigger early elections, and claim an epoch after each election win.
    pub(super) fn follow_leadership(&self, lost: LostLeaders, sender: watch::Sender<Leadership>) {
        self.spawn(|parts, shutdown| async move {
            early_election::run(&parts.core, lost, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            leadership::run(&parts.core, parts.proposals(), sender, shutdown).await;
        });
    }

    /// Starts the tasks that persist the cluster version and complete upgrades.
    pub(super) fn follow_versions(&self) {
        self.spawn(|parts, shutdown| async move {
            versions::persist_cluster_version(parts.versions(), shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            shutdown.run_until_cancelled(floor::migrate(parts.upgrader(), &parts.exit)).await;
            raise::raise_when_all_agree(parts.upgrader(), shutdown).await;
        });
    }

    /// Starts the tasks that track the membership, complete membership changes, and announce this node.
    pub(super) fn follow_members(&self) {
        self.spawn(|parts, shutdown| async move {
            membership::watch::run(&parts.core, &parts.membership.retired, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            reconcile::run(parts.members(), shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            let copy_check = parts.membership.search.wait_for_copy_check();
            if shutdown.run_until_cancelled(copy_check).await.is_some() {
                announce::run(parts.announcer(), shutdown).await;
            }
        });
    }

    /// Starts looking for other clusters among the configured peers and the members.
    pub(super) fn survey_peers(&self) {
        self.spawn(|parts, shutdown| async move {
            let survey = Survey {
                core: &parts.core,
                handshakes: &parts.handshakes,
                certificates: parts.credentials.certificates.as_deref(),
                config: &parts.membership.config,
                initial_peers: parts.other_initial_members.as_deref().unwrap_or_default(),
            };
            shutdown.run_until_cancelled(survey.run()).await;
        });
    }

    /// Starts all disk, data and clock monitors.
    pub(super) fn watch_health(&self) {
        let limits = self.parts.core.timing.storage.clone();
        let StorageLimits { stall, log_bytes_max, comparison_interval: interval, .. } = limits;
        let trigger = ScrubTrigger::default();
        self.spawn(|parts, shutdown| async move {
            watchdog::run(&parts.shared_core(), stall, shutdown).await;
        });
        let space_limits = limits.clone();
        self.spawn(|parts, shutdown| async move {
            space::run(&parts.core, &parts.checks, space_limits, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            log_bound::run(&parts.core, &parts.checks, log_bytes_max, shutdown).await;
        });
        let scrub = trigger.clone();
        self.spawn(|parts, shutdown| async move {
            let core = parts.shared_core();
            let tasks = join4(
                database::watch(&core, stall, scrub),
                database::pace_compactions(&core),
                database::reclaim(&core),
                parts.snapshots.watch(),
            );
            shutdown.run_until_cancelled(tasks).await;
        });
        let scrub = trigger.clone();
        self.spawn(|parts, shutdown| async move {
            consistency::run(&parts.shared_core(), &parts.checks, interval, scrub, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            scrub::run(&parts.shared_core(), &parts.checks, limits, trigger, shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            corruption::run(&parts.shared_core(), shutdown).await;
        });
        self.spawn(|parts, shutdown| async move {
            clock::run(&parts.shared_core(), shutdown).await;
        });
    }

    /// Starts the tasks that check the connections to the other members, and that this build may be among them.
    pub(super) fn watch_network(&self) {
        self.spawn(|parts, shutdown| async move {
            let core = &parts.core;
            let tasks = join4(
                fips::watch_requirement(core),
                network::measure_round_trips(core),
                network::check_leader(core),
                quorum_loss::run(core),
            );
            shutdown.run_until_cancelled(tasks).await;
        });
    }

    /// Starts waiting until the log that existed at startup, whose last index was `startup_index`, is applied.
    pub(super) fn watch_recovery(&self, startup_index: u64) {
        self.spawn(|parts, shutdown| async move {
            watch_recovery(&parts.core, &parts.readiness, startup_index, shutdown).await;
        });
    }

    fn spawn<F>(&self, task: impl FnOnce(Arc<Parts>, CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        tokio::spawn(task(self.parts.clone(), self.shutdown.clone()));
    }
}
