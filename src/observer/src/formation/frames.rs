//! Passes the frames from a formation's links to its observation.

use std::collections::{HashSet, VecDeque};
use std::time::Instant;

use peat_gateway_mesh::frame::FrameKind;
use peat_gateway_state::space::ReadError;

use crate::document_message::{DocumentMessage, sightings};
use crate::journal::Journal;
use crate::link::connection::Arrival;
use crate::metrics::Metrics;
use crate::observation::Observation;

/// Drops snapshots that are superseded by a later snapshot of the same document on the same link.
pub(super) fn keep_newest_states(frames: &mut VecDeque<Arrival>) {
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
) -> Result<(), ReadError> {
    let now = Instant::now();
    observation.take_rested(now)?;
    while observation.has_room()
        && let Some(arrival) = frames.pop_front()
    {
        let (link, mut said, share) = match arrival {
            Arrival::Frame { link, frame, is_listed, share } => {
                if frame.kind == FrameKind::WindowedHistory {
                    observation.skip_windowed_history(link, &frame.key);
                }
                (link, VecDeque::from(sightings(frame, is_listed, metrics)), share)
            }
            Arrival::Begun { link, said, share } => (link, said, share),
            Arrival::Malformed { link, reason } => {
                observation.take(link, DocumentMessage::Malformed(reason), now)?;
                continue;
            }
            Arrival::Connected { .. } | Arrival::Closed { .. } => continue,
        };
        while observation.has_room()
            && let Some(sighting) = said.pop_front()
        {
            observation.take(link, sighting, now)?;
        }
        if !said.is_empty() {
            frames.push_front(Arrival::Begun { link, said, share });
        }
    }
    Ok(())
}
