//! The gateway under the steady load, and a failover under that load.

use std::path::Path;
use std::time::Instant;

use super::Shape;
use super::deployment::{Deployment, resident_mib};
use super::device::SyncStyle;
use super::ledger::STALL_TIMEOUT;
use super::load::{Load, Schedule, Window};
use crate::sample::Sample;

/// The measurements of one cluster.
pub(super) struct Steady {
    /// The rate of arrivals, with latencies, lost changes and CPU time.
    pub(super) delivery: Sample,
    pub(super) nodes_us: f64,
    pub(super) leader_us: f64,
    pub(super) leader_mib: f64,
    /// UDP datagrams per change, in both directions.
    pub(super) datagrams: f64,
    /// Seconds from the kill until every device delivered again; infinite if one never did.
    pub(super) failover: Option<Sample>,
}

impl Steady {
    /// Returns the CPU time of all nodes per change in µs, with the number of lost changes.
    pub(super) fn cpu(&self) -> Sample {
        Sample { failed: self.delivery.failed, ..Sample::of(self.nodes_us) }
    }
}

/// Measures a new cluster, and then kills its leader if `with_failover` is set.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn measure(
    directory: &Path,
    shape: Shape,
    schedule: Schedule,
    with_failover: bool,
) -> anyhow::Result<Steady> {
    let Deployment { mut cluster, devices, mut arrivals } =
        Deployment::start(directory, shape, SyncStyle::ResetsState).await?;
    let leader = cluster.leader().await?;
    let load = Load::start(&devices.all, &mut arrivals, schedule).await?;
    if let Some(pid) = cluster.servers.pid(leader) {
        eprintln!("measuring for {:?}; the leader's PID is {pid}", schedule.window);
    }
    let datagrams_before = devices.datagrams();
    let window = Window::measure(&mut cluster.servers, &mut arrivals, schedule.window).await?;
    let datagrams =
        devices.datagrams().saturating_sub(datagrams_before) as f64 / window.writes.len() as f64;
    let leader_mib = resident_mib(&mut cluster, leader)?;
    // The load continues, so that the window's last changes see the same conditions as the others.
    arrivals.wait(STALL_TIMEOUT, |ledger| ledger.has_first(window.writes.end)).await?;
    // If leadership moved, the new leader is the node that did the work.
    let last_leader = cluster.leader().await?;
    let leader_us = window.server_us(leader).max(window.server_us(last_leader));
    let leader_mib =
        if last_leader == leader { leader_mib } else { resident_mib(&mut cluster, last_leader)? };

    let mut kill = None;
    if with_failover {
        let killed_at = Instant::now();
        cluster.servers.kill(last_leader);
        // Each device's first write after the leader has exited.
        let first = arrivals.ledger.written();
        let writes = first..first + shape.devices;
        arrivals.wait(STALL_TIMEOUT, |ledger| ledger.has_first(writes.end)).await?;
        kill = Some((killed_at, writes));
    }
    load.stop().await;
    arrivals.drain_to(0).await?;
    cluster.servers.check()?;
    // `.ci/release` needs the leader's profile, which an instrumented build writes only on a clean exit.
    cluster.servers.stop(last_leader).await?;

    let ledger = &arrivals.ledger;
    let lost = ledger.in_flight() as u64;
    let mut delivery = window.sample(ledger);
    let failover = kill.map(|(killed_at, writes)| {
        let seconds = ledger
            .writes(writes)
            .into_iter()
            .map(|write| write.arrived.map_or(f64::INFINITY, |at| (at - killed_at).as_secs_f64()));
        Sample { failed: lost, ..Sample::of(seconds.fold(0.0, f64::max)) }
    });
    if failover.is_none() {
        delivery.failed = lost;
    }
    Ok(Steady {
        delivery,
        nodes_us: window.servers_us(),
        leader_us,
        leader_mib,
        datagrams,
        failover,
    })
}
