//! An organization's event flow over time.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SinkState;

/// An organization's journal head and the progress of its sinks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Flow {
    /// The sequence number of the newest event in the journal.
    pub head: u64,
    /// The sinks, keyed by ID.
    pub sinks: BTreeMap<String, SinkFlow>,
}

/// A sink's state and position in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SinkFlow {
    /// The sink's display name; null if it has none.
    pub name: Option<String>,
    /// The kind of sink: the key of its `sink_type`, such as `Webhook`.
    pub kind: String,
    /// Whether the sink is delivering, or why it isn't.
    pub state: SinkState,
    /// The sequence number up to which all events are acknowledged.
    pub acknowledged: u64,
    /// The number of events that the destination has accepted, including redeliveries. Unlike `acknowledged`, it
    /// excludes filtered, skipped and dead-lettered events. Null until the sink makes progress at cluster version 8.
    pub delivered: Option<u64>,
    /// The number of events that the sink hasn't acknowledged.
    pub behind: u64,
    /// The number of dead letters: events that the sink rejected, and events queued after them.
    pub dead_letters: u64,
    /// The number of warnings in the sink's status.
    #[serde(default)]
    #[schema(required = true)]
    pub warnings: u64,
}

/// A sample of an organization's event flow.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FlowPoint {
    /// Unix time in ms at which the sample was taken.
    pub at: u64,
    #[serde(flatten)]
    #[expect(missing_docs, reason = "a doc comment would change the OpenAPI schema")]
    pub flow: Flow,
}

/// An organization's event flow over time.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FlowSeries {
    /// The organization's ID.
    pub org_id: String,
    /// One point every 5 s, oldest first, followed by a point for the current time.
    pub points: Vec<FlowPoint>,
}
