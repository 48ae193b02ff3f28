//! An in-memory single-node cluster that mimics the behavior of `apply` that the observer can see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use peat_gateway_cluster::ProposeError;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use peat_gateway_state::command::{
    AppendChanges, EventBody, Fence, NewEvent, SavedForm, SequencedEvent,
};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, MeshNodeId, OrgId, PublicKey};
use peat_gateway_state::record::{Divergence, Document, Peer, Revocation, event_id};
use peat_gateway_state::space::ReadError;
use peat_gateway_state::{Actor, Command, Outcome, Rejection, RejectionKind, VERSION, codec};
use tokio::sync::watch;
use zeroize::Zeroizing;

use crate::document::event;
use crate::document::replica::materialize;
use crate::document::stored::StoredDocument;
use crate::journal::Journal;
use crate::journal::admission_status::AdmissionStatus;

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
    /// The document is over its quota.
    OverQuota(DocumentKey),
    /// The journal is full.
    Full,
}

#[derive(Default)]
pub(super) struct Stored {
    pub documents: BTreeMap<(AppId, DocumentKey), StoredDocument>,
    pub hashes: BTreeMap<(AppId, DocumentKey), BTreeSet<Hash32>>,
    pub modified_at: BTreeMap<(AppId, DocumentKey), u64>,
    pub events: Vec<(AppId, DocumentKey, NewEvent)>,
    pub event_ids: BTreeSet<Hash32>,
    pub parts: BTreeMap<(Hash32, u32), Vec<u8>>,
    pub peers: Vec<Peer>,
    pub revoked: BTreeSet<PublicKey>,
    pub proposals: usize,
    pub compactions: usize,
}

#[derive(Clone)]
pub(super) struct FakeJournal {
    pub stored: Arc<Mutex<Stored>>,
    mode: watch::Sender<Mode>,
}

impl FakeJournal {
    pub(super) fn new() -> Self {
        Self { stored: Arc::default(), mode: watch::Sender::new(Mode::Commits) }
    }

    pub(super) fn set_mode(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    pub(super) fn append(&self, append: &AppendChanges) -> Outcome {
        let mut guard = self.stored.lock().unwrap();
        let stored = &mut *guard;
        if let Mode::OverQuota(document) = &*self.mode.borrow()
            && append.batches.iter().any(|batch| batch.document == *document)
        {
            let rejection = Rejection::new(
                RejectionKind::TooMany,
                "document_quota_exceeded",
                "too many documents",
            );
            return rejection.into();
        }
        let mut known = 0;
        let mut appended = Vec::new();
        for batch in &append.batches {
            let key = (batch.app_id.clone(), batch.document.clone());
            for sequenced in &batch.events {
                let event = match sequenced {
                    SequencedEvent::Inline(event) => event.clone(),
                    SequencedEvent::Staged { id, parts } => {
                        let bytes = stored.joined(id, *parts);
                        codec::decode_exact(&bytes).expect("staged bytes are an event")
                    }
                };
                let id = event_id(
                    &append.org_id,
                    &batch.app_id,
                    &batch.document,
                    event.kind(),
                    &event.change_hash,
                );
                let document = stored.documents.entry(key.clone()).or_default();
                let known_hashes = stored.hashes.entry(key.clone()).or_default();
                match &event.body {
                    EventBody::Change { deps, bytes } => {
                        if known_hashes.contains(&event.change_hash) {
                            known += 1;
                            continue;
                        }
                        if deps.iter().any(|dep| !known_hashes.contains(dep)) {
                            return Rejection::new(RejectionKind::Invalid, "missing_ancestor", "")
                                .into();
                        }
                        assert!(!document.deleted, "a change of a deleted document");
                        known_hashes.insert(event.change_hash);
                        document.changes.push(bytes.clone());
                    }
                    EventBody::Snapshot { hashes, saved, .. } => {
                        if stored.event_ids.contains(&id) {
                            known += 1;
                            continue;
                        }
                        known_hashes.extend(hashes);
                        document.base.clone_from(saved);
                        document.changes.clear();
                        document.deleted = false;
                    }
                    EventBody::Extension { deps, hashes, changes, .. } => {
                        if stored.event_ids.contains(&id) {
                            known += 1;
                            continue;
                        }
                        assert!(!document.deleted, "an extension of a deleted document");
                        if deps.iter().any(|dep| !known_hashes.contains(dep)) {
                            return Rejection::new(RejectionKind::Invalid, "missing_ancestor", "")
                                .into();
                        }
                        known_hashes.extend(hashes);
                        document.changes.push(changes.clone());
                    }
                    EventBody::Tombstone => {
                        if stored.event_ids.contains(&id) {
                            known += 1;
                            continue;
                        }
                        document.base.clear();
                        document.changes.clear();
                        document.deleted = true;
                        document.versions = Divergence::default();
                    }
                    EventBody::Versions { hashes, divergence, .. } => {
                        known_hashes.extend(hashes);
                        document.versions.clone_from(divergence);
                    }
                }
                if document.versions.alternatives.is_empty() {
                    match event.body {
                        EventBody::Versions { .. } => document.versions.holders.truncate(1),
                        _ => document.versions.holders = Vec::from_iter(batch.sender),
                    }
                }
                stored.modified_at.insert(key.clone(), unix_ms());
                document.document_sequence += 1;
                stored.event_ids.insert(id);
                appended.push((batch.app_id.clone(), batch.document.clone(), event));
            }
        }
        let first = stored.events.len() as u64 + 1;
        stored.events.extend(appended);
        Outcome::Appended { first, last: stored.events.len() as u64, known }
    }

    /// Returns the committed hashes of a document.
    pub(super) fn hashes(&self, app: &AppId, document: &DocumentKey) -> BTreeSet<Hash32> {
        let stored = self.stored.lock().unwrap();
        stored.hashes.get(&(app.clone(), document.clone())).cloned().unwrap_or_default()
    }
}

impl Stored {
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

