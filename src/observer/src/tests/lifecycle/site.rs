//! The product under test: one cluster with its service, and its leader's observation of the formation.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peat_gateway_cluster::{Consistency, ProposeError};
use peat_gateway_control::backups::recovery_log::RecoveryLog;
use peat_gateway_control::memory::Memory;
use peat_gateway_control::{Call, Caller, Service, Settings};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::virtual_clock::VirtualClock;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::apply::restore::each_row;
use peat_gateway_state::command::Fence;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::keys::RowKind;
use peat_gateway_state::record::{Peer, Revocation};
use peat_gateway_state::{Actor, Command, Outcome, ReadError, Reader, query};
use prometheus::Registry;
use serde_json::Value;
use tokio::sync::mpsc;

use super::model::ClusterId;
use super::steps::{Doc, Log};
use crate::device::DeviceSummary;
use crate::journal::admission_status::{self, AdmissionStatus};
use crate::journal::{GenesisError, Journal};
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::tests::harness::{app, key, org, stored_json};

pub(super) struct Site {
    pub journal: SiteJournal,
    pub service: Service,
    /// `None` while the cluster is held, or has no formation.
    pub observation: Option<Observation<SiteJournal>>,
    /// The revocations that the observation has found in the mesh.
    pub relearned: Option<mpsc::Receiver<Value>>,
    /// What the leader has stored about the devices.
    pub summaries: BTreeMap<PublicKey, DeviceSummary>,
    /// Unix time in ms since which the observation has run without a break.
    pub running_since: u64,
    /// The last sequence that the model has been told about.
    pub checked: u64,
    /// Contains the destination of the backups.
    directory: tempfile::TempDir,
    /// Whether that destination is readable.
    pub log: Log,
    pub recovery_log: RecoveryLog,
    /// Numbers clusters and links.
    pub counter: u64,
    applied: Vec<Command>,
    clock: VirtualClock,
    /// How far the virtual time has advanced.
    skew_ms: AtomicU64,
}

/// Returns the call of a platform administrator.
pub(super) fn call() -> Call {
    Call {
        caller: Caller::Admin,
        source: "127.0.0.1".to_owned(),
        request_id: "model".to_owned(),
        idempotency: None,
        reason: None,
        consistency: Consistency::default(),
    }
}

pub(super) fn service(cluster: &Arc<Memory>) -> Service {
    Service::over(cluster.clone(), Keyring::local(Kek::from_bytes(&[9; 32])), Settings::default())
}

impl Site {
    pub(super) fn start(clock: VirtualClock) -> Self {
        let cluster = Arc::new(Memory::start());
        let service = service(&cluster);
        let directory = tempfile::tempdir().unwrap();
        Self {
            recovery_log: service.restore.open_recovery_log(Some(directory.path().join("backups"))),
            service,
            journal: SiteJournal { cluster },
            skew_ms: AtomicU64::default(),
            observation: None,
            relearned: None,
            summaries: BTreeMap::new(),
            running_since: 0,
            checked: 0,
            directory,
            log: Log::Readable,
            counter: 1,
            applied: Vec::new(),
            clock,
        }
    }

    /// Continues with another cluster.
    pub(super) fn replace(&mut self, cluster: Memory) {
        self.applied = self.take_applied();
        self.journal.cluster = Arc::new(cluster);
        self.service = service(&self.journal.cluster);
        self.observation = None;
        self.recovery_log = self.service.restore.open_recovery_log(Some(self.destination()));
        self.checked = query::journal_bounds(&*self.view(), &org()).unwrap().last;
    }

    /// Returns the destination of the backups, which all clusters share.
    pub(super) fn destination(&self) -> PathBuf {
        self.directory.path().join("backups")
    }

    pub(super) fn set_destination(&mut self, log: Log) {
        let backups = self.destination();
        let elsewhere = self.directory.path().join("elsewhere");
        match (std::mem::replace(&mut self.log, log), log) {
            (Log::Readable, Log::Unreadable) => {
                fs::rename(&backups, elsewhere).unwrap();
                fs::write(backups, "").unwrap();
            }
            (Log::Unreadable, Log::Readable) => {
                fs::remove_file(&backups).unwrap();
                fs::rename(elsewhere, backups).unwrap();
            }
            _ => {}
        }
    }

    pub(super) fn cluster_id(&self) -> ClusterId {
        query::settings(&*self.view()).unwrap().unwrap().cluster_id
    }

    pub(super) fn next_cluster_id(&mut self) -> ClusterId {
        u128::from(self.next_number()).to_le_bytes()
    }

