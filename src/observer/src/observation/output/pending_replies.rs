//! Holds back each reply until every change that it mentions is committed.
//!
//! A device never offers a change again once the gateway has acknowledged it. If the leader failed between the reply
//! and the commit, nothing would announce that change to the next one.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

use crate::reply::Urgency;
use crate::reply::{LinkId, SyncReply};

/// Maximum number of pending replies per link and document. The oldest is kept so that a busy document gets
/// a reply at all. The second is replaced by each newer reply.
const PER_DOCUMENT_MAX: usize = 2;

/// The pending replies of one formation.
#[derive(Default)]
pub(super) struct PendingReplies {
    /// The replies, ordered by the ticket that each waits for.
    replies: BTreeMap<(u64, LinkId, DocumentKey), (Bytes, Urgency)>,
    tickets: HashMap<LinkId, HashMap<DocumentKey, Vec<u64>>>,
}

impl PendingReplies {
    /// Holds a reply until `ticket` is committed.
    pub(super) fn keep(&mut self, ticket: u64, reply: SyncReply) {
        let SyncReply { link, document, payload, mut urgency } = reply;
        let tickets = self.tickets.entry(link).or_default().entry(document.clone()).or_default();
        if tickets.last() != Some(&ticket) {
            if tickets.len() == PER_DOCUMENT_MAX
                && let Some(newest) = tickets.pop()
                && let Some((_, before)) = self.replies.remove(&(newest, link, document.clone()))
            {
                urgency = urgency.min(before);
            }
            tickets.push(ticket);
        }
        let slot = (ticket, link, document);
        if let Some((_, before)) = self.replies.get(&slot) {
            urgency = urgency.min(*before);
        }
        self.replies.insert(slot, (payload, urgency));
    }

    /// Removes and returns a reply whose ticket is at most `committed`.
    pub(super) fn take(&mut self, committed: u64) -> Option<SyncReply> {
        let first = self.replies.first_entry().filter(|entry| entry.key().0 <= committed)?;
        let ((ticket, link, document), (payload, urgency)) = first.remove_entry();
        if let Some(documents) = self.tickets.get_mut(&link)
            && let Some(tickets) = documents.get_mut(&document)
        {
            tickets.retain(|waiting| *waiting != ticket);
            if tickets.is_empty() {
                documents.remove(&document);
            }
        }
        Some(SyncReply { link, document, payload, urgency })
    }

    /// Drops a document's pending replies on all links.
    pub(super) fn forget_document(&mut self, document: &DocumentKey) {
        for (link, documents) in &mut self.tickets {
            for ticket in documents.remove(document).into_iter().flatten() {
                self.replies.remove(&(ticket, *link, document.clone()));
            }
        }
    }

    /// Drops a link's pending replies.
    pub(super) fn forget_link(&mut self, link: LinkId) {
        for (document, tickets) in self.tickets.remove(&link).into_iter().flatten() {
            for ticket in tickets {
                self.replies.remove(&(ticket, link, document.clone()));
            }
        }
    }

    /// Whether no reply is pending.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }
}
