//! Holds back the closing of a peer's streams, so that it shares a packet with the next frame. (ADR 0061)
//!
//! A peer sends each frame on a bidirectional stream, whose unused half this side must close. On its own, that takes a
//! packet and its acknowledgment. No peer waits for it, but the stream counts against the peer's limit until then.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use iroh::endpoint::SendStream;
use tokio::time::Instant;

/// The number of streams at which all are closed. A peer on a congested link may have only 12 open.
const STREAMS_MAX: usize = 4;

/// The sending halves of the streams that have been read to their end. Dropping a half closes it.
#[derive(Debug, Default)]
pub(crate) struct HeldStreams(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// How long a stream may be held; `None` if streams are closed immediately.
    delay_max: Option<Duration>,
    streams: Vec<SendStream>,
    due_at: Option<Instant>,
}

impl HeldStreams {
    pub(crate) fn set_delay_max(&self, delay: Duration) {
        self.lock().delay_max = Some(delay);
    }

    pub(super) fn hold(&self, stream: SendStream) {
        let mut state = self.lock();
        state.streams.push(stream);
        match state.delay_max.filter(|_| state.streams.len() < STREAMS_MAX) {
            Some(delay) => _ = state.due_at.get_or_insert_with(|| Instant::now() + delay),
            None => state.close(),
        }
    }

    /// Returns when the held streams must be closed; `None` if there are none.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.lock().due_at
    }

    pub(super) fn close(&self) {
        self.lock().close();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn close(&mut self) {
        self.streams.clear();
        self.due_at = None;
    }
}
