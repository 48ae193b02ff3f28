//! Throughput, lag and errors over the last 24 hours.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Throughput, lag and errors over time, as the responding node recorded them.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FlowHistoryView {
    /// The length of each interval in ms: 5 s for a range of up to 15 minutes, and otherwise 5 minutes.
    pub step_ms: u64,
    /// The intervals, oldest first. Those in which the node was down or had no quorum are omitted.
    pub intervals: Vec<FlowInterval>,
}

/// The event flow during one interval, over all selected organizations and sinks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlowInterval {
    /// Unix time in ms at which the interval began.
    pub at: u64,
    /// How much of the interval the node recorded, in ms. Divide a count by this to get a rate.
    pub observed_ms: u64,
    /// The number of events that were added to the journals.
    pub changes: u64,
    /// The number of events that destinations accepted.
    pub delivered: u64,
    /// The highest lag of any sink, in events.
    pub lag: u64,
    /// The sum of each sink's highest number of dead letters.
    pub dead_letters: u64,
    /// The number of sinks that were at some point neither running nor paused.
    pub failing_sinks: u64,
}
