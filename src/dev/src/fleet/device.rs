//! One running device: it writes its document at intervals, and keeps its link up or down.

use std::error::Error;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cli::chain;
use peat_gateway_harness::link::{Shape, ShapedLink};
use peat_gateway_harness::routed_link;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, NodeHandle};
use tokio::time::{Instant, interval, sleep};

use super::roster::{Link, ROSTER, report};
use super::{Shared, unix_time_s};

/// The capacity of the slow link, in kbit/s.
pub(super) const SLOW_LINK_KBITS: u64 = 64;
/// The share of packets that the slow link loses.
const SLOW_LINK_LOSS: f64 = 0.01;
/// How often a device checks whether its link should be up, or whether its writes have been delivered.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of changes after which a device starts a new history. The cost of a write grows with the history.
const HISTORY_CHANGES_MAX: usize = 600;
/// How long a device with a full history pauses for the next delivery. After that, the history keeps growing.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// A device that has started.
pub(super) struct Device {
    /// The index in [`ROSTER`].
    index: usize,
    pub(super) node: MeshNode,
    config: NodeConfig,
    slow_link: Option<ShapedLink>,
}

impl Device {
    /// Starts a device with its saved documents. Only a relayed device has peers in `config`.
    ///
    /// # Errors
    /// A socket can't be bound, or the saved documents can't be read.
    pub(super) async fn start(index: usize, mut config: NodeConfig) -> io::Result<Self> {
        let slow_link = (ROSTER[index].link == Link::Slow).then(slow_link).transpose()?;
        config.bind = slow_link.as_ref().map_or(config.bind, ShapedLink::device_bind);
        let node = Box::pin(MeshNode::start(config.clone())).await.map_err(io::Error::other)?;
        Ok(Self { index, node, config, slow_link })
    }

    /// Runs the device until the fleet stops. `fleet` holds all devices, and `rate` is their total of writes per second.
    pub(super) async fn run(mut self, shared: Arc<Shared>, fleet: Vec<NodeHandle>, rate: u32) {
        let index = self.index;
        let writing = async {
            match ROSTER[index].period(rate) {
                Some(period) => write(index, &shared, &fleet, period).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = writing => {}
            () = Box::pin(self.keep_link(&shared)) => {}
        }
        self.node.stop().await;
    }

    async fn keep_link(&mut self, shared: &Shared) {
        let mut dialed = None;
        while !shared.lock().is_stopping {
            let (is_up, gateway) = {
                let state = shared.lock();
                (state.outage(self.index).is_none(), state.gateway.clone())
            };
            // Each leader listens on another port. It dials the devices that it knows, which then needn't dial it.
            let must_dial = ROSTER[self.index].link != Link::Relayed
                && !gateway.sockets.is_empty()
                && dialed.as_ref() != Some(&gateway.sockets)
                && !self.node.connected_peers().contains(&gateway.id);
            let result = if must_dial && is_up {
                dialed = Some(gateway.sockets.clone());
                self.dial(gateway).await
            } else {
                self.node.set_online(is_up).await.map_err(io::Error::other)
            };
            if let Err(error) = result {
                report_error(shared, self.index, &error);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn dial(&mut self, mut gateway: PeerAddress) -> io::Result<()> {
        if let Some(link) = &self.slow_link {
            for socket in &mut gateway.sockets {
                *socket = link.route_to(*socket)?;
            }
        }
        let secret = self.config.formation_secret.clone();
        self.node.rejoin(secret, vec![gateway]).await.map_err(io::Error::other)
    }
}

/// Starts a slow link that, unlike [`ShapedLink::start`], works without IPv6.
fn slow_link() -> io::Result<ShapedLink> {
    let radio = Shape::radio(SLOW_LINK_KBITS * 1000, SLOW_LINK_LOSS);
    // With a NAT, the link gets a port other than the device's. Without one, a new leader can dial the device.
    let mut behind_nat = radio;
    behind_nat.has_nat = true;
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let link = routed_link(behind_nat, move |_| UdpSocket::bind(any_port))?;
    link.reshape(radio);
    Ok(link)
}

/// Writes the device's document indefinitely, whether or not its link is up.
async fn write(index: usize, shared: &Shared, fleet: &[NodeHandle], period: Duration) {
    let node = &fleet[index];
    let key = ROSTER[index].key();
    let written = || shared.lock().devices[index].ledger.tally().written;
    let mut changes = node.all_change_hashes(&key).len();
    // If the last run was killed before it saved a delivered write, the saved history would branch off. The gateway
    // would then deliver the branch as one snapshot.
    let saved = saved_sequence(node, index);
    if is_all_delivered(index, shared).await && written() > saved {
        changes = HISTORY_CHANGES_MAX;
    }
    // Spread the devices' writes, but have every document within a second.
    sleep(period.min(Duration::from_secs(1)) * index as u32 / ROSTER.len() as u32).await;
    let mut ticks = interval(period);
    loop {
        ticks.tick().await;
        if changes >= HISTORY_CHANGES_MAX && is_all_delivered(index, shared).await {
            // Its neighbors would restore the history from their copies. This fails for those that have none.
            for holder in fleet {
                drop(holder.write(&Change::DeleteLocally { key: key.clone() }));
            }
            changes = 0;
        }
        let sequence = written() + 1;
        let fields = report(index, unix_time_s(), sequence);
        match node.write(&Change::Put { key: key.clone(), fields }) {
            Ok(_) => shared.lock().devices[index].ledger.record_written(sequence),
            Err(error) => report_error(shared, index, &error),
        }
        changes += 1;
    }
}

/// Returns the number of the last write in a device's own document, or 0 if it has none.
pub(super) fn saved_sequence(node: &NodeHandle, index: usize) -> u64 {
    let document = node.document(&ROSTER[index].key());
    document.and_then(|document| document.json["sequence"].as_u64()).unwrap_or_default()
}

/// Waits for as long as the device's writes keep arriving in the sink. Returns whether all have arrived.
async fn is_all_delivered(index: usize, shared: &Shared) -> bool {
    loop {
        let (waiting, delivered_at) = {
            let device = &shared.lock().devices[index];
            (device.ledger.tally().waiting, device.delivered_at)
        };
        if waiting == 0 || delivered_at.is_none_or(|at| Instant::now() > at + DELIVERY_TIMEOUT) {
            return waiting == 0;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn report_error(shared: &Shared, index: usize, error: &(dyn Error + 'static)) {
    shared.lock().devices[index].error = Some(chain(error));
}
