//! What it costs the leader that devices relay for each other, so that it hears of each write from all of them.
//!
//! ```text
//!   ┌─ device ── device ── device ─┐     a ring; each device also has a link to the gateway
//!   └──────────────────────────────┘
//! ```

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::endpoint_id;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use serde_json::{Map, Value, json};
use tokio::time::{sleep, sleep_until};

use super::deployment::{create_formation, create_organization, file_sink};
use super::ledger::STALL_TIMEOUT;
use super::load::Schedule;
use crate::cluster::Cluster;
use crate::gateway;
use crate::pipeline::{self, Tail};
use crate::sample::Sample;
use crate::servers::{free_ports, wait_until};

/// A latest-only and a full-history collection. The devices alternate between them.
const COLLECTIONS: [&str; 2] = ["tracks", "readings"];
/// The value of each device's last write.
const LAST: &str = "the last write";
/// Interval between polls of the sink's files.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The size of a relaying fleet.
#[derive(Clone, Copy)]
pub(super) struct Rings {
    pub(super) formations: usize,
    /// Devices per formation; at least 3.
    pub(super) devices: usize,
}

/// The measurements of one cluster.
pub(super) struct Cost {
    /// The leader's CPU time per write, with the number of devices whose last write never arrived.
    pub(super) leader_us: Sample,
    pub(super) events_per_write: f64,
}

/// Has each device write once a second. Without `relays`, the devices have no links to each other.
///
/// # Errors
/// A node fails, or the fleet can't be set up.
pub(super) async fn measure(
    directory: &Path,
    rings: Rings,
    schedule: Schedule,
    profile: PeatMesh,
    relays: bool,
) -> anyhow::Result<Cost> {
    let mut cluster = gateway::start(directory, 0).await?;
    create_organization(&mut cluster, 0, &file_sink()).await?;
    let mut devices = Vec::new();
    for number in 0..rings.formations {
        devices.extend(start_ring(&mut cluster, number, rings.devices, profile, relays).await?);
    }
    let links = if relays { 3 } else { 1 };
    let are_linked = || async {
        devices.iter().all(|device| device.connected_peers().len() >= links).then_some(())
    };
    wait_until(&mut cluster.servers, "every device to be connected", are_linked).await?;

    let warm_up = write_for(&devices, schedule.warm_up).await?;
    let leader = cluster.leader().await?;
    let before = cluster.servers.cpu_seconds_of_each()[leader];
    let measured = write_for(&devices, schedule.window).await?;
    let leader_us =
        (cluster.servers.cpu_seconds_of_each()[leader] - before) * 1e6 / measured as f64;
    ensure!(cluster.leader().await? == leader, "the leader changed during the measurement");
    // A device's rate limit would drop a push that closely follows another.
    sleep(schedule.warm_up).await;
    (0..devices.len()).try_for_each(|number| write(&devices, number, json!(LAST)))?;

    let mut tail = Tail::new(directory.join("sinks"));
    let started = Instant::now();
    let mut events = 0;
    let mut missing = devices.len();
    while missing > 0 && started.elapsed() < STALL_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        for line in tail.lines()? {
            events += 1;
            missing =
                missing.saturating_sub(usize::from(String::from_utf8_lossy(&line).contains(LAST)));
        }
    }
    let events_per_write = f64::from(events) / (warm_up + measured + devices.len()) as f64;
    Ok(Cost {
        leader_us: Sample { failed: missing as u64, ..Sample::of(leader_us) },
        events_per_write,
    })
}

async fn start_ring(
    cluster: &mut Cluster,
    formation: usize,
    count: usize,
    profile: PeatMesh,
    relays: bool,
) -> anyhow::Result<Vec<MeshNode>> {
    let sockets =
        free_ports(count)?.into_iter().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let members: Vec<(String, SocketAddr)> =
        (0..count).map(|number| format!("unit-{number}")).zip(sockets).collect();
    let peers: Vec<String> =
        members.iter().map(|(name, socket)| format!("{name}@{socket}")).collect();
    let path = create_formation(cluster, 0, formation, &peers).await?;
    let credentials = pipeline::credentials(cluster, &path).await?;
    let secret = credentials.formation_secret();
    let mut devices = Vec::new();
    for ((name, socket), (next, next_socket)) in members.iter().zip(members.iter().cycle().skip(1))
    {
        let mut config = NodeConfig::new(name, credentials.mesh_name(), secret.clone());
        config.bind = *socket;
        config.peer_profile = PeerProfile::PeatMesh(profile);
        config.peers.extend(relays.then(|| PeerAddress {
            id: endpoint_id(&secret[..], next),
            sockets: vec![*next_socket],
        }));
        devices.push(Box::pin(MeshNode::start(config)).await.context("could not start a device")?);
    }
    Ok(devices)
}

/// Has the devices write in turn. Returns the number of writes.
async fn write_for(devices: &[MeshNode], duration: Duration) -> anyhow::Result<usize> {
    let started = tokio::time::Instant::now();
    let interval = Duration::from_secs(1) / devices.len() as u32;
    let count = duration.as_secs_f64().ceil() as usize * devices.len();
    for number in 0..count {
        sleep_until(started + interval * (number as u32 + 1)).await;
        write(devices, number % devices.len(), json!(fastrand::f64()))?;
    }
    Ok(count)
}

fn write(devices: &[MeshNode], number: usize, value: Value) -> anyhow::Result<()> {
    let key = format!("{}:unit-{number}", COLLECTIONS[number % COLLECTIONS.len()]);
    let position = ["lat", "lon"].map(|name| (name.to_owned(), json!(fastrand::f64())));
    let fields: Map<String, Value> =
        position.into_iter().chain([("value".to_owned(), value)]).collect();
    devices[number].write(&Change::Put { key, fields })?;
    Ok(())
}
