//! The virtual clock, and the events that wait for it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use peat_gateway_host::virtual_clock::VirtualClock;

use crate::moment::Moment;

/// The Unix time in ms at which every run starts.
const START_MS: u64 = 1_800_000_000_000;

/// A queue of events. Those with the same time keep their order.
pub(super) struct Agenda<E> {
    events: BTreeMap<(Duration, u64), E>,
    serial: u64,
    /// The time since the start of the run.
    now: Duration,
    origin: Instant,
    /// The clock that the journal reads.
    wall: VirtualClock,
}

impl<E> Agenda<E> {
    pub(super) fn new() -> Self {
        let wall = VirtualClock::new(START_MS);
        wall.inject();
        Self {
            events: BTreeMap::new(),
            serial: 0,
            now: Duration::ZERO,
            origin: Instant::now(),
            wall,
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.now
    }

    pub(super) fn moment(&self) -> Moment {
        let unix_ms = START_MS + self.now.as_millis() as u64;
        Moment { instant: self.origin + self.now, unix_ms, span_start: None }
    }

    pub(super) fn after(&mut self, delay: Duration, event: E) {
        self.serial += 1;
        self.events.insert((self.now + delay, self.serial), event);
    }

    /// Moves the clock to the next event, and returns it.
    pub(super) fn advance(&mut self) -> Option<E> {
        let ((time, _), event) = self.events.pop_first()?;
        self.wall.advance((time.as_millis() - self.now.as_millis()) as u64);
        self.now = time;
        Some(event)
    }
}
