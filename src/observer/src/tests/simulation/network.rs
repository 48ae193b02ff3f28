//! A model of a QUIC connection: packets that queue at a bottleneck, are lost and sent again, and are acknowledged. It
//! keeps the counters from which the gateway measures a link.
//!
//! Frames leave in the order in which they were sent, whereas QUIC lets streams take turns. There is no congestion
//! control, and no limit on a device's streams.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::link::{LinkStats, OUTBOUND_STREAMS_MAX};

use crate::link::connection::Transport;

/// The IP, UDP and QUIC headers of a packet, with its authentication tag.
const PACKET_OVERHEAD_BYTES: u64 = 60;
const PACKET_PAYLOAD_BYTES_MAX: u64 = 1170;
/// The size of a packet that has only an acknowledgment or a keep-alive.
const SMALL_PACKET_BYTES: u64 = 66;
/// The headers of a mesh frame, and of the QUIC frame around it.
const FRAME_OVERHEAD_BYTES: u64 = 14;
const BATCH_START_BYTES: u64 = 40;
const STREAM_END_BYTES: u64 = 6;
/// What each side sends for the handshakes of QUIC and of the formation, which take this many round trips. With its
/// retransmissions, a real one takes 20 s at 9.6 kbit/s.
const HANDSHAKE_BYTES: u64 = 11_000;
const HANDSHAKE_ROUND_TRIPS: u32 = 4;
/// The size of the bottleneck's buffer, in time. Data beyond it waits in the sender, and doesn't lengthen the round trip.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(3);

/// The way between a device and the gateway.
#[derive(Clone, Copy, Debug)]
pub(super) struct Path {
    pub round_trip: Duration,
    pub bytes_per_second: u64,
    pub loss_percent: u64,
}

impl Path {
    pub(super) const LOCAL: Self = Self::new(2, 100_000_000);
    pub(super) const MBIT_1: Self = Self::new(60, 1_000_000);
    pub(super) const KBIT_64: Self = Self::new(300, 64_000);
    pub(super) const KBIT_9_6: Self = Self::new(600, 9_600);

    const fn new(round_trip_ms: u64, bits_per_second: u64) -> Self {
        let round_trip = Duration::from_millis(round_trip_ms);
        Self { round_trip, bytes_per_second: bits_per_second / 8, loss_percent: 0 }
    }

    pub(super) fn transfer_time(self, bytes: u64) -> Duration {
        Duration::from_micros(bytes * 1_000_000 / self.bytes_per_second)
    }

    pub(super) fn handshake_time(self) -> Duration {
        self.round_trip * HANDSHAKE_ROUND_TRIPS + self.transfer_time(2 * HANDSHAKE_BYTES)
    }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Toward {
    Gateway,
    Device,
}

/// A unit of stream data.
pub(super) enum Piece {
    /// A frame on a stream of its own, which later ones overtake if a packet is lost.
    Frame(Frame),
    /// The start of a batch with this many entries.
    BatchStart(u64),
    Entry {
        frame: Frame,
        is_listed: bool,
    },
    /// The response on the stream of a request.
    Response(Frame),
    /// The end of the stream of a request of this kind.
    End(FrameKind),
}

impl Piece {
    pub(super) fn frame(&self) -> Option<&Frame> {
        match self {
            Self::Frame(frame) | Self::Entry { frame, .. } | Self::Response(frame) => Some(frame),
            Self::BatchStart(_) | Self::End(_) => None,
        }
    }

    fn bytes(&self) -> u64 {
        match (self, self.frame()) {
            (_, Some(frame)) => {
                FRAME_OVERHEAD_BYTES + (frame.key.len() + frame.payload.len()) as u64
            }
            (Self::BatchStart(_), None) => BATCH_START_BYTES,
            (_, None) => STREAM_END_BYTES,
        }
    }
}

pub(super) struct Packet {
    bytes: u64,
    /// The pieces that end in this packet.
    pieces: Vec<Piece>,
    /// The frames that begin in an earlier packet and end in this one, and those that begin here and end later.
    ends_partial: bool,
    begins_partial: bool,
}

/// A packet on its way.
pub(super) struct Departure {
    pub packet: Packet,
    /// How long it occupies the bottleneck, and how long it takes to arrive.
    pub transfer_time: Duration,
    pub delay: Duration,
}

/// One direction of a connection.
#[derive(Default)]
struct Pipe {
    queue: VecDeque<Piece>,
    queued_bytes: u64,
    /// How much of the first piece has left.
    sent_bytes: u64,
    /// Whether a call of [`Connection::transmit`] is scheduled.
    is_transmitting: bool,
    /// When the last packet arrives that others must not overtake.
    ordered_until: Duration,
}

#[derive(Default)]
struct Counters(Mutex<LinkStats>);

impl Transport for Counters {
    fn stats(&self) -> LinkStats {
        *self.0.lock().unwrap()
    }

