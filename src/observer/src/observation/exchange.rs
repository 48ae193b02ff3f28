//! The sync state of one document on one link, and the answers built from that state.
//!
//! ```text
//!  node: heads, what it has, changes ──► Exchange::answer ──► heads  ⊆ what this node announced and we have
//!                                            ▲                need   ⊆ what this node announced or built on
//!                                            │                have   = Bloom filter of what we have
//!                                         Replica             changes: never any
//! ```
//!
//! An answer differs from Automerge's own in three points, so that the gateway relays nothing and a
//! failover costs only what is missing (ADR 0003):
//!
//! * Its heads are the node's, not ours: a head of another node would make this one ask for it.
//! * An answer carries no flags. A node that sees flags takes us for one that speaks V2, and then
//!   answers empty heads with the whole document; without them it sends the changes that our filter
//!   lacks. The read-only flag is among them, and would make the node send nothing at all.
//! * Missing changes are asked for at most a few times in a row: Automerge assumes that nothing is
//!   lost, and two peers of which one has lost something answer each other for ever.
//!
//! # Parking
//!
//! peat-mesh counts a push for which Automerge has nothing to say as a failure, and five in a row
//! open its circuit breaker until the device restarts. That happens when a device polls, or echoes a
//! document that it has just stored, while its previous message is unanswered. So any message of
//! ours that draws a response can cause a failure.
//!
//! Probes and confirmations of unchanged documents therefore *park* the device's sync state: they
//! claim a last sync at a change that doesn't exist. Automerge then returns a reset message with the
//! device's heads on every attempt, never nothing. The next request for changes replaces the claim.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use automerge::sync::{ChunkList, Have, Message, MessageVersion};
use automerge::{Change, ChangeHash};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::document::replica::{AbsorbError, Replica, causal_order};

/// After this many fruitless answers in a row, the next answer asks the node to start over.
const FRUITLESS_BEFORE_RESET: u32 = 2;
/// Once starting over brought nothing either, how long the document is left alone on this link.
pub(super) const ASK_AGAIN_AFTER: Duration = Duration::from_secs(5);
/// Shortest time between two confirmations of the same offer. Some nodes store a document on each
/// confirmation and offer whatever they store, which would loop without a pause. Others offer
/// everything every five seconds and drop a peer after five unanswered offers, so the pause must be
/// shorter than that.
const TELL_AGAIN_AFTER: Duration = Duration::from_millis(1500);
/// Most bytes of changes that wait on one link for their ancestors. At the limit the changes are
/// dropped and asked for again.
const LINK_ORPHAN_BYTES_MAX: usize = 32 << 20;
/// Most bytes of changes that wait for their ancestors on all links of a formation.
const FORMATION_ORPHAN_BYTES_MAX: usize = 128 << 20;
/// The unit in which orphaned changes are counted, because a semaphore has 32-bit requests.
const PERMIT_BYTES: usize = 1 << 10;

/// Bytes that aren't an Automerge chunk, sent in a probe's list of changes. Devices store an empty document for any
/// valid sync message with an unknown key, which would undo a silent deletion or an expiry. Automerge skips an invalid
/// chunk if the document has content and returns an error if it is empty, so the device then stores nothing.
const EXISTENCE_GUARD: &[u8] = b"probe";

/// The change at which a parking message claims to have last synced. No document contains it.
pub(crate) const UNKNOWN_CHANGE: ChangeHash = ChangeHash([0xff; 32]);

/// The memory budget for a link's changes whose ancestors are missing. Cheap to clone.
#[derive(Clone)]
pub(super) struct OrphanRoom {
    link: Arc<Semaphore>,
    formation: Arc<Semaphore>,
}

impl Default for OrphanRoom {
    fn default() -> Self {
        let formation = Arc::new(Semaphore::new(FORMATION_ORPHAN_BYTES_MAX / PERMIT_BYTES));
        Self { link: Self::link(), formation }
    }
}

