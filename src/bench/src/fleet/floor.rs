//! The floor: one process that receives the fleet's changes over QUIC and applies them to Automerge documents.
//!
//! It stores, replicates and delivers nothing. It replies only because devices send changes on request.

use std::collections::HashMap;
use std::path::Path;

use anyhow::Context;
use automerge::sync::{ChunkList, Have, Message, MessageVersion};
use automerge::{Automerge, Change, ReadDoc as _};
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::formation_key::FormationKey;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::link::{Link, LinkEvent};
use tokio::task::JoinSet;

use super::device::{Behavior, Device, SyncStyle};
use super::ledger::Arrivals;
use super::load::{self, Load, Schedule, Window};
use super::quic::{self, MeshDevices};
use crate::cluster::reset_directory;
use crate::sample::Sample;
use crate::servers::{Servers, foreign};

/// The ID of the only formation.
const FORMATION: &str = "floor";

/// Returns the floor's CPU time per change in µs.
///
/// # Errors
/// The process or a device fails.
pub(super) async fn measure(
    directory: &Path,
    device_count: usize,
    schedule: Schedule,
) -> anyhow::Result<Sample> {
    reset_directory(directory)?;
    let secret = quic::random_secret()?;
    let key = FormationKey::from_secret(FORMATION, &secret)?;
    let mut arrivals = Arrivals::recorded_elsewhere();
    let behavior = Behavior { style: SyncStyle::ResetsState, arrives_on_ack: true };
    let mut devices = MeshDevices::default();
    let mut peers = Vec::new();
    for _ in 0..device_count {
        let endpoint = quic::bind().await?;
        peers.push(quic::address(&endpoint));
        devices.add(Device::new(behavior, arrivals.ledger.clone()), &endpoint, key.clone());
    }
    let file = directory.join("devices.json");
    std::fs::write(&file, serde_json::to_vec(&(secret, peers))?)?;
    let mut command = foreign(&std::env::current_exe()?);
    // With one thread, no CPU time goes to waking other threads.
    command.arg("--fleet-floor").arg(file).env("TOKIO_WORKER_THREADS", "1");
    let mut servers = Servers::default();
    servers.add(command, directory.join("floor.log"));
    servers.start_all()?;
    load::wait_for_peers(&mut servers, &devices.all).await?;

    let load = Load::start(&devices.all, &mut arrivals, schedule).await?;
    let window = Window::measure(&mut servers, &mut arrivals, schedule.window).await?;
    load.stop().await;
    arrivals.drain_to(0).await?;
    Ok(Sample { failed: arrivals.ledger.in_flight() as u64, ..Sample::of(window.servers_us()) })
}

/// Runs the floor's process, which dials the devices in `file` and exits when their links have closed.
///
/// # Errors
/// The file is invalid, a device can't be reached, or it sends an invalid message.
pub(crate) async fn serve(file: &Path) -> anyhow::Result<()> {
    let text = std::fs::read(file).with_context(|| format!("could not read {}", file.display()))?;
    let (secret, peers): ([u8; 32], Vec<String>) = serde_json::from_slice(&text)?;
    let key = FormationKey::from_secret(FORMATION, &secret)?;
    let endpoint = quic::bind().await?;
    let mut links = JoinSet::new();
    for peer in peers {
        let (id, socket) = peer.split_once('@').context("a device has no address")?;
        let peer = PeerAddress { id: id.parse()?, sockets: vec![socket.parse()?] };
        links.spawn(apply(Box::pin(endpoint.connect(&peer, &key, Dialect::Versioned)).await?));
    }
    while let Some(result) = links.join_next().await {
        result??;
    }
    Ok(())
}

async fn apply(mut link: Link) -> anyhow::Result<()> {
    let mut documents: HashMap<String, Automerge> = HashMap::new();
    while let Some(LinkEvent::Frame(frame)) = link.recv().await {
        let message = Message::decode(&frame.payload)?;
        let document = documents.entry(frame.key.clone()).or_default();
        for change in message.changes.iter() {
            document.apply_changes([Change::from_bytes(change.to_vec())?])?;
        }
        let reply = Message {
            heads: document.get_heads(),
            need: document.get_missing_deps(&message.heads),
            have: vec![Have { last_sync: document.get_heads(), ..Have::default() }],
            changes: ChunkList::empty(),
            flags: None,
            version: MessageVersion::V1,
        };
        link.send(Frame { payload: reply.encode().into(), ..frame }).await?;
    }
    Ok(())
}