    fn version(&self) -> u16 {
        VERSION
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
        self.stored.lock().unwrap().proposals += 1;
        match command {
            Command::AppendChanges(append) => {
                assert!(codec::encode(&append).len() < 1 << 20, "a command fits an envelope");
                Ok(self.append(&append))
            }
            Command::StagePart(part) => {
                let mut stored = self.stored.lock().unwrap();
                stored.parts.insert((part.id, part.part), part.bytes);
                Ok(Outcome::Done)
            }
            Command::CompactDocument(compact) => {
                let mut stored = self.stored.lock().unwrap();
                let saved = match compact.saved {
                    SavedForm::Inline(saved) => saved,
                    SavedForm::Staged { id, parts } => stored.joined(&id, parts),
                };
                let document = stored
                    .documents
                    .get_mut(&(compact.app_id, compact.document))
                    .expect("the compacted document exists");
                // Changes after `through` stay; here one sequence is one change.
                let later = (document.document_sequence - compact.through) as usize;
                let keep = document.changes.len() - later.min(document.changes.len());
                document.changes.drain(..keep);
                document.base = saved;
                stored.compactions += 1;
                Ok(Outcome::Done)
            }
            Command::RememberPeers(remember) => {
                self.stored.lock().unwrap().peers.extend(remember.peers);
                Ok(Outcome::Done)
            }
            other => panic!("the observer proposed {other:?}"),
        }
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

    fn needs_images(&self, _: &OrgId, _: Option<u64>) -> Result<Option<(u64, bool)>, ReadError> {
        Ok(Some((0, true)))
    }

    fn revocations(
        &self,
        _: &OrgId,
        _: &AppId,
        known: Option<u64>,
    ) -> Result<Option<(u64, Vec<Revocation>)>, ReadError> {
        let stored = self.stored.lock().unwrap();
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

    fn change_hashes(
        &self,
        _org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Vec<Hash32>, ReadError> {
        Ok(self.hashes(app, document).into_iter().collect())
    }

    fn knows_changes(
        &self,
        _org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
        hashes: &[Hash32],
    ) -> Result<bool, ReadError> {
        let known = self.hashes(app, document);
        Ok(hashes.iter().all(|hash| known.contains(hash)))
    }

    fn document_head(
        &self,
        _org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Option<Document>, ReadError> {
        let (stored, key) = (self.stored.lock().unwrap(), (app.clone(), document.clone()));
        Ok(stored.documents.get(&key).map(|found| Document {
            heads: event::sorted(&materialize(found).unwrap().get_heads()),
            deleted: found.deleted,
            last_modified: stored.modified_at.get(&key).copied().unwrap_or(0),
            divergence: Some(found.versions.clone()).filter(|all| !all.alternatives.is_empty()),
            ..Document::default()
        }))
    }

    fn device_name(&self, _: &OrgId, _: &AppId, key: &PublicKey) -> Result<String, ReadError> {
        Ok(format!("device-{}", key.0[0]))
    }

    fn stored_document(
        &self,
        _org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Option<StoredDocument>, ReadError> {
        let stored = self.stored.lock().unwrap();
        Ok(stored.documents.get(&(app.clone(), document.clone())).cloned())
    }

    fn knows_event(&self, _: &OrgId, _: &AppId, event_id: &Hash32) -> Result<bool, ReadError> {
        Ok(self.stored.lock().unwrap().event_ids.contains(event_id))
    }

    fn stored_peers(&self, _: &OrgId, _: &AppId) -> Result<Vec<Peer>, ReadError> {
        Ok(self.stored.lock().unwrap().peers.clone())
    }

    fn scan_documents(
        &self,
        org: &OrgId,
        app: &AppId,
        visit: &mut dyn FnMut(DocumentKey, Document) -> bool,
    ) -> Result<(), ReadError> {
        let keys: Vec<_> = self.stored.lock().unwrap().documents.keys().cloned().collect();
        for (_, key) in keys.into_iter().filter(|(of, _)| of == app) {
            if self.document_head(org, app, &key)?.is_some_and(|head| !visit(key, head)) {
                break;
            }
        }
        Ok(())
    }

    async fn genesis(&self, _: &OrgId, app: &AppId) -> Result<Genesis, String> {
        let genesis = Genesis::create(app.as_str(), Policy::Open, 0, Zeroizing::new([0; 32]));
        Ok(genesis.unwrap().with_shared_key(SECRET.to_vec().into()).unwrap())
    }
}
