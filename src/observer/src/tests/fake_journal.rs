//! An in-memory single-node cluster that runs the real `apply`, and fails on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use peat_gateway_cluster::ProposeError;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use peat_gateway_state::apply::Overlay;
use peat_gateway_state::command::{
    AppendChanges, CreateFormation, CreateOrganization, Fence, InitializeCluster, NewEvent,
    QuotaChanges, SequencedEvent, UpdateOrganization,
};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, MeshNodeId, OrgId, PublicKey};
use peat_gateway_state::record::{
    ClusterSettings, Document, EnrollmentPolicy, OrganizationQuotas, Peer, Revocation, SealedSecret,
};
use peat_gateway_state::space::{ReadError, Reader, Space};
use peat_gateway_state::{
    Actor, Command, EntryPosition, Envelope, MemoryRows, Outcome, Rejection, RejectionKind,
    VERSION, apply, codec, keys, query,
};
use tokio::sync::watch;
use zeroize::Zeroizing;

use super::harness::{app, org};
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::{GenesisError, Journal};

/// The formation secret of every formation.
pub(super) const SECRET: [u8; 32] = [7; 32];

/// How the journal treats proposals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Commits,
    /// Nothing is decided until the mode changes.
    Blocks,
    /// Proposals have no effect, and report an unknown outcome.
    Unknown,
    /// The document's events are invalid.
    Rejects(DocumentKey),
    /// The journal is full.
    Full,
}

#[derive(Default)]
pub(super) struct Stored {
    rows: MemoryRows,
    index: u64,
    pub events: Vec<(AppId, DocumentKey, NewEvent)>,
    pub parts: BTreeMap<(Hash32, u32), Vec<u8>>,
    pub peers: Vec<Peer>,
    pub revoked: BTreeSet<PublicKey>,
    pub proposals: usize,
    /// The number of reads of a formation's revocations.
    pub revocation_reads: usize,
    /// The number of compactions and checkpoints.
    pub compactions: usize,
}

#[derive(Clone)]
pub(super) struct FakeJournal {
    pub stored: Arc<Mutex<Stored>>,
    mode: watch::Sender<Mode>,
}

impl FakeJournal {
    /// Starts a cluster with the formation [`app`] in the organization [`org`].
    pub(super) fn new() -> Self {
        let journal = Self { stored: Arc::default(), mode: watch::Sender::new(Mode::Commits) };
        let settings = ClusterSettings {
            cluster_id: [1; 16],
            seal_domain: [2; 16],
            version: VERSION,
            idempotency_retention_ms: 3_600_000,
            journal_retention_ms: 0,
            key_check: Vec::new(),
            upgrade: None,
        };
        let quotas = OrganizationQuotas {
            max_documents_per_formation: u32::MAX,
            ..OrganizationQuotas::default()
        };
        let setup = [
            Command::InitializeCluster(InitializeCluster { term: 1, settings }),
            Command::CreateOrganization(CreateOrganization {
                org_id: org(),
                display_name: "Acme".into(),
                quotas,
            }),
            Command::CreateFormation(CreateFormation {
                org_id: org(),
                app_id: app(),
                mesh_id: "00000001".into(),
                enrollment_policy: EnrollmentPolicy::Open,
                genesis: SealedSecret { envelope: vec![9; 8], record_version: 1 },
                static_peers: Vec::new(),
                enrollment: None,
                shared_port_key: None,
            }),
        ];
        for command in setup {
            let outcome = journal.apply(command);
            assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
        }
        journal
    }

    pub(super) fn set_mode(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    pub(super) fn set_document_quota(&self, max: u32) {
        let quotas =
            QuotaChanges { max_documents_per_formation: Some(max), ..QuotaChanges::default() };
        let command = UpdateOrganization {
            org_id: org(),
            expected_revision: None,
            display_name: None,
            quotas,
        };
        let outcome = self.apply(Command::UpdateOrganization(command));
        assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
    }

    /// Commits a command, whatever the mode.
    pub(super) fn apply(&self, command: Command) -> Outcome {
        self.stored.lock().unwrap().apply(&Envelope::new(self.actor(), command))
    }

    pub(super) fn append(&self, append: &AppendChanges) -> Outcome {
        if let Mode::Rejects(document) = &*self.mode.borrow()
            && append.batches.iter().any(|batch| batch.document == *document)
        {
            return Rejection::new(RejectionKind::Invalid, "invalid_request", "invalid").into();
        }
        let mut stored = self.stored.lock().unwrap();
        let command = Command::AppendChanges(append.clone());
        let outcome = stored.apply(&Envelope::new(self.actor(), command));
        let Outcome::Appended { known, .. } = outcome else { return outcome };
        assert_eq!(known, 0, "the observer proposed an event twice");
        for batch in &append.batches {
            for sequenced in &batch.events {
                let event = match sequenced {
                    SequencedEvent::Inline(event) => event.clone(),
                    SequencedEvent::Staged { id, parts } => {
                        codec::decode_exact(&stored.joined(id, *parts)).unwrap()
                    }
                };
                stored.events.push((batch.app_id.clone(), batch.document.clone(), event));
            }
        }
        outcome
    }

    /// Returns the committed hashes of a document.
    pub(super) fn hashes(&self, app: &AppId, document: &DocumentKey) -> BTreeSet<Hash32> {
        query::change_hashes(&*self.view(), &org(), app, document).unwrap().into_iter().collect()
    }

    /// Sets the time of a document's newest event, if the document exists.
    pub(super) fn set_modified_at(&self, document: &DocumentKey, last_modified: u64) {
        if let Some(head) = self.document_head(&org(), &app(), document).unwrap() {
            let key = (Space::Document, keys::document(&org(), &app(), document));
            let rows = &mut self.stored.lock().unwrap().rows;
            rows.insert(key, codec::encode(&Document { last_modified, ..head }));
        }
    }

    /// Records that a device has been connected.
    pub(super) fn add_peer(&self, key: PublicKey) {
        let peer = Peer {
            peer_id: key.to_string(),
            addresses: Vec::new(),
            last_seen: unix_ms(),
            dialect: None,
            documents_behind: None,
            link: None,
            uncertified: None,
        };
        let row = (Space::Peer, keys::peer(&org(), &app(), &peer.peer_id));
        self.stored.lock().unwrap().rows.insert(row, codec::encode(&peer));
    }
}

impl Stored {
    fn apply(&mut self, envelope: &Envelope) -> Outcome {
        self.index += 1;
        let position = EntryPosition { index: self.index, term: 1, time_ms: unix_ms() };
        let mut overlay = Overlay::new(&self.rows);
        let applied = apply(&mut overlay, &position, &codec::encode(envelope)).unwrap();
        let changes = overlay.finish(&mut StateHash::default());
        self.rows.write(changes);
        applied.outcome
    }

