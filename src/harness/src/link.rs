//! A slow, lossy link between one device and its peers, which needs no privileges.
//!
//! ```text
//!   device on [::1] ◄──► one socket per peer ── queue, delay, loss ── one socket ◄──► peers on 127.0.0.1
//! ```
//!
//! QUIC endpoints tell each other their addresses, and would then bypass a relay. Here they can't, because the device
//! has only an IPv6 socket and its peers have only IPv4 sockets. That also hides their attempts to, which a
//! [routed link](crate::routed_link()) shows.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The IPv4 and UDP headers, which count toward a packet's size.
const HEADER_BYTES: u64 = 28;
/// Maximum number of packets in flight in each direction. Further ones are lost.
const PACKETS_MAX: usize = 16_384;
/// How long a NAT forwards a peer's packets after the device has sent it one.
const NAT_MAPPING_TIME: Duration = Duration::from_secs(30);

/// The properties of a link, which are the same in both directions.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Shape {
    /// `None` for no limit.
    pub bits_per_second: Option<u64>,
    /// The one-way delay.
    pub delay: Duration,
    /// The share of packets that are lost, from 0 to 1.
    pub loss: f64,
    /// How much may wait for the link before packets are dropped.
    pub queue_bytes: u64,
    /// Whether only those peers reach the device to which it has recently sent a packet.
    pub has_nat: bool,
}

impl Shape {
    /// A link that only counts its traffic.
    pub const UNLIMITED: Self = Self {
        bits_per_second: None,
        delay: Duration::ZERO,
        loss: 0.0,
        queue_bytes: 16_000,
        has_nat: false,
    };

    /// Returns a link with this capacity and loss, and a round trip of 300 ms.
    #[must_use]
    pub fn radio(bits_per_second: u64, loss: f64) -> Self {
        let bits_per_second = Some(bits_per_second);
        let delay = Duration::from_millis(150);
        Self { bits_per_second, delay, loss, ..Self::UNLIMITED }
    }

    fn time_for(self, bytes: u64) -> Duration {
        let seconds = |bits: u64| Duration::from_secs_f64(bytes as f64 * 8.0 / bits as f64);
        self.bits_per_second.map_or(Duration::ZERO, seconds)
    }
}

/// The bytes that a link has carried, including headers and packets that were then lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Traffic {
    /// From the device.
    pub sent: u64,
    /// To the device.
    pub received: u64,
}

impl Traffic {
    /// Returns the bytes in both directions.
    #[must_use]
    pub fn total(self) -> u64 {
        self.sent + self.received
    }
}

/// A link. Dropping it stops the relay.
pub struct ShapedLink(Arc<Mutex<Relay>>);

struct Packet {
    due: Instant,
    through: Arc<UdpSocket>,
    to: SocketAddr,
    payload: Vec<u8>,
}

/// One direction of the link.
struct Lane {
    packets: mpsc::Sender<Packet>,
    /// When the packets that have been accepted so far will have left.
    free_at: Instant,
    bytes: u64,
}

/// Binds the socket that the device takes for a peer.
pub(crate) type BindInner = Box<dyn Fn(SocketAddr) -> io::Result<std::net::UdpSocket> + Send>;

struct Relay {
    shape: Shape,
    bind_inner: BindInner,
    /// The bytes that the link carries before it goes down.
    allowance: u64,
    device: SocketAddr,
    /// The socket that peers take for the device.
    outer: Arc<UdpSocket>,
    /// The socket that the device takes for each peer, and when the device last used it.
    inner: HashMap<SocketAddr, (Arc<UdpSocket>, Option<Instant>)>,
    /// From the device, and to it.
    lanes: [Lane; 2],
    random: fastrand::Rng,
    tasks: JoinSet<()>,
    this: Weak<Mutex<Relay>>,
}

