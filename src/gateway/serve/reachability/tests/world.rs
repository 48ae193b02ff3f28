//! A cluster with lasting faults. It knows what each node could really serve, which the search only has evidence for.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use futures_util::FutureExt;
use peat_gateway_state::ids::NodeId;

use super::super::rule::{Evidence, Target};
use super::super::search::{BATCH_TARGETS_MAX, Cluster, Duty, Report, Search, Status, Transfer};

/// Number of ticks after which a leader that hasn't moved never will: several of the longest pauses.
const TICKS: usize = 60;

/// One target, and the faults that affect it.
#[derive(Clone, Default)]
pub(super) struct Facts {
    /// The nodes with a local failure.
    pub broken: BTreeSet<NodeId>,
    /// The nodes without a network path.
    pub cut_off: BTreeSet<NodeId>,
    /// A device that responds to no probe.
    pub is_behind_nat: bool,
    /// It fails on every node in a way that no check shows, such as a wrong password.
    pub rejects_all: bool,
    /// A sink without events.
    pub is_idle: bool,
}

#[derive(Clone, Default)]
pub(super) struct World {
    pub nodes: Vec<NodeId>,
    /// Sinks, endpoints and devices.
    pub targets: BTreeMap<Target, Facts>,
    /// The nodes that don't respond to a leader's queries.
    pub silent: BTreeSet<NodeId>,
    pub yielded: BTreeSet<NodeId>,
    /// Every target that a node has examined.
    pub examined: RefCell<Vec<Target>>,
}

pub(super) fn sink(number: usize) -> Target {
    Target::Sink { org: "acme".to_owned(), id: number.to_string() }
}

pub(super) fn endpoint(formation: usize) -> Target {
    Target::Endpoint { org: "acme".to_owned(), app: formation.to_string() }
}

pub(super) fn device(formation: usize, number: usize) -> Target {
    Target::Device { org: "acme".to_owned(), app: formation.to_string(), id: number.to_string() }
}

/// Returns the endpoint that a target needs.
fn endpoint_of(target: &Target) -> Option<Target> {
    match target.clone() {
        Target::Fleet { org, app } | Target::Device { org, app, .. } => {
            Some(Target::Endpoint { org, app })
        }
        Target::Sink { .. } | Target::Endpoint { .. } => None,
    }
}

impl World {
    /// Builds nodes 1 to `nodes` without faults.
    pub(super) fn of(nodes: u64, targets: impl IntoIterator<Item = Target>) -> Self {
        let targets = targets.into_iter().map(|target| (target, Facts::default())).collect();
        Self { nodes: (1..=nodes).map(NodeId).collect(), targets, ..Self::default() }
    }

    /// Builds a cluster without faults.
    pub(super) fn healthy(rng: &mut Rng) -> Self {
        let mut targets: Vec<_> = (0..rng.usize(0..4)).map(sink).collect();
        for formation in 0..rng.usize(0..3) {
            targets.push(endpoint(formation));
            targets.extend((0..rng.usize(0..3)).map(|number| device(formation, number)));
        }
        let mut world = Self::of(rng.u64(1..=5), targets);
        for facts in world.targets.values_mut() {
            facts.is_behind_nat = rng.u8(..4) == 0;
            facts.is_idle = rng.u8(..4) == 0;
        }
        world
    }

    /// Builds a cluster with faults. If `are_shared`, each of them affects every node.
    pub(super) fn faulty(rng: &mut Rng, are_shared: bool) -> Self {
        let mut world = Self::healthy(rng);
        let nodes = world.nodes.clone();
        let affected = |rng: &mut Rng| {
            let is_present = rng.u8(..3) == 0;
            nodes.iter().copied().filter(|_| is_present && (are_shared || rng.bool())).collect()
        };
        for (target, facts) in &mut world.targets {
            if !target.is_in_mesh() {
                facts.broken = affected(rng);
            }
            if !matches!(target, Target::Endpoint { .. }) {
                facts.cut_off = affected(rng);
            }
            facts.rejects_all = rng.u8(..8) == 0;
        }
        world
    }

