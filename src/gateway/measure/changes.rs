//! Appends real 512-byte Automerge changes to the journal from within the leader. They have to be real because
//! the Postgres sink loads their documents.

use std::time::Duration;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use peat_gateway_crypto::random;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{
    AppendChanges, DocumentBatch, EventBody, NewEvent, RowForm, SequencedEvent,
};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::{Command, Outcome};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use super::Error;
use super::names::{FORMATION, producer};

/// Number of documents that the changes are spread across, round-robin.
const DOCUMENTS: usize = 1000;
/// Number of consecutive changes to one document (a run).
const RUN_CHANGES: usize = 10;
/// Number of runs per command, for a backlog and for live changes.
const BACKLOG_RUNS: usize = 50;
const LIVE_RUNS: usize = 5;
/// Number of random bytes that a change writes, hex-encoded. With Automerge's overhead, the total is 512.
const NOISE_BYTES: usize = 204;

/// The changes that the leader should append to the journal.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Changes {
    /// The producer organization's number.
    pub producer: usize,
    /// Number of changes. Must be a multiple of ten, the length of a run.
    pub count: usize,
    /// Changes per second; `None` for as fast as possible.
    pub per_second: Option<u32>,
}

impl Changes {
    /// Generates all changes, then appends them to the journal. `order` gives each load request its own
    /// documents.
    pub(super) async fn journal(self, work: &LeaderWork, order: u64) -> Result<(), Error> {
        let runs = tokio::task::spawn_blocking(move || self.runs(order)).await??;
        let runs_at_once = self.per_second.map_or(BACKLOG_RUNS, |_| LIVE_RUNS);
        let pause = self.per_second.map_or(Duration::ZERO, |rate| {
            Duration::from_secs((runs_at_once * RUN_CHANGES) as u64) / rate
        });
        let began = Instant::now();
        for (number, batches) in (0..).zip(runs.chunks(runs_at_once).map(<[_]>::to_vec)) {
            sleep_until(began + pause * number).await;
            let append = AppendChanges {
                fence: work.fence,
                org_id: producer(self.producer),
                batches,
                rows: RowForm::Shared,
            };
            let outcome = work.propose(Command::AppendChanges(append)).await?.outcome;
            if !matches!(outcome, Outcome::Appended { .. }) {
                return Err(format!("unexpected outcome for a batch: {outcome:?}").into());
            }
        }
        Ok(())
    }

    fn runs(self, order: u64) -> Result<Vec<DocumentBatch>, Error> {
        let mut documents: Vec<_> = (0..DOCUMENTS).map(|_| AutoCommit::new()).collect();
        let run = |number: usize| {
            let document = &mut documents[number % DOCUMENTS];
            Ok(DocumentBatch {
                app_id: AppId::from_trusted(FORMATION),
                document: DocumentKey::from_trusted(format!(
                    "messages:{order}-{}",
                    number % DOCUMENTS
                )),
                events: (0..RUN_CHANGES).map(|_| change(document)).collect::<Result<_, Error>>()?,
                sender: None,
            })
        };
        (0..self.count / RUN_CHANGES).map(run).collect()
    }
}

fn change(document: &mut AutoCommit) -> Result<SequencedEvent, Error> {
    let mut noise = [0; NOISE_BYTES];
    random::fill(&mut noise)?;
    let text = hex::encode(noise);
    document.put(ROOT, "text", &text)?;
    let change = document.get_last_local_change().ok_or("a write produced no change")?;
    Ok(SequencedEvent::Inline(NewEvent {
        change_hash: Hash32(change.hash().0),
        actor: change.actor_id().to_hex_string(),
        patches: format!(r#"[{{"action":"put","path":["text"],"value":"{text}"}}]"#).into_bytes(),
        body: EventBody::Change {
            deps: change.deps().iter().map(|dep| Hash32(dep.0)).collect(),
            bytes: change.raw_bytes().to_vec(),
        },
        wrapping: None,
        images: None,
        too_deep: None,
        reported_time: None,
    }))
}