impl ShapedLink {
    /// Starts a link that is up, for a device that binds [`ShapedLink::device_bind`].
    ///
    /// # Errors
    /// A socket can't be bound, for example because the loopback interface has no IPv6 address.
    pub fn start(shape: Shape) -> io::Result<Self> {
        let outer = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let device = SocketAddr::from((Ipv6Addr::LOCALHOST, crate::ports::try_free()?));
        bind((Ipv6Addr::LOCALHOST, 0).into()).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("a shaped link needs IPv6 on the loopback interface: {error}"),
            )
        })?;
        let bind_inner = Box::new(|_| std::net::UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)));
        Ok(Self::between(shape, device, bind_inner, outer))
    }

    /// Starts a link with both of its sides given.
    pub(crate) fn between(
        shape: Shape,
        device: SocketAddr,
        bind_inner: BindInner,
        outer: Arc<UdpSocket>,
    ) -> Self {
        let link = Self(Arc::new_cyclic(|this| {
            let mut tasks = JoinSet::new();
            let lanes = [(); 2].map(|()| {
                let (packets, queue) = mpsc::channel(PACKETS_MAX);
                tasks.spawn(deliver(queue));
                Lane { packets, free_at: Instant::now(), bytes: 0 }
            });
            let inner = HashMap::new();
            let random = fastrand::Rng::with_seed(1);
            let this = this.clone();
            Mutex::new(Relay {
                shape,
                bind_inner,
                allowance: u64::MAX,
                device,
                outer,
                inner,
                lanes,
                random,
                tasks,
                this,
            })
        }));
        let mut relay = link.relay();
        let outer = Arc::clone(&relay.outer);
        relay.listen(outer, None);
        drop(relay);
        link
    }

    fn relay(&self) -> MutexGuard<'_, Relay> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the address that the device must bind.
    #[must_use]
    pub fn device_bind(&self) -> SocketAddr {
        self.relay().device
    }

    /// Returns the address at which the device reaches a peer on 127.0.0.1.
    ///
    /// # Errors
    /// A socket can't be bound.
    pub fn route_to(&self, peer: SocketAddr) -> io::Result<SocketAddr> {
        self.relay().inner_for(peer)?.local_addr()
    }

    /// Changes the link's properties.
    pub fn reshape(&self, shape: Shape) {
        self.relay().shape = shape;
    }

    /// Brings the link up or takes it down.
    pub fn set_up(&self, is_up: bool) {
        self.set_up_for(if is_up { u64::MAX } else { 0 });
    }

    /// Brings the link up until it has carried this many more bytes.
    pub fn set_up_for(&self, bytes: u64) {
        self.relay().allowance = bytes;
    }

    /// Whether the link carries packets.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.relay().allowance > 0
    }

    /// Gives the device another port as its peers see it, like a NAT that has lost its mappings.
    ///
    /// # Errors
    /// A socket can't be bound.
    pub fn remap(&self) -> io::Result<()> {
        let outer = bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let mut relay = self.relay();
        relay.outer = Arc::clone(&outer);
        relay.inner.values_mut().for_each(|(_, used_at)| *used_at = None);
        relay.listen(outer, None);
        Ok(())
    }

    /// Returns the traffic since the last [`ShapedLink::reset_traffic`].
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        let relay = self.relay();
        Traffic { sent: relay.lanes[0].bytes, received: relay.lanes[1].bytes }
    }

    /// Starts counting the traffic again.
    pub fn reset_traffic(&self) {
        self.relay().lanes.iter_mut().for_each(|lane| lane.bytes = 0);
    }
}

impl Relay {
    fn inner_for(&mut self, peer: SocketAddr) -> io::Result<Arc<UdpSocket>> {
        if let Some((socket, _)) = self.inner.get(&peer) {
            return Ok(Arc::clone(socket));
        }
        let socket = register((self.bind_inner)(peer)?)?;
        self.inner.insert(peer, (Arc::clone(&socket), None));
        self.listen(Arc::clone(&socket), Some(peer));
        Ok(socket)
    }

    /// Relays what arrives on the inner socket for a `peer`, or else on an outer socket.
    fn listen(&mut self, socket: Arc<UdpSocket>, peer: Option<SocketAddr>) {
        let this = self.this.clone();
        self.tasks.spawn(async move {
            let mut buffer = vec![0; usize::from(u16::MAX)];
            loop {
                // An error only reports that an earlier packet found its port closed.
                let Ok((length, sender)) = socket.recv_from(&mut buffer).await else { continue };
                let Some(relay) = this.upgrade() else { return };
                let mut relay = relay.lock().unwrap_or_else(PoisonError::into_inner);
                match peer {
                    Some(peer) => relay.send(peer, &buffer[..length]),
                    None if Arc::ptr_eq(&socket, &relay.outer) => {
                        relay.receive(sender, &buffer[..length])
                    }
                    None => {}
                }
            }
        });
    }

