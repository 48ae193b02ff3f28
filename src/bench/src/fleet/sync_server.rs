//! The baselines: sync servers that speak automerge-repo's protocol, with one WebSocket client for each device.
//!
//! The clients send CBOR messages as automerge-repo's own do, and keep their sync state between writes. They
//! are ephemeral peers, for which the server doesn't store sync states. Both choices favor the server.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use automerge::sync::Message;
use minicbor::{Decoder, Encoder};
use peat_gateway_crypto::sha256;
use tokio::task::JoinSet;

use super::device::{Behavior, Device, SyncStyle};
use super::ledger::Arrivals;
use super::load::{self, Load, Schedule, Window};
use super::{rows, websocket};
use crate::cluster::reset_directory;
use crate::sample::Sample;
use crate::servers::{Servers, foreign, free_ports};
use crate::suite::Baseline;
use crate::{baselines, machine};

/// The server on Node.js, which `tests/servers/automerge-repo` installs.
pub(super) const AUTOMERGE_REPO: SyncServer = SyncServer {
    name: "automerge-repo 2.5.6",
    row: rows::AUTOMERGE_REPO,
    baseline: Baseline::AutomergeRepo,
    devices_max: usize::MAX,
    interpreter: Some("node"),
    file: "server.mjs",
};
/// The server in Rust, which `tests/servers/samod` builds.
pub(super) const SAMOD: SyncServer = SyncServer {
    name: "samod 0.16.0",
    row: rows::SAMOD,
    baseline: Baseline::Samod,
    // For each event, it visits every pair of a connection and a document. With 1,000 devices, it stops responding.
    devices_max: 100,
    interpreter: None,
    file: "server",
};
/// The peer ID that both servers are given.
const SERVER_ID: &str = "storage-server";
/// The server keeps up if it acknowledges at least this share of the offered rate.
const SUSTAINED_SHARE_MIN: f64 = 0.95;
/// Delay before a client connects again. An overloaded server closes connections whose pongs it reads late.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const BASE58: &[u8; 58] = b"123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";

/// A sync server that the gateway is compared with.
#[derive(Clone, Copy)]
pub(super) struct SyncServer {
    /// The product and version.
    pub(super) name: &'static str,
    pub(super) row: &'static str,
    pub(super) baseline: Baseline,
    /// The largest fleet with which the server is measured.
    pub(super) devices_max: usize,
    interpreter: Option<&'static str>,
    file: &'static str,
}

impl SyncServer {
    /// Whether the server and its interpreter are present.
    pub(super) fn is_installed(self) -> bool {
        self.path().is_file()
            && self.interpreter.is_none_or(|name| machine::version(Path::new(name)).is_some())
    }

    fn path(self) -> PathBuf {
        baselines::cache().join(self.name.replace(' ', "-")).join(self.file)
    }

    fn command(self) -> Command {
        let Some(interpreter) = self.interpreter else { return foreign(&self.path()) };
        let mut command = foreign(Path::new(interpreter));
        command.arg(self.path()).env("NODE_ENV", "production").env_remove("DEBUG");
        command
    }
}

/// A server whose load has been measured and stopped.
pub(super) struct Trial {
    name: &'static str,
    window: Window,
    offered: f64,
    arrivals: Arrivals,
    servers: Servers,
    _clients: JoinSet<()>,
}

impl Trial {
    /// Starts a server and puts it under load.
    ///
    /// # Errors
    /// The server fails, or doesn't accept every device and its document.
    pub(super) async fn run(
        server: SyncServer,
        directory: &Path,
        device_count: usize,
        schedule: Schedule,
    ) -> anyhow::Result<Self> {
        reset_directory(directory)?;
        let port = free_ports(1)?[0];
        let mut command = server.command();
        command.arg(port.to_string()).arg(directory.join("documents"));
        let mut servers = Servers::default();
        servers.add(command, directory.join("server.log"));
        servers.start_all()?;

        let mut arrivals = Arrivals::recorded_elsewhere();
        let behavior = Behavior { style: SyncStyle::KeepsState, arrives_on_ack: true };
        let mut devices = Vec::new();
        let mut clients = JoinSet::new();
        for number in 0..device_count {
            let device = Device::new(behavior, arrivals.ledger.clone());
            devices.push(Arc::clone(&device));
            let id = format!("unit-{number}");
            let document_id = base58check(&sha256::digest(&id)[..16]);
            clients.spawn(Client { device, id, document_id }.run(format!("127.0.0.1:{port}")));
        }
        load::wait_for_peers(&mut servers, &devices).await?;
        let load = Load::start(&devices, &mut arrivals, schedule).await?;
        let window = Window::measure(&mut servers, &mut arrivals, schedule.window).await?;
        load.stop().await;
        let offered = schedule.changes_per_second;
        Ok(Self { name: server.name, window, offered, arrivals, servers, _clients: clients })
    }