    fn limit_peer_streams(&self, _: u32) {}
}

pub(super) struct Connection {
    pub(super) path: Path,
    /// When a packet last arrived, on either side.
    pub(super) heard_at: Duration,
    counters: Arc<Counters>,
    /// The frames and batches that the device has begun to send.
    inbound: usize,
    /// The entries that the current batch has yet to bring.
    entries_left: u64,
    to_gateway: Pipe,
    to_device: Pipe,
}

impl Connection {
    pub(super) fn new(path: Path, now: Duration) -> Self {
        let connection = Self {
            path,
            heard_at: now,
            counters: Arc::default(),
            inbound: 0,
            entries_left: 0,
            to_gateway: Pipe::default(),
            to_device: Pipe::default(),
        };
        connection.update(|stats| {
            stats.round_trip = path.round_trip;
            stats.sent_bytes = HANDSHAKE_BYTES;
            stats.received_bytes = HANDSHAKE_BYTES;
            stats.received_datagrams = 2 * u64::from(HANDSHAKE_ROUND_TRIPS);
        });
        connection
    }

    pub(super) fn transport(&self) -> Arc<dyn Transport> {
        self.counters.clone()
    }

    /// Returns the bytes in both directions.
    pub(super) fn bytes(&self) -> u64 {
        let stats = self.counters.stats();
        stats.sent_bytes + stats.received_bytes
    }

    /// Returns the load that the outbox is paced by; `None` if the gateway can't open another stream.
    pub(super) fn load(&self) -> Option<usize> {
        let open_requests = self.counters.stats().open_requests;
        (open_requests < OUTBOUND_STREAMS_MAX).then_some(open_requests + self.inbound)
    }

    /// Whether the device has data that hasn't left yet.
    pub(super) fn has_backlog(&self) -> bool {
        !self.to_gateway.queue.is_empty()
    }

    fn update(&self, change: impl FnOnce(&mut LinkStats)) {
        change(&mut self.counters.0.lock().unwrap());
    }

    fn pipe(&mut self, toward: Toward) -> &mut Pipe {
        match toward {
            Toward::Gateway => &mut self.to_gateway,
            Toward::Device => &mut self.to_device,
        }
    }

    /// Queues data. Returns whether a call of [`Connection::transmit`] has to be scheduled.
    pub(super) fn send(&mut self, toward: Toward, piece: Piece) -> bool {
        if toward == Toward::Device {
            self.update(|stats| stats.open_requests += 1);
        }
        let pipe = self.pipe(toward);
        pipe.queued_bytes += piece.bytes();
        pipe.queue.push_back(piece);
        !std::mem::replace(&mut pipe.is_transmitting, true)
    }

    /// Sends the next packet, which is lost `losses` times. Returns `None` if nothing is queued.
    pub(super) fn transmit(
        &mut self,
        toward: Toward,
        losses: u32,
        now: Duration,
    ) -> Option<Departure> {
        let path = self.path;
        let pipe = self.pipe(toward);
        pipe.is_transmitting = !pipe.queue.is_empty();
        let packet = pipe.fill()?;
        let transfer_time = path.transfer_time(packet.bytes);
        // A lost packet is sent again after a little more than a round trip.
        let recovery = (path.round_trip * 5 / 4 + transfer_time) * losses;
        let mut arrival = now + transfer_time + path.round_trip / 2 + recovery;
        if !packet.is_independent() {
            arrival = arrival.max(pipe.ordered_until);
            pipe.ordered_until = arrival;
        }
        if toward == Toward::Device {
            self.update(|stats| {
                stats.sent_bytes += packet.bytes * u64::from(1 + losses);
                stats.sent_packets += u64::from(1 + losses);
                stats.lost_packets += u64::from(losses);
            });
        }
        Some(Departure {
            packet,
            transfer_time: transfer_time * (1 + losses),
            delay: arrival - now,
        })
    }

