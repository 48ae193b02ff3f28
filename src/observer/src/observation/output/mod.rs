//! What an observation produces: items for the pipeline, each with a ticket, and the replies that wait for those.

mod pending_replies;

use std::collections::VecDeque;

use peat_gateway_state::ids::DocumentKey;

use crate::journal::item::Item;
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::{LinkId, SyncReply};
use pending_replies::PendingReplies;

/// Maximum number of items waiting for the pipeline. At the limit, no frames are read from the links.
const QUEUED_ITEMS_MAX: usize = 256;
/// Maximum total size of the uncommitted items. The last message may exceed the limit by its own size.
const UNCOMMITTED_BYTES_MAX: usize = 64 << 20;

/// The same while the node's events exceed their share of the memory budget.
const UNCOMMITTED_BYTES_MAX_IF_FULL: usize = 512 << 10;
/// Maximum number of uncommitted items while the node's memory budget is exhausted. Each pins a replica.
const UNCOMMITTED_ITEMS_MAX_IF_EXHAUSTED: u64 = 16;

/// One formation's queues of items and replies.
pub(crate) struct Output {
    newest_ticket: u64,
    committed: u64,
    /// Input pauses until this ticket is committed, because a dropped replica held uncommitted
    /// changes and can't be rebuilt earlier.
    paused_until_ticket: u64,
    items: VecDeque<Item>,
    budget: MemoryBudget,
    /// Counts the uncommitted items, including those that the pipeline has taken.
    charge: Charge,
    uncommitted: VecDeque<Uncommitted>,
    waiting: PendingReplies,
    ready: Vec<SyncReply>,
}

/// The memory to release when an item is committed.
struct Uncommitted {
    ticket: u64,
    bytes: usize,
}

impl Output {
    pub(super) fn new(budget: MemoryBudget) -> Self {
        Self {
            newest_ticket: 0,
            committed: 0,
            paused_until_ticket: 0,
            items: VecDeque::new(),
            charge: budget.charge(Usage::Events, 0),
            uncommitted: VecDeque::new(),
            budget,
            waiting: PendingReplies::default(),
            ready: Vec::new(),
        }
    }

    /// Returns the ticket of the newest item.
    pub(crate) fn newest_ticket(&self) -> u64 {
        self.newest_ticket
    }

    /// Returns the ticket up to which every item has been journaled or reported as failed.
    pub(crate) fn committed(&self) -> u64 {
        self.committed
    }

    /// Queues an item, which must have the next ticket.
    pub(super) fn push(&mut self, item: Item) {
        self.newest_ticket = item.ticket;
        self.charge.add(item.bytes);
        self.uncommitted.push_back(Uncommitted { ticket: item.ticket, bytes: item.bytes });
        self.items.push_back(item);
    }

    /// Takes the next item for the pipeline, in order.
    pub(crate) fn next_item(&mut self) -> Option<Item> {
        self.items.pop_front()
    }

    /// Returns the size of the uncommitted items.
    pub(crate) fn uncommitted_bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// Whether items are waiting for the pipeline.
    pub(crate) fn has_items(&self) -> bool {
        !self.items.is_empty()
    }

    /// Whether there is capacity to process more messages.
    pub(crate) fn has_room(&self) -> bool {
        self.committed >= self.paused_until_ticket
            && self.items.len() < QUEUED_ITEMS_MAX
            && self.charge.bytes() < UNCOMMITTED_BYTES_MAX
 && (self.charge.bytes() < UNCOMMITTED_BYTES_MAX_IF_FULL || self.budget.has_room(Usage::Events, 0))
            // Only this formation's commits wake its task, so it never waits unless it has uncommitted items.
            && (self.newest_ticket < self.committed + UNCOMMITTED_ITEMS_MAX_IF_EXHAUSTED
                || !self.budget.is_exhausted())
    }

    /// Pauses input until all items so far are committed.
    pub(super) fn pause(&mut self) {
        self.paused_until_ticket = self.newest_ticket;
    }

    /// Releases the replies that were waiting for `ticket`.
    pub(super) fn commit(&mut self, ticket: u64) {
        self.committed = self.committed.max(ticket);
        while let Some(Uncommitted { bytes, .. }) =
            self.uncommitted.pop_front_if(|item| item.ticket <= ticket)
        {
            self.charge.subtract(bytes);
        }
        while let Some(reply) = self.waiting.take(self.committed) {
            self.ready.push(reply);
        }
    }

    /// Sends a reply immediately, or holds it until `ticket` is committed.
    pub(super) fn reply_when_committed(&mut self, ticket: u64, reply: SyncReply) {
        if ticket <= self.committed {
            self.ready.push(reply);
        } else {
            self.waiting.keep(ticket, reply);
        }
    }

    /// Takes the replies that are ready to send.
    pub(crate) fn take_replies(&mut self) -> Vec<SyncReply> {
        std::mem::take(&mut self.ready)
    }

    /// Drops a document's pending replies on all links.
    pub(super) fn forget_document(&mut self, document: &DocumentKey) {
        self.waiting.forget_document(document);
    }

    /// Drops a link's pending replies.
    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.waiting.forget_link(link);
    }

    /// Whether any reply is waiting for a commit.
    #[cfg(test)]
    pub(crate) fn has_pending_replies(&self) -> bool {
        !self.waiting.is_empty()
    }
}
