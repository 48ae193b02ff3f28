//! A fleet with half of its devices in one formation, which the leader processes on one thread at a time.

use std::path::Path;

use super::Shape;
use super::deployment::Deployment;
use super::device::SyncStyle;
use super::ledger::{STALL_TIMEOUT, p99_ms};
use super::load::{Load, Schedule};
use crate::gateway;
use crate::sample::Sample;
use crate::servers::free_ports;

/// The p99 latencies in ms.
pub(super) struct Halves {
    /// Of the large formation, with the number of changes that the whole fleet lost.
    pub(super) large: Sample,
    /// Of the other formations.
    pub(super) others: Sample,
}

/// Measures a new cluster.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn measure(
    directory: &Path,
    shape: Shape,
    schedule: Schedule,
) -> anyhow::Result<Halves> {
    let formations = shape.formations.div_ceil(2);
    let half = Shape {
        devices: shape.devices.div_ceil(2),
        formations,
        organizations: shape.organizations.min(formations),
    };
    let mut cluster = gateway::prepare(directory, &["serve".into()])?;
    // Without a configured port, the gateway has no address for devices to dial.
    cluster.servers.set_variable("PEAT_MESH_BIND", &format!("127.0.0.1:{}", free_ports(1)?[0]));
    cluster.start().await?;
    let mut deployment = Deployment::on(cluster, directory, half, SyncStyle::ResetsState).await?;
    deployment.add_dialing_formation(formations, half.devices).await?;
    let Deployment { mut cluster, devices, mut arrivals } = deployment;

    // The halves take turns, so the large formation makes the writes with odd numbers.
    let (others, large) = devices.all.split_at(half.devices);
    let in_turn: Vec<_> =
        others.iter().zip(large).flat_map(|(other, large)| [other, large]).cloned().collect();
    let load = Load::start(&in_turn, &mut arrivals, schedule).await?;
    let first = arrivals.ledger.written().next_multiple_of(2);
    arrivals.follow(schedule.window).await?;
    let end = arrivals.ledger.written();
    arrivals.wait(STALL_TIMEOUT, |ledger| ledger.has_first(end)).await?;
    load.stop().await;
    arrivals.drain_to(0).await?;
    cluster.servers.check()?;
    let p99 = |parity| {
        Sample::of(p99_ms(arrivals.ledger.writes(first..end).into_iter().skip(parity).step_by(2)))
    };
    Ok(Halves {
        large: Sample { failed: arrivals.ledger.in_flight() as u64, ..p99(1) },
        others: p99(0),
    })
}
