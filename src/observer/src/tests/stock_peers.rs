//! Tests the observer's replies against stock `automerge::sync` peers, with random edits, loss and failovers.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use automerge::sync::{Capability, Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{Automerge, Change, ChangeHash, ROOT, ReadDoc};
use bytes::Bytes;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_mesh::json;
use peat_gateway_state::command::{AppendChanges, DocumentBatch, RowForm, SequencedEvent};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use prometheus::Registry;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::fake_journal::FakeJournal;
use super::harness::{device, org, stored_json};
use super::random::Below as _;
use crate::device::Sample;
use crate::document::aging::Aging;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::{EXISTENCE_GUARD, Observation, UNKNOWN_CHANGE};
use crate::reply::SyncReply;

const SEEDS: u64 = 300;
/// Maximum number of messages for a few devices to finish syncing one document.
const MESSAGES_MAX: usize = 400;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Keeps its sync state for the connection.
    Stock,
    /// Assumes that the observer supports V2, and sends whole documents.
    SendsV2,
    /// Resets its sync state on every edit, as 0.6 does.
    Forgets,
}

struct Node {
    kind: Kind,
    document: Automerge,
    state: State,
    link: u64,
    /// Changes sent since the last failover.
    sent: Vec<ChangeHash>,
    /// Changes that the device once had and then lost.
    lost: BTreeSet<ChangeHash>,
}

impl Node {
    fn fresh_state(kind: Kind) -> State {
        let mut state = State::new();
        if kind == Kind::SendsV2 {
            state.their_capabilities = Some(vec![Capability::MessageV2]);
        }
        state
    }
}

/// One document, its devices, and the messages between them and the observer.
struct World {
    random: SplitMix64,
    app: AppId,
    document: DocumentKey,
    journal: FakeJournal,
    observation: Observation<FakeJournal>,
    metrics: Metrics,
    nodes: Vec<Node>,
    to_gateway: VecDeque<(usize, u64, Message)>,
    to_node: VecDeque<(usize, u64, Message)>,
    loss_percent: u64,
    now: Instant,
    links: u64,
    delivered: usize,
}

impl World {
    fn new(seed: u64, kinds: &[Kind]) -> Self {
        let journal = FakeJournal::new();
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let app = AppId::from_trusted("alpha");
        let nodes = kinds
            .iter()
            .map(|kind| Node {
                kind: *kind,
                document: Automerge::new(),
                state: Node::fresh_state(*kind),
                link: 0,
                sent: Vec::new(),
                lost: BTreeSet::new(),
            })
            .collect();
        let mut world = Self {
            random: SplitMix64::seed_from_u64(seed),
            document: DocumentKey::from_trusted("docs:one"),
            observation: Observation::new(
                org(),
                app.clone(),
                journal.clone(),
                metrics.clone(),
                Moment::now(),
            ),
            app,
            journal,
            metrics,
            nodes,
            to_gateway: VecDeque::new(),
            to_node: VecDeque::new(),
            loss_percent: 0,
            now: Instant::now(),
            links: 0,
            delivered: 0,
        };
        for node in 0..world.nodes.len() {
            world.reconnect(node);
        }
        world
    }

    /// Gives all devices the same first change, so that their edits belong to one history.
    fn share_history(&mut self) {
        self.edit(0);
        (1..self.nodes.len()).for_each(|node| self.gossip(0, node));
    }

