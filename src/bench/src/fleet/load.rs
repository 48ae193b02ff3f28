//! The open-loop load: devices write on a fixed schedule, regardless of how fast their changes arrive.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::task::JoinSet;

use super::device::Device;
use super::ledger::{Arrivals, Ledger, STALL_TIMEOUT};
use crate::machine;
use crate::sample::{Cpu, Measured, Sample};
use crate::servers::{Servers, wait_until};

/// The rate and duration of a load.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    /// The rate of the whole fleet.
    pub(super) changes_per_second: f64,
    /// How long the load runs before it is measured.
    pub(super) warm_up: Duration,
    pub(super) window: Duration,
}

/// Waits until every device has a connection.
///
/// # Errors
/// The wait timed out, or a server has exited.
pub(super) async fn wait_for_peers(
    servers: &mut Servers,
    devices: &[Arc<Device>],
) -> anyhow::Result<()> {
    let all_connected = || async { devices.iter().all(|device| device.has_peer()).then_some(()) };
    wait_until(servers, "every device to be connected", all_connected).await
}

/// A running load. Devices write in turn, so any `n` consecutive writes come from all `n` devices.
pub(super) struct Load(JoinSet<()>);

impl Load {
    /// Creates each device's document, starts the load once these have arrived, and waits for the warm-up.
    ///
    /// # Errors
    /// A document doesn't arrive.
    pub(super) async fn start(
        devices: &[Arc<Device>],
        arrivals: &mut Arrivals,
        schedule: Schedule,
    ) -> anyhow::Result<Self> {
        let interval = Duration::from_secs_f64(1.0 / schedule.changes_per_second);
        write(devices.to_vec(), interval, devices.len()).await;
        let has_drained = arrivals.drain_to(0).await?;
        ensure!(has_drained, "{} new documents never arrived", arrivals.ledger.in_flight());
        let mut task = JoinSet::new();
        task.spawn(write(devices.to_vec(), interval, usize::MAX));
        arrivals.follow(schedule.warm_up).await?;
        Ok(Self(task))
    }

    /// Stops the writes.
    pub(super) async fn stop(mut self) {
        self.0.shutdown().await;
    }
}

async fn write(devices: Vec<Arc<Device>>, interval: Duration, count: usize) {
    let mut due = Instant::now();
    for device in devices.iter().cycle().take(count) {
        tokio::time::sleep_until(due.into()).await;
        // Latency counts from the scheduled time, so a generator that lags can't hide a slow server.
        device.write(0, due);
        due += interval;
    }
}

/// What happened while a load was measured.
pub(super) struct Window {
    /// The numbers of the writes that were made in the window.
    pub(super) writes: Range<usize>,
    /// The number of changes that arrived in the window.
    arrived: usize,
    seconds: f64,
    /// The CPU time of each server, in seconds.
    servers_seconds: Vec<f64>,
    load_seconds: f64,
}

impl Window {
    /// Measures a running load for `duration`.
    ///
    /// # Errors
    /// A server has exited, or the sinks can't be read.
    pub(super) async fn measure(
        servers: &mut Servers,
        arrivals: &mut Arrivals,
        duration: Duration,
    ) -> anyhow::Result<Self> {
        let own_seconds = || machine::cpu_seconds(std::process::id());
        let ledger = arrivals.ledger.clone();
        let started = Instant::now();
        let written = ledger.written();
        let arrived = ledger.arrived();
        let servers_before = servers.cpu_seconds_of_each();
        let load_before = own_seconds();
        arrivals.follow(duration).await?;
        // On a stalled machine, the window is extended until there is something to divide by.
        arrivals
            .wait(STALL_TIMEOUT, |ledger| ledger.arrived() > arrived && ledger.written() > written)
            .await?;
        servers.check()?;
        let servers_now = servers.cpu_seconds_of_each().into_iter();
        Ok(Self {
            writes: written..ledger.written(),
            arrived: ledger.arrived() - arrived,
            seconds: started.elapsed().as_secs_f64(),
            servers_seconds: servers_now
                .zip(servers_before)
                .map(|(now, then)| now - then)
                .collect(),
            load_seconds: own_seconds() - load_before,
        })
    }

    /// Returns the number of changes that arrived per second.
    pub(super) fn rate(&self) -> f64 {
        self.arrived as f64 / self.seconds
    }

    /// Returns one server's CPU time per change that arrived, in µs.
    pub(super) fn server_us(&self, server: usize) -> f64 {
        self.per_change_us(self.servers_seconds[server])
    }

    /// Returns the CPU time of all servers per change that arrived, in µs.
    pub(super) fn servers_us(&self) -> f64 {
        self.per_change_us(self.servers_seconds.iter().sum())
    }

    fn per_change_us(&self, seconds: f64) -> f64 {
        seconds * 1e6 / self.arrived as f64
    }

    /// Returns the rate, latencies and CPU time. Call this after draining: any change up to the end of the
    /// window that hasn't arrived counts as failed.
    pub(super) fn sample(&self, ledger: &Ledger) -> Sample {
        let writes = ledger.writes(0..self.writes.end);
        let measured = writes[self.writes.start..].iter();
        let latencies = measured.filter_map(|write| Some(write.arrived? - write.due)).collect();
        let failed = writes.iter().filter(|write| write.arrived.is_none()).count() as u64;
        let load_us = self.per_change_us(self.load_seconds);
        Sample {
            value: self.rate(),
            cpu: Some(Cpu { servers_us: self.servers_us(), load_us }),
            ..Measured { latencies, failed, requests: 0, seconds: self.seconds }.sample()
        }
    }
}
