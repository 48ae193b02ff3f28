//! The fixture for tests of the observation.

use std::time::Duration;

use automerge::sync::{Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{ActorId, Automerge, ROOT};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use prometheus::Registry;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::fake_journal::FakeJournal;
use crate::document::aging::Aging;
use crate::document::replica::Replica;
use crate::document::stored::StoredDocument;
use crate::document_message::DocumentMessage;
use crate::journal::pipeline::{self, Job, Notice};
use crate::journal::proposer::{Proposer, RestartRequired};
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::reply::LinkId;

/// The first link's number.
pub(super) const LINK: LinkId = 1;
/// How long an expected event may take on a busy machine.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// An observation and its pipeline, backed by an in-memory journal.
pub(super) struct Harness {
    pub journal: FakeJournal,
    pub observation: Observation<FakeJournal>,
    jobs: mpsc::Sender<Job>,
    notices: mpsc::Sender<Notice>,
    pub notices_in: mpsc::Receiver<Notice>,
    pub pipeline: JoinHandle<Result<(), RestartRequired>>,
    pub proposer: Proposer<FakeJournal>,
}

pub(super) fn org() -> OrgId {
    OrgId::from_trusted("acme")
}

pub(super) fn app() -> AppId {
    AppId::from_trusted("alpha")
}

pub(super) fn device(number: u8) -> PublicKey {
    PublicKey([number; 32])
}

pub(super) fn key(text: &str) -> DocumentKey {
    DocumentKey::from_trusted(text)
}

impl Harness {
    /// Starts with one link, [`LINK`].
    pub(super) fn new() -> Self {
        Self::over(FakeJournal::new())
    }

    /// Starts with an existing journal, as a new leader does.
    pub(super) fn over(journal: FakeJournal) -> Self {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let mut observation =
            Observation::new(org(), app(), journal.clone(), metrics.clone(), Moment::now());
        observation.connect(LINK, device(1), Moment::now());
        let proposer = Proposer { org: org(), journal: journal.clone(), metrics };
        let (jobs, queue) = mpsc::channel(64);
        let (notices, notices_in) = mpsc::channel(pipeline::NOTICES_MAX);
        let pipeline =
            tokio::spawn(pipeline::run(proposer.clone(), queue, CancellationToken::new()));
        Self { journal, observation, jobs, notices, notices_in, pipeline, proposer }
    }

    /// Sends all changes of `document` in one message.
    pub(super) fn push(&mut self, key: &str, document: &Automerge) {
        self.send_message(LINK, key, everything(document));
    }

    /// Passes a link's sync message to the observation.
    pub(super) fn send_message(&mut self, link: LinkId, key: &str, message: Message) {
        let received = DocumentMessage::Sync {
            key: key.into(),
            payload: message.encode().into(),
            is_listed: false,
        };
        self.observation.take(link, received, Moment::now()).unwrap();
    }

    /// Submits the observation's pending items to the pipeline.
    pub(super) async fn submit(&mut self) {
        while let Some(item) = self.observation.output.next_item() {
            self.jobs.send(Job { item, notices: self.notices.clone() }).await.unwrap();
        }
    }

    /// Receives notices until an item is settled, and returns the earlier notices.
    pub(super) async fn settled(&mut self) -> Vec<Notice> {
        let mut seen = Vec::new();
        loop {
            let notice = timeout(WAIT_TIMEOUT, self.notices_in.recv())
                .await
                .unwrap_or_else(|_| panic!("nothing is settled; seen {seen:?}"))
                .unwrap();
            match &notice {
                Notice::Settled(ticket) => {
                    self.observation.committed(*ticket);
                    return seen;
                }
                Notice::Failed(document, reason) => {
                    self.observation.failed(document, reason, Moment::now());
                }
                Notice::OverQuota(document) => self.observation.over_quota(document, Moment::now()),
                Notice::Diverged(document) => self.observation.diverged(document, Moment::now()),
                Notice::Journaled { .. } => {}
            }
            seen.push(notice);
        }
    }

    /// Takes the replies that are ready to send, and returns their document keys.
    pub(super) fn replied_documents(&mut self) -> Vec<String> {
        self.observation
            .output
            .take_replies()
            .into_iter()
            .map(|reply| reply.document.to_string())
            .collect()
    }
}

/// Returns the JSON of a stored document.
pub(super) fn stored_json(stored: &StoredDocument) -> Value {
    Replica::load(Some(stored.clone()), Aging::default()).unwrap().state().to_json()
}

/// Returns a document with `edits` changes.
pub(super) fn written(edits: usize) -> Automerge {
    let mut document = Automerge::new();
    document.set_actor(ActorId::random());
    for edit in 0..edits {
        document
            .transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, "n", edit as i64))
            .unwrap();
    }
    document
}

/// Returns a message with all changes of a document.
pub(super) fn everything(document: &Automerge) -> Message {
    let mut message = document.generate_sync_message(&mut State::new()).unwrap();
    let changes: Vec<Vec<u8>> =
        document.get_changes(&[]).iter().map(|change| change.raw_bytes().to_vec()).collect();
    message.changes = changes.into();
    message
}
