//! Backups, restores, recoveries, disk images and moves, and what an operator does after them (rule 6).

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use peat_gateway_api_types::ConfirmationBody;
use peat_gateway_api_types::query::ReleaseQuery;
use peat_gateway_control::backups::recovery_log::RecoveryLog;
use peat_gateway_control::memory::Memory;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::restore::Backup;
use peat_gateway_state::command::{ChangeRecovery, ConfirmStop, MoveStep};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query::{erased_document, predecessors, restore_state};
use peat_gateway_state::record::{ErasedDocument, RecoveryFact, RecoveryRecord};
use peat_gateway_state::{Command, query};

use super::World;
use super::consumer::Consumer;
use super::field::node_id;
use super::model::{ClusterId, Knowledge, Verdict, require};
use super::operator::FORMATION;
use super::site::{call, service};
use super::steps::Log;
use crate::device::DeviceSummary;
use crate::journal::Journal as _;
use crate::tests::harness::{app, key, org};

/// The time that a restore takes.
const RESTORE_MS: u64 = 10_000;
/// The document that rehearsals erase.
const REHEARSED: &str = "rehearsals:1";

/// A backup, or an image of the disk.
pub(super) struct SavedState {
    cluster: Memory,
    cluster_id: ClusterId,
    summaries: BTreeMap<PublicKey, DeviceSummary>,
    known: Knowledge,
    consumer: Consumer,
    forks: u64,
    saved_at: u64,
}

/// A held cluster that runs beside the site's.
pub(super) struct Standby {
    cluster: Arc<Memory>,
    log: RecoveryLog,
    backup: Arc<SavedState>,
    /// The cluster that the site had when the standby was restored.
    beside: ClusterId,
}

impl World {
    /// Whether the cluster is in service, and reaches its destination.
    fn is_in_order(&self) -> bool {
        !self.site.is_held() && self.site.log == Log::Readable
    }

    fn save(&self) -> Option<Arc<SavedState>> {
        let save = || SavedState {
            cluster: self.site.journal.cluster.back_up(),
            cluster_id: self.site.cluster_id(),
            summaries: self.site.summaries.clone(),
            known: self.model.known.clone(),
            consumer: self.model.consumer.clone(),
            forks: self.forks,
            saved_at: unix_ms(),
        };
        self.is_in_order().then(save).map(Arc::new)
    }

    pub(super) fn back_up(&mut self) {
        self.backups.extend(self.save());
    }

    pub(super) fn take_image(&mut self) {
        self.image = self.save().or_else(|| self.image.take());
    }

    /// Continues with a cluster that has a saved state.
    fn resume(&mut self, cluster: Memory, saved: &SavedState, log: Log) {
        self.site.set_destination(log);
        self.site.replace(cluster);
        self.site.summaries.clone_from(&saved.summaries);
        if saved.forks != self.forks {
            // Sequences have been reused since, so only the consumer of that history can follow.
            self.forks += 1;
            self.model.consumer = saved.consumer.clone();
        }
        self.model.resume(&saved.known, unix_ms() - saved.saved_at);
        if self.site.cluster_id() != saved.cluster_id {
            self.model.known.lineage.insert(saved.cluster_id);
            self.image = None;
        }
        self.may_lack_records = true;
        if !self.site.is_held() {
            if log == Log::Readable {
                self.model.replay_lineage(self.site.cluster_id());
            }
            self.model.expose();
        }
        self.restart();
    }

    fn restore_beside(&mut self, age: usize) -> (Memory, Arc<SavedState>) {
        self.site.advance(RESTORE_MS);
        let backup = Arc::clone(&self.backups[self.backups.len().saturating_sub(age + 1)]);
        (backup.cluster.restore(self.site.next_cluster_id(), Backup::default(), None), backup)
    }

    pub(super) fn restore(&mut self, age: usize, log: Log) {
        let (cluster, backup) = self.restore_beside(age);
        self.was_standby = false;
        self.resume(cluster, &backup, log);
    }

    pub(super) fn start_from_image(&mut self, log: Log) {
        let Some(image) = self.image.clone() else { return };
        self.site.advance(RESTORE_MS);
        self.forks += 1;
        self.resume(image.cluster.restart(), &image, log);
    }

    pub(super) fn recover(&mut self, log: Log) {
        let Some(image) = self.image.clone() else { return };
        self.site.advance(RESTORE_MS);
        let cluster = image.cluster.recover(self.site.next_cluster_id());
        self.resume(cluster, &image, log);
    }

