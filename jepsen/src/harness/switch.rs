//! A software switch that forwards, delays or drops every frame between two network namespaces.
//!
//! The kernel's `netem` is missing on many machines. This switch needs only TAP devices, can change all
//! links atomically between two frames, and sees the traffic: frames between gateway nodes are scanned for
//! secrets.

use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::secrets::{Search, Stream};
use crate::random::Random;

/// Maximum frame size: the devices' MTU plus an Ethernet header.
const FRAME_BYTES_MAX: usize = 9_000 + 18;
/// Maximum number of consecutive frames read from one device before the others get a turn.
const FRAME_BATCH_MAX: usize = 64;
/// A slow link queues frames for up to this time and drops further frames, as a router does.
const QUEUE_MAX: Duration = Duration::from_millis(400);

/// The faults applied to frames in one direction of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// Whether the link drops every frame.
    pub cut: bool,
    /// The delay of every frame, in microseconds.
    pub delay_us: u64,
    /// Maximum random extra delay, in microseconds. It can reorder frames.
    pub jitter_us: u64,
    /// Frames dropped, per thousand.
    pub loss: u64,
    /// Frames duplicated, per thousand.
    pub duplicate: u64,
    /// Frames with a flipped bit, per thousand.
    pub corrupt: u64,
    /// The link's bandwidth in bytes per second; 0 means unlimited.
    pub rate: u64,
}

/// Counters of the traffic through the switch.
#[derive(Debug, Default)]
pub struct Counts {
    /// Frames that reached the switch.
    pub frames: AtomicU64,
    /// The bytes of all frames that reached the switch.
    pub bytes: AtomicU64,
    /// Frames that the switch dropped.
    pub dropped: AtomicU64,
    /// Bytes scanned in traffic between gateway nodes.
    pub searched: AtomicU64,
    /// Whether the control string was seen in other traffic.
    pub control: AtomicBool,
}

/// All links, indexed by source and then by destination namespace.
pub type Links = Arc<Mutex<Vec<Vec<Link>>>>;

/// The secrets that frames are scanned for.
pub type SharedSearch = Arc<Mutex<Arc<Search>>>;

/// The switch's configuration and shared state.
pub struct Switch {
    /// One device per namespace.
    pub devices: Vec<File>,
    /// The links' settings, which faults change while the switch runs.
    pub links: Links,
    /// The number of gateway nodes, which have the first namespaces. Their traffic is scanned for
    /// secrets.
    pub nodes: usize,
    /// The secrets to scan for, including those created during the run.
    pub search: SharedSearch,
    /// The names of the secrets found in frames between gateway nodes.
    pub found: Arc<Mutex<std::collections::BTreeSet<String>>>,
    /// The counters that the switch updates while it runs.
    pub counts: Arc<Counts>,
    /// The source of randomness for loss, jitter, duplication and corruption.
    pub random: Random,
}

/// A frame in flight.
struct DelayedFrame {
    due: Instant,
    number: u64,
    to: usize,
    frame: Vec<u8>,
}

impl PartialEq for DelayedFrame {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}
impl Eq for DelayedFrame {}
impl PartialOrd for DelayedFrame {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for DelayedFrame {
    /// Orders in reverse, so that a max-heap yields the earliest frame first.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (other.due, other.number).cmp(&(self.due, self.number))
    }
}

/// The switch's own state of a link, apart from the faults set on the link.
#[derive(Default)]
struct Traffic {
    /// When a rate-limited link will have sent all queued frames.
    free: Option<Instant>,
    stream: Stream,
}

impl Switch {
    /// Forwards frames indefinitely.
    pub fn run(mut self) {
        let host_count = self.devices.len();
        let mut traffic: Vec<Vec<Traffic>> = (0..host_count)
            .map(|_| (0..host_count).map(|_| Traffic::default()).collect())
            .collect();
        let mut late: BinaryHeap<DelayedFrame> = BinaryHeap::new();
        let mut buffer = vec![0; FRAME_BYTES_MAX];
        let mut number = 0;
        loop {
            let ready = self.wait(late.peek().map(|late| late.due));
            let links = self.links.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let search = self.search.lock().unwrap_or_else(PoisonError::into_inner).clone();
            for from in ready {
                for _ in 0..FRAME_BATCH_MAX {
                    let Ok(length) = (&self.devices[from]).read(&mut buffer) else { break };
                    let frame = &buffer[..length];
                    self.counts.frames.fetch_add(1, Ordering::Relaxed);
                    self.counts.bytes.fetch_add(length as u64, Ordering::Relaxed);
                    for to in receivers(frame, from, host_count) {
                        self.scan(&search, frame, from, to, &mut traffic[from][to].stream);
                        let times = self.arrival_times(
                            &links[from][to],
                            length,
                            &mut traffic[from][to].free,
                        );
                        for due in times {
                            number += 1;
                            let mut frame = frame.to_vec();
                            self.corrupt_frame(&links[from][to], &mut frame);
                            late.push(DelayedFrame { due, number, to, frame });
                        }
                    }
                }
            }
            let now = Instant::now();
            while late.peek().is_some_and(|late| late.due <= now) {
                if let Some(DelayedFrame { to, frame, .. }) = late.pop() {
                    // A frame for a namespace that is gone is lost, as on an unplugged cable.
                    (&self.devices[to]).write_all(&frame).ok();
                }
            }
        }
    }

