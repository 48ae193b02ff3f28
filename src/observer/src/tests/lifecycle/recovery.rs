//! Backups, restores and moves, and what an operator does after them (rule 6).

use std::collections::BTreeMap;
use std::fs;

use peat_gateway_api_types::ConfirmationBody;
use peat_gateway_control::memory::Memory;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::restore::Backup;
use peat_gateway_state::command::{ConfirmStop, Extension, MoveStep};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query;

use super::World;
use super::field::node_id;
use super::model::{Knowledge, Verdict, require};
use super::operator::FORMATION;
use super::site::call;
use super::steps::Log;
use crate::device::DeviceSummary;
use crate::journal::Journal as _;
use crate::tests::harness::{app, org};

/// The time that a restore takes.
const RESTORE_MS: u64 = 10_000;

pub(super) struct SavedBackup {
    cluster: Memory,
    summaries: BTreeMap<PublicKey, DeviceSummary>,
    known: Knowledge,
    saved_at: u64,
}

impl World {
    /// A held cluster saves no backups.
    pub(super) fn back_up(&mut self) {
        if !self.site.is_held() {
            let cluster = self.site.journal.cluster.back_up();
            let summaries = self.site.summaries.clone();
            self.backups.push(SavedBackup {
                cluster,
                summaries,
                known: self.model.known.clone(),
                saved_at: unix_ms(),
            });
        }
    }

    pub(super) async fn write_recovery_log(&mut self) {
        self.site.recovery_log.write().await.unwrap();
        if !self.site.is_held() {
            self.model.log();
        }
    }

    pub(super) async fn restore(&mut self, age: usize, log: Log) -> Verdict {
        self.site.advance(RESTORE_MS);
        let cluster_id = u128::from(self.site.next_number()).to_le_bytes();
        let backup = &self.backups[self.backups.len().saturating_sub(age + 1)];
        self.site.replace(backup.cluster.restore(cluster_id, Backup::default(), None));
        self.site.summaries.clone_from(&backup.summaries);
        self.model.restore(&backup.known, unix_ms() - backup.saved_at, log == Log::Readable);
        self.model.lacks_log = log == Log::Unreadable;
        self.restart();
        let [backups, elsewhere] =
            ["backups", "elsewhere"].map(|name| self.site.destination.path().join(name));
        fs::rename(&backups, if self.model.lacks_log { &elsewhere } else { &backups }).unwrap();
        let replayed = self.site.recovery_log.replay().await;
        drop(fs::rename(elsewhere, backups));
        require(replayed.is_ok() != self.model.lacks_log, 6, || {
            format!("the replay of a log that is {log:?} returns {replayed:?}")
        })
    }

    pub(super) async fn release(&mut self, is_forced: bool) -> Verdict {
        if !self.site.is_held() {
            return Ok(());
        }
        let restore = self.site.service.restore.clone();
        let told = restore.get(&call()).await.unwrap().unwrap().unknown.join("\n");
        let view = self.site.view();
        let rotation = query::rotation(&*self.site.view(), &org(), &app()).unwrap();
        let is_open = rotation.is_in_progress()
            && rotation.started_at < query::origin(&*view).unwrap().unwrap().restored_at;
        let lacks_log = self.model.lacks_log;
        require(
            !lacks_log || (told.contains("erased") && (!is_open || told.contains("acme/alpha"))),
            6,
            || format!("the checklist omits what the cluster may lack: {told}"),
        )?;
        let released = if is_forced {
            restore.force_release(&call()).await
        } else {
            restore.release(&call()).await
        };
        require(released.is_ok() == (is_forced || !lacks_log), 6, || {
            format!("a release returns {released:?} while the recovery log is missing: {lacks_log}")
        })?;
        self.restart();
        Ok(())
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
        if self.site.is_held() || source.step(&call(), "acme", MoveStep::Begin).await.is_err() {
            return;
        }
        let index = query::relocation(&*self.site.view(), &org()).unwrap().unwrap().index;
        self.site.lead(Extension::ConfirmStop(ConfirmStop::new(
            self.site.journal.fence(),
            org(),
            index,
        )));
        let cluster_id = u128::from(self.site.next_number()).to_le_bytes();
        self.site.replace(self.site.journal.cluster.restore(
            cluster_id,
            Backup::default(),
            Some(&org()),
        ));
        let target = &self.site.service.moves;
        let receipt = target.get(&call(), "acme").await.unwrap().value.receipt.unwrap();
        let handed_over =
            source.step(&call(), "acme", MoveStep::HandOver { receipt, replaces: false }).await;
        let code = handed_over.unwrap().value.release_code.unwrap();
        target.step(&call(), "acme", MoveStep::Accept(code)).await.unwrap();
        self.restart();
    }
}
