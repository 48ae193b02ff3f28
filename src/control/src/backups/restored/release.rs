//! Releases a restored cluster, or checks whether that would succeed.

use peat_gateway_api_types::RecoveryLogView;
use peat_gateway_api_types::query::ReleaseQuery;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::command::{ChangeRecovery, UpdateSettings};
use peat_gateway_state::query::{is_held, restore_state};
use peat_gateway_state::{Command, VERSION};

use super::Restore;
use crate::access::{Operation, Resource, authorize};
use crate::backups::recovery_log::Purpose;
use crate::{Call, Error, Kind, Reply};

impl Restore {
    /// Replays the recovery log once more, and releases the cluster. Idempotent.
    ///
    /// With `force`, it overrides whatever blocks that. A recovered cluster, which isn't held, then stops waiting for its log.
    ///
    /// # Errors
    /// `upgrade_held_back` if a member's build is too old to support the release, or `release_blocked`.
    pub async fn release(&self, call: &Call, options: ReleaseQuery) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        let is_held = is_held(self.store.read_linearizable(0).await?.reader())?;
        if self.needs_upgrade(is_held) {
            self.store.read_since(self.upgrades.finish(call, Vec::new()).await?.index).await?;
        }
        let mut failure = None;
        if is_held {
            let replays_ambiguous = options.replay_ambiguous_logs == Some(true);
            let purpose = Purpose::Release { replays_ambiguous, actor: &call.actor() };
            failure = self.replayer.run_once(purpose).await?.failure;
        }
        if options.force == Some(true) {
            self.override_blocks(call, failure.is_some()).await?;
        } else if let Some(failure) = failure {
            return Err(blocked(&failure));
        }
        let release = UpdateSettings { releases_restored: Some(true), ..UpdateSettings::default() };
        let reply = self.store.propose(call, Command::UpdateSettings(release)).await?;
        Ok(reply.map(drop))
    }

    /// Fails as [`Restore::release`] would, but changes nothing.
    ///
    /// # Errors
    /// As [`Restore::release`].
    pub async fn check_release(
        &self,
        call: &Call,
        options: ReleaseQuery,
    ) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        let snapshot = self.store.read(call).await?;
        let passed = Reply { value: (), index: snapshot.index() };
        let is_held = is_held(snapshot.reader())?;
        drop(snapshot);
        if self.needs_upgrade(is_held) {
            self.upgrades.check(call).await?;
        }
        if !is_held || options.force == Some(true) {
            return Ok(passed);
        }
        let replays_ambiguous = options.replay_ambiguous_logs == Some(true);
        let findings = self.replayer.run_once(Purpose::Preview { replays_ambiguous }).await?;
        findings.failure.map_or(Ok(passed), |failure| Err(blocked(&failure)))
    }

    /// Returns how far this node has read the recovery log.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn recovery_log(&self, call: &Call) -> Result<Reply<RecoveryLogView>, Error> {
        authorize(&call.caller, Operation::ReadCluster, Resource::Platform)?;
        let snapshot = self.store.read_local().await?;
        let mut view = RecoveryLogView::default();
        view.read_to = self.replayer.read_to().max(restore_state(snapshot.reader())?.replayed_to);
        Ok(Reply { value: view, index: snapshot.index() })
    }

    /// The backup may be of an older cluster, whose nodes are not part of this one.
    fn needs_upgrade(&self, is_held: bool) -> bool {
        is_held && self.store.cluster_version() < VERSION
    }

    /// Audits a forced release, unless nothing needs the force.
    async fn override_blocks(&self, call: &Call, has_replay_failed: bool) -> Result<(), Error> {
        let snapshot = self.store.read_linearizable(0).await?;
        let is_blocked = has_replay_failed || restore_state(snapshot.reader())?.awaits_log;
        drop(snapshot);
        if is_blocked {
            // The key is for the release, which would otherwise look like a retry of this.
            let call = Call { idempotency: None, ..call.clone() };
            let command = Command::ChangeRecovery(ChangeRecovery::Override);
            self.store.propose(&call, command).await?;
        }
        Ok(())
    }
}

fn blocked(failure: &Diagnosis) -> Error {
    Error::new(Kind::Conflict, "release_blocked", failure.to_string())
}
