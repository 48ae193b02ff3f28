//! A disk that is set back in time, as by a restored virtual machine: an old copy replaces one
//! member's data directory, while all other disks are intact.
//!
//! This fault isn't mixed with the others, because the product's promise needs a majority of intact
//! disks.

use std::time::Duration;

use peat_gateway_state::ids::NodeId;

use super::invariants::Violation;
use super::names::actor;
use super::run::{PATIENCE_MS, Run, Wake, no_progress};
use crate::health::AlarmCode;
use crate::membership::MembershipOrder;

/// How long the voters must stay the same beforehand: longer than a membership order lives, and
/// than a leader needs to finish a removal that was only recorded.
const SETTLED_MS: u64 = 5_000;
/// How long clients write between copying the disk and setting it back.
const LATER_MS: u64 = 1_500;
/// How long an answer may be under way.
const ACKNOWLEDGED_MS: u64 = 200;
/// The pause between two tries of an operator to remove the node.
const ORDER_PAUSE_MS: u64 = 500;
/// How long to wait for the outcome of a membership order.
const ORDER_TIMEOUT: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Sets a disk back in a healthy cluster. The node must take itself out of service, all
    /// invariants must hold, and a new node must be able to take its place.
    pub(super) fn set_a_disk_back(&mut self) -> Result<(), Violation> {
        let members = self.wait_for_settled_voters()?;
        if members.len() < 3 {
            return Ok(());
        }
        let place = self.random.choose(&members);
        self.note(&format!("copy the disk of node {place}"));
        self.cut_power(place, false);
        self.hosts[place].borrow_mut().keep_copy();
        self.wake(Wake::Start(place));
        self.progress()?;

        // Half of the time another member misses the following writes.
        let others: Vec<usize> = members.into_iter().filter(|other| *other != place).collect();
        let away = self.random.chance(50).then(|| self.random.choose(&others));
        if let Some(away) = away {
            self.note(&format!("node {away} is away"));
            self.cut_power(away, false);
        }
        self.write_for(LATER_MS)?;

        let node = NodeId(self.seen.nodes[place].node_id);
        self.note(&format!("set the disk of node {place} back"));
        self.count("disks set back");
        self.cut_power(place, false);
        // The node's last acknowledgements arrive before its disk is set back.
        self.write_for(ACKNOWLEDGED_MS)?;
        self.hosts[place].borrow_mut().set_back();
        self.wake(Wake::Start(place));
        if let Some(away) = away {
            self.wake(Wake::Start(away));
        }
        let begin = self.now_ms();
        while !self.is_out_of_service(place) {
            if self.now_ms() > begin + PATIENCE_MS {
                return Err(no_progress("a node whose disk was set back doesn't see it"));
            }
            self.step()?;
        }
        self.remove(node)?;
        self.cut_power(place, false);
        self.wake(Wake::Replace(place));
        self.progress()
    }

    /// Returns the members once all of them vote and no earlier order can still remove one. With
    /// only two voters, one disk that is set back would already cost the majority.
    fn wait_for_settled_voters(&mut self) -> Result<Vec<usize>, Violation> {
        let begin = self.now_ms();
        let mut since = begin;
        let mut members = self.members();
        while self.now_ms() < since + SETTLED_MS {
            if self.now_ms() > begin + PATIENCE_MS {
                return Err(no_progress("the members don't all become voters"));
            }
            self.step()?;
            let before = std::mem::replace(&mut members, self.members());
            let sees_all_vote = |place: &usize| match self.seen.nodes[*place].voters.as_slice() {
                [voters] => voters.len() == members.len(),
                _ => false,
            };
            if members.is_empty() || members != before || !members.iter().all(sees_all_vote) {
                since = self.now_ms();
            }
        }
        Ok(members)
    }

    fn is_out_of_service(&self, place: usize) -> bool {
        let host = self.hosts[place].borrow();
        let handle = host.running.as_ref().map(|running| &running.handle);
        handle.is_some_and(|handle| {
            handle.health().alarms.iter().any(|alarm| alarm.code == AlarmCode::Damaged.name())
        })
    }

    /// Has an operator remove a node, and waits until it is no member any more.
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
                if (self.now_ms() - begin).is_multiple_of(ORDER_PAUSE_MS) {
                    self.on_node(leader, move |handle| async move {
                        let order = MembershipOrder::Remove { node, forced: None };
                        handle.change_members(order, actor(), None, ORDER_TIMEOUT).await.ok();
                    });
                }
            }
            if self.now_ms() > begin + PATIENCE_MS {
                return Err(no_progress("the node whose disk was set back can't be removed"));
            }
            self.step()?;
        }
    }
}
