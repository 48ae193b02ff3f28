//! Timestamps proposals, and records a jump of the clock before any entry has a timestamp from after it.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::command::{ChangeClock, ClockJump, Command};
use peat_gateway_state::query::clock_jump;
use peat_gateway_state::version_gates::FLOOR_VERSION;
use peat_gateway_state::{Actor, Envelope, ReadError, codec, query};

use crate::node::core::clocks::Clocks;
use crate::node::core::jumps::JumpDetector;
use crate::node::core::{Core, Raft};
use crate::raft::LogCommand;
use crate::store::Store;

/// How long the record of a jump may take to commit. All proposals wait for it.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
/// A timestamp within this many ms of the one that was checked last isn't checked.
const UNCHECKED_MS_MAX: u64 = 1_000;

pub(super) struct Stamps {
    clocks: Arc<Clocks>,
    jumps: Arc<JumpDetector>,
    store: Store,
    actor: Actor,
    checked_ms: u64,
}

impl Stamps {
    pub(super) fn new(core: &Core) -> Self {
        let clocks = core.clocks.clone();
        let jumps = core.jumps.clone();
        let store = core.store.clone();
        Self { clocks, jumps, store, actor: core.own_actor(), checked_ms: 0 }
    }

    /// Returns the timestamp for the next proposals; `None` if they must be rejected.
    pub(super) async fn next(&mut self, raft: &Raft) -> Option<u64> {
        let time_ms = self.clocks.stamp().await?;
        if time_ms.abs_diff(self.checked_ms) <= UNCHECKED_MS_MAX {
            return Some(time_ms);
        }
        if let Some(jump) = self.unrecorded_jump(time_ms).ok()? {
            let envelope = Envelope::new(
                self.actor.clone(),
                Command::ChangeClock(ChangeClock::RecordJump(jump)),
            );
            // This entry leaves the cluster's clock where it is.
            let record = raft
                .client_write(LogCommand { time_ms: 0, envelope: codec::encode(&envelope).into() });
            tokio::time::timeout(RECORD_TIMEOUT, record).await.ok()?.ok()?;
            // If it was judged by an outdated state, the next proposals judge it again.
            if self.unrecorded_jump(time_ms).ok()?.is_some() {
                return None;
            }
        }
        self.checked_ms = time_ms;
        Some(time_ms)
    }

    fn unrecorded_jump(&self, time_ms: u64) -> Result<Option<ClockJump>, ReadError> {
        let view = self.store.view();
        let Some(jump) = self.jumps.jump(&view, time_ms)? else { return Ok(None) };
        // Stamps are also needed for the entries that migrate older data.
        let can_record =
            query::settings(&view)?.is_some_and(|settings| settings.version >= FLOOR_VERSION);
        Ok((can_record && clock_jump(&view)?.is_none()).then_some(jump))
    }
}
