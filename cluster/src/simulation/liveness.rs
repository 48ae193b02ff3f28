//! Makes faults permanent while one majority stays connected, and demands progress before anything is repaired.

use std::collections::BTreeSet;
use std::time::Duration;

use super::history::{ClientRequest, ClientResponse};
use super::host;
use super::invariants::Violation;
use super::plan::Lasting;
use super::run::{Run, ScheduledEvent};
use crate::alarm_kinds::AlarmKind;

/// How long the cluster may be unavailable on a local network.
const LOCAL_MS_MAX: u64 = 5_000;
/// The same with the longest supported round trip, at which elections may have to be repeated.
const DISTANT_MS_MAX: u64 = 20_000;
/// The longest supported round trip.
const ROUND_TRIP_MS_MAX: u64 = 300;

impl Run<'_> {
    /// Checks that the cluster serves and delivers while a fault lasts, and then that it recovers.
    pub(super) fn survive(&mut self, fault: Lasting) -> Result<(), Violation> {
        let Some(leader) = self.leader() else { return Ok(()) };
        let [voters] = &self.seen.nodes[leader].voters[..] else { return Ok(()) };
        let is_voter = |host: &usize| voters.contains(&self.seen.nodes[*host].node_id);
        let mut majority: Vec<usize> =
            (0..self.hosts.len()).filter(is_voter).filter(|host| *host != leader).collect();
        if majority.len() < 2 {
            return Ok(());
        }
        while majority.len() > voters.len() / 2 + 1 {
            majority.remove(self.random.of(0..majority.len() as u64) as usize);
        }
        self.record(&format!("lasting fault {fault:?}; leader {leader}, majority {majority:?}"));
        self.count(&format!("{fault:?}"));
        let hosts = self.hosts.len();
        let links: Vec<(usize, usize)> =
            (0..hosts).flat_map(|a| (0..a).map(move |b| (a, b))).collect();
        for (a, b) in links.iter().copied() {
            let is_within = majority.contains(&a) && majority.contains(&b);
            let is_bridge = BTreeSet::from([a, b]) == BTreeSet::from([leader, majority[0]]);
            let a = host::name(a);
            let b = host::name(b);
            match fault {
                Lasting::Distance | Lasting::DistanceAndCrash => {
                    self.sim.set_link_latency(
                        a,
                        b,
                        Duration::from_millis(ROUND_TRIP_MS_MAX / 2 - 1),
                    );
                }
                Lasting::ExcessiveDistance => {
                    self.sim.set_link_latency(a, b, Duration::from_millis(ROUND_TRIP_MS_MAX));
                }
                _ if is_within => {}
                Lasting::LeaderKeepsOneFollower if is_bridge => {}
                Lasting::RandomLinks if self.random.chance(30) => {}
                Lasting::RandomLinks if self.random.chance(30) => self.sim.partition_oneway(a, b),
                Lasting::LeaderKeepsOneFollower | Lasting::RandomLinks => self.sim.partition(a, b),
            }
        }
        match fault {
            Lasting::ExcessiveDistance => self.demand_alarm()?,
            Lasting::Distance | Lasting::DistanceAndCrash => self.serve(fault, DISTANT_MS_MAX)?,
            Lasting::LeaderKeepsOneFollower | Lasting::RandomLinks => {
                self.serve(fault, LOCAL_MS_MAX)?
            }
        }
        for (a, b) in links {
            self.wake(ScheduledEvent::HealLink(a, b));
            self.wake(ScheduledEvent::NormalLink(a, b));
        }
        (0..hosts).for_each(|host| self.wake(ScheduledEvent::Start(host)));
        self.progress()
    }

    /// Waits until a node reports the slow network.
    fn demand_alarm(&mut self) -> Result<(), Violation> {
        let end_ms = self.now_ms() + DISTANT_MS_MAX;
        while self.now_ms() <= end_ms {
            self.write_for(500)?;
            let alarms = self.hosts.iter().filter_map(|host| {
                host.borrow().running.as_ref().map(|node| node.handle.health().alarms)
            });
            if alarms.flatten().any(|alarm| alarm.code == AlarmKind::SlowNetwork.name()) {
                return Ok(());
            }
        }
        let what = format!("no alarm within {DISTANT_MS_MAX} ms");
        Err(Violation { invariant: "a network that is too slow is reported", what })
    }

    fn serve(&mut self, fault: Lasting, limit_ms: u64) -> Result<(), Violation> {
        self.demand_progress(limit_ms)?;
        if matches!(fault, Lasting::DistanceAndCrash)
            && let Some(leader) = self.leader()
        {
            let silently = self.random.chance(50);
            self.cut_power(leader, silently);
        }
        // A leader that changes all the time would let the first check pass.
        self.write_for(2_000)?;
        self.demand_progress(limit_ms)
    }

    /// Waits until delivery has advanced, and every node that is ready has served a write and a read.
    fn demand_progress(&mut self, limit_ms: u64) -> Result<(), Violation> {
        let cursor = |run: &Self| run.seen.running().map(|node| node.cursor).max().unwrap_or(0);
        let begin = self.now_ms();
        let cursor_before = cursor(self);
        let mut sent = Vec::new();
        let mut served = BTreeSet::new();
        while self.now_ms() <= begin + limit_ms {
            if (self.now_ms() - begin).is_multiple_of(250) {
                for host in 0..self.hosts.len() {
                    let write = self.new_write(false);
                    sent.extend([
                        (host, true, self.send(host, write)),
                        (host, false, self.send(host, ClientRequest::Read)),
                    ]);
                }
            }
            self.step()?;
            let history = self.history.borrow();
            let is_served = |number| {
                matches!(
                    history.operations[number].response,
                    Some(ClientResponse::Written { .. } | ClientResponse::Registers { .. })
                )
            };
            served.extend(
                sent.iter()
                    .filter(|(.., number)| is_served(number))
                    .map(|(host, is_write, _)| (*host, *is_write)),
            );
            let has_served =
                |host: usize| served.contains(&(host, true)) && served.contains(&(host, false));
            let is_ready = |host: usize| {
                self.hosts[host]
                    .borrow()
                    .running
                    .as_ref()
                    .is_some_and(|node| node.handle.check_readiness().is_ok())
            };
            let mut hosts = 0..self.hosts.len();
            if cursor(self) > cursor_before
                && hosts.clone().any(has_served)
                && hosts.all(|host| has_served(host) || !is_ready(host))
            {
                return Ok(());
            }
        }
        let what = format!(
            "not within {limit_ms} ms; served (node, is a write): {served:?}; {}",
            self.what_is_missing()
        );
        Err(Violation { invariant: "progress while a majority is connected", what })
    }
}