impl OrphanRoom {
    fn link() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(LINK_ORPHAN_BYTES_MAX / PERMIT_BYTES))
    }

    /// Returns the room of another link of the same formation.
    pub(super) fn of_another_link(&self) -> Self {
        Self { link: Self::link(), formation: Arc::clone(&self.formation) }
    }

    fn share(&self, bytes: usize) -> Option<[OwnedSemaphorePermit; 2]> {
        let permits = u32::try_from(bytes / PERMIT_BYTES + 1).ok()?;
        let share = |room: &Arc<Semaphore>| Arc::clone(room).try_acquire_many_owned(permits).ok();
        Some([share(&self.link)?, share(&self.formation)?])
    }
}

/// A change whose ancestors are missing, with the permits for its memory.
struct Orphan {
    change: Change,
    _shares: [OwnedSemaphorePermit; 2],
}

/// A node's sync message without its changes.
pub(super) struct Announcement {
    /// The node's heads of the document, sorted.
    pub heads: Vec<ChangeHash>,
    /// The node's summaries of the changes that it has.
    pub have: Vec<Have>,
    /// Whether the message carried changes.
    pub carried_changes: bool,
    /// How many of the message's changes this link hadn't brought before.
    pub brought: usize,
    /// Whether the message came in a list of several documents: the node doesn't wait for an
    /// answer.
    pub is_listed: bool,
    /// Whether the version is needed as a whole, even if its heads are known.
    pub is_wanted: bool,
}

impl Announcement {
    /// Whether this is Automerge's reset message: the device doesn't know our last sync.
    fn is_reset(&self) -> bool {
        !self.heads.is_empty() && self.have == [Have::default()] && !self.carried_changes
    }
}

/// The sync state of one document on one link.
#[derive(Default)]
pub(super) struct Exchange {
    /// Hashes that this node announced and the gateway has; sorted.
    shared: Vec<ChangeHash>,
    /// Changes of this node that build on something that is missing.
    orphans: HashMap<ChangeHash, Orphan>,
    orphan_room: OrphanRoom,
    /// The heads that the newest answer named, and when.
    answered: Option<(Vec<ChangeHash>, Instant)>,
    /// The hashes that the newest answer asked for.
    asked: Vec<ChangeHash>,
    asked_at: Option<Instant>,
    fruitless: u32,
    /// Whether the node was probed with this document, in which case its reply needs no answer.
    is_questioned: bool,
    /// Whether the next report is the response to a recheck.
    is_rechecked: bool,
}

impl Exchange {
    /// Creates the state of an exchange before its first message.
    pub(super) fn new(orphan_room: OrphanRoom) -> Self {
        Self { orphan_room, ..Self::default() }
    }

    /// Takes the waiting changes out, to be tried again together with new ones.
    pub(super) fn take_orphans(&mut self) -> Vec<Change> {
        self.orphans.drain().map(|(_, orphan)| orphan.change).collect()
    }

    /// Keeps changes whose ancestors are missing, as long as there is room.
    pub(super) fn keep_orphans(&mut self, orphans: Vec<Change>) {
        for change in orphans {
            if let Some(shares) = self.orphan_room.share(change.raw_bytes().len()) {
                self.orphans.insert(change.hash(), Orphan { change, _shares: shares });
            }
        }
    }

    /// Builds the node's version from the replica and the waiting changes; `None` while a change is missing.
    pub(super) fn assemble(
        &self,
        replica: &Replica,
        heads: &[ChangeHash],
    ) -> Option<Result<Replica, AbsorbError>> {
        let (mut base, mut changes) = (Vec::new(), Vec::new());
        let (mut visited, mut path) = (BTreeSet::new(), heads.to_vec());
        while let Some(hash) = path.pop() {
            if !visited.insert(hash) {
                continue;
            }
            if replica.holds(&hash) {
                base.push(hash);
            } else {
                let change = &self.orphans.get(&hash)?.change;
                path.extend(change.deps());
                changes.push(change.clone());
            }
        }
        let (ordered, _) = causal_order(changes, |hash| replica.holds(hash));
        Some(replica.branch(&base, ordered))
    }

    /// Whether this link waits for the ancestors of `hash`.
    pub(super) fn has_orphan(&self, hash: &ChangeHash) -> bool {
        self.orphans.contains_key(hash)
    }

    /// Whether requested changes are still outstanding.
    pub(super) fn is_incomplete(&self) -> bool {
        !self.asked.is_empty()
    }