    pub(super) fn restore_standby(&mut self) {
        let (cluster, backup) = self.restore_beside(0);
        self.model.pass(RESTORE_MS, self.site.observation.is_some());
        let cluster = Arc::new(cluster);
        let log = service(&cluster).restore.open_recovery_log(Some(self.site.destination()));
        self.standby = Some(Standby { cluster, log, backup, beside: self.site.cluster_id() });
    }

    pub(super) fn switch_to_standby(&mut self, log: Log) {
        let Some(Standby { cluster, backup, beside, .. }) = self.standby.take() else { return };
        self.site.advance(RESTORE_MS);
        // The standby's sequences continue from the time of its restore, which a later restore has passed.
        self.forks += u64::from(beside != self.site.cluster_id());
        self.was_standby = true;
        self.resume(cluster.restart(), &backup, log);
    }

    pub(super) async fn rehearse(&mut self, is_watched: bool) {
        if !self.is_in_order() {
            return;
        }
        let cluster = Arc::new(self.restore_beside(0).0);
        self.model.pass(RESTORE_MS, self.site.observation.is_some());
        let rehearsal = service(&cluster);
        let mut log = rehearsal.restore.open_recovery_log(Some(self.site.destination()));
        rehearsal.restore.release(&call(), options(true, false)).await.unwrap();
        let erased = ErasedDocument { erased_at: unix_ms(), ..ErasedDocument::default() };
        let record = RecoveryRecord {
            org_id: org(),
            app_id: app(),
            mesh_id: String::new(),
            fact: RecoveryFact::Erasure(key(REHEARSED), erased),
            formation_created_at: None,
        };
        cluster.lead(Command::ChangeRecovery(ChangeRecovery::Replay(record.into())));
        log.write().await.unwrap();
        let id = query::settings(&*cluster.view()).unwrap().unwrap().cluster_id;
        self.model.rehearsals.insert(id, is_watched.then(|| self.site.cluster_id()));
        if !is_watched {
            self.site.recovery_log =
                self.site.service.restore.open_recovery_log(Some(self.site.destination()));
        }
    }

    /// Lets the cluster replay its log. It must then have what the log has, or say that it doesn't.
    pub(super) async fn follow_recovery_log(&mut self) -> Verdict {
        if let Some(standby) = &mut self.standby {
            standby.log.replay_missing().await.unwrap();
        }
        self.site.keep_applied();
        let problem = self.site.recovery_log.replay_missing().await.unwrap();
        let has_replayed = self.site.keep_applied().iter().any(is_replay);
        let is_erased = erased_document(&*self.site.view(), &org(), &app(), &key(REHEARSED));
        require(is_erased.unwrap().is_none(), 6, || {
            "a rehearsal's erasure is replayed".to_owned()
        })?;
        if self.site.log == Log::Unreadable {
            self.may_lack_records = true;
            return require(problem.is_some(), 6, || "an unreadable log is no problem".to_owned());
        }
        let may_lack_records = std::mem::take(&mut self.may_lack_records);
        self.model.replay_lineage(self.site.cluster_id());
        if self.site.is_held() {
            if !self.was_standby && !self.model.may_be_ambiguous() {
                self.model.replay_all();
            }
            return Ok(());
        }
        if has_replayed {
            require(may_lack_records, 6, || "a healthy cluster has replayed a record".to_owned())?;
            self.restart();
        }
        let mut lineage = predecessors(&*self.site.view()).unwrap();
        lineage.push(self.site.cluster_id());
        let has_rival = self.model.has_log_besides(&lineage);
        self.model.has_rivals |= has_rival;
        let has_other_log = has_rival || !self.model.rehearsals.is_empty();
        require(problem.is_some() == has_other_log, 6, || {
            format!("the problem is {problem:?}, and another cluster has a log: {has_other_log}")
        })
    }

    pub(super) async fn write_recovery_log(&mut self) -> Verdict {
        let written = self.site.recovery_log.write().await;
        let can_write = self.site.is_held() || self.site.log == Log::Readable;
        if self.is_in_order() {
            self.model.log(self.site.cluster_id());
        }
        require(written.is_ok() == can_write, 6, || format!("writing the log returns {written:?}"))
    }

