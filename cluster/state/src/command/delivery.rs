//! The leader's delivery status reports for a sink.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{OrgId, SinkId};
use crate::record::coverage::RepairFrom;
use crate::record::{Attempt, DeliveryFailure, HaltCause};

/// Records a sink status update.
///
/// Rejected with: `not_found`, or `precondition_failed` if the sink has been modified in the meantime.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportSink {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the sink.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink that the report is about.
    #[n(2)]
    pub sink_id: SinkId,
    /// The revision of the sink that the update applies to.
    #[n(3)]
    pub revision: u64,
    /// The status update to record.
    #[n(4)]
    pub update: SinkUpdate,
}

/// A sink status update.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SinkUpdate {
    /// Events were sent.
    #[n(0)]
    Tried {
        /// The attempts since the last report, oldest first.
        #[n(0)]
        attempts: Vec<Attempt>,
        /// Why deliveries fail; `None` while the destination accepts events.
        #[n(1)]
        last_failure: Option<DeliveryFailure>,
    },
    /// The sink is about to receive its documents as of this sequence. A later leader must not deliver the
    /// journal's events up to this sequence, because they are older than those documents.
    #[n(1)]
    CatchesUp(#[n(0)] u64),
    /// Delivery stops until an operator resumes the sink.
    #[n(2)]
    Halted(#[n(0)] HaltCause),
    /// Like [`SinkUpdate::CatchesUp`], because the next event lacks the images that the sink needs. Requires
    /// version 8.
    #[n(3)]
    LacksImages(#[n(0)] u64),
    /// The destination lost data, so the cursor is rewound in a new round. Requires version 8.
    #[n(4)]
    Lost {
        /// The [`crate::record::Cursor::round`] in which the loss was found. In any other round, the update has
        /// no effect.
        #[n(0)]
        round: Option<u64>,
        /// Where delivery resumes.
        #[n(1)]
        from: RepairFrom,
        /// What is wrong with the destination.
        #[n(2)]
        reason: String,
        /// Describes what the destination still has, and replaces [`crate::record::Cursor::checkpoint`].
        #[n(3)]
        checkpoint: Option<String>,
    },
    /// Replaces the sink's warnings. Requires version 8.
    #[n(5)]
    Warnings(#[n(0)] Vec<String>),
}