    fn joined(&self, id: &Hash32, parts: u32) -> Vec<u8> {
        (0..parts).flat_map(|part| self.parts[&(*id, part)].clone()).collect()
    }
}

impl Journal for FakeJournal {
    fn fence(&self) -> Fence {
        Fence { term: 1, epoch: None }
    }

    fn actor(&self) -> Actor {
        Actor {
            principal: "test".into(),
            source: String::new(),
            request_id: String::new(),
            method: None,
        }
    }

    fn retention_time(&self) -> u64 {
        unix_ms()
    }

    fn join_group_commit(&self) -> tokio::time::Instant {
        tokio::time::Instant::now()
    }

    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let mut mode = self.mode.subscribe();
        mode.wait_for(|mode| *mode != Mode::Blocks).await.expect("the journal is still alive");
        match *self.mode.borrow() {
            Mode::Unknown => return Err(ProposeError::Unknown("as told".into())),
            Mode::Full => {
                return Ok(Rejection::new(RejectionKind::Unavailable, "journal_full", "").into());
            }
            _ => {}
        }
        let mut stored = self.stored.lock().unwrap();
        stored.proposals += 1;
        match &command {
            Command::AppendChanges(append) => {
                assert!(codec::encode(append).len() < 1 << 20, "a command fits an envelope");
                drop(stored);
                return Ok(self.append(append));
            }
            Command::StagePart(part) => {
                stored.parts.insert((part.id, part.part), part.bytes.clone());
            }
            Command::CompactDocument(_) | Command::CheckpointDocument(_) => stored.compactions += 1,
            Command::RecordPeers(remember) => stored.peers.extend_from_slice(&remember.peers),
            _ => {}
        }
        Ok(stored.apply(&Envelope::new(self.actor(), command)))
    }

    fn view(&self) -> Box<dyn Reader + '_> {
        Box::new(self.stored.lock().unwrap().rows.clone())
    }

    fn admission_status(
        &self,
        _: &OrgId,
        _: &AppId,
        _: &PublicKey,
        key: &PublicKey,
        _: bool,
    ) -> Result<AdmissionStatus, ReadError> {
        let revoked = self.stored.lock().unwrap().revoked.contains(key);
        Ok(if revoked { AdmissionStatus::Revoked } else { AdmissionStatus::Admitted })
    }

    fn settings_counter(&self) -> u64 {
        self.stored.lock().unwrap().index
    }

    fn needs_images(&self, _: &OrgId, _: Option<u64>) -> Result<Option<(u64, bool)>, ReadError> {
        Ok(Some((0, true)))
    }

    fn revocations(
        &self,
        _: &OrgId,
        _: &AppId,
        known: Option<u64>,
    ) -> Result<Option<(u64, Vec<Revocation>)>, ReadError> {
        let mut stored = self.stored.lock().unwrap();
        stored.revocation_reads += 1;
        let newest = stored.revoked.len() as u64;
        let revocation = |subject: &PublicKey| Revocation {
            subject: *subject,
            node_id: MeshNodeId::from_trusted("revoked"),
            serial: 1,
            revoked_at: 1,
            revoked_by: "test".into(),
            reason: "lost".into(),
            ejected_with: None,
        };
        let all = || stored.revoked.iter().map(revocation).collect();
        Ok((known != Some(newest)).then(|| (newest, all())))
    }

    fn device_name(&self, _: &OrgId, _: &AppId, key: &PublicKey) -> Result<String, ReadError> {
        Ok(format!("device-{}", key.0[0]))
    }

    fn stored_peers(&self, _: &OrgId, _: &AppId) -> Result<Vec<Peer>, ReadError> {
        Ok(self.stored.lock().unwrap().peers.clone())
    }

    async fn genesis(&self, _: &OrgId, app: &AppId) -> Result<Genesis, GenesisError> {
        let genesis = Genesis::create(app.as_str(), Policy::Open, 0, Zeroizing::new([0; 32]));
        Ok(genesis.unwrap().with_shared_key(SECRET.to_vec().into()).unwrap())
    }
}
