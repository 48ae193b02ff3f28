//! What the leader reports about delivery to one sink.

use minicbor::{Decode, Encode};

use super::leader::Fence;
use crate::ids::{OrgId, SinkId};
use crate::record::{Attempt, HaltCause, Trouble};

/// Notes news of a sink. Refused: `not_found`, and `precondition_failed` where the sink was changed since.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportSink {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The organisation that owns the sink.
    #[n(1)]
    pub org_id: OrgId,
    /// The sink that the report is about.
    #[n(2)]
    pub sink_id: SinkId,
    /// The revision of the sink that the news is about.
    #[n(3)]
    pub revision: u64,
    /// The change in the sink's condition that is recorded.
    #[n(4)]
    pub news: SinkNews,
}

/// What happened to a sink.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SinkNews {
    /// Events were sent.
    #[n(0)]
    Tried {
        /// The attempts since the last report, the oldest first.
        #[n(0)]
        attempts: Vec<Attempt>,
        /// Why deliveries fail; `None` while the destination accepts events.
        #[n(1)]
        trouble: Option<Trouble>,
    },
    /// The sink is about to get its documents as they were at this sequence. A later leader must
    /// not deliver the journal's events up to here, which are older than these documents.
    #[n(1)]
    CatchesUp(#[n(0)] u64),
    /// The sink is to stand still until an operator resumes it.
    #[n(2)]
    Halted(#[n(0)] HaltCause),
}