    /// Takes a packet that has arrived, and returns its frames with whether each is part of a list.
    pub(super) fn arrive(
        &mut self,
        toward: Toward,
        packet: Packet,
        now: Duration,
    ) -> Vec<Delivery> {
        self.heard_at = now;
        // Every second packet of a transfer is acknowledged, and every one that comes alone.
        let is_full = packet.bytes >= PACKET_PAYLOAD_BYTES_MAX;
        let acknowledgment = if is_full { SMALL_PACKET_BYTES / 2 } else { SMALL_PACKET_BYTES };
        if toward == Toward::Device {
            self.update(|stats| {
                stats.received_bytes += acknowledgment;
                stats.received_datagrams += u64::from(self.to_gateway.queue.is_empty());
            });
            let frames = packet.pieces.iter().filter_map(Piece::frame);
            return frames
                .map(|frame| Delivery { frame: frame.clone(), is_listed: false })
                .collect();
        }
        let queue_time = self.path.transfer_time(self.to_gateway.queued_bytes).min(QUEUE_TIME_MAX);
        let mut stats = self.counters.stats();
        stats.round_trip = (stats.round_trip * 7 + self.path.round_trip + queue_time) / 8;
        stats.received_bytes += packet.bytes;
        stats.received_datagrams += 1;
        stats.received_chunks += 1;
        stats.sent_bytes += acknowledgment;
        if packet.ends_partial {
            stats.frames_expected -= 1;
            self.inbound -= 1;
        }
        if packet.begins_partial {
            stats.frames_expected += 1;
            self.inbound += 1;
        }
        let deliveries = packet.pieces.into_iter().filter_map(|piece| self.read(piece, &mut stats));
        let deliveries = deliveries.collect();
        self.update(|counters| *counters = stats);
        deliveries
    }

    fn read(&mut self, piece: Piece, stats: &mut LinkStats) -> Option<Delivery> {
        let delivery = match piece {
            Piece::Frame(frame) | Piece::Response(frame) => Delivery { frame, is_listed: false },
            Piece::BatchStart(entries) => {
                stats.frames_expected += entries;
                stats.entries_announced += entries;
                self.entries_left = entries;
                self.inbound += 1;
                return None;
            }
            Piece::Entry { frame, is_listed } => {
                stats.frames_expected -= 1;
                self.entries_left -= 1;
                self.inbound -= usize::from(self.entries_left == 0);
                Delivery { frame, is_listed }
            }
            Piece::End(request) => {
                stats.open_requests -= 1;
                stats.reconciliations += u64::from(request == FrameKind::NegentropyInit);
                return None;
            }
        };
        stats.events += 1;
        Some(delivery)
    }

    /// Counts a keep-alive and its acknowledgment.
    pub(super) fn keep_alive(&mut self, now: Duration) {
        self.heard_at = now;
        self.update(|stats| {
            stats.round_trip = (stats.round_trip * 7 + self.path.round_trip) / 8;
            stats.sent_bytes += SMALL_PACKET_BYTES;
            stats.sent_packets += 1;
            stats.received_bytes += SMALL_PACKET_BYTES;
            stats.received_datagrams += 1;
        });
    }

    /// Records that the frames which the device has begun or declared will never arrive.
    pub(super) fn abandon(&self) {
        self.update(|stats| stats.frames_abandoned += std::mem::take(&mut stats.frames_expected));
    }
}

/// A frame that has arrived.
pub(super) struct Delivery {
    pub frame: Frame,
    pub is_listed: bool,
}

impl Pipe {
    /// Takes as much from the queue as fits into a packet.
    fn fill(&mut self) -> Option<Packet> {
        let was_partial = self.sent_bytes > 0 && is_lone_frame(self.queue.front()?);
        let mut pieces = Vec::new();
        let mut payload = 0;
        while let Some(piece) = self.queue.front().filter(|_| payload < PACKET_PAYLOAD_BYTES_MAX) {
            let taken = (piece.bytes() - self.sent_bytes).min(PACKET_PAYLOAD_BYTES_MAX - payload);
            payload += taken;
            self.sent_bytes += taken;
            if self.sent_bytes == piece.bytes() {
                self.sent_bytes = 0;
                pieces.extend(self.queue.pop_front());
            }
        }
        self.queued_bytes -= payload;
        let is_partial = self.sent_bytes > 0 && self.queue.front().is_some_and(is_lone_frame);
        (payload > 0).then_some(Packet {
            bytes: payload + PACKET_OVERHEAD_BYTES,
            pieces,
            ends_partial: was_partial,
            begins_partial: is_partial,
        })
    }
}

/// Whether the gateway learns of a piece only from its own first bytes. A batch declares its entries.
fn is_lone_frame(piece: &Piece) -> bool {
    matches!(piece, Piece::Frame(_) | Piece::Response(_))
}

impl Packet {
    /// Whether the packet can be read before earlier ones, and later ones before it.
    fn is_independent(&self) -> bool {
        let has_only_frames = self.pieces.iter().all(|piece| matches!(piece, Piece::Frame(_)));
        has_only_frames && !self.pieces.is_empty() && !self.ends_partial && !self.begins_partial
    }
}