    /// Whether the server acknowledged changes as fast as they were written.
    pub(super) fn has_kept_up(&self) -> bool {
        self.window.rate() >= self.offered * SUSTAINED_SHARE_MIN
    }

    /// Describes the achieved rate.
    pub(super) fn describe(&self) -> String {
        let verdict = if self.has_kept_up() { "kept up" } else { "could not keep up" };
        let name = self.name;
        let offered = self.offered;
        let rate = self.window.rate();
        format!("{name} {verdict} with {offered:.0} changes/s ({rate:.0} acknowledged per second)")
    }

    /// Waits until the server's heads cover every change, and returns its CPU time per change in µs.
    ///
    /// # Errors
    /// The server has exited.
    pub(super) async fn finish(self) -> anyhow::Result<Sample> {
        let cpu_us = self.window.servers_us();
        Ok(Sample { failed: self.delivery().await?.failed, ..Sample::of(cpu_us) })
    }

    /// Like [`Trial::finish`], but returns the rate and the latency of the acknowledgments.
    pub(super) async fn delivery(mut self) -> anyhow::Result<Sample> {
        self.arrivals.drain_to(0).await?;
        self.servers.check()?;
        let failed = self.arrivals.ledger.in_flight() as u64;
        Ok(Sample { failed, ..self.window.sample(&self.arrivals.ledger) })
    }
}

/// A device with one document, as a peer of the server.
struct Client {
    device: Arc<Device>,
    id: String,
    document_id: String,
}

impl Client {
    async fn run(self, host: String) {
        loop {
            // A failure that persists shows up as a device without a peer, or as lost changes.
            drop(self.sync(&host).await);
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    async fn sync(&self, host: &str) -> anyhow::Result<()> {
        let (sender, mut receiver) = websocket::connect(host).await?;
        let mut join = Encoder::new(Vec::new());
        join.map(4)?.str("type")?.str("join")?.str("senderId")?.str(&self.id)?;
        join.str("peerMetadata")?.map(1)?.str("isEphemeral")?.bool(true)?;
        join.str("supportedProtocolVersions")?.array(1)?.str("1")?;
        sender.send(join.writer()).await?;
        receiver.receive(&sender).await?;
        self.device.record_connection();
        tokio::select! {
            result = self.send(&sender) => result,
            result = self.receive(&mut receiver, &sender) => result,
        }
    }

    async fn send(&self, sender: &websocket::Sender) -> anyhow::Result<()> {
        loop {
            let (_, data) = self.device.next_message().await;
            let mut sync = Encoder::new(Vec::new());
            sync.map(5)?.str("type")?.str("sync")?.str("senderId")?.str(&self.id)?;
            sync.str("targetId")?.str(SERVER_ID)?.str("documentId")?.str(&self.document_id)?;
            sync.str("data")?.bytes(&data)?;
            sender.send(sync.writer()).await?;
        }
    }

    async fn receive(
        &self,
        receiver: &mut websocket::Receiver,
        sender: &websocket::Sender,
    ) -> anyhow::Result<()> {
        loop {
            let message = receiver.receive(sender).await?;
            let mut fields = Decoder::new(&message);
            for _ in 0..fields.map()?.unwrap_or(0) {
                match fields.str()? {
                    "data" => self.device.receive(0, Message::decode(fields.bytes()?)?),
                    _ => fields.skip()?,
                }
            }
        }
    }
}

/// Encodes bytes as automerge-repo's document IDs are encoded.
fn base58check(bytes: &[u8]) -> String {
    let checked = [bytes, &sha256::digest(sha256::digest(bytes))[..4]].concat();
    // Least significant first.
    let mut digits: Vec<usize> = Vec::new();
    for byte in &checked {
        let mut carry = usize::from(*byte);
        for digit in &mut digits {
            carry += *digit << 8;
            *digit = carry % BASE58.len();
            carry /= BASE58.len();
        }
        while carry > 0 {
            digits.push(carry % BASE58.len());
            carry /= BASE58.len();
        }
    }
    digits.extend(checked.iter().take_while(|byte| **byte == 0).map(|_| 0));
    digits.iter().rev().map(|digit| char::from(BASE58[*digit])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base58check_keeps_leading_zeros() {
        assert_eq!(base58check(&[0; 21]), "1111111111111111111114oLvT2");
    }
}
