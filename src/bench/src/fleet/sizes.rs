//! Latency by the size of the fleet, for the gateway and for each sync server.

use super::load::Schedule;
use super::rows::SIZES;
use super::sync_server::{SyncServer, Trial};
use super::{Fleet, SYNC_SERVERS, steady};
use crate::report::OURS;
use crate::sample::Sample;

/// The p99 latency in ms at which a system counts as saturated, and isn't measured with larger fleets.
const SATURATED_MS: f64 = 1_000.0;
/// How many times smaller the fleets of a quick run are.
const QUICK_DIVISOR: usize = 100;

impl Fleet<'_> {
    /// Measures each system with growing fleets, in which devices write as often as under the steady load.
    pub(super) async fn sizes(&mut self) {
        let arguments = self.arguments;
        let is_installed = |server: &SyncServer| self.installed.contains(&server.name);
        let servers: Vec<_> = SYNC_SERVERS.into_iter().filter(is_installed).map(Some).collect();
        for server in [None].into_iter().chain(servers) {
            let (side, devices_max) =
                server.map_or((OURS, usize::MAX), |server| (server.name, server.devices_max));
            for (row, devices) in SIZES.into_iter().filter(|(row, _)| arguments.wants(row)) {
                if devices > devices_max {
                    break;
                }
                eprintln!("{row}: {side}");
                let devices = if arguments.quick { devices / QUICK_DIVISOR } else { devices };
                let measured = Box::pin(self.size(server, devices)).await;
                let p99 = measured.as_ref().ok().and_then(|sample| sample.latency(99.0));
                let measured = measured.map(|sample| self.report.add(row, side, 0, sample));
                self.record_failure(row, measured);
                if p99.is_none_or(|p99| p99 >= SATURATED_MS) {
                    break;
                }
            }
        }
    }

    async fn size(&self, server: Option<SyncServer>, devices: usize) -> anyhow::Result<Sample> {
        let full = self.parameters.shape;
        let schedule = self.parameters.schedule;
        let changes_per_second = schedule.changes_per_second * devices as f64 / full.devices as f64;
        let shape = full.resized(devices);
        let schedule = Schedule { changes_per_second, ..schedule };
        match server {
            None => Ok(steady::measure(&self.directory, shape, schedule, false).await?.delivery),
            Some(server) => {
                Trial::run(server, &self.directory, devices, schedule).await?.delivery().await
            }
        }
    }
}
