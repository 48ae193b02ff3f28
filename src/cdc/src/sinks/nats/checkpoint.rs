//! What a NATS sink remembers about its streams, in order to notice a loss and to redeliver after one.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use async_nats::jetstream::publish::PublishAck;
use peat_gateway_state::command::RepairFrom;
use serde::{Deserialize, Serialize};

use crate::sinks::event_log::fingerprint;
use crate::sinks::{Delivery, Failure, Loss, OpenContext};

/// Maximum number of streams that are tracked, so that a checkpoint fits its limit. An operator may divide the
/// subjects among several streams. Losses in further streams go unnoticed.
const STREAMS_MAX: usize = 4;
/// Allowance for the difference between the clocks of two leaders.
const CLOCK_MARGIN: Duration = Duration::from_secs(2);

/// The last message that a stream acknowledged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Mark {
    /// The message's sequence in the stream.
    pub(super) sequence: u64,
    /// Its `Nats-Msg-Id`.
    pub(super) id: String,
    /// The latest time at which the stream is known to have existed, in Unix ms by the server's clock. `None` if the
    /// user may not query the stream.
    pub(super) existed_at: Option<i64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Checkpoint {
    /// The fingerprint of the sink's subjects.
    subjects: String,
    /// The fingerprint of the sink and its round.
    round: String,
    /// Events observed up to this time, in Unix ms, may have been published before this round's repair.
    replay_until: Option<u64>,
    /// Whether the round ended with a loss, so that the next one is a repair and not a seek.
    is_lost: bool,
    streams: BTreeMap<String, Mark>,
}

/// Tracks the acknowledgments of all lanes. Does nothing for a destination that can't be repaired.
pub(super) struct Tracker {
    is_active: bool,
    state: Mutex<State>,
}

struct State {
    checkpoint: Checkpoint,
    /// The loss that was found, which ends delivery until the destination is reopened.
    loss: Option<Failure>,
}

/// The streams' highest acknowledged sequences just before a message was published. A new message gets a higher one,
/// in whatever order the lanes' acks arrive.
pub(super) struct Floor(Vec<(String, u64)>);

impl Tracker {
    /// Resumes from the committed checkpoint, unless it describes other subjects.
    pub(super) fn new(context: &OpenContext<'_>, subjects: &str) -> Self {
        let is_active = context.lineage.is_some();
        let subjects = fingerprint(subjects);
        let round = fingerprint(&context.writer);
        let committed = context.checkpoint.as_ref().filter(|_| is_active);
        let committed = committed.and_then(|text| serde_json::from_str::<Checkpoint>(text).ok());
        let checkpoint = match committed.filter(|committed| committed.subjects == subjects) {
            Some(committed) if committed.round == round => committed,
            Some(earlier) => {
                let until =
                    (SystemTime::now() + CLOCK_MARGIN).duration_since(SystemTime::UNIX_EPOCH);
                let until = until.unwrap_or_default().as_millis() as u64;
                let replay_until = earlier.is_lost.then_some(until);
                Checkpoint { round, replay_until, is_lost: false, ..earlier }
            }
            None => Checkpoint { subjects, round, ..Checkpoint::default() },
        };
        Self { is_active, state: Mutex::new(State { checkpoint, loss: None }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether losses are reported.
    pub(super) fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn encode(&self) -> Option<String> {
        self.is_active.then(|| self.state().checkpoint.encode())
    }

    /// Returns an event's `Nats-Msg-Id`.
    ///
    /// A redelivery for a repair gets an ID of its own. Otherwise, the stream would store a document's old
    /// events again, but drop the recent ones as duplicates, which would leave an old event as the newest.
    pub(super) fn message_id(&self, event: &Delivery) -> String {
        let Checkpoint { round, replay_until, .. } = &self.state().checkpoint;
        if replay_until.is_some_and(|until| event.observed_at <= until) {
            format!("{}-{round}", event.event_id)
        } else {
            event.event_id.to_string()
        }
    }

    /// Returns each stream's last acknowledged message, or the loss that was already found.
    pub(super) fn marks(&self) -> Result<BTreeMap<String, Mark>, Failure> {
        let state = self.state();
        state.loss.clone().map_or_else(|| Ok(state.checkpoint.streams.clone()), Err)
    }

    /// Returns the floor for a message that is about to be published, or the loss that was already found.
    pub(super) fn floor(&self) -> Result<Floor, Failure> {
        let state = self.state();
        let streams = state.checkpoint.streams.iter();
        let floor = Floor(streams.map(|(name, mark)| (name.clone(), mark.sequence)).collect());
        state.loss.clone().map_or(Ok(floor), Err)
    }

    /// Records an ack, and fails if it reuses a sequence.
    pub(super) fn record(
        &self,
        floor: &Floor,
        ack: &PublishAck,
        id: String,
    ) -> Result<(), Failure> {
        if !self.is_active {
            return Ok(());
        }
        if let Some((name, before)) = floor.0.iter().find(|(name, _)| *name == ack.stream)
            && !ack.duplicate
            && ack.sequence <= *before
        {
            let cause =
                format!("was recreated or restored, and is back at message {}", ack.sequence);
            return Err(self.lose(name, *before, &cause));
        }
        let streams = &mut self.state().checkpoint.streams;
        if streams.len() < STREAMS_MAX && !streams.contains_key(&ack.stream) {
            streams.insert(ack.stream.clone(), Mark::default());
        }
        if let Some(mark) = streams.get_mut(&ack.stream).filter(|mark| mark.sequence < ack.sequence)
        {
            mark.sequence = ack.sequence;
            mark.id = id;
        }
        Ok(())
    }

    /// Records that a stream has been found intact.
    pub(super) fn confirm(&self, stream: &str, existed_at: i64) {
        if let Some(mark) = self.state().checkpoint.streams.get_mut(stream) {
            mark.existed_at = mark.existed_at.max(Some(existed_at));
        }
    }

    /// Forgets what a stream has acknowledged.
    pub(super) fn forget(&self, stream: &str) {
        self.state().checkpoint.streams.remove(stream);
    }

    /// Records that a stream has lost the message with this sequence, and returns the failure to report.
    pub(super) fn lose(&self, stream: &str, sequence: u64, cause: &str) -> Failure {
        let mut state = self.state();
        let Checkpoint { subjects, round, .. } = &state.checkpoint;
        let emptied = Checkpoint {
            subjects: subjects.clone(),
            round: round.clone(),
            is_lost: true,
            ..Checkpoint::default()
        };
        let reason =
            format!("the NATS stream {stream} {cause}; it had acknowledged message {sequence}");
        // Lanes overtake each other, so a stream sequence doesn't correspond to a position in the journal.
        let loss = Loss::new(RepairFrom::Origin, Some(emptied.encode()));
        state.loss.get_or_insert_with(|| Failure::lost(reason, loss)).clone()
    }
}

impl Checkpoint {
    fn encode(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers always serialize")
    }
}