    pub(super) async fn decide(&mut self) -> Verdict {
        if self.site.log == Log::Unreadable {
            return Ok(());
        }
        let rehearsals = std::mem::take(&mut self.model.rehearsals);
        for file in fs::read_dir(self.site.destination().join(".recovery")).unwrap().flatten() {
            let name = file.file_name().into_string().unwrap();
            let cluster = u32::from_str_radix(name.split('-').nth(2).unwrap(), 16).unwrap();
            if rehearsals.keys().any(|id| id.starts_with(&cluster.to_be_bytes())) {
                fs::remove_file(file.path()).unwrap();
            }
        }
        self.release(false, true).await
    }

    pub(super) async fn release(&mut self, is_forced: bool, replays_ambiguous: bool) -> Verdict {
        if !self.site.is_held() {
            return Ok(());
        }
        self.check_warnings().await?;
        let restore = self.site.service.restore.clone();
        let options = options(is_forced, replays_ambiguous);
        let before = predecessors(&*self.site.view()).unwrap();
        self.site.keep_applied();
        let checked = restore.check_release(&call(), options).await;
        require(self.site.keep_applied().is_empty(), 6, || "a dry run has an effect".to_owned())?;
        let released = restore.release(&call(), options).await;
        let is_readable = self.site.log == Log::Readable;
        let is_clear = is_readable && (replays_ambiguous || !self.model.may_be_ambiguous());
        let is_right =
            if released.is_ok() { is_forced || is_readable } else { !is_forced && !is_clear };
        require(is_right && checked.is_ok() == released.is_ok(), 6, || {
            format!("a release returns {released:?}, and its dry run {checked:?}")
        })?;
        if released.is_ok() && (is_clear || !is_forced) {
            self.model.replay_all();
        }
        let mut adopted = predecessors(&*self.site.view()).unwrap();
        adopted.retain(|id| !before.contains(id));
        self.model.known.lineage.extend(adopted);
        self.restart();
        Ok(())
    }

    /// A cluster that has never read its log must say what it may lack.
    async fn check_warnings(&self) -> Verdict {
        let told =
            self.site.service.restore.get(&call()).await.unwrap().unwrap().unknown.join("\n");
        let view = self.site.view();
        let rotation = query::rotation(&*view, &org(), &app()).unwrap();
        let is_open = rotation.is_in_progress()
            && rotation.started_at < query::origin(&*view).unwrap().unwrap().restored_at;
        let has_read_log = restore_state(&*view).unwrap().replayed_to.is_some();
        let is_told = told.contains("erased") && (!is_open || told.contains("acme/alpha"));
        require(has_read_log || is_told, 6, || {
            format!("the checklist omits what the cluster may lack: {told}")
        })
    }

    pub(super) async fn confirm(&mut self) {
        for device in self.devices.iter().filter(|device| !self.model.lost.contains(&device.key)) {
            let mut body = ConfirmationBody::default();
            body.node_ids.push(node_id(device.key));
            let (org, app) = FORMATION;
            drop(self.site.service.formations.confirm_devices(&call(), org, app, body).await);
        }
    }

    pub(super) async fn move_organization(&mut self) {
        let source = self.site.service.moves.clone();
        if !self.is_in_order() || source.step(&call(), "acme", MoveStep::Begin).await.is_err() {
            return;
        }
        let index = query::relocation(&*self.site.view(), &org()).unwrap().unwrap().index;
        self.site.lead(Command::ConfirmStop(ConfirmStop::new(
            self.site.journal.fence(),
            org(),
            index,
        )));
        let cluster_id = self.site.next_cluster_id();
        self.site.replace(self.site.journal.cluster.restore(
            cluster_id,
            Backup::default(),
            Some(&org()),
        ));
        // The target has all that the source had.
        self.model.known.lineage.clear();
        self.image = None;
        let target = &self.site.service.moves;
        let receipt = target.get(&call(), "acme").await.unwrap().value.receipt.unwrap();
        let handed_over =
            source.step(&call(), "acme", MoveStep::HandOver { receipt, replaces: false }).await;
        let code = handed_over.unwrap().value.release_code.unwrap();
        target.step(&call(), "acme", MoveStep::Accept(code)).await.unwrap();
        self.restart();
    }
}

fn options(is_forced: bool, replays_ambiguous: bool) -> ReleaseQuery {
    let mut options = ReleaseQuery::default();
    options.force = Some(is_forced);
    options.replay_ambiguous_logs = Some(replays_ambiguous);
    options
}

fn is_replay(command: &Command) -> bool {
    matches!(command, Command::ChangeRecovery(ChangeRecovery::Replay(_)))
}