    pub(super) fn facts(&mut self, target: &Target) -> &mut Facts {
        self.targets.get_mut(target).unwrap()
    }

    /// Whether the target would work if `node` led.
    pub(super) fn works(&self, node: NodeId, target: &Target) -> bool {
        let facts = &self.targets[target];
        let has_fault = facts.broken.contains(&node) || facts.cut_off.contains(&node);
        let is_open = endpoint_of(target).is_none_or(|endpoint| self.works(node, &endpoint));
        !has_fault && !facts.rejects_all && is_open
    }

    pub(super) fn working(&self, node: NodeId) -> BTreeSet<&Target> {
        self.targets.keys().filter(|target| self.works(node, target)).collect()
    }

    fn devices(&self, endpoint: Option<&Target>) -> Vec<&Target> {
        self.targets.keys().filter(|target| endpoint_of(target).as_ref() == endpoint).collect()
    }

    fn evidence(&self, node: NodeId, target: &Target) -> Evidence {
        let Some(facts) = self.targets.get(target) else {
            let devices = self.devices(endpoint_of(target).as_ref()).into_iter();
            return devices.map(|device| self.evidence(node, device)).max().unwrap();
        };
        if facts.broken.contains(&node) {
            Evidence::LocalFailure
        } else if facts.cut_off.contains(&node) || (target.is_in_mesh() && facts.is_behind_nat) {
            Evidence::NoResponse
        } else {
            Evidence::Passed
        }
    }

    fn examine(&self, node: NodeId, targets: &[Target]) -> Vec<Evidence> {
        assert!(targets.len() <= BATCH_TARGETS_MAX);
        self.examined.borrow_mut().extend_from_slice(targets);
        targets.iter().map(|target| self.evidence(node, target)).collect()
    }

    fn duties(&self, leader: NodeId) -> Vec<Duty> {
        let mut duties = Vec::new();
        for (target, facts) in &self.targets {
            let works = self.works(leader, target);
            let status = match target {
                Target::Sink { .. } if facts.is_idle => Status::Idle,
                _ if works => Status::Serving,
                Target::Device { .. } => continue,
                _ => Status::Failing,
            };
            duties.push(Duty { target: target.clone(), status });
            if let Target::Endpoint { org, app } = target.clone() {
                let devices = self.devices(Some(target));
                let is_connected = devices.iter().any(|device| self.works(leader, device));
                if works && !devices.is_empty() && !is_connected {
                    duties
                        .push(Duty { target: Target::Fleet { org, app }, status: Status::Failing });
                }
            }
        }
        duties
    }

    pub(super) fn tick(&self, leader: NodeId, search: &mut Search) -> Option<Transfer> {
        search.tick(&Led { world: self, leader }).now_or_never().unwrap()
    }

    /// Returns the transfer that a new leader eventually makes.
    pub(super) fn transfer(&self, leader: NodeId, is_chosen: bool) -> Option<Transfer> {
        let mut search = Search::new(is_chosen);
        (0..TICKS).find_map(|_| self.tick(leader, &mut search))
    }

    /// Returns the node that leads after `leader`.
    pub(super) fn successor(&self, leader: NodeId) -> Option<NodeId> {
        self.transfer(leader, false).map(|transfer| transfer.to)
    }
}

struct Led<'w> {
    world: &'w World,
    leader: NodeId,
}

impl Cluster for Led<'_> {
    fn followers(&self) -> Vec<NodeId> {
        self.world.nodes.iter().copied().filter(|node| *node != self.leader).collect()
    }

    async fn duties(&self) -> Option<Vec<Duty>> {
        Some(self.world.duties(self.leader))
    }

    async fn examine_leader(&self, targets: &[Target]) -> Option<Vec<Evidence>> {
        Some(self.world.examine(self.leader, targets))
    }

    async fn examine_follower(&self, node: NodeId, targets: &[Target]) -> Option<Report> {
        if self.world.silent.contains(&node) {
            return None;
        }
        let has_yielded = self.world.yielded.contains(&node);
        Some(Report { evidence: self.world.examine(node, targets), has_yielded })
    }
}
