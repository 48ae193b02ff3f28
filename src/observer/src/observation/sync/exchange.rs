//! The sync state of one document on one link, and the replies built from that state.
//!
//! ```text
//!  device: heads, have, changes ───────► Exchange::reply ───► heads  ⊆ announced by the device and known here
//!                                            ▲                need   ⊆ announced or depended on by the device
//!                                            │                have   = Bloom filter of the gateway's changes
//!                                         Replica             changes: only the existence guard
//! ```
//!
//! Replies differ from standard Automerge replies in three ways, so that the gateway relays nothing and only
//! missing changes are resent after a failover (ADR 0003):
//!
//! * A reply contains the device's heads, not the gateway's. A head from another device would make this
//!   device request it.
//! * A reply carries no flags. A device that sees flags assumes that the gateway supports V2, and responds to
//!   empty heads with the whole document. Without flags, it sends only the changes that the filter lacks. One
//!   of the flags is read-only, which would stop the device from sending anything.
//! * Missing changes are requested only a few times in a row. Automerge assumes that nothing is lost, so if
//!   one peer has lost data, the two would exchange messages indefinitely.
//!
//! # Parking
//!
//! peat-mesh counts a push for which Automerge generates no message as a failure, and five in a row open its
//! circuit breaker until the device restarts. That happens when a device polls, or echoes a document that it
//! has just stored, while its previous message is still awaiting a reply. Any message from the gateway that
//! triggers a response can therefore cause a failure.
//!
//! Probes and confirmations of unchanged documents therefore *park* the device's sync state: they
//! claim a last sync at a change that doesn't exist. Automerge then returns a reset message with the
//! device's heads on every attempt, never nothing. The next request for changes replaces the claim.
//! A parked device that relays a change that the gateway already has needs no reply.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use automerge::sync::{ChunkList, Have, Message, MessageVersion};
use automerge::{Change, ChangeHash};

use super::orphan_budget::{OrphanBudget, Reservation};
use super::search::Search;
use crate::device::timing::{IDLE_TIMEOUT, POLL_INTERVAL};
use crate::document::graph;
use crate::document::replica::Replica;
use crate::reply::ACK_DELAY;

/// After this many consecutive replies without progress, the next reply makes the device restart the sync.
const STALLED_REPLIES_BEFORE_RESET: u32 = 2;
/// How long the document isn't requested on this link if restarting the sync made no progress either.
pub(crate) const REQUEST_RETRY_DELAY: Duration = POLL_INTERVAL;
/// How long a request may be in flight before newer changes are requested anyway.
const REQUEST_WAIT_MAX: Duration = IDLE_TIMEOUT;
/// Writes that are closer than this are acknowledged immediately, because their writer may be waiting for that.
const REWRITE_INTERVAL_MIN: Duration = Duration::from_millis(250);
/// Minimum time between two confirmations of the same offer. Some devices store a document on each
/// confirmation and offer whatever they store, which would cause a busy loop. Others offer everything every
/// five seconds and drop a peer after five offers without a reply, so the interval must be shorter than that.
const CONFIRMATION_INTERVAL_MIN: Duration = Duration::from_millis(1500);
/// The interval grows by this many round trips, because the offer that a confirmation causes takes one to arrive.
const CONFIRMATION_ROUND_TRIPS: u32 = 4;
/// The longest that the interval gets.
const CONFIRMATION_INTERVAL_MAX: Duration = POLL_INTERVAL.saturating_mul(3);

/// Bytes that aren't an Automerge chunk, sent as the changes of every message. Devices store an empty document for any
/// valid sync message with an unknown key, and any reply may cross a silent deletion or an expiry. Automerge skips an invalid
/// chunk if the document has content and returns an error if it is empty, so the device then stores nothing.
pub(crate) const EXISTENCE_GUARD: &[u8] = b"probe";

/// The change at which a parking message claims to have last synced. No document contains it.
pub(crate) const UNKNOWN_CHANGE: ChangeHash = ChangeHash([0xff; 32]);

/// A change whose ancestors are missing, with its reserved memory.
struct Orphan {
    change: Change,
    _reservation: Reservation,
}