    /// Waits until frames arrive or a queued frame is due. Returns the readable devices.
    fn wait(&self, due: Option<Instant>) -> Vec<usize> {
        let mut polled: Vec<_> =
            self.devices.iter().map(|device| PollFd::new(device, PollFlags::IN)).collect();
        let timeout = due.map(|due| {
            let left = due.saturating_duration_since(Instant::now());
            Timespec {
                tv_sec: i64::try_from(left.as_secs()).unwrap_or(1),
                tv_nsec: left.subsec_nanos().into(),
            }
        });
        if poll(&mut polled, timeout.as_ref()).is_err() {
            return Vec::new();
        }
        let ready = polled.iter().enumerate().filter(|(_, fd)| !fd.revents().is_empty());
        ready.map(|(at, _)| at).collect()
    }

    /// Returns a frame's arrival times: none if it is dropped, two if it is duplicated.
    fn arrival_times(
        &mut self,
        link: &Link,
        length: usize,
        free: &mut Option<Instant>,
    ) -> Vec<Instant> {
        let now = Instant::now();
        if link.cut || (link.loss > 0 && self.random.below(1_000) < link.loss) {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
            return Vec::new();
        }
        let mut due = now;
        if let Some(takes_ns) = (length as u64 * 1_000_000_000).checked_div(link.rate) {
            let takes = Duration::from_nanos(takes_ns);
            due = free.unwrap_or(now).max(now) + takes;
            if due > now + QUEUE_MAX {
                self.counts.dropped.fetch_add(1, Ordering::Relaxed);
                return Vec::new();
            }
            *free = Some(due);
        }
        let mut late = || {
            let jitter = if link.jitter_us > 0 { self.random.below(link.jitter_us) } else { 0 };
            due + Duration::from_micros(link.delay_us + jitter)
        };
        let mut times = vec![late()];
        if link.duplicate > 0 {
            let again = late();
            if self.random.below(1_000) < link.duplicate {
                times.push(again);
            }
        }
        times
    }

    /// Randomly flips one bit after the Ethernet header. Checksums must detect this.
    fn corrupt_frame(&mut self, link: &Link, frame: &mut [u8]) {
        const ADDRESSES: u64 = 14;
        if link.corrupt > 0 && self.random.below(1_000) < link.corrupt && frame.len() > 60 {
            let at = ADDRESSES + self.random.below(frame.len() as u64 - ADDRESSES);
            frame[usize::try_from(at).unwrap_or(0)] ^= 1 << self.random.below(8);
        }
    }

    fn scan(&self, search: &Search, frame: &[u8], from: usize, to: usize, stream: &mut Stream) {
        if from < self.nodes && to < self.nodes {
            self.counts.searched.fetch_add(frame.len() as u64, Ordering::Relaxed);
            let found = search.stream(stream, frame);
            if !found.is_empty() {
                self.found.lock().unwrap_or_else(PoisonError::into_inner).extend(found);
            }
        } else if !self.counts.control.load(Ordering::Relaxed) && search.control(frame) {
            self.counts.control.store(true, Ordering::Relaxed);
        }
    }
}

/// Returns the namespaces that receive a frame. The last byte of a unicast address is the 1-based number of
/// the namespace; multicast goes to all.
fn receivers(frame: &[u8], from: usize, host_count: usize) -> Vec<usize> {
    match frame {
        [0x02, _, _, _, _, number, ..] => {
            usize::from(*number).checked_sub(1).filter(|to| *to < host_count).into_iter().collect()
        }
        [first, ..] if first & 1 == 1 => (0..host_count).filter(|to| *to != from).collect(),
        _ => Vec::new(),
    }
}