    fn edit(&mut self, node: usize) {
        let key = format!("k{}", self.random.below(6));
        let value = self.random.below(1000) as i64;
        let state = &mut self.nodes[node];
        state.document.set_actor(automerge::ActorId::from(
            self.random.below(u64::MAX).to_be_bytes().as_slice(),
        ));
        state
            .document
            .transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, key, value))
            .unwrap();
        if state.kind == Kind::Forgets {
            state.state = Node::fresh_state(Kind::Forgets);
        }
        self.send_next(node);
    }

    /// Merges one device's document into another's, bypassing the observer.
    fn gossip(&mut self, from: usize, to: usize) {
        let mut other = self.nodes[from].document.fork();
        self.nodes[to].document.merge(&mut other).unwrap();
        self.send_next(to);
    }

    /// Sends a device's next sync message, if there is one.
    fn send_next(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        let Some(message) = state.document.generate_sync_message(&mut state.state) else { return };
        state.sent.extend(chunks::changes_of(&message).unwrap().iter().map(Change::hash));
        let link = state.link;
        if self.random.below(100) >= self.loss_percent {
            self.to_gateway.push_back((node, link, message));
        }
    }

    fn reconnect(&mut self, node: usize) {
        self.observation.disconnect(self.nodes[node].link, &Sample::default(), Moment::now());
        self.links += 1;
        self.observation.connect(self.links, device(node as u8), Moment::now());
        self.nodes[node].link = self.links;
        self.nodes[node].state = Node::fresh_state(self.nodes[node].kind);
        self.send_next(node);
    }

    /// Simulates a new leader, which knows only the committed changes.
    fn failover(&mut self) {
        let aging = self.observation.store.aging;
        self.observation = Observation::new(
            org(),
            self.app.clone(),
            self.journal.clone(),
            self.metrics.clone(),
            Moment::now(),
        );
        self.observation.store.aging = aging;
        for node in 0..self.nodes.len() {
            self.nodes[node].sent.clear();
            self.reconnect(node);
        }
    }

    fn commit(&mut self) {
        let mut newest = 0;
        while let Some(item) = self.observation.output.next_item() {
            newest = item.ticket;
            let append = AppendChanges {
                fence: self.journal.fence(),
                org_id: org(),
                batches: vec![DocumentBatch {
                    app_id: item.app,
                    document: item.document,
                    events: item.events.into_iter().map(SequencedEvent::Inline).collect(),
                    sender: item.sender,
                }],
                rows: RowForm::Shared,
            };
            let outcome = self.journal.append(&append);
            assert!(
                matches!(outcome, peat_gateway_state::Outcome::Appended { .. }),
                "the state rejected a batch: {outcome:?}"
            );
        }
        self.observation.committed(newest);
    }

    /// Moves one message; returns whether there was anything to move.
    fn step(&mut self) -> bool {
        let pick = self.random.below(3);
        if pick == 0 {
            self.commit();
        } else if pick == 1 {
            if let Some((node, link, message)) = self.to_gateway.pop_front()
                && self.nodes[node].link == link
            {
                self.delivered += 1;
                let payload = Bytes::from(message.encode());
                let key = self.document.to_string();
                self.observation
                    .take(
                        link,
                        DocumentMessage::Sync { key, payload, is_listed: false },
                        Moment::at(self.now),
                    )
                    .unwrap();
            }
        } else if let Some((node, link, message)) = self.to_node.pop_front()
            && self.nodes[node].link == link
        {
            self.delivered += 1;
            self.check_reply(node, &message);
            let state = &mut self.nodes[node];
            state.document.receive_sync_message(&mut state.state, message).unwrap();
            self.send_next(node);
        }
        for SyncReply { link, payload, .. } in self.observation.output.take_replies() {
            let Some(node) = self.nodes.iter().position(|node| node.link == link) else { continue };
            if self.random.below(100) >= self.loss_percent {
                let message = Message::decode(&payload).unwrap();
                self.check_committed(&message);
                self.to_node.push_back((node, link, message));
            }
        }
        assert!(self.observation.links.take_closing().is_empty(), "no link misbehaved");
        let is_in_flight = !self.to_gateway.is_empty() || !self.to_node.is_empty();
        is_in_flight
            || self.observation.output.has_items()
            || self.observation.output.has_pending_replies()
    }

    fn run_until_idle(&mut self) {
        self.delivered = 0;
        while self.step() {
            assert!(self.delivered < MESSAGES_MAX, "the exchange never ends");
        }
    }

    /// Checks that a reply relays nothing: it mentions only changes that the device had.
    fn check_reply(&self, node: usize, message: &Message) {
        assert!(message.changes.iter().eq([EXISTENCE_GUARD]), "a reply carried changes");
        assert!(message.flags.is_none(), "a reply carried flags");
        let node = &self.nodes[node];
        let has = |hash: &ChangeHash| {
            node.document.get_change_by_hash(hash).is_some() || node.lost.contains(hash)
        };
        // The last sync in an old document is a guess, which a device doesn't request.
        let is_guess = self.observation.store.aging.short_changes_max == 0;
        let last_sync = last_sync(message).filter(|_| !is_guess);
        for hash in message.heads.iter().chain(&message.need).chain(last_sync) {
            assert!(has(hash), "a reply mentioned another device's change");
        }
    }

    /// Checks that a reply acknowledges only committed changes.
    fn check_committed(&self, message: &Message) {
        let committed = self.journal.hashes(&self.app, &self.document);
        for hash in message.heads.iter().chain(last_sync(message)) {
            assert!(committed.contains(&Hash32(hash.0)), "a reply acked an uncommitted change");
        }
    }

    fn check_complete(&mut self) {
        let mut all = Automerge::new();
        for node in &self.nodes {
            all.merge(&mut node.document.fork()).unwrap();
        }
        let union: BTreeSet<Hash32> =
            all.get_changes(&[]).iter().map(|change| Hash32(change.hash().0)).collect();
        assert_eq!(
            self.journal.hashes(&self.app, &self.document),
            union,
            "committed = union of all devices"
        );
        let stored = self.journal.stored_document(&org(), &self.app, &self.document).unwrap();
        assert_eq!(stored_json(&stored.unwrap_or_default()), json::document(&all));
        assert_eq!(
            self.journal.stored.lock().unwrap().events.len(),
            union.len(),
            "one event per change"
        );
    }
}

