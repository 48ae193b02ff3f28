//! What a Redis sink remembers about its stream in order to notice a loss.

use peat_gateway_state::command::RepairFrom;
use serde::{Deserialize, Serialize};

use crate::sinks::event_log::fingerprint;
use crate::sinks::{Delivery, Failure, Loss};

/// The last entry that the stream acknowledged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The fingerprint of the stream's key, which may be too long for a checkpoint.
    pub(super) stream: String,
    /// The entry's ID.
    pub(super) id: String,
    pub(super) writer: String,
    pub(super) event_id: String,
    /// The sequence up to which the stream has received all of the writer's events.
    pub(super) position: u64,
    /// A lower bound on the number of entries ever added to the stream, up to this one.
    pub(super) added: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) redriven: Option<Redriven>,
}

/// The dead letters that were appended. They lie below the position, so resuming from there wouldn't restore them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Redriven {
    /// The ID of the last entry of the latest batch that had any.
    id: String,
    /// The lowest of their sequences.
    sequence: u64,
}

impl Checkpoint {
    /// Decodes a committed checkpoint, unless it describes another stream or another type of sink.
    pub(super) fn decode(text: &str, stream: &str) -> Option<Self> {
        serde_json::from_str::<Self>(text).ok().filter(|found| found.stream == fingerprint(stream))
    }

    pub(super) fn encode(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers always serialize")
    }

    /// Returns the checkpoint after `batch` was stored, where `newest` is the writer's newest entry.
    pub(super) fn advanced(self, newest: Self, batch: &[Delivery]) -> Self {
        let letters = batch.iter().filter(|event| event.is_dead_letter).map(|event| event.sequence);
        let redriven = match (letters.min(), self.redriven.clone()) {
            (Some(lowest), earlier) => Some(Redriven {
                id: newest.id.clone(),
                sequence: earlier.map_or(lowest, |earlier| earlier.sequence.min(lowest)),
            }),
            (None, earlier) => earlier,
        };
        // If a consumer has deleted the newest entries, the script finds an older one.
        let entry = if id_parts(&newest.id) > id_parts(&self.id) { newest } else { self };
        Self { redriven, ..entry }
    }

    /// Builds the failure for a stream that has lost this entry. `status` is the script's, and `remaining` is the
    /// newest entry of the same writer that the stream still has.
    pub(super) fn lost(&self, stream: &str, status: &str, remaining: Option<Self>) -> Failure {
        let cause = match status {
            "missing" => "no longer exists (deleted, flushed, evicted, or not persisted)",
            "older" => "is in an earlier state (after a failover or a restore, or recreated)",
            _ => "has been replaced by one with other entries",
        };
        let reason =
            format!("the Redis stream {stream} {cause}; it had acknowledged entry {}", self.id);
        let from = remaining.as_ref().map_or(RepairFrom::Origin, |remaining| {
            let redriven = self.redriven.as_ref();
            let lost = redriven.filter(|redriven| id_parts(&redriven.id) > id_parts(&remaining.id));
            let intact = lost.map_or(self.position, |lost| lost.sequence.saturating_sub(1));
            RepairFrom::After(remaining.position.min(intact))
        });
        Failure::lost(reason, Loss::new(from, remaining.as_ref().map(Self::encode)))
    }
}

/// Returns an entry ID in a form that sorts like the stream, or `None` for an empty ID.
fn id_parts(id: &str) -> Option<(u64, u64)> {
    let (high, low) = id.split_once('-')?;
    high.parse().ok().zip(low.parse().ok())
}