    fn send(&mut self, peer: SocketAddr, payload: &[u8]) {
        self.inner.entry(peer).and_modify(|(_, used_at)| *used_at = Some(Instant::now()));
        self.enqueue(0, Arc::clone(&self.outer), peer, payload);
    }

    fn receive(&mut self, peer: SocketAddr, payload: &[u8]) {
        let used_at = self.inner.get(&peer).and_then(|(_, used_at)| *used_at);
        let is_mapped = used_at.is_some_and(|at| at.elapsed() < NAT_MAPPING_TIME);
        if (is_mapped || !self.shape.has_nat)
            && let Ok(through) = self.inner_for(peer)
        {
            self.enqueue(1, through, self.device, payload);
        }
    }

    fn enqueue(&mut self, lane: usize, through: Arc<UdpSocket>, to: SocketAddr, payload: &[u8]) {
        let shape = self.shape;
        let lane = &mut self.lanes[lane];
        let now = Instant::now();
        if self.allowance == 0 || lane.free_at > now + shape.time_for(shape.queue_bytes) {
            return;
        }
        let bytes = payload.len() as u64 + HEADER_BYTES;
        self.allowance = self.allowance.saturating_sub(bytes);
        lane.bytes += bytes;
        lane.free_at = lane.free_at.max(now) + shape.time_for(bytes);
        if self.random.f64() >= shape.loss {
            let due = lane.free_at + shape.delay;
            let payload = payload.to_vec();
            drop(lane.packets.try_send(Packet { due, through, to, payload }));
        }
    }
}

async fn deliver(mut packets: mpsc::Receiver<Packet>) {
    while let Some(Packet { due, through, to, payload }) = packets.recv().await {
        // A timer would add up to a millisecond to every packet of an unlimited link.
        if due > Instant::now() {
            sleep_until(due).await;
        }
        // A packet that can't be sent is lost, like any other.
        drop(through.send_to(&payload, to).await);
    }
}

pub(crate) fn bind(address: SocketAddr) -> io::Result<Arc<UdpSocket>> {
    register(std::net::UdpSocket::bind(address)?)
}

fn register(socket: std::net::UdpSocket) -> io::Result<Arc<UdpSocket>> {
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket).map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a link with a device and a peer, and the address at which the device reaches the peer.
    async fn connected(shape: Shape) -> (ShapedLink, UdpSocket, UdpSocket, SocketAddr) {
        let link = ShapedLink::start(shape).unwrap();
        let device = UdpSocket::bind(link.device_bind()).await.unwrap();
        let peer = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let route = link.route_to(peer.local_addr().unwrap()).unwrap();
        (link, device, peer, route)
    }

    #[tokio::test]
    async fn packets_take_their_time_and_use_up_the_allowance() {
        let (link, device, peer, route) = connected(Shape::radio(80_000, 0.0)).await;
        link.set_up_for(3000);
        let start = Instant::now();
        for _ in 0..5 {
            device.send_to(&[0; 972], route).await.unwrap();
        }
        for _ in 0..3 {
            peer.recv(&mut [0; 1000]).await.unwrap();
        }
        assert!(start.elapsed() >= Duration::from_millis(450));
        assert_eq!((link.traffic().sent, link.is_up()), (3000, false));
    }

    #[tokio::test]
    async fn nat_admits_only_peers_that_the_device_has_contacted() {
        let (link, device, peer, route) =
            connected(Shape { has_nat: true, ..Shape::UNLIMITED }).await;
        device.send_to(b"hello", route).await.unwrap();
        let (_, outer) = peer.recv_from(&mut [0; 9]).await.unwrap();
        let stranger = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        stranger.send_to(b"stranger", outer).await.unwrap();
        peer.send_to(b"peer", outer).await.unwrap();
        assert_eq!(device.recv_from(&mut [0; 9]).await.unwrap(), (4, route));
        link.remap().unwrap();
        device.send_to(b"hello", route).await.unwrap();
        assert_ne!(peer.recv_from(&mut [0; 9]).await.unwrap().1, outer);
    }
}
