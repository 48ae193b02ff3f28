//! Injects faults and schedules their repair.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{EntryPayload, Membership, ServerState};
use peat_gateway_state::ids::NodeId;

use super::host;
use super::names::actor;
use super::plan::Fault;
use super::run::{Run, ScheduledEvent};
use super::{disk, entropy};
use crate::membership::MembershipCommand;

/// How long to wait for the outcome of a membership change.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Injects a fault, and schedules its repair.
    pub(super) fn inject_fault(&mut self, fault: Fault) {
        let host_index = self.random_host();
        let other = self.other_host(host_index);
        let duration = self.random.of(50..2_500);
        let a = host::name(host_index);
        let b = host::name(other);
        self.count(&format!("{fault:?}"));
        match fault {
            Fault::Crash => self.crash(&[host_index]),
            Fault::CrashMany => {
                let all_hosts = self.random.chance(40);
                let mut host_indexes: Vec<usize> = (0..self.hosts.len()).collect();
                host_indexes.retain(|_| all_hosts || self.random.chance(60));
                self.crash(&host_indexes);
            }
            Fault::Restart => self.stop_gracefully(host_index),
            Fault::Isolate => {
                self.record(&format!("isolate node {host_index} for {duration} ms"));
                for third in (0..self.hosts.len()).filter(|third| *third != host_index) {
                    self.sim.partition(a.as_str(), host::name(third).as_str());
                    self.schedule(duration, ScheduledEvent::HealLink(host_index, third));
                }
            }
            Fault::OneWay => {
                self.record(&format!("cut node {host_index} -> node {other} for {duration} ms"));
                self.sim.partition_oneway(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(host_index, other));
            }
            Fault::CutLink => {
                self.record(&format!("cut node {host_index} <-> node {other} for {duration} ms"));
                self.sim.partition(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(host_index, other));
            }
            Fault::Hold => {
                self.record(&format!("hold node {host_index} <-> node {other} for {duration} ms"));
                self.sim.hold(a.as_str(), b.as_str());
                self.schedule(duration, ScheduledEvent::HealLink(host_index, other));
            }
            Fault::SlowLink => {
                let ms = self.random.of(20..200);
                self.record(&format!(
                    "node {host_index} <-> node {other} takes {ms} ms for {duration} ms"
                ));
                self.sim.set_link_latency(a.as_str(), b.as_str(), Duration::from_millis(ms));
                self.schedule(duration, ScheduledEvent::NormalLink(host_index, other));
            }
            Fault::Loss => {
                let percent = self.random.of(1..20);
                self.record(&format!(
                    "node {host_index} <-> node {other} loses {percent} % for a while"
                ));
                let rate = percent as f64 / 100.0;
                self.sim.set_link_fail_rate(a.as_str(), b.as_str(), rate);
                self.schedule(duration, ScheduledEvent::NormalLink(host_index, other));
            }
            Fault::SlowDisk => {
                let ms = self.random.of(20..700);
                self.record(&format!(
                    "the disk of node {host_index} takes {ms} ms for {duration} ms"
                ));
                disk::set_speed(host_index, ms);
                self.schedule(duration, ScheduledEvent::NormalDisk(host_index));
            }
            Fault::ClockJump => {
                let offset = Duration::from_secs(self.random.of(0..80_000));
                self.record(&format!("the wall clocks jump to {offset:?} ahead"));
                entropy::set_wall_offset(offset);
            }
            Fault::Transfer => self.transfer(),
            Fault::Elect => {
                self.record(&format!("node {host_index} campaigns"));
                self.on_node(host_index, |handle| async move {
                    handle.parts.core.raft.trigger().elect(false).await.ok();
                });
            }
            Fault::Snapshot => {
                self.record(&format!("node {host_index} takes a snapshot"));
                self.on_node(host_index, |handle| async move {
                    handle.parts.core.raft.trigger().snapshot().await.ok();
                });
            }
            Fault::Membership => self.change_membership(),
        }
    }

    fn crash(&mut self, host_indexes: &[usize]) {
        // A machine that loses power doesn't close its connections.
        let silently = self.random.chance(50);
        for host_index in host_indexes {
            if !self.is_up(*host_index) {
                continue;
            }
            let down_ms = self.random.of(20..3_000);
            self.record(&format!("cut the power of node {host_index} for {down_ms} ms"));
            self.cut_power(*host_index, silently);
            self.schedule(down_ms, ScheduledEvent::Start(*host_index));
        }
    }

    fn transfer(&mut self) {
        let Some(leader) = self.leader() else { return };
        let to = self.other_host(leader);
        let to_id = self.seen.nodes[to].node_id;
        if to_id == 0 {
            return;
        }
        self.record(&format!("transfer leadership from node {leader} to node {to}"));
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
        let request = match self.random.of(0..100) {
            0..35 if voters.len() > 2 => return self.demote(leader, &voters),
            _ if !learners.is_empty() && (voters.len() < 3 || self.random.chance(50)) => {
                let node = NodeId(self.random.choose(&learners));
                MembershipCommand::Promote { node, replaces: None }
            }
            _ if voters.len() > 2 && self.random.chance(60) => {
                MembershipCommand::Remove { node, forced: None }
            }
            _ => MembershipCommand::Transfer { to: Some(node) },
        };
        let host_index = self.random_host();
        self.record(&format!("membership request at node {host_index}: {request:?}"));
        self.on_node(host_index, move |handle| async move {
            handle.change_members(request, actor(), None, MEMBERSHIP_TIMEOUT).await.ok();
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
        self.record(&format!("change voters from {voters:x?} to {wanted:x?}"));
        // openraft changes a single voter directly, but leaders of earlier releases always use a joint membership.
        let sets = self.random.chance(50).then(|| vec![voters.clone(), wanted.clone()]);
        self.on_node(leader, move |handle| async move {
            let core = &handle.parts.core;
            let nodes: BTreeMap<_, _> =
                core.membership().nodes().map(|(id, node)| (*id, node.clone())).collect();
            let change = async {
                if let Some(joint) = sets.and_then(|sets| Membership::new(sets, nodes).ok()) {
                    core.raft.append_membership(joint, EntryPayload::Blank, []).await?;
                }
                core.raft.change_membership(wanted, true).await
            };
            tokio::time::timeout(MEMBERSHIP_TIMEOUT, change).await.ok();
        });
    }

    /// Returns the host index of the leader with the highest term. A deposed node may still believe that it
    /// is the leader.
    pub(super) fn leader(&self) -> Option<usize> {
        let leaders = self.seen.running().filter(|node| node.state == Some(ServerState::Leader));
        leaders.max_by_key(|node| node.term).map(|node| node.host_index)
    }
}
