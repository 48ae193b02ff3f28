//! Connects the leader's observer to the cluster.

use peat_gateway_api_types::{EventOptions, SinkSettings};
use peat_gateway_cluster::{Changes, Handle, ProposeError};
use peat_gateway_control::expiry_time;
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_leader::LeaderWork;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::command::Fence;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::{Peer, Revocation};
use peat_gateway_state::space::{ReadError, Reader};
use peat_gateway_state::{Actor, Command, Outcome, query};
use tokio::time::Instant;

use super::admission_status::{self, AdmissionStatus};
use super::{GenesisError, Journal};

/// Maximum number of revoked keys per formation that are announced to devices. Each is a document in the
/// mesh. The gateway itself enforces all of them.
const ANNOUNCED_REVOCATIONS_MAX: usize = 10_000;

/// The leader's journal. Proposes commands as a leader task and reads the locally applied state, which
/// includes every successful proposal.
#[derive(Clone)]
pub(crate) struct LeaderJournal {
    pub(crate) work: LeaderWork,
}

/// See [`Journal::settings_counter`].
pub(crate) fn settings_counter(changes: &Changes) -> u64 {
    changes.formations + changes.revocations
}

impl Journal for LeaderJournal {
    fn fence(&self) -> Fence {
        self.work.fence
    }

    fn actor(&self) -> Actor {
        self.work.actor()
    }

    fn retention_time(&self) -> u64 {
        self.work.handle.retention_time()
    }

    fn join_group_commit(&self) -> Instant {
        self.work.handle.join_group_commit()
    }

    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        self.work.propose(command).await.map(|committed| committed.outcome)
    }

    fn view(&self) -> Box<dyn Reader + '_> {
        Box::new(self.work.handle.local_view())
    }

    fn device_name(&self, org: &OrgId, app: &AppId, key: &PublicKey) -> Result<String, ReadError> {
        query::device_name(&self.work.handle.local_view(), org, app, key)
    }

    fn stored_peers(&self, org: &OrgId, app: &AppId) -> Result<Vec<Peer>, ReadError> {
        query::peers(&self.work.handle.local_view(), org, app)
    }

    fn admission_status(
        &self,
        org: &OrgId,
        app: &AppId,
        own: &PublicKey,
        key: &PublicKey,
        is_connected: bool,
    ) -> Result<AdmissionStatus, ReadError> {
        let view = self.work.handle.local_view();
        admission_status::check(
            &view,
            org,
            app,
            own,
            admission_status::Candidate { key, is_connected },
            expiry_time(&view)?,
        )
    }

    fn revocations(
        &self,
        org: &OrgId,
        app: &AppId,
        known: Option<u64>,
    ) -> Result<Option<(u64, Vec<Revocation>)>, ReadError> {
        // The counter is read before the view, so the view has every revocation that the counter counts.
        let newest = self.work.handle.changes().borrow().revocations;
        if known == Some(newest) {
            return Ok(None);
        }
        let view = self.work.handle.local_view();
        Ok(Some((newest, query::revocations(&view, org, app, None, ANNOUNCED_REVOCATIONS_MAX)?)))
    }

    fn settings_counter(&self) -> u64 {
        settings_counter(&self.work.handle.changes().borrow())
    }

    fn needs_images(
        &self,
        org: &OrgId,
        known: Option<u64>,
    ) -> Result<Option<(u64, bool)>, ReadError> {
        let newest = self.work.handle.changes().borrow().sinks;
        if known == Some(newest) {
            return Ok(None);
        }
        // A paused sink counts too, because it resumes from the journal.
        let view = self.work.handle.local_view();
        let mut is_needed = false;
        for sink in query::sinks(&view, org, None, usize::MAX)? {
            is_needed |= sink.needs_images()
                || !EventOptions::of(&sink.sink_type).keep_fields.is_empty()
                || SinkSettings::read(&sink.sink_type).is_ok_and(|own| own.writes_locations(&sink))
                || query::sink_decoding(&view, org, &sink.sink_id)?.is_on();
        }
        Ok(Some((newest, is_needed)))
    }

    async fn genesis(&self, org: &OrgId, app: &AppId) -> Result<Genesis, GenesisError> {
        decrypt_genesis(&self.work.handle, &self.work.keyring, org, app).await
    }
}

/// Decrypts a formation's genesis. Works on any node.
pub(crate) async fn decrypt_genesis(
    handle: &Handle,
    keyring: &Keyring,
    org: &OrgId,
    app: &AppId,
) -> Result<Genesis, GenesisError> {
    let (settings, formation, encrypted) = {
        let view = handle.local_view();
        let settings = query::settings(&view)?;
        let formation = query::formation(&view, org, app)?;
        let encrypted = query::genesis(&view, org, app)?;
        (settings, formation, encrypted)
    };
    let settings = settings.ok_or(GenesisError::NoSettings)?;
    let formation = formation.ok_or(GenesisError::FormationDeleted)?;
    let encrypted = encrypted.ok_or(GenesisError::Missing)?;
    let binding = Binding {
        seal_domain: settings.seal_domain,
        org: org.as_str(),
        kind: SecretKind::Genesis,
        record: app.as_str(),
        version: encrypted.record_version,
    };
    let decrypted = keyring.open_genesis(&binding, &encrypted.envelope, &formation.mesh_id).await;
    Ok(decrypted?)
}
