//! Measures a device's link, and derives how much the gateway may ask of it at a time.
//!
//! Whatever the gateway requests queues up in front of the link's bottleneck, and the device's next write waits behind
//! it. Requests are therefore sized by time: no more than the link carries in [`PAGE_TIME`].

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use peat_gateway_mesh::endpoint::PEER_STREAMS_MAX;
use peat_gateway_mesh::link::LinkStats;

use super::timing::{POLL_INTERVAL, REORDER_WINDOW};

/// How long one page of documents may occupy the link. A write crosses the queue twice, and must arrive within 10 s.
const PAGE_TIME: Duration = Duration::from_secs(3);
/// The size of a full packet, and of the smallest page.
const PACKET_BYTES: u64 = 1200;
/// The size of the largest packet. A round may end just before or just after one arrives.
const PACKET_BYTES_MAX: u64 = 1500;
/// One part in this many of a link is left for background work.
pub(super) const BACKGROUND_SHARE_DIVISOR: u32 = 10;
/// What a link is assumed to carry per round trip until it has been measured. Even a keep-alive proves half of it.
const ROUND_TRIP_BYTES_GUESS: u64 = 256;
/// A link with a shorter round trip is a local network, on which paging would only cost the device more scans.
const LOCAL_ROUND_TRIP_MAX: Duration = Duration::from_millis(10);
/// The round trips that a response may take on top of a timeout, which allows for two retransmissions.
const RESPONSE_ROUND_TRIPS_MAX: u32 = 8;
/// Maximum number of pages that lengthen a background delay, which is then an hour.
const DELAYED_PAGES_MAX: u32 = 120;
/// A busy link has a queue if its round trip is this much more than twice the base.
const QUEUE_DELAY_MIN: Duration = Duration::from_millis(100);
/// It also has one if its round trip exceeds this. On the slowest links, the base includes the handshake's queue.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);
/// How long a link counts as congested after it had a queue.
const CONGESTION_MEMORY: Duration = Duration::from_secs(5);
/// The number of samples from which the base round-trip time is taken.
const ROUND_TRIP_SAMPLES: usize = 16;
/// The number of samples from which the capacity is taken.
const RATE_SAMPLES: usize = 4;
/// How long the capacity is trusted without a new sample. A device may have moved to another link since.
const RATE_AGE_MAX: Duration = Duration::from_secs(300);
/// The mean size of datagrams from which the device has a queue. Single messages and acknowledgments are smaller.
const BUSY_DATAGRAM_BYTES_MIN: u64 = 400;
/// The assumed size of a document until some have arrived.
const DOCUMENT_BYTES_GUESS: u64 = 1024;
/// What a frame costs on the link besides its payload.
const FRAME_OVERHEAD_BYTES: u64 = 48;
/// The number of streams that a device may always have open. Some keep a few open indefinitely.
const PEER_STREAMS_MIN: u32 = 12;
/// Maximum number of probes per link and round. Each costs the device a disk write, and its echo uses one of the
/// device's 100 pushes a second.
const PROBES_PER_ROUND_MAX: usize = 20;

/// The state of a link at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sample {
    pub stats: LinkStats,
    /// Frames that have been received but not processed.
    pub unprocessed: u64,
    /// Replies that wait in the outbox, without the optional ones.
    pub queued_replies: u64,
    /// The number of frames taken from the outbox so far.
    pub frames_sent: u64,
}

impl Sample {
    /// Returns the number of frames that the device has begun or declared, and that aren't processed yet.
    pub(super) fn in_transit(&self) -> u64 {
        self.stats.frames_expected + self.unprocessed
    }
}

/// What a link has carried in a round.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Traffic {
    /// A backlog or a list.
    Transfer,
    /// Periodic updates, which can be large enough to fill packets without a queue.
    Routine,
    Other,
}

