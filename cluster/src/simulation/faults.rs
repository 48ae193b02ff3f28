//! Injects faults and schedules their repair.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ServerState;
use peat_gateway_state::ids::NodeId;

use super::host;
use super::names::actor;
use super::plan::Fault;
use super::run::{Run, ScheduledEvent};
use super::{disk, entropy};
use crate::membership::MembershipOrder;

/// How long to wait for the outcome of a membership change.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Injects a fault, and schedules its repair.
    pub(super) fn inflict(&mut self, fault: Fault) {
        let place = self.any_place();
        let other = self.other_place(place);
        let duration = self.random.of(50..2_500);
        let (a, b) = (host::name(place), host::name(other));
        self.count(&format!("{fault:?}"));
        match fault {
            Fault::Crash => self.crash(&[place]),
            Fault::CrashMany => {
                let everybody = self.random.chance(40);
                let mut places: Vec<usize> = (0..self.hosts.len()).collect();
                places.retain(|_| everybody || self.random.chance(60));
                self.crash(&places);
            }
            Fault::Restart => self.stop_in_order(place),
            Fault::Isolate => {
                self.note(&format!("isolate node {place} for {duration} ms"));
                for third in (0..self.hosts.len()).filter(|third| *third != place) {
                    self.sim.partition(a.as_str(), host::name(third).as_str());
                    self.schedule(duration, ScheduledEvent::HealLink(place, third));
                }
            }
            Fault::OneWay => {
                self.note(&format!("cut node {place} -> node {other} for {duration} ms"));
                self.sim.partition_oneway(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(place, other));
            }
            Fault::CutLink => {
                self.note(&format!("cut node {place} <-> node {other} for {duration} ms"));
                self.sim.partition(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(place, other));
            }
            Fault::Hold => {
                self.note(&format!("hold node {place} <-> node {other} for {duration} ms"));
                self.sim.hold(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(place, other));
            }
            Fault::SlowLink => {
                let ms = self.random.of(20..200);
                self.note(&format!(
                    "node {place} <-> node {other} takes {ms} ms for {duration} ms"
                ));
                self.sim.set_link_latency(a.as_str(), b.as_str(), Duration::from_millis(ms));
                self.schedule(duration, ScheduledEvent::NormalLink(place, other));
            }
            Fault::Loss => {
                let percent = self.random.of(1..20);
                self.note(&format!("node {place} <-> node {other} loses {percent} % for a while"));
                let rate = percent as f64 / 100.0;
                self.sim.set_link_fail_rate(a.as_str(), b.as_str(), rate);
                self.schedule(duration, ScheduledEvent::NormalLink(place, other));
            }
            Fault::SlowDisk => {
                let ms = self.random.of(20..700);
                self.note(&format!("the disk of node {place} takes {ms} ms for {duration} ms"));
                disk::set_speed(place, ms);
                self.schedule(duration, ScheduledEvent::NormalDisk(place));
            }
            Fault::ClockJump => {
                let offset = Duration::from_secs(self.random.of(0..80_000));
                self.note(&format!("the wall clocks jump to {offset:?} ahead"));
                entropy::set_wall_offset(offset);
            }
            Fault::Transfer => self.transfer(),
            Fault::Elect => {
                self.note(&format!("node {place} campaigns"));
                self.on_node(place, |handle| async move {
                    handle.parts.core.raft.trigger().elect(false).await.ok();
                });
            }
            Fault::Snapshot => {
                self.note(&format!("node {place} takes a snapshot"));
                self.on_node(place, |handle| async move {
                    handle.parts.core.raft.trigger().snapshot().await.ok();
                });
            }
            Fault::Membership => self.change_membership(),
        }
    }

    fn crash(&mut self, places: &[usize]) {
        // A machine that loses power doesn't close its connections.
        let silently = self.random.chance(50);
        for place in places {
            if !self.is_up(*place) {
                continue;
            }
            let down_ms = self.random.of(20..3_000);
            self.note(&format!("cut the power of node {place} for {down_ms} ms"));
            self.cut_power(*place, silently);
            self.schedule(down_ms, ScheduledEvent::Start(*place));
        }
    }

    fn transfer(&mut self) {
        let Some(leader) = self.leader() else { return };
        let to = self.other_place(leader);
        let to_id = self.seen.nodes[to].node_id;
        if to_id == 0 {
            return;
        }
        self.note(&format!("transfer leadership from node {leader} to node {to}"));
        self.on_node(leader, move |handle| async move {
            handle.parts.core.raft.trigger().transfer_leader(to_id).await.ok();
        });
    }

    /// Requests a random membership change, or demotes voters directly through openraft.
    fn change_membership(&mut self) {
        let Some(leader) = self.leader() else { return };
        let voters: BTreeSet<u64> =
            self.seen.nodes[leader].voters.iter().flatten().copied().collect();
        let known: Vec<u64> =
            self.seen.nodes.iter().map(|node| node.node_id).filter(|id| *id != 0).collect();
        let learners: Vec<u64> = known.iter().copied().filter(|id| !voters.contains(id)).collect();
        let node = NodeId(self.random.choose(&known));
        let order = match self.random.of(0..100) {
            0..35 if voters.len() > 2 => return self.demote(leader, &voters),
            _ if !learners.is_empty() && (voters.len() < 3 || self.random.chance(50)) => {
                let node = NodeId(self.random.choose(&learners));
                MembershipOrder::Promote { node, replaces: None }
            }
            _ if voters.len() > 2 && self.random.chance(60) => {
                MembershipOrder::Remove { node, forced: None }
            }
            _ => MembershipOrder::Transfer { to: Some(node) },
        };
        let place = self.any_place();
        self.note(&format!("membership request at node {place}: {order:?}"));
        self.on_node(place, move |handle| async move {
            handle.change_members(order, actor(), None, MEMBERSHIP_TIMEOUT).await.ok();
        });
    }

    /// Demotes one or two voters to learners, which operators can't request. The leader promotes them again.
    fn demote(&mut self, leader: usize, voters: &BTreeSet<u64>) {
        let candidates: Vec<u64> = voters.iter().copied().collect();
        let mut wanted = voters.clone();
        wanted.remove(&self.random.choose(&candidates));
        if wanted.len() > 3 && self.random.chance(50) {
            wanted.remove(&self.random.choose(&candidates));
        }
        self.note(&format!("change voters from {voters:x?} to {wanted:x?}"));
        self.on_node(leader, move |handle| async move {
            let change = handle.parts.core.raft.change_membership(wanted, true);
            tokio::time::timeout(MEMBERSHIP_TIMEOUT, change).await.ok();
        });
    }

    /// Returns the host index of the leader with the highest term. A deposed node may still believe that it
    /// is the leader.
    pub(super) fn leader(&self) -> Option<usize> {
        let leaders = self.seen.running().filter(|node| node.state == Some(ServerState::Leader));
        leaders.max_by_key(|node| node.term).map(|node| node.place)
    }
}