    /// Returns a probe: a message that any node answers and that changes nothing in its document.
    pub(super) fn question(&mut self, replica: &Replica) -> Message {
        if !self.is_incomplete() {
            self.expect_recheck();
            return Self::probe();
        }
        self.is_questioned = true;
        // A node answers empty heads with its own heads. The filter lists all known changes, so
        // that none is sent again.
        let have = vec![replica.filter_since(&[], Some(replica.replaced()))];
        Message { have, ..Self::probe() }
    }

    /// Records that the next report is the response to a probe.
    pub(super) fn expect_recheck(&mut self) {
        self.is_rechecked = true;
    }

    /// Whether the next report responds to a recheck.
    pub(super) fn is_rechecked(&self) -> bool {
        self.is_rechecked
    }

    /// Returns a message to which a device responds with only its heads, and only if it has the document.
    pub(super) fn probe() -> Message {
        let changes = ChunkList::from(EXISTENCE_GUARD.to_vec());
        Message { changes, ..parking(Vec::new()) }
    }

    /// Returns what to answer, `None` where the node knows already or asking again is of no use yet.
    ///
    /// `replica` holds all that the message brought. The answer is true once everything that the
    /// replica holds now is committed; it must not be sent before.
    pub(super) fn answer(
        &mut self,
        replica: &Replica,
        said: &Announcement,
        now: Instant,
    ) -> Option<Message> {
        self.note_shared(replica, said);
        let needs = self.needs(replica, said);
        if needs.hashes.is_empty() {
            return self.confirm(replica, said, now);
        }
        let mut start_over = needs.replaced;
        if said.brought == 0 && self.asked == needs.hashes {
            self.fruitless += 1;
        } else {
            self.fruitless = 0;
        }
        if self.fruitless > FRUITLESS_BEFORE_RESET {
            if self.asked_at.is_some_and(|at| now.duration_since(at) < ASK_AGAIN_AFTER) {
                return None;
            }
            start_over = true;
        } else if self.fruitless == FRUITLESS_BEFORE_RESET {
            start_over = true;
        }
        self.asked.clone_from(&needs.hashes);
        self.asked_at = Some(now);
        self.answered = None;
        if start_over {
            // Empty heads make the node forget what it believes to have sent.
            let known = (!needs.replaced).then_some(replica.replaced());
            let have = replica.filter_since(&[], known);
            return Some(message(Vec::new(), needs.hashes, vec![have]));
        }
        // As in Automerge: a node that is asked for ancestors by hash need not compare filters.
        let only_heads = needs.hashes.iter().all(|hash| said.heads.binary_search(hash).is_ok());
        let have = if only_heads { vec![self.have(replica)] } else { Vec::new() };
        Some(message(self.shared.clone(), needs.hashes, have))
    }

    /// Updates the shared heads from the node's announcement.
    fn note_shared(&mut self, replica: &Replica, said: &Announcement) {
        // A node that doesn't know what we named as shared has lost it, and says so with an empty
        // summary; naming it again would be answered the same way for ever.
        if said.is_reset() {
            self.shared.clear();
        }
        let known: Vec<ChangeHash> =
            said.heads.iter().filter(|hash| replica.knows(hash)).copied().collect();
        if known.len() == said.heads.len() {
            self.shared = known;
        } else {
            self.shared =
                self.shared.drain(..).chain(known).collect::<BTreeSet<_>>().into_iter().collect();
        }
    }

    /// Answers a node that has nothing that we lack.
    fn confirm(&mut self, replica: &Replica, said: &Announcement, now: Instant) -> Option<Message> {
        self.asked.clear();
        self.fruitless = 0;
        self.orphans.clear();
        let is_questioned = std::mem::take(&mut self.is_questioned);
        let is_rechecked = std::mem::take(&mut self.is_rechecked);
        let previous = self.answered.take();
        let told_at =
            previous.as_ref().filter(|(heads, _)| *heads == said.heads).map(|(_, at)| *at);
        let was_just_told = told_at.is_some_and(|at| now.duration_since(at) < TELL_AGAIN_AFTER);
        self.answered = Some((said.heads.clone(), now));
        // Devices that respond in batches (peat-mesh rc.53 and later) replace a channel that doesn't confirm.
        if said.carried_changes || said.is_listed && is_rechecked {
            return Some(message(self.shared.clone(), Vec::new(), vec![self.have(replica)]));
        }
        if said.is_reset() && (told_at.is_some() || is_rechecked && previous.is_none()) {
            // The device is parked. Counting this as a confirmation keeps its echo from drawing one.
            return None;
        }
        if is_questioned || was_just_told || said.is_listed {
            self.answered = previous;
            return None;
        }
        Some(parking(self.shared.clone()))
    }