/// How fast the gateway may reply on a link.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Pace {
    /// Replies that can wait are sent only while the link's load is below this. `None` on a local network.
    pub window: Option<usize>,
    pub round_trip: Duration,
    /// Whether the backlog waits for the next hour's budget.
    pub is_over_budget: bool,
    pub is_congested: bool,
}

impl Pace {
    /// Returns how many streams the device may have open. Each holds a frame that the device's next write waits behind,
    /// and a device that pushes its backlog opens as many as it may.
    pub(crate) fn peer_streams(self) -> u32 {
        let window =
            self.window.filter(|_| self.is_congested).and_then(|window| u32::try_from(window).ok());
        window.unwrap_or(u32::MAX).clamp(PEER_STREAMS_MIN, PEER_STREAMS_MAX)
    }

    /// Returns how many probes a round may send. A probe costs about as much as a small document, and a window of those
    /// takes seconds.
    pub(crate) fn probes(self) -> usize {
        self.window
            .map_or(PROBES_PER_ROUND_MAX, |window| window.div_ceil(8).min(PROBES_PER_ROUND_MAX))
    }

    /// The pace of a local network.
    pub(crate) const UNLIMITED: Self = Self {
        window: None,
        round_trip: Duration::ZERO,
        is_over_budget: false,
        is_congested: false,
    };
}

/// What is known about a device's link. It outlasts connections.
pub(super) struct Meter {
    /// The latest smoothed round-trip times, oldest first.
    round_trips: VecDeque<Duration>,
    /// The latest rates during transfers, in bytes per second, oldest first.
    rates: VecDeque<u64>,
    /// When the latest rate was taken, and the base round-trip time then.
    rated: Option<(Instant, Duration)>,
    /// Whether packets are arriving that a queue may have filled.
    pub(super) is_busy: bool,
    /// For how long nothing has arrived; zero if something did in the last round.
    silence: Duration,
    /// When packets last had to queue, if that was recently.
    congested_at: Option<Instant>,
    /// Set from a lost list until a check finishes. A link that fails in mid-transfer is paged, however fast it is.
    pub(super) is_unreliable: bool,
    /// The mean cost of a list's entry.
    pub(super) entry_bytes: u64,
    /// The mean cost of a message with content.
    pub(super) document_bytes: u64,
}

impl Meter {
    pub(super) fn new() -> Self {
        Self {
            round_trips: VecDeque::new(),
            rates: VecDeque::new(),
            rated: None,
            is_busy: false,
            silence: Duration::ZERO,
            congested_at: None,
            is_unreliable: false,
            entry_bytes: DOCUMENT_BYTES_GUESS,
            document_bytes: DOCUMENT_BYTES_GUESS,
        }
    }

    /// Starts measuring a new connection.
    pub(super) fn connect(&mut self, round_trip: Duration) {
        self.round_trips = VecDeque::from([round_trip]);
        self.is_busy = false;
    }

