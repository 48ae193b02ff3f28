//! Requests on sinks.

use minicbor::{Decode, Encode};

use crate::ids::{OrgId, SinkId};
use crate::record::{DeliveryOrder, SealedSecret, SinkFilter, SinkKind, SinkStart};

/// Creates a sink with its cursor. Refused: `organization_not_found`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateSink {
    /// The organisation whose events the sink gets.
    #[n(0)]
    pub org_id: OrgId,
    /// Made by the proposer.
    #[n(1)]
    pub sink_id: SinkId,
    /// The kind of destination, with its settings.
    #[n(2)]
    pub sink_type: SinkKind,
    /// Selects the events that the sink gets.
    #[n(3)]
    pub filter: SinkFilter,
    /// Decides which event the sink gets first.
    #[n(4)]
    pub start: SinkStart,
    /// The destination's credentials, sealed before they were proposed; record version 1.
    #[n(5)]
    pub credentials: Option<SealedSecret>,
    /// See [`crate::record::Sink::order`]. Needs cluster version 6 where it is given.
    #[n(6)]
    pub order: Option<DeliveryOrder>,
    /// See [`crate::record::Sink::attempts_max`]. Needs cluster version 6 where it is given.
    #[n(7)]
    pub attempts_max: Option<u32>,
    /// See [`crate::record::Sink::name`]. Needs cluster version 7 where it is given.
    #[n(8)]
    pub name: Option<String>,
    /// See [`crate::record::Sink::unwrap_value`]. Needs cluster version 8 if it is given.
    #[n(9)]
    pub unwrap_value: Option<bool>,
}

/// Changes a sink; fields that are `None` stay. Refused: `not_found`, `precondition_failed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UpdateSink {
    /// The organisation that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink to change.
    #[n(1)]
    pub sink_id: SinkId,
    /// The revision that the client saw (`If-Match`).
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// Starts or stops delivery.
    ///
    /// A disabled sink doesn't hold the journal back, and goes on from its cursor when enabled
    /// again. Where the journal was trimmed past the cursor, the sink catches up by content; before
    /// cluster version 6, from the oldest row.
    #[n(3)]
    pub enabled: Option<bool>,
    /// Where and how; the kind itself can't change.
    #[n(4)]
    pub sink_type: Option<SinkKind>,
    /// Which events, from now on.
    #[n(5)]
    pub filter: Option<SinkFilter>,
    /// New credentials; the record version is one above the stored one, else the command is refused.
    #[n(6)]
    pub credentials: Option<SealedSecret>,
    /// See [`crate::record::Sink::order`]. Needs cluster version 6 where it is given.
    #[n(7)]
    pub order: Option<DeliveryOrder>,
    /// See [`crate::record::Sink::attempts_max`]; 0 takes the limit away. Needs cluster version 6 where it is given.
    #[n(8)]
    pub attempts_max: Option<u32>,
    /// A new name; an empty one removes the name. Needs cluster version 7 where it is given.
    #[n(9)]
    pub name: Option<String>,
    /// See [`crate::record::Sink::unwrap_value`]. Needs cluster version 8 if it is given.
    #[n(10)]
    pub unwrap_value: Option<bool>,
}

/// Deletes a sink with its credentials and cursor.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteSink {
    /// The organisation that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink to delete.
    #[n(1)]
    pub sink_id: SinkId,
    /// The revision that the client saw (`If-Match`).
    #[n(2)]
    pub expected_revision: Option<u64>,
}

/// Sets a sink's cursor, backwards too. Refused: `not_found`, `precondition_failed`, `invalid_position`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SeekSink {
    /// The organisation that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink whose cursor is set.
    #[n(1)]
    pub sink_id: SinkId,
    /// The revision that the client saw (`If-Match`).
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// Where the sink goes on.
    #[n(3)]
    pub to: SeekTarget,
}

/// Where a sink goes on after a seek.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SeekTarget {
    /// Where a new sink would begin.
    #[n(0)]
    Start(#[n(0)] SinkStart),
    /// With the event of this sequence.
    #[n(1)]
    Sequence(#[n(0)] u64),
}
