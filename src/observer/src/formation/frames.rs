//! Passes the frames from a formation's links to its observation.

use std::collections::{HashSet, VecDeque};

use peat_gateway_mesh::frame::FrameKind;
use peat_gateway_state::space::ReadError;

use crate::document_message::{DocumentMessage, split_frame};
use crate::journal::Journal;
use crate::link::connection::Arrival;
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;

/// Drops snapshots that are superseded by a later snapshot of the same document on the same link.
pub(super) fn drop_superseded_snapshots(frames: &mut VecDeque<Arrival>) {
    if frames.len() < 2 {
        return;
    }
    let mut seen = HashSet::new();
    let mut kept = VecDeque::with_capacity(frames.len());
    while let Some(arrival) = frames.pop_back() {
        let is_replaced = match &arrival {
            Arrival::Frame { link, frame, .. } if frame.kind == FrameKind::StateSnapshot => {
                !seen.insert((*link, frame.key.clone()))
            }
            _ => false,
        };
        if !is_replaced {
            kept.push_front(arrival);
        }
    }
    *frames = kept;
}

/// Passes frames to the observation in order, while the observation has room for more events.
pub(crate) fn observe<J: Journal>(
    observation: &mut Observation<J>,
    frames: &mut VecDeque<Arrival>,
    metrics: &Metrics,
    clock: impl Fn() -> Moment,
) -> Result<(), ReadError> {
    observation.process_deferred(clock())?;
    observation.finish_event(clock().instant);
    while observation.output.has_room()
        && let Some(arrival) = frames.pop_front()
    {
        let (link, mut messages, receipt) = match arrival {
            Arrival::Frame { link, frame, .. } if frame.kind == FrameKind::NegentropyResponse => {
                metrics.frames.inc();
                observation.take_response(link, &frame.payload, clock())?;
                continue;
            }
            Arrival::Frame { link, frame, is_listed, receipt } => {
                if frame.kind == FrameKind::WindowedHistory {
                    observation.skip_windowed_history(link, &frame.key);
                }
                (link, VecDeque::from(split_frame(frame, is_listed, metrics)), receipt)
            }
            Arrival::Partial { link, messages, receipt } => (link, messages, receipt),
            Arrival::Malformed { link, reason } => {
                observation.take(link, DocumentMessage::Malformed(reason), clock())?;
                continue;
            }
            Arrival::Connected { .. } | Arrival::Closed { .. } => continue,
        };
        while observation.output.has_room()
            && let Some(message) = messages.pop_front()
        {
            observation.take(link, message, clock())?;
            observation.finish_event(clock().instant);
        }
        if !messages.is_empty() {
            frames.push_front(Arrival::Partial { link, messages, receipt });
        }
    }
    Ok(())
}