    /// Records a round. Only a transfer can lower the capacity, because an idle link says nothing about it.
    pub(super) fn record_round(
        &mut self,
        before: &LinkStats,
        after: &LinkStats,
        elapsed: Duration,
        traffic: Traffic,
        now: Instant,
    ) {
        push(&mut self.round_trips, after.round_trip, ROUND_TRIP_SAMPLES);
        let bytes = after.received_bytes.saturating_sub(before.received_bytes);
        let datagrams = after.received_datagrams.saturating_sub(before.received_datagrams);
        // On the slowest links, one packet takes longer than a round.
        let was_silent = !self.silence.is_zero();
        self.silence = if datagrams == 0 { self.silence + elapsed } else { Duration::ZERO };
        self.is_busy = match bytes.checked_div(datagrams) {
            Some(mean) => mean >= BUSY_DATAGRAM_BYTES_MIN,
            None => self.is_busy && !was_silent && !self.is_local(),
        };
        let base = self.base_round_trip();
        let queue_max = (2 * base + QUEUE_DELAY_MIN).min(ROUND_TRIP_MAX);
        if self.is_busy && after.round_trip > queue_max && !self.is_local() {
            self.congested_at = Some(now);
        }
        self.congested_at.take_if(|at| now > *at + CONGESTION_MEMORY);
        let is_mid_frame = before.frames_expected > 0 && after.frames_expected > 0;
        self.is_busy &= traffic != Traffic::Routine || self.is_congested() || is_mid_frame;
        let is_transfer = traffic == Traffic::Transfer;
        let certain = bytes.saturating_sub(PACKET_BYTES_MAX).max(bytes * 2 / 3);
        let rate = per_second(certain, elapsed.max(Duration::from_secs(1)));
        if (is_transfer || Some(rate) > self.capacity()) && bytes >= PACKET_BYTES / 2 {
            push(&mut self.rates, rate, RATE_SAMPLES);
            self.rated = Some((now, base));
        } else if self.rated.is_some_and(|(at, base_then)| {
            now > at + RATE_AGE_MAX || base > 4 * base_then + LOCAL_ROUND_TRIP_MAX
        }) {
            self.rates = VecDeque::new();
            self.rated = None;
        }
    }

    /// Records the size of a message.
    pub(super) fn record_message(&mut self, bytes: usize, is_listed: bool, has_content: bool) {
        let bytes = bytes as u64 + FRAME_OVERHEAD_BYTES;
        let update = |mean: &mut u64| *mean = (*mean * 7 + bytes) / 8;
        if is_listed {
            update(&mut self.entry_bytes);
        }
        if has_content {
            update(&mut self.document_bytes);
        }
    }

    /// Returns the latest round-trip time, which includes the time spent in queues.
    pub(super) fn round_trip(&self) -> Duration {
        self.round_trips.back().copied().unwrap_or_default()
    }

    /// Returns the latest round-trip time in ms; `None` before the first connection.
    pub(super) fn round_trip_ms(&self) -> Option<u64> {
        self.round_trips.back().map(|latest| latest.as_millis() as u64)
    }

    fn base_round_trip(&self) -> Duration {
        self.round_trips.iter().min().copied().unwrap_or_default()
    }

    /// Extends a timeout that suits a local network by what this link's delay requires.
    pub(super) fn timeout(&self, local: Duration) -> Duration {
        local + self.round_trip() * RESPONSE_ROUND_TRIPS_MAX
    }

    /// Whether the device is on a local network.
    pub(super) fn is_local(&self) -> bool {
        self.base_round_trip() <= LOCAL_ROUND_TRIP_MAX && !self.is_unreliable
    }

    /// Whether nothing arrived in the last round, which on a slow link may be the start of an outage.
    pub(super) fn is_silent(&self) -> bool {
        !self.silence.is_zero() && !self.is_local()
    }

    /// Whether that silence has interrupted a transfer that filled the link, or has outlasted a keep-alive. Any other is
    /// what a healthy link does between two writes.
    pub(super) fn seems_lost(&self) -> bool {
        self.is_silent() && (self.is_congested() || self.silence > POLL_INTERVAL)
    }

    /// Whether the device sends as much as the link carries.
    pub(super) fn is_congested(&self) -> bool {
        self.congested_at.is_some()
    }

    /// Returns for how long after a transfer its queue may show on the link.
    pub(super) fn drain_time(&self) -> Duration {
        if self.is_congested() { CONGESTION_MEMORY + REORDER_WINDOW } else { REORDER_WINDOW }
    }

    /// Returns the measured capacity toward the gateway, in bytes per second.
    pub(super) fn capacity(&self) -> Option<u64> {
        self.rates.iter().max().copied()
    }