    /// Starts a new observation, as a new leader does.
    pub(super) fn observe(&mut self) {
        self.observation = None;
        if self.is_held() || self.mesh_id().is_none() {
            return;
        }
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let mut observation =
            Observation::new(org(), app(), self.journal.clone(), metrics, Moment::now());
        for (key, summary) in &self.summaries {
            observation.devices.restore(*key, summary.clone(), Moment::now().instant);
        }
        self.relearned = Some(observation.watch_revocations());
        observation.read_policies(Moment::now()).unwrap();
        self.observation = Some(observation);
        self.running_since = unix_ms();
    }

    pub(super) fn advance(&self, ms: u64) {
        self.clock.advance(ms);
        self.skew_ms.fetch_add(ms, Ordering::Relaxed);
    }

    /// Returns the virtual counterpart of [`Instant::now`].
    pub(super) fn now(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.skew_ms.load(Ordering::Relaxed))
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// Applies a command as the leader, which must succeed.
    pub(super) fn lead(&self, command: Command) -> Outcome {
        let outcome = self.journal.cluster.lead(command);
        assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
        outcome
    }

    pub(super) fn view(&self) -> Box<dyn Reader + Send> {
        self.journal.cluster.view()
    }

    pub(super) fn is_held(&self) -> bool {
        query::origin(&*self.view()).unwrap().is_some_and(|origin| origin.is_held == Some(true))
    }

    pub(super) fn mesh_id(&self) -> Option<String> {
        query::formation(&*self.view(), &org(), &app()).unwrap().map(|formation| formation.mesh_id)
    }

    /// Returns the write that a read of the document returns.
    pub(super) fn shown(&self, doc: Doc) -> Option<u64> {
        self.mesh_id()?;
        let stored = self.journal.stored_document(&org(), &app(), &key(doc.key())).unwrap()?;
        stored_json(&stored)["v"].as_u64()
    }

    /// Returns the commands that have succeeded since the last call.
    pub(super) fn take_applied(&mut self) -> Vec<Command> {
        [std::mem::take(&mut self.applied), self.journal.cluster.take_applied()].concat()
    }

    /// Returns the commands that have succeeded since the last call, and keeps them for [`Site::take_applied`].
    pub(super) fn keep_applied(&mut self) -> Vec<Command> {
        let applied = self.journal.cluster.take_applied();
        self.applied.extend(applied.iter().cloned());
        applied
    }

    pub(super) fn assert_rows_are_declared(&self) {
        each_row::<ReadError>(&*self.view(), &mut |space, key, _| {
            assert!(RowKind::of(space, key).is_some(), "no kind in {space:?} has the key {key:?}");
            Ok(())
        })
        .unwrap();
    }
}

/// The observation's view of the site's cluster.
#[derive(Clone)]
pub(super) struct SiteJournal {
    pub cluster: Arc<Memory>,
}

impl Journal for SiteJournal {
    fn fence(&self) -> Fence {
        self.cluster.fence()
    }

    fn actor(&self) -> Actor {
        call().actor()
    }

    fn retention_time(&self) -> u64 {
        unix_ms()
    }

    fn join_group_commit(&self) -> tokio::time::Instant {
        tokio::time::Instant::now()
    }

    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        Ok(self.cluster.lead(command))
    }

    fn view(&self) -> Box<dyn Reader + '_> {
        self.cluster.view()
    }

    fn device_name(&self, org: &OrgId, app: &AppId, key: &PublicKey) -> Result<String, ReadError> {
        query::device_name(&*self.view(), org, app, key)
    }

    fn stored_peers(&self, org: &OrgId, app: &AppId) -> Result<Vec<Peer>, ReadError> {
        query::peers(&*self.view(), org, app)
    }

    fn admission_status(
        &self,
        org: &OrgId,
        app: &AppId,
        own: &PublicKey,
        key: &PublicKey,
        is_connected: bool,
    ) -> Result<AdmissionStatus, ReadError> {
        admission_status::check(
            &*self.view(),
            org,
            app,
            own,
            admission_status::Candidate { key, is_connected },
            unix_ms(),
        )
    }

    fn revocations(
        &self,
        org: &OrgId,
        app: &AppId,
        _: Option<u64>,
    ) -> Result<Option<(u64, Vec<Revocation>)>, ReadError> {
        Ok(Some((0, query::revocations(&*self.view(), org, app, None, usize::MAX)?)))
    }

    fn settings_counter(&self) -> u64 {
        0
    }

    fn needs_images(&self, _: &OrgId, _: Option<u64>) -> Result<Option<(u64, bool)>, ReadError> {
        Ok(Some((0, true)))
    }

    async fn genesis(&self, _: &OrgId, _: &AppId) -> Result<Genesis, GenesisError> {
        Err(GenesisError::Missing)
    }
}