/// A device's sync message without its changes.
pub(crate) struct Announcement {
    /// The device's heads of the document, sorted.
    pub heads: Vec<ChangeHash>,
    /// The device's summaries of the changes that it has.
    pub have: Vec<Have>,
    /// Whether the message carried changes.
    pub carried_changes: bool,
    /// The number of changes in the message that this link hadn't delivered before.
    pub new_changes: usize,
    /// Whether the message was part of a list of documents, in which case the device expects no reply.
    pub is_listed: bool,
    /// Whether the version is needed as a whole, even if its heads are known.
    pub is_wanted: bool,
    /// Whether the response to the latest request may still be under way.
    pub is_receiving: bool,
    /// The link's round-trip time.
    pub round_trip: Duration,
}

impl Announcement {
    /// Whether this is Automerge's reset message: the device doesn't know our last sync.
    pub(super) fn is_reset(&self) -> bool {
        !self.heads.is_empty() && self.have == [Have::default()] && !self.carried_changes
    }
}

/// The sync state of one document on one link.
pub(crate) struct Exchange {
    /// Sorted hashes that this device announced and the gateway has.
    shared: Vec<ChangeHash>,
    /// Changes from this device whose ancestors are missing.
    orphans: HashMap<ChangeHash, Orphan>,
    orphan_budget: OrphanBudget,
    /// The heads in the latest reply, and when it was built.
    last_reply: Option<(Vec<ChangeHash>, Instant)>,
    /// The hashes that the latest reply requested.
    requested: Vec<ChangeHash>,
    /// When changes were last requested, unless the device has since repeated an offer.
    requested_at: Option<Instant>,
    /// Whether the request in flight has followed a finished one within [`ACK_DELAY`].
    is_rewritten: bool,
    stalled_replies: u32,
    /// Boxed, because few exchanges have one.
    search: Option<Box<Search>>,
    /// Whether the device was probed with this document, in which case its response needs no reply.
    is_probed: bool,
    /// Whether the next report is the response to a recheck.
    is_rechecked: bool,
}

impl Exchange {
    /// Creates the state of an exchange before its first message.
    pub(crate) fn new(orphan_budget: OrphanBudget) -> Self {
        Self {
            shared: Vec::new(),
            orphans: HashMap::new(),
            orphan_budget,
            last_reply: None,
            requested: Vec::new(),
            requested_at: None,
            is_rewritten: false,
            stalled_replies: 0,
            search: None,
            is_probed: false,
            is_rechecked: false,
        }
    }