/// Returns the changes at which a message claims to have last synced, unless it parks the device.
fn last_sync(message: &Message) -> impl Iterator<Item = &ChangeHash> {
    message.have.iter().flat_map(|have| &have.last_sync).filter(|hash| **hash != UNKNOWN_CHANGE)
}

fn kinds(random: &mut SplitMix64) -> Vec<Kind> {
    let kinds = [Kind::Stock, Kind::SendsV2, Kind::Forgets];
    (0..=random.below(3)).map(|_| kinds[random.below(3) as usize]).collect()
}

#[test]
fn committed_changes_become_the_union_of_all_devices_and_nothing_is_relayed() {
    for seed in 0..2 * SEEDS {
        println!("seed {seed}");
        let mut random = SplitMix64::seed_from_u64(seed ^ 0xfeed);
        let mut world = World::new(seed, &kinds(&mut random));
        if seed >= SEEDS {
            let window_changes = random.below(4) as usize;
            world.observation.store.aging =
                Aging { short_changes_max: 0, window_changes, ..Aging::default() };
        } else if seed % 3 == 0 {
            world.observation.store.aging.operations_max = 0;
        }
        world.share_history();
        world.loss_percent = [0, 0, 5, 30][random.below(4) as usize];
        for _ in 0..random.below(60) {
            let node = random.below(world.nodes.len() as u64) as usize;
            match random.below(20) {
                0 => world.reconnect(node),
                1 => world.failover(),
                2 => world.gossip(random.below(world.nodes.len() as u64) as usize, node),
                3..8 => world.edit(node),
                _ => drop(world.step()),
            }
        }
        world.loss_percent = 0;
        for node in 0..world.nodes.len() {
            world.reconnect(node);
        }
        world.run_until_idle();
        world.check_complete();
    }
}

#[test]
fn lost_messages_are_requested_again_without_a_reconnect_and_the_exchange_ends() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut world = World::new(seed, &[Kind::Stock]);
        world.edit(0);
        world.run_until_idle();
        // The device's message is silently lost, and the device makes another change.
        world.edit(0);
        world.to_gateway.clear();
        world.edit(0);
        world.run_until_idle();
        world.check_complete();
    }
}

#[test]
fn after_a_failover_only_what_is_missing_is_sent() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut world = World::new(seed, &[Kind::Stock, Kind::Forgets]);
        world.share_history();
        world.run_until_idle();
        for _ in 0..30 {
            let node = world.random.below(2) as usize;
            world.edit(node);
        }
        world.run_until_idle();
        let committed = world.journal.hashes(&world.app, &world.document);
        // The leader is down while the devices keep writing.
        for _ in 0..5 {
            world.edit(0);
        }
        world.to_gateway.clear();
        world.failover();
        world.run_until_idle();
        world.check_complete();
        let mut sent: Vec<_> =
            world.nodes.iter().flat_map(|node| &node.sent).map(|hash| Hash32(hash.0)).collect();
        sent.sort_unstable();
        let complete = world.journal.hashes(&world.app, &world.document);
        let missing: Vec<_> = complete.difference(&committed).copied().collect();
        assert_eq!(sent, missing, "exactly what was missing is sent, once");
    }
}

