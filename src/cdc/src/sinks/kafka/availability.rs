//! Remembers which topics and events the brokers reject, so that a batch fails before any of it is produced.
//!
//! The worker finds a rejected event by halving its batch. Asking the producer each time would duplicate the
//! event's neighbors, and cost a new producer per step.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peat_gateway_state::ids::Hash32;
use rdkafka::error::RDKafkaErrorCode as Code;
use tokio::time::Instant;

use super::errors;
use super::monitor::Monitor;
use super::record::Record;
use super::topic::Topic;
use crate::sinks::Failure;

/// How long the state of a topic, or the rejection of an event, is remembered.
const EXPIRY: Duration = Duration::from_secs(2);
/// How long a batch waits for the brokers to create a missing topic. Their response doesn't tell whether they will.
const CREATION_TIMEOUT: Duration = Duration::from_secs(4);
/// The wait that applies instead while another topic has stayed missing.
const CREATION_TIMEOUT_SHORT: Duration = Duration::from_millis(500);
/// Interval between requests for a topic that may be being created.
const CREATION_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What the brokers recently responded.
#[derive(Default)]
pub(super) struct Availability {
    topics: BTreeMap<Topic, TopicStatus>,
    /// The latest event that was too large.
    oversized: Option<Rejection>,
}

struct TopicStatus {
    seen_at: Instant,
    /// The reason that the topic couldn't be written to.
    problem: Option<Code>,
}

#[derive(Clone, Copy)]
struct Rejection {
    at: Instant,
    event_id: Hash32,
    code: Code,
}

impl Availability {
    /// Fails if the brokers would reject one of the records, or if one of their topics has lost data.
    pub(super) async fn admit(
        &mut self,
        monitor: &Monitor,
        records: &[Record<'_>],
    ) -> Result<(), Failure> {
        if let Some(Rejection { at, event_id, code }) = self.oversized
            && at.elapsed() < EXPIRY
            && let Some(record) = records.iter().find(|one| one.delivery.event_id == event_id)
        {
            return Err(errors::rejection(&record.topic, code));
        }
        let topics: BTreeSet<&Topic> = records.iter().map(|record| &record.topic).collect();
        let is_fresh = |topic: &Topic| {
            self.topics.get(topic).is_some_and(|status| status.seen_at.elapsed() < EXPIRY)
        };
        let stale = topics.iter().copied().filter(|topic| !is_fresh(topic)).cloned().collect();
        self.refresh(monitor, stale).await?;
        match topics.into_iter().find_map(|topic| Some((topic, self.problem(topic)?))) {
            Some((topic, code)) => Err(errors::rejection(topic, code)),
            None => Ok(()),
        }
    }

    /// Records that a broker rejected a record batch, in which `record` was the first or the only record.
    pub(super) fn record_rejection(&mut self, record: &Record<'_>, is_alone: bool, code: Code) {
        if errors::is_missing(code) || code == Code::TopicAuthorizationFailed {
            let status = TopicStatus { seen_at: Instant::now(), problem: Some(code) };
            self.topics.insert(record.topic.clone(), status);
        } else if errors::is_too_large(code) && is_alone {
            let event_id = record.delivery.event_id;
            self.oversized = Some(Rejection { at: Instant::now(), event_id, code });
        }
    }

    /// Forgets which topics were usable, so that the next batch looks for a loss first.
    pub(super) fn record_outage(&mut self) {
        self.topics.retain(|_, status| status.problem.is_some());
    }

    async fn refresh(&mut self, monitor: &Monitor, mut stale: Vec<Topic>) -> Result<(), Failure> {
        let is_any_missing =
            self.topics.values().any(|status| status.problem.is_some_and(errors::is_missing));
        let timeout = if is_any_missing { CREATION_TIMEOUT_SHORT } else { CREATION_TIMEOUT };
        let mut deadline = None;
        while !stale.is_empty() {
            let found = monitor.survey(std::mem::take(&mut stale)).await?;
            let missing = found
                .iter()
                .filter(|(_, one)| one.as_ref().is_err_and(|code| errors::is_missing(*code)));
            let missing: Vec<Topic> = missing.map(|(topic, _)| topic.clone()).collect();
            if deadline.is_none() && !missing.is_empty() {
                monitor.inspector.create(missing).await?;
            }
            let now = Instant::now();
            let may_wait = now < *deadline.get_or_insert(now + timeout);
            for (topic, partitions) in found {
                // The producer waits for a leader by itself.
                let problem = partitions.err().filter(|code| *code != Code::LeaderNotAvailable);
                if may_wait
                    && problem.is_some_and(errors::is_missing)
                    && self.problem(&topic).is_none()
                {
                    stale.push(topic);
                } else {
                    self.topics.insert(topic, TopicStatus { seen_at: now, problem });
                }
            }
            if !stale.is_empty() {
                tokio::time::sleep(CREATION_POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn problem(&self, topic: &Topic) -> Option<Code> {
        self.topics.get(topic)?.problem
    }
}
