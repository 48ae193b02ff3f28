//! Keeps the checkpoint on the broker, in order to notice lost batches and a newer leader.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peat_gateway_state::command::RepairFrom;
use tokio::time::Instant;

use super::checkpoint::Checkpoint;
use super::connection::{Connection, Message};
use super::topic::checkpoint_topic;
use crate::sinks::event_log::fingerprint;
use crate::sinks::{Delivery, Failure, FailureClass, Loss, OpenContext};

/// How long a leader stays away from a broker that has a later leader's checkpoint. A deposed leader has stopped by
/// then. One that still runs has a lower epoch because its cluster was started from older disks.
const FENCE_PERIOD: Duration = Duration::from_secs(60);

/// The checkpoint of one sink's worker.
pub(super) struct Tracker {
    pub(super) topic: String,
    lineage: String,
    epoch: u64,
    /// The repair if no position is known to resume from.
    full_repair: RepairFrom,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    acknowledged: Option<Checkpoint>,
    /// The loss that was found, which ends delivery until the destination is reopened.
    loss: Option<Failure>,
    /// When a later leader's checkpoint was first found.
    fenced_at: Option<Instant>,
}

impl Tracker {
    /// Resumes from the committed checkpoint. Returns `None` for a destination that can't be repaired.
    pub(super) fn new(context: &OpenContext<'_>, client_id: &str, retains: bool) -> Option<Self> {
        let committed = context.checkpoint.as_ref();
        let acknowledged = committed.and_then(|json| Checkpoint::decode(json.as_bytes()));
        Some(Self {
            topic: checkpoint_topic(client_id),
            lineage: fingerprint(context.lineage.as_ref()?),
            epoch: context.epoch.0,
            // A replay would take every retained message through its old states.
            full_repair: if retains { RepairFrom::Snapshot } else { RepairFrom::Origin },
            state: Mutex::new(State { acknowledged, ..State::default() }),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn encode(&self) -> Option<String> {
        self.state().acknowledged.as_ref().map(Checkpoint::encode)
    }

    /// Fails if this destination must not connect, which would displace a later leader or hide a loss.
    pub(super) fn require_active(&self) -> Result<(), Failure> {
        let state = self.state();
        if state.fenced_at.is_some_and(|at| at.elapsed() < FENCE_PERIOD) {
            return Err(Failure::down(
                "a later leader has published to the broker; waiting a minute for this one to step down",
            ));
        }
        state.loss.clone().map_or(Ok(()), Err)
    }

    /// Compares the broker's checkpoint with the acknowledged one, and marks it with this leader's epoch.
    ///
    /// # Errors
    /// The class is [`FailureClass::Rejected`] if the broker doesn't let the sink keep a checkpoint.
    pub(super) async fn claim(&self, connection: &mut Connection) -> Result<(), Failure> {
        if !connection.can_retain {
            return Err(Failure::new(FailureClass::Rejected, "the broker retains no messages"));
        }
        // Some brokers only disconnect a client that uses a topic without permission.
        let retained = connection.subscribe(&self.topic).await.map_err(|mut failure| {
            if failure.class != FailureClass::Rejected {
                failure.reason = format!("could not read the checkpoint {}: {failure}", self.topic);
            }
            failure
        })?;
        let found = retained.and_then(|json| Checkpoint::decode(&json));
        self.compare(found.as_ref())?;
        self.store(connection, found.unwrap_or_default().claimed(&self.lineage, self.epoch)).await
    }

    /// Fails if the broker's checkpoint, or its absence, shows a loss or a later leader.
    pub(super) fn compare(&self, found: Option<&Checkpoint>) -> Result<(), Failure> {
        let mut state = self.state();
        if found.is_some_and(|found| found.lineage == self.lineage && found.epoch > self.epoch) {
            state.fenced_at.get_or_insert_with(Instant::now);
        }
        let kept = found.map_or(0, |found| found.batches);
        if let Some(acknowledged) = state.acknowledged.clone().filter(|own| own.batches > kept) {
            let cause = match found {
                Some(_) => "is in an earlier state (after a crash or a restore)",
                None => "has lost its retained messages (cleared, expired, or not persisted)",
            };
            let from = found.and_then(|found| acknowledged.resumption(found));
            let loss = Loss::new(from.unwrap_or(self.full_repair), found.map(Checkpoint::encode));
            state.loss = Some(Failure::lost(format!("the MQTT broker {cause}"), loss));
        }
        drop(state);
        self.require_active()
    }

    /// Records on the broker that it has acknowledged a batch.
    pub(super) async fn advance(
        &self,
        connection: &Connection,
        batch: &[Delivery],
    ) -> Result<(), Failure> {
        let next = self.state().acknowledged.clone().unwrap_or_default().advanced(batch);
        // The events are not at fault.
        let outage =
            |failure| Failure { class: FailureClass::Down, is_ambiguous: false, ..failure };
        self.store(connection, next).await.map_err(outage)
    }

    async fn store(&self, connection: &Connection, checkpoint: Checkpoint) -> Result<(), Failure> {
        let payload = checkpoint.encode().into();
        connection.publish(&[Message { topic: self.topic.clone(), payload, retain: true }]).await?;
        self.state().acknowledged = Some(checkpoint);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::{Epoch, OrgId};

    use super::*;
    use crate::sinks::NodeSettings;
    use crate::sinks::credentials::SinkCredentials;

    #[tokio::test(start_paused = true)]
    async fn only_a_later_epoch_of_the_same_lineage_fences_a_leader_and_not_permanently() {
        let org = OrgId::from_trusted("acme");
        let credentials = SinkCredentials::default();
        let node = NodeSettings::default();
        let standalone = OpenContext::standalone(&org, &credentials, &node);
        let context = OpenContext { epoch: Epoch(5), lineage: Some("own".into()), ..standalone };
        let tracker = Tracker::new(&context, "client", true).unwrap();
        let found = |lineage, epoch| Checkpoint::default().claimed(&fingerprint(lineage), epoch);
        assert!(tracker.compare(Some(&found("own", 5))).is_ok());
        assert!(tracker.compare(Some(&found("other", 6))).is_ok());
        assert!(
            tracker.compare(Some(&found("own", 6))).is_err_and(|failure| failure.loss.is_none())
        );
        assert!(tracker.require_active().is_err());
        tokio::time::advance(FENCE_PERIOD).await;
        assert!(tracker.compare(Some(&found("own", 6))).is_ok());
    }
}
