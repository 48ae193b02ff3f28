//! The leader's delivery status reports for a sink.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{OrgId, SinkId};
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
    pub news: SinkUpdate,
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
        trouble: Option<DeliveryFailure>,
    },
    /// The sink is about to receive its documents as of this sequence. A later leader must not deliver the
    /// journal's events up to this sequence, because they are older than those documents.
    #[n(1)]
    CatchesUp(#[n(0)] u64),
    /// Delivery stops until an operator resumes the sink.
    #[n(2)]
    Halted(#[n(0)] HaltCause),
}
