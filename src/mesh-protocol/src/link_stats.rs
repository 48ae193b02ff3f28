//! The counters of a link: what QUIC has measured, and how many frames are under way.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use iroh::endpoint::Connection;
use tokio::sync::watch;

use crate::frame::FrameKind;

/// The IPv4 and UDP headers of a datagram, which a metered link bills too.
const DATAGRAM_HEADER_BYTES: u64 = 28;

/// A link's counters since it was established.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct LinkStats {
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// Bytes received, including IP and UDP headers.
    pub received_bytes: u64,
    /// Bytes sent, including IP and UDP headers.
    pub sent_bytes: u64,
    /// UDP datagrams received.
    pub received_datagrams: u64,
    /// Pieces of stream data received. Keep-alives and acknowledgments don't count.
    pub received_chunks: u64,
    /// Packets sent.
    pub sent_packets: u64,
    /// Packets sent that the peer didn't acknowledge.
    pub lost_packets: u64,
    /// Events queued for [`crate::link::Link::recv`], including those that it has returned.
    pub events: u64,
    /// Entries that the peer's batches have declared.
    pub entries_announced: u64,
    /// Frames and batch entries that the peer has begun or declared, and that are still to come.
    pub frames_expected: u64,
    /// Frames and batch entries that will never arrive, because their stream or the connection ended.
    pub frames_abandoned: u64,
    /// Sent frames that the peer is still processing.
    pub open_requests: usize,
    /// Reconciliation requests that the peer has finished processing.
    pub reconciliations: u64,
}

impl LinkStats {
    pub(crate) fn read(connection: &Connection, traffic: &Traffic, open_requests: usize) -> Self {
        let quic = connection.stats();
        let paths = connection.paths();
        let path = paths.iter().find(|path| path.is_selected()).or_else(|| paths.iter().next());
        Self {
            round_trip: path.map(|path| path.rtt()).unwrap_or_default(),
            received_bytes: quic.udp_rx.bytes + quic.udp_rx.datagrams * DATAGRAM_HEADER_BYTES,
            sent_bytes: quic.udp_tx.bytes + quic.udp_tx.datagrams * DATAGRAM_HEADER_BYTES,
            received_datagrams: quic.udp_rx.datagrams,
            received_chunks: quic.frame_rx.stream,
            sent_packets: quic.sent_packets,
            lost_packets: quic.lost_packets,
            // A frame joins the other counts before it leaves this one, so reading in this order never misses it.
            frames_expected: traffic.expected.load(Ordering::Acquire),
            frames_abandoned: traffic.abandoned.load(Ordering::Relaxed),
            events: traffic.events.load(Ordering::Relaxed),
            entries_announced: traffic.entries_announced.load(Ordering::Relaxed),
            open_requests,
            reconciliations: traffic.reconciliations.load(Ordering::Relaxed),
        }
    }
}

/// The counters that a link's readers and senders share.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) events: AtomicU64,
    pub(crate) entries_announced: AtomicU64,
    /// Batch entries that have arrived, or never will.
    pub(crate) entries_ended: AtomicU64,
    pub(crate) load: watch::Sender<usize>,
    expected: AtomicU64,
    abandoned: AtomicU64,
    reconciliations: AtomicU64,
}

impl Traffic {
    /// Records a transfer that is under way, from which `frames` are known to come.
    pub(crate) fn expect(self: &Arc<Self>, frames: u64) -> Expected {
        self.expected.fetch_add(frames, Ordering::Relaxed);
        self.load.send_modify(|load| *load += 1);
        Expected { traffic: Arc::clone(self), frames, is_batch: false, is_reconciliation: false }
    }

    /// Records a frame that is being sent, until the peer has processed it.
    pub(crate) fn send(self: &Arc<Self>, kind: FrameKind) -> Expected {
        let mut expected = self.expect(0);
        expected.is_reconciliation = kind == FrameKind::NegentropyInit;
        expected
    }
}

/// A transfer that counts toward its link's load until it is dropped.
#[derive(Debug)]
pub(crate) struct Expected {
    traffic: Arc<Traffic>,
    frames: u64,
    is_batch: bool,
    is_reconciliation: bool,
}

impl Expected {
    /// Records that the frame is a batch with this many entries.
    pub(crate) fn announce_entries(&mut self, entries: u64) {
        self.traffic.expected.fetch_add(entries, Ordering::Relaxed);
        self.traffic.entries_announced.fetch_add(entries, Ordering::Relaxed);
        self.end(self.frames);
        self.frames = entries;
        self.is_batch = true;
    }

    /// Stops expecting some of the frames.
    pub(crate) fn end(&mut self, frames: u64) {
        self.frames -= frames;
        if self.is_batch {
            self.traffic.entries_ended.fetch_add(frames, Ordering::Relaxed);
        }
        self.traffic.expected.fetch_sub(frames, Ordering::Release);
    }

    /// Records that the remaining frames will never arrive.
    pub(crate) fn abandon(&mut self) {
        self.traffic.abandoned.fetch_add(self.frames, Ordering::Relaxed);
        self.end(self.frames);
    }
}

impl Drop for Expected {
    fn drop(&mut self) {
        self.end(self.frames);
        self.traffic.reconciliations.fetch_add(self.is_reconciliation.into(), Ordering::Relaxed);
        self.traffic.load.send_modify(|load| *load -= 1);
    }
}