#[test]
fn device_in_sync_is_confirmed_once_and_gets_no_further_messages() {
    let mut world = World::new(7, &[Kind::Stock]);
    world.edit(0);
    world.to_gateway.clear();
    world.reconnect(0);
    world.run_until_idle();
    let before = world.delivered;
    assert!(before <= 4, "heads, request, change, confirmation; not {before}");
    // The device resets its state, immediately and after a pause. A confirmation triggers one reset message.
    for (wait, delivered) in [(Duration::ZERO, 1), (Duration::from_secs(5), 3)] {
        world.now += wait;
        world.nodes[0].state = State::new();
        world.send_next(0);
        world.run_until_idle();
        assert_eq!(world.delivered, delivered, "an announcement, confirmed only after a pause");
    }
}

#[test]
fn device_that_lost_and_recreated_the_document_replaces_it() {
    let mut world = World::new(9, &[Kind::Stock]);
    for _ in 0..3 {
        world.edit(0);
    }
    world.run_until_idle();
    let lost = world.nodes[0].document.fork();
    world.nodes[0].lost.extend(lost.get_changes(&[]).iter().map(Change::hash));
    world.nodes[0].document = Automerge::new();
    world.nodes[0].state = State::new();
    world.edit(0);
    world.run_until_idle();
    let all: BTreeSet<Hash32> = world.nodes[0]
        .document
        .get_changes(&[])
        .iter()
        .chain(&lost.get_changes(&[]))
        .map(|change| Hash32(change.hash().0))
        .collect();
    assert_eq!(world.journal.hashes(&world.app, &world.document), all);
    let ours = world.observation.replica_json(&world.document).unwrap();
    assert_eq!(ours, json::document(&world.nodes[0].document).to_string());
}

#[test]
fn a_history_that_comes_back_after_a_snapshot_replaced_it_replaces_the_snapshot() {
    let mut world = World::new(11, &[Kind::Stock]);
    for _ in 0..4 {
        world.edit(0);
    }
    world.run_until_idle();
    let mut rebased = Automerge::new();
    rebased
        .transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, "only", "latest"))
        .unwrap();
    let snapshot = || DocumentMessage::Snapshot {
        key: "docs:one".into(),
        payload: rebased.save().into(),
        is_listed: false,
    };
    world.observation.take(world.links, snapshot(), Moment::at(world.now)).unwrap();
    world.commit();
    world.observation.take(world.links, snapshot(), Moment::at(world.now)).unwrap();
    assert!(!world.observation.output.has_items(), "a snapshot is journaled once");
    assert_eq!(world.observation.replica_json(&world.document).unwrap(), r#"{"only":"latest"}"#);
    world.edit(0);
    world.run_until_idle();
    let stored =
        world.journal.stored_document(&org(), &world.app, &world.document).unwrap().unwrap();
    assert_eq!(stored_json(&stored), json::document(&world.nodes[0].document));
}

#[test]
fn requests_without_progress_stop_and_resume_after_a_delay() {
    let mut world = World::new(13, &[Kind::Stock]);
    world.edit(0);
    let (_, link, announcement) = world.to_gateway.pop_back().unwrap();
    world.to_gateway.clear();
    let payload = Bytes::from(announcement.encode());
    let mut replies = 0;
    let mut send_message = |world: &mut World| {
        let message = DocumentMessage::Sync {
            key: "docs:one".into(),
            payload: payload.clone(),
            is_listed: false,
        };
        world.observation.take(link, message, Moment::at(world.now)).unwrap();
        replies += world.observation.output.take_replies().len();
        replies
    };
    for _ in 0..50 {
        send_message(&mut world);
    }
    assert_eq!(send_message(&mut world), 3);
    world.now += Duration::from_secs(6);
    assert_eq!(send_message(&mut world), 4);
}
