//! A sink's delivery status.

use peat_gateway_state::record::Repair;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SinkState;

/// A sink's delivery state and backlog, as reported by the leader every two seconds.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SinkStatus {
    /// The sink's ID.
    pub sink_id: String,
    /// Whether the sink is delivering, or why it isn't.
    pub state: SinkState,
    /// Unix time in ms at which the sink entered this state; null for a pause from before cluster version 6.
    pub since: Option<u64>,
    /// The last response from a destination that is failing or rejecting events.
    pub reason: Option<String>,
    /// The HTTP status of the last failure, if there was one.
    pub status: Option<u16>,
    /// Why the gateway stopped the sink or dead-lettered events, and what to do.
    pub advice: Option<String>,
    /// Unix time in ms of the next attempt, while the sink is waiting to retry.
    pub next_try_at: Option<u64>,
    /// Unix time in ms at which the sink will be disabled if retries keep failing.
    pub off_at: Option<u64>,
    /// Whether the sink is receiving current documents before it resumes from the journal.
    pub catching_up: bool,
    /// The number of events that the sink hasn't acknowledged, which may include events outside its
    /// filter.
    pub behind_events: u64,
    /// The age in seconds of the oldest unacknowledged event in the journal.
    pub behind_seconds: u64,
    /// The number of rejected events, plus the events queued after them. A successful redrive brings this
    /// to 0, even if the leader changes.
    pub dead_letters: u64,
    /// The number of dead letters that need an operator's decision.
    pub refused_letters: u64,
    /// The number of documents that have dead letters.
    pub documents_waiting: u64,
    /// Problems with the destination that put data at risk, but don't stop delivery.
    #[serde(default)]
    #[schema(required = true)]
    pub warnings: Vec<String>,
    /// The last 10 times that the gateway found data missing from the destination, newest first.
    #[serde(default)]
    #[schema(required = true)]
    pub repairs: Vec<RepairView>,
}

/// A redelivery that the gateway started because a destination lost data or held another gateway's.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RepairView {
    /// Unix time in ms at which the repair started.
    pub began_at: u64,
    /// What was wrong with the destination.
    pub reason: String,
    /// The sequence number after which delivery resumed.
    pub after: u64,
    /// The sequence number that the sink had acknowledged.
    pub through: u64,
    /// Whether the destination received document snapshots instead of the journal's events.
    pub by_snapshot: bool,
}

impl From<Repair> for RepairView {
    fn from(Repair { at, reason, after, through, by_snapshot }: Repair) -> Self {
        Self { began_at: at, reason, after, through, by_snapshot }
    }
}
