//! Turns a document's new events into items for the pipeline.

use std::time::Instant;

use peat_gateway_state::command::{NewEvent, PEAT_NODE_FROM};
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
        *self.change_counts.entry(link).or_default() += events.len() as u64;
        if !events.is_empty() && !replica.is_deleted() {
            self.recheck_changed(link, document, Instant::now());
        }
        let too_deep = self.update_gaps(link, document, replica, &events).then_some(true);
        match self.journal.version() >= PEAT_NODE_FROM {
            true => events.iter_mut().for_each(|event| event.too_deep = too_deep),
            false => events.iter_mut().for_each(|event| event.wrapping = None),
        }
        events.iter_mut().for_each(|event| replica.images.complete(event));
        self.metrics.changes_observed.inc_by(events.len() as u64);
        let sender = self.links.get(&link).map(|state| state.peer);
        if !events.is_empty() && !replica.is_diverged() {
            // Mirrors what `apply` will do.
            replica.versions.holders = Vec::from_iter(sender);
        }
        for (events, bytes) in pieces(events) {
            self.newest_ticket += 1;
            replica.newest_ticket = self.newest_ticket;
            self.items_charge.add(bytes);
            let item = Item {
                app: self.app.clone(),
                document: document.clone(),
                ticket: self.newest_ticket,
                sender,
                events,
                bytes,
                trace: None,
            };
            let trace = spans::received(&self.org, &item, self.received_at);
            self.items.push_back(Item { trace, ..item });
        }
    }
}
