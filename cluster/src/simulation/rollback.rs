//! Disk rollback, as when a virtual machine is restored: an old copy replaces one member's data directory,
//! while all other disks are intact.
//!
//! This fault isn't combined with the others, because the product's guarantee requires a majority of intact
//! disks.

use std::time::Duration;

use peat_gateway_state::ids::NodeId;

use super::invariants::Violation;
use super::names::actor;
use super::run::{PROGRESS_TIMEOUT_MS, Run, ScheduledEvent, no_progress};
use crate::alarm_kinds::AlarmKind;
use crate::membership::MembershipCommand;

/// How long the voters must be stable beforehand. This is longer than the lifetime of a membership request,
/// and longer than a leader needs to complete a removal that has only been recorded.
const SETTLED_MS: u64 = 5_000;
/// How long clients write between copying the disk and rolling it back.
const LATER_MS: u64 = 1_500;
/// How long an ack may be in flight.
const ACKNOWLEDGED_MS: u64 = 200;
/// Delay between an operator's attempts to remove the node.
const REMOVAL_RETRY_DELAY_MS: u64 = 500;
/// How long to wait for the outcome of a membership request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Rolls back a disk in a healthy cluster. The node must take itself out of service, all invariants
    /// must hold, and a new node must be able to replace it.
    pub(super) fn roll_back_disk(&mut self) -> Result<(), Violation> {
        let members = self.wait_for_settled_voters()?;
        if members.len() < 3 {
            return Ok(());
        }
        let host_index = self.random.choose(&members);
        self.record(&format!("copy the disk of node {host_index}"));
        self.cut_power(host_index, false);
        self.hosts[host_index].borrow_mut().keep_copy();
        self.wake(ScheduledEvent::Start(host_index));
        self.progress()?;

        // Half of the time another member misses the following writes.
        let others: Vec<usize> = members.into_iter().filter(|other| *other != host_index).collect();
        let away = self.random.chance(50).then(|| self.random.choose(&others));
        if let Some(away) = away {
            self.record(&format!("node {away} is offline"));
            self.cut_power(away, false);
        }
        self.write_for(LATER_MS)?;

        let node = NodeId(self.seen.nodes[host_index].node_id);
        self.record(&format!("roll back the disk of node {host_index}"));
        self.count("disks set back");
        self.cut_power(host_index, false);
        // The node's last acks arrive before its disk is rolled back.
        self.write_for(ACKNOWLEDGED_MS)?;
        self.hosts[host_index].borrow_mut().roll_back();
        self.wake(ScheduledEvent::Start(host_index));
        if let Some(away) = away {
            self.wake(ScheduledEvent::Start(away));
        }
        let begin = self.now_ms();
        while !self.is_out_of_service(host_index) {
            if self.now_ms() > begin + PROGRESS_TIMEOUT_MS {
                return Err(no_progress("a node didn't detect that its disk was rolled back"));
            }
            self.step()?;
        }
        self.remove(node)?;
        self.cut_power(host_index, false);
        self.wake(ScheduledEvent::Replace(host_index));
        self.progress()
    }

    /// Returns the members once all of them are voters and no earlier request can still remove one. With
    /// only two voters, a single rolled-back disk would already cost the quorum.
    fn wait_for_settled_voters(&mut self) -> Result<Vec<usize>, Violation> {
        let begin = self.now_ms();
        let mut since = begin;
        let mut members = self.members();
        while self.now_ms() < since + SETTLED_MS {
            if self.now_ms() > begin + PROGRESS_TIMEOUT_MS {
                return Err(no_progress("the members don't all become voters"));
            }
            self.step()?;
            let before = std::mem::replace(&mut members, self.members());
            let sees_all_vote =
                |host_index: &usize| match self.seen.nodes[*host_index].voters.as_slice() {
                    [voters] => voters.len() == members.len(),
                    _ => false,
                };
            if members.is_empty() || members != before || !members.iter().all(sees_all_vote) {
                since = self.now_ms();
            }
        }
        Ok(members)
    }

    fn is_out_of_service(&self, host_index: usize) -> bool {
        let host = self.hosts[host_index].borrow();
        let handle = host.running.as_ref().map(|running| &running.handle);
        handle.is_some_and(|handle| {
            handle.health().alarms.iter().any(|alarm| alarm.code == AlarmKind::Damaged.name())
        })
    }

    /// Removes a node as an operator would, and waits until it is no longer a member.
    fn remove(&mut self, node: NodeId) -> Result<(), Violation> {
        let begin = self.now_ms();
        loop {
            if let Some(leader) = self.leader() {
                let is_member =
                    self.hosts[leader].borrow().running.as_ref().is_none_or(|running| {
                        running.handle.parts.core.member_ids().contains(&node.0)
                    });
                if !is_member {
                    return Ok(());
                }
                if (self.now_ms() - begin).is_multiple_of(REMOVAL_RETRY_DELAY_MS) {
                    self.on_node(leader, move |handle| async move {
                        let request = MembershipCommand::Remove { node, forced: None };
                        handle.change_members(request, actor(), None, REQUEST_TIMEOUT).await.ok();
                    });
                }
            }
            if self.now_ms() > begin + PROGRESS_TIMEOUT_MS {
                return Err(no_progress("the node whose disk was rolled back can't be removed"));
            }
            self.step()?;
        }
    }
}
