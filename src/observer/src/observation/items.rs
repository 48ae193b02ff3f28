//! Completes a replica's new events, and turns them into items for the pipeline.

use peat_gateway_state::command::{EventBody, NewEvent};
use peat_gateway_state::ids::DocumentKey;

use super::Observation;
use crate::document::replica::Replica;
use crate::journal::item::Item;
use crate::journal::pipeline::pieces;
use crate::journal::{Journal, spans};
use crate::reply::LinkId;

impl<J: Journal> Observation<J> {
    /// Queues events for the pipeline in items that fit a command, and records the last ticket in the replica.
    pub(super) fn enqueue(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        replica: &mut Replica,
        mut events: Vec<NewEvent>,
    ) {
        if events.is_empty() {
            return;
        }
        if !replica.is_deleted() {
            self.devices.record_stored(document, |hash| replica.knows(hash));
            self.reviews.record_content(document, &events);
        }
        self.reviews.record_events(document, replica, self.now.unix_ms);
        let too_deep = self.update_gaps(link, document, replica, &events).then_some(true);
        events.iter_mut().for_each(|event| event.too_deep = too_deep);
        for event in &mut events {
            match event.body {
                EventBody::Versions { .. } if replica.is_deleted() => {
                    replica.images.complete_deleted(event)
                }
                _ => replica.images.complete(event),
            }
        }
        self.metrics.changes_observed.inc_by(events.len() as u64);
        let sender = self.links.key_of(link);
        if !replica.is_diverged() {
            // Mirrors what `apply` will do.
            replica.versions.holders = Vec::from_iter(self.links.device_of(link));
        }
        for (events, bytes) in pieces(events) {
            replica.newest_ticket = self.output.newest_ticket() + 1;
            let item = Item {
                app: self.store.app.clone(),
                document: document.clone(),
                ticket: replica.newest_ticket,
                sender,
                events,
                bytes,
                trace: None,
            };
            let trace = spans::received(&self.store.org, &item, self.now.span_start);
            self.output.push(Item { trace, ..item });
        }
    }
}