    fn have(&self, replica: &Replica) -> Have {
        // The ancestors of a head are known only if the replica holds that head.
        let since: Vec<ChangeHash> =
            self.shared.iter().filter(|hash| replica.holds(hash)).copied().collect();
        replica.filter_since(&since, Some(replica.replaced()))
    }

    /// The first missing hash on each path back from the node's heads.
    fn needs(&self, replica: &Replica, said: &Announcement) -> Needs {
        let Announcement { heads, is_wanted, .. } = said;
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
                // Only the hash of a replaced change is kept, so the node must send the change again.
                replaced |= replica.knows(&hash);
                hashes.insert(hash);
            }
        }
        Needs { hashes: hashes.into_iter().collect(), replaced }
    }
}

/// The changes that the gateway must request from a node.
struct Needs {
    /// The hashes of the changes to ask for, sorted.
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
        changes: ChunkList::empty(),
        flags: None,
        version: MessageVersion::V1,
    }
}

#[cfg(test)]
mod tests {
    use automerge::sync::{State, SyncDoc as _};
    use automerge::transaction::Transactable as _;
    use automerge::{AutoCommit, ROOT};

    use super::*;

    /// Changes of ten mebibytes each.
    fn large_changes(count: usize) -> Vec<Change> {
        let mut document = AutoCommit::new();
        for number in 0..count {
            document.put(ROOT, format!("{number}"), "x".repeat(10 << 20)).unwrap();
            document.commit();
        }
        document.get_changes(&[])
    }

    #[test]
    fn device_can_always_push_after_a_probe_or_a_confirmation_of_an_unchanged_document() {
        let mut device = AutoCommit::new();
        device.put(ROOT, "n", 1).unwrap();
        let replica = Replica::of(automerge::Automerge::load(&device.save()).unwrap());
        let report = |message: Message| Announcement {
            heads: message.heads,
            have: message.have,
            carried_changes: !message.changes.is_empty(),
            brought: 0,
            is_listed: false,
            is_wanted: false,
        };
        let start = Instant::now();
        for is_probed in [true, false] {
            let mut exchange = Exchange::default();
            let ours = if is_probed {
                exchange.question(&replica)
            } else {
                let offer = device.sync().generate_sync_message(&mut State::new()).unwrap();
                let confirmation = exchange.answer(&replica, &report(offer), start).unwrap();
                assert_eq!(confirmation.heads, device.get_heads());
                confirmation
            };
            let mut state = State::new();
            device.sync().receive_sync_message(&mut state, ours).unwrap();
            // The response, its echo, and polls long afterwards.
            for seconds in [0, 0, 5, 10] {
                let push = device.sync().generate_sync_message(&mut state);
                let push = report(push.expect("having nothing to send counts as a failure"));
                let now = start + Duration::from_secs(seconds);
                assert_eq!(exchange.answer(&replica, &push, now), None, "the exchange must end");
            }
        }
    }

    #[test]
    fn waiting_changes_have_a_share_of_their_link_s_and_their_formation_s_room() {
        let changes = large_changes(4);
        let formation = OrphanRoom::default();
        let mut links: Vec<Exchange> =
            (0..5).map(|_| Exchange::new(formation.of_another_link())).collect();
        for exchange in &mut links {
            exchange.keep_orphans(changes.clone());
        }
        let kept: Vec<usize> = links.iter().map(|exchange| exchange.orphans.len()).collect();
        assert_eq!(kept, [3, 3, 3, 3, 0]);
        drop(links.remove(0));
        links[3].keep_orphans(changes);
        assert_eq!(links[3].orphans.len(), 3, "what is gone leaves its room to others");
    }
}
