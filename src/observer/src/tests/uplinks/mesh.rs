//! A fixture: one writer, and relays that flood its versions over a random topology to uplinks of different speeds.

use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use crate::device::OPENING_TIME;
use crate::document::aging::Aging;
use crate::observation::versions::{DECISION_DELAY, Transport};
use crate::reply::LinkId;
use crate::tests::fleet::Fleet;
use crate::tests::random::Below as _;

pub(super) const WRITER: usize = 0;

pub(super) struct Mesh {
    pub fleet: Fleet,
    pub random: SplitMix64,
    /// The pairs of neighbors. They connect all devices, as long as none is isolated.
    edges: Vec<[usize; 2]>,
    /// Whether each device is out of its neighbors' range.
    pub is_isolated: Vec<bool>,
    /// The devices in the order in which their reports reach the gateway.
    pub by_speed: Vec<usize>,
    /// Each device's uplink, if it has failed and the gateway has yet to notice.
    failed: Vec<Option<LinkId>>,
    /// Whether devices merge what they receive into their copy, as peat-mesh does, instead of replacing it.
    pub merges: bool,
    /// The number of the latest version.
    pub written: u64,
}

impl Mesh {
    /// Returns a mesh of three to six devices, none of which is connected to the gateway.
    pub(super) fn new(seed: u64, transport: Transport) -> Self {
        println!("seed {seed}, snapshots: {}", transport == Transport::Snapshot);
        let mut random = SplitMix64::seed_from_u64(seed);
        let devices = 3 + random.below(4) as usize;
        let mut edges = Vec::new();
        for at in 1..devices {
            for _ in 0..=random.below(2) {
                edges.push([random.below(at as u64) as usize, at]);
            }
        }
        let mut mesh = Self {
            fleet: Fleet::new(devices, transport, Aging::default()),
            random,
            edges,
            is_isolated: vec![false; devices],
            by_speed: (0..devices).collect(),
            failed: vec![None; devices],
            merges: seed % 2 == 1,
            written: 0,
        };
        mesh.shuffle_speeds();
        mesh
    }

    pub(super) fn devices(&self) -> std::ops::Range<usize> {
        0..self.by_speed.len()
    }

    pub(super) fn any_device(&mut self) -> usize {
        self.random.below(self.by_speed.len() as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.random.below(count) == 0
    }

    pub(super) fn shuffle_speeds(&mut self) {
        self.by_speed.sort_by_cached_key(|_| self.random.below(100));
    }

    /// Returns the devices whose uplink works, fastest first.
    pub(super) fn uplinks(&self) -> Vec<usize> {
        let is_up = |at: &usize| self.fleet.devices[*at].link.is_some();
        self.by_speed.iter().copied().filter(is_up).collect()
    }

    /// Connects devices, and waits until what they push counts as live.
    pub(super) fn connect_all(&mut self, devices: impl IntoIterator<Item = usize>) {
        devices.into_iter().for_each(|at| self.connect(at));
        self.fleet.pass(OPENING_TIME + Duration::from_secs(1));
    }

    pub(super) fn connect(&mut self, at: usize) {
        self.disconnect(at);
        self.fleet.connect(at);
    }

    /// Breaks an uplink. The gateway takes it for connected until [`Mesh::disconnect`].
    pub(super) fn fail_uplink(&mut self, at: usize) {
        self.failed[at] = self.fleet.devices[at].link.take().or(self.failed[at]);
    }

    pub(super) fn disconnect(&mut self, at: usize) {
        let link = &mut self.fleet.devices[at].link;
        *link = link.or(self.failed[at].take());
        self.fleet.disconnect(at);
    }

    /// Makes the gateway notice the uplinks that have failed.
    pub(super) fn time_out(&mut self) {
        for at in self.devices() {
            if self.failed[at].is_some() {
                self.disconnect(at);
            }
        }
    }

    pub(super) fn fail_over(&mut self) {
        self.failed.fill(None);
        self.fleet.fail_over();
    }

    /// Writes the next version, which neither the gateway nor any neighbor gets yet.
    pub(super) fn write_silently(&mut self) {
        self.written += 1;
        let link = self.fleet.devices[WRITER].link.take();
        self.fleet.rebase(WRITER, &self.written.to_string());
        self.fleet.devices[WRITER].link = link;
    }

    /// Writes the next version, and floods it. A second passes.
    pub(super) fn write(&mut self) {
        self.write_silently();
        for at in self.reached_from(WRITER) {
            self.send(WRITER, at);
        }
        let relay = self.reached_from(WRITER).into_iter().find(|at| *at != WRITER);
        if let Some(relay) = relay.filter(|_| self.merges && self.one_in(2)) {
            self.send(relay, WRITER);
        }
        self.fleet.pass(Duration::from_secs(1));
    }

    /// Gives a device another's version, which it reports.
    pub(super) fn send(&mut self, from: usize, to: usize) {
        if self.merges { self.fleet.merge(from, to) } else { self.fleet.copy(from, to) }
    }

    /// Waits for the pending decisions, and for the probes that follow them.
    pub(super) fn settle(&mut self) {
        self.fleet.pass(DECISION_DELAY);
        self.fleet.settle();
    }

    /// Writes one to five versions.
    pub(super) fn write_some(&mut self) {
        (0..=self.random.below(5)).for_each(|_| self.write());
    }

    /// Returns a device and all that have a path to it, fastest first.
    pub(super) fn reached_from(&self, origin: usize) -> Vec<usize> {
        let mut reached = vec![origin];
        for _ in self.devices() {
            for edge in &self.edges {
                let is_usable = edge.iter().all(|at| !self.is_isolated[*at]);
                if is_usable && edge.iter().any(|at| reached.contains(at)) {
                    reached.extend(edge);
                }
            }
        }
        self.by_speed.iter().copied().filter(|at| reached.contains(at)).collect()
    }

    pub(super) fn held(&self, at: usize) -> Option<u64> {
        number(&self.fleet.held(at))
    }

    /// Returns the version that the API and the sinks show.
    #[track_caller]
    pub(super) fn shown(&self) -> Option<u64> {
        assert_eq!(self.fleet.current_value(), self.fleet.replayed());
        number(&self.fleet.current_value())
    }
}

fn number(value: &serde_json::Value) -> Option<u64> {
    value.as_str().map(|text| text.parse().unwrap())
}