    /// Returns how much one request may fetch; `None` on a local network. A page that is too small to fill the link
    /// still raises the measured capacity to its own size, so pages grow until they do.
    pub(super) fn page_bytes(&self) -> Option<u64> {
        let base = self.base_round_trip().max(LOCAL_ROUND_TRIP_MAX);
        let guess = per_second(ROUND_TRIP_BYTES_GUESS, base);
        let bytes = self.capacity().unwrap_or(0).max(guess) * PAGE_TIME.as_secs();
        (!self.is_local()).then_some(bytes.max(PACKET_BYTES))
    }

    /// Returns how long to wait before doing something that may cost `bytes`; zero if that is less than a page.
    pub(super) fn background_delay(&self, bytes: usize) -> Duration {
        let pages = self.page_bytes().map_or(0, |page| bytes as u64 / page);
        PAGE_TIME
            * BACKGROUND_SHARE_DIVISOR
            * u32::try_from(pages).unwrap_or(u32::MAX).min(DELAYED_PAGES_MAX)
    }

    /// Returns how long a list with this many entries occupies the link, but at least as long as a page; `None` on a
    /// local network.
    pub(super) fn transfer_time(&self, entries: u64) -> Option<Duration> {
        let pages = entries.saturating_mul(self.entry_bytes) as f64 / self.page_bytes()? as f64;
        Some(PAGE_TIME.mul_f64(pages.clamp(1.0, DELAYED_PAGES_MAX.into())))
    }

    /// Returns how many replies may be in flight: half a page of documents, each with its acknowledgment.
    pub(super) fn window(&self) -> Option<usize> {
        Some((self.page_bytes()? / self.document_bytes).max(2) as usize)
    }
}

fn push<T>(samples: &mut VecDeque<T>, sample: T, limit: usize) {
    if samples.len() == limit {
        samples.pop_front();
    }
    samples.push_back(sample);
}

fn per_second(bytes: u64, time: Duration) -> u64 {
    (bytes as f64 / time.as_secs_f64()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Records a round in which `bytes` arrived in full packets.
    fn round(meter: &mut Meter, bytes: u64, round_trip_ms: u64, now: Instant) {
        let mut after = LinkStats::default();
        after.received_bytes = bytes;
        after.received_datagrams = bytes.div_ceil(PACKET_BYTES);
        after.round_trip = Duration::from_millis(round_trip_ms);
        let traffic = if bytes > 0 { Traffic::Transfer } else { Traffic::Other };
        meter.record_round(&LinkStats::default(), &after, SECOND, traffic, now);
    }

    #[test]
    fn pages_grow_until_they_fill_the_link_for_the_page_time() {
        for capacity in [1200, 8000, 125_000] {
            let mut meter = Meter::new();
            let now = Instant::now();
            meter.connect(Duration::from_millis(400));
            for _ in 0..8 {
                let page = meter.page_bytes().unwrap();
                assert!(page <= capacity * 3, "{page} bytes at {capacity} per second");
                round(&mut meter, page.min(capacity), 400, now);
            }
            assert!(meter.page_bytes() >= Some(capacity * 2), "{capacity} per second");
        }
    }

    #[test]
    fn list_takes_the_time_of_its_size_and_at_least_that_of_a_page() {
        let mut meter = Meter::new();
        meter.connect(Duration::from_millis(400));
        let entries = 4 * meter.page_bytes().unwrap();
        meter.entry_bytes = 1;
        assert_eq!(meter.transfer_time(0), Some(PAGE_TIME));
        assert_eq!(meter.transfer_time(entries), Some(4 * PAGE_TIME));
    }

    #[test]
    fn device_that_moves_from_a_local_network_to_a_radio_gets_small_pages() {
        let mut meter = Meter::new();
        let now = Instant::now();
        meter.connect(Duration::from_millis(1));
        round(&mut meter, 10_000_000, 1, now);
        assert_eq!(meter.page_bytes(), None);
        (0..ROUND_TRIP_SAMPLES).for_each(|_| round(&mut meter, 0, 500, now));
        assert!(meter.page_bytes().unwrap() < 2000);
    }
}
