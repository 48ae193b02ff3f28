//! The batches that a feed passes to its worker, and the source that selects and encodes their events.

use std::sync::Arc;

use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::EventKind;
use peat_gateway_state::record::Sink;
use tokio::sync::oneshot;

use super::render::Renderer;
use super::sinks::Delivery;

/// A range of the journal, filtered for one sink.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The matching events, in sequence order.
    pub(crate) deliveries: Vec<Delivery>,
    /// The last sequence in the range, including events that were filtered out.
    pub(crate) through: u64,
    /// Whether the range ends early, because the next event lacks the images that the sink needs.
    pub(crate) lacks_images: bool,
    /// Set if the events are a backfill's snapshots. Signals that all of them are delivered or dead-lettered.
    pub(crate) backfilled: Option<oneshot::Sender<()>>,
}

/// Selects and encodes the events that a feed reads.
pub(crate) struct Source {
    /// The sink, whose filter events must pass.
    pub(crate) sink: Sink,
    /// Encodes the sink's events.
    pub(crate) renderer: Arc<Renderer>,
}

impl Source {
    pub(crate) fn wants(&self, stored: &JournaledEvent) -> bool {
        let event = &stored.event;
        let filter = &self.sink.filter;
        if self.renderer.withholds(stored) {
            false
        } else if event.kind == EventKind::Presence {
            self.renderer.has_presence && filter.has_formation(&event.app_id)
        } else {
            filter.matches(&event.app_id, &event.document, event.kind)
                || self.renderer.erasures.contains(&stored.sequence)
        }
    }

    /// Encodes an event that the journal doesn't have in this form.
    pub(crate) fn with_copy(&self, stored: JournaledEvent) -> Delivery {
        let delivery = self.renderer.delivery(&stored, false);
        Delivery { unjournaled: Some(Arc::new(stored.event)), ..delivery }
    }
}