    /// Removes and returns the orphaned changes, so that they can be retried together with new ones.
    pub(crate) fn take_orphans(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.orphans).into_values().map(|orphan| orphan.change).collect()
    }

    /// Buffers changes whose ancestors are missing, within the memory budget.
    pub(crate) fn keep_orphans(&mut self, orphans: Vec<Change>) {
        for change in orphans {
            if let Some(reservation) = self.orphan_budget.reserve(change.raw_bytes().len()) {
                self.orphans.insert(change.hash(), Orphan { change, _reservation: reservation });
            }
        }
    }

    /// Returns the held changes that a version builds on, and its orphaned changes in causal order. Returns `None` if
    /// a change is still missing.
    pub(crate) fn assemble(
        &self,
        replica: &Replica,
        heads: &[ChangeHash],
    ) -> Option<graph::HistorySuffix> {
        let orphan = |hash: &ChangeHash| self.orphans.get(hash).map(|orphan| &orphan.change);
        graph::since_base(heads, |hash| replica.holds(hash), orphan)
    }

    /// Returns the hashes that the device announced earlier and that the gateway has.
    pub(crate) fn shared(&self) -> &[ChangeHash] {
        &self.shared
    }

    /// Makes the next request ask for the device's whole history.
    pub(crate) fn require_history(&mut self) {
        self.search.get_or_insert_default().require_history();
    }

    /// Moves the search on if the announcement rejects its guess. See [`Search::process_reset`].
    pub(crate) fn advance_search<E>(
        &mut self,
        announcement: &Announcement,
        now: Instant,
        read_earlier: impl FnOnce() -> Result<Vec<Vec<ChangeHash>>, E>,
    ) -> Result<(), E> {
        if let Some(search) = &mut self.search
            && announcement.is_reset()
            && search.process_reset(&announcement.heads, now, read_earlier)?
        {
            // The next request differs, so the exchange hasn't stalled.
            self.requested.clear();
        }
        Ok(())
    }

    /// Whether this link waits for the ancestors of `hash`.
    pub(crate) fn has_orphan(&self, hash: &ChangeHash) -> bool {
        self.orphans.contains_key(hash)
    }

    /// Whether changes wait for their ancestors, or the point where the histories meet is being searched for.
    pub(crate) fn is_assembling(&self) -> bool {
        !self.orphans.is_empty() || self.search.is_some()
    }

    /// Whether requested changes are still outstanding.
    pub(crate) fn is_incomplete(&self) -> bool {
        !self.requested.is_empty()
    }

    /// Whether the device is likely to write again, and to discard its sync state, before it needs an acknowledgment.
    pub(crate) fn is_rewritten(&self) -> bool {
        self.is_rewritten
    }

    /// Returns the hashes that the latest reply requested.
    pub(crate) fn requested(&self) -> &[ChangeHash] {
        &self.requested
    }

    /// Whether nothing is buffered, and nothing is expected from the device.
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_incomplete() && self.orphans.is_empty() && !self.is_probed && !self.is_rechecked
    }

    /// Returns a probe: a message that any device responds to and that leaves its document unchanged.
    pub(crate) fn document_probe(&mut self, replica: &Replica) -> Message {
        if !self.is_incomplete() {
            self.expect_recheck();
            return Self::probe();
        }
        self.is_probed = true;
        if replica.is_partial() {
            // The device's response continues the search.
            return Self::probe();
        }
        // A device responds to empty heads with its own heads. The filter lists all known changes, so that
        // none is sent again.
        let have = vec![replica.filter_since(&[], Some(replica.replaced()))];
        Message { have, ..Self::probe() }
    }

    /// Records that the next report is the response to a probe.
    pub(crate) fn expect_recheck(&mut self) {
        self.is_rechecked = true;
    }

    /// Whether the next report responds to a recheck.
    pub(crate) fn is_rechecked(&self) -> bool {
        self.is_rechecked
    }

    /// Returns a message to which a device responds with only its heads, and only if it has the document.
    pub(crate) fn probe() -> Message {
        parking(Vec::new())
    }

    /// Returns the reply, or `None` if the device needs no confirmation or it is too early to request again.
    ///
    /// `replica` must already contain the message's changes. The reply is accurate only once everything that
    /// the replica currently holds is committed, and must not be sent earlier.
    pub(crate) fn reply(
        &mut self,
        replica: &Replica,
        announcement: &Announcement,
        now: Instant,
    ) -> Option<Message> {
        self.update_shared(replica, announcement);
        let needs = self.needs(replica, announcement);
        if needs.hashes.is_empty() {
            let have = self.needs_summary(announcement).then(|| self.have(replica));
            return self.confirm(have, announcement, now);
        }
        let is_repeated = announcement.new_changes == 0 && self.requested == needs.hashes;
        if announcement.is_receiving && (is_repeated || self.crosses_request(announcement, now)) {
            // Asking again would make the device send the changes a second time, and so lengthen the queue that delays
            // them. If they don't come, a reminder asks.
            self.requested = needs.hashes;
            self.is_rewritten = false;
            return None;
        }
        // As in Automerge, a device needs no filter if ancestors are requested by hash.
        let only_heads =
            needs.hashes.iter().all(|hash| announcement.heads.binary_search(hash).is_ok());
        let mut restart = needs.replaced;
        if !only_heads && replica.is_trimmed() {
            restart |= self.search.get_or_insert_default().count_ancestor_request();
        }
        if let Some(search) = self.search.as_mut().filter(|search| search.needs_history()) {
            let is_due = search.try_request_history(now);
            self.requested.clone_from(&needs.hashes);
            self.last_reply = None;
            return is_due.then(|| message(Vec::new(), needs.hashes, vec![Have::default()]));
        }
        if is_repeated {
            self.stalled_replies += 1;
        } else {
            self.stalled_replies = 0;
        }
        if self.stalled_replies > STALLED_REPLIES_BEFORE_RESET {
            if self.requested_at.is_some_and(|at| now.duration_since(at) < REQUEST_RETRY_DELAY) {
                return None;
            }
            restart = true;
        } else if self.stalled_replies == STALLED_REPLIES_BEFORE_RESET {
            restart = true;
        }
        let is_soon = |at: Instant| (REWRITE_INTERVAL_MIN..ACK_DELAY).contains(&(now - at));
        self.is_rewritten = !self.is_incomplete() && self.requested_at.is_some_and(is_soon);
        self.requested.clone_from(&needs.hashes);
        self.requested_at = Some(now);
        self.last_reply = None;
        if !restart && !only_heads {
            return Some(message(self.shared.clone(), needs.hashes, Vec::new()));
        }
        let mut since = if restart { Vec::new() } else { self.held_shared(replica) };
        if since.is_empty() && replica.is_partial() {
            let search = self.search.get_or_insert_default();
            since = search.guess(replica.heads(), &announcement.heads, now);
        }
        let have = replica.filter_since(&since, (!needs.replaced).then_some(replica.replaced()));
        // Empty heads make the device reset its record of the changes that it has sent.
        let heads = if restart { Vec::new() } else { self.shared.clone() };
        Some(message(heads, needs.hashes, vec![have]))
    }

    /// Whether the device made an offer before it got the latest request, whose response then has these changes too.
    fn crosses_request(&self, announcement: &Announcement, now: Instant) -> bool {
        let is_offer = !announcement.carried_changes && !announcement.is_reset();
        let is_recent = self.requested_at.is_some_and(|at| now < at + REQUEST_WAIT_MAX);
        is_offer && is_recent && self.is_incomplete() && !self.is_probed
    }

    /// Whether an announcement of the gateway's own heads can be handled without the replica.
    pub(crate) fn can_confirm_unchanged(&self, announcement: &Announcement) -> bool {
        !self.is_incomplete() && self.orphans.is_empty() && !self.needs_summary(announcement)
    }

    /// Like [`Exchange::reply`], for an announcement that [`Exchange::can_confirm_unchanged`] accepts.
    pub(crate) fn confirm_unchanged(
        &mut self,
        announcement: &Announcement,
        now: Instant,
    ) -> Option<Message> {
        let is_relayed = self.shared != announcement.heads && self.last_reply.is_some();
        self.shared.clone_from(&announcement.heads);
        if is_relayed && announcement.is_reset() && self.is_settled() {
            // The device is still parked. If it waits for an acknowledgment, it repeats the offer.
            return None;
        }
        self.confirm(None, announcement, now)
    }

    /// Whether a confirmation must summarize the gateway's changes, instead of parking the device.
    fn needs_summary(&self, announcement: &Announcement) -> bool {
        // Devices that respond in batches (peat-mesh rc.53 and later) replace a channel that doesn't confirm.
        announcement.carried_changes || (announcement.is_listed && self.is_rechecked)
    }

    /// Updates the shared heads from the device's announcement.
    fn update_shared(&mut self, replica: &Replica, announcement: &Announcement) {
        // A device that has lost the shared heads reports that with an empty summary. Sending the same heads
        // again would get the same response indefinitely.
        if announcement.is_reset() {
            self.shared.clear();
        }
        // Cloned rather than collected, which would allocate room for four hashes.
        let mut known = announcement.heads.clone();
        known.retain(|hash| replica.knows(hash));
        if known.len() == announcement.heads.len() {
            self.shared = known;
        } else {
            self.shared =
                self.shared.drain(..).chain(known).collect::<BTreeSet<_>>().into_iter().collect();
        }
    }

    /// Builds the reply for a device that has no new changes.
    fn confirm(
        &mut self,
        summary: Option<Have>,
        announcement: &Announcement,
        now: Instant,
    ) -> Option<Message> {
        self.requested = Vec::new();
        // A device that polls or echoes counts a failure whenever it finds the document unacknowledged.
        self.requested_at.take_if(|_| !announcement.carried_changes);
        self.is_rewritten = false;
        self.stalled_replies = 0;
        self.orphans = HashMap::new();
        self.search = None;
        let is_probed = std::mem::take(&mut self.is_probed);
        let is_rechecked = std::mem::take(&mut self.is_rechecked);
        let previous = self.last_reply.take();
        let confirmed_at =
            previous.as_ref().filter(|(heads, _)| *heads == announcement.heads).map(|(_, at)| *at);
        let interval =
            CONFIRMATION_INTERVAL_MIN + announcement.round_trip * CONFIRMATION_ROUND_TRIPS;
        let was_just_confirmed = confirmed_at
            .is_some_and(|at| now.duration_since(at) < interval.min(CONFIRMATION_INTERVAL_MAX));
        self.last_reply = Some((announcement.heads.clone(), now));
        if let Some(have) = summary {
            return Some(message(self.shared.clone(), Vec::new(), vec![have]));
        }
        if announcement.is_reset()
            && (confirmed_at.is_some() || (is_rechecked && previous.is_none()))
        {
            // The device is parked. Counting this as a confirmation keeps its echo from triggering one.
            return None;
        }
        if is_probed || was_just_confirmed || announcement.is_listed {
            self.last_reply = previous;
            return None;
        }
        Some(parking(self.shared.clone()))
    }

    /// Returns the summary for a device whose heads are all known.
    fn have(&self, replica: &Replica) -> Have {
        let have = replica.filter_since(&self.held_shared(replica), Some(replica.replaced()));
        // The last sync includes replaced heads, whose ancestors may be missing from the filter.
        Have { last_sync: self.shared.clone(), ..have }
    }

    /// Returns the shared heads whose ancestors are all in the replica.
    fn held_shared(&self, replica: &Replica) -> Vec<ChangeHash> {
        self.shared.iter().filter(|hash| replica.holds(hash)).copied().collect()
    }

    /// Returns the first missing hash on each path back from the device's heads.
    fn needs(&self, replica: &Replica, announcement: &Announcement) -> Needs {
        let Announcement { heads, is_wanted, .. } = announcement;
        if !is_wanted && heads.iter().all(|head| replica.knows(head)) {
            return Needs { hashes: Vec::new(), replaced: false };
        }
        let mut hashes = BTreeSet::new();
        let mut replaced = false;
        let mut visited = BTreeSet::new();
        let mut path = heads.clone();
        while let Some(hash) = path.pop() {
            if !visited.insert(hash) || replica.holds(&hash) {
                continue;
            }
            if let Some(orphan) = self.orphans.get(&hash) {
                path.extend(orphan.change.deps());
            } else {
                // Only the hash of a replaced change is kept, so the device must send the change again.
                replaced |= replica.knows(&hash);
                hashes.insert(hash);
            }
        }
        if hashes.is_empty() && self.search.as_ref().is_some_and(|search| search.needs_history()) {
            // The orphans are complete, but haven't been applied, and so must not be acknowledged.
            hashes.extend(heads.iter().filter(|head| !replica.holds(head)));
        }
        Needs { hashes: hashes.into_iter().collect(), replaced }
    }
}

/// The changes that the gateway must request from a device.
struct Needs {
    /// The hashes of the changes to request, sorted.
    hashes: Vec<ChangeHash>,
    /// Whether a history that was replaced is needed again.
    replaced: bool,
}

/// Returns a message that acknowledges `heads` and parks the device's sync state.
fn parking(heads: Vec<ChangeHash>) -> Message {
    message(heads, Vec::new(), vec![Have { last_sync: vec![UNKNOWN_CHANGE], ..Have::default() }])
}

fn message(heads: Vec<ChangeHash>, need: Vec<ChangeHash>, have: Vec<Have>) -> Message {
    Message {
        heads,
        need,
        have,
        changes: ChunkList::from(EXISTENCE_GUARD.to_vec()),
        flags: None,
        version: MessageVersion::V1,
    }
}

#[cfg(test)]
mod tests;
