//! Recognizes the frames that take less time to process than to hand to another thread. (ADR 0047)
//!
//! A few bytes can describe millions of operations, and a small change can complete a large one, so the size of a frame
//! proves nothing on its own.

use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::ids::DocumentKey;

use super::Observation;
use crate::document::replica::Replica;
use crate::journal::Journal;
use crate::reply::LinkId;

/// Maximum size of a light sync message.
const MESSAGE_BYTES_MAX: usize = 2 << 10;
/// Maximum number of operations in a light sync message.
const OPERATIONS_MAX: usize = 64;

impl<J: Journal> Observation<J> {
    /// Whether a frame is a copy of a snapshot that is loaded, or a few operations for a small loaded document.
    pub(crate) fn is_light(&self, link: LinkId, frame: &Frame) -> bool {
        let Ok(document) = DocumentKey::parse(&frame.key) else { return false };
        let payload = &frame.payload;
        let is_loaded = |fits: &dyn Fn(&Replica) -> bool| {
            self.replicas.peek(&document, |replica| replica.is_light() && fits(replica))
                == Some(true)
        };
        match frame.kind {
            FrameKind::StateSnapshot => chunks::heads(payload).is_some_and(|heads| {
                let has_heads = |replica: &Replica| heads.iter().all(|head| replica.holds(head));
                !heads.is_empty() && is_loaded(&has_heads)
            }),
            FrameKind::DeltaSync => {
                payload.len() <= MESSAGE_BYTES_MAX
                    && !self.links.exchange(link, &document).is_some_and(|one| one.is_assembling())
                    && is_loaded(&|_| true)
                    && chunks::has_few_operations(payload, OPERATIONS_MAX)
            }
            _ => false,
        }
    }
}
