//! Reads a sink's topics back, for verification.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};
use tokio::sync::mpsc;

use super::handle::{Handle, on_thread};
use super::inspector::{self, Client};
use super::topic::{Template, Topic};
use super::{errors, record, settings};
use crate::sinks::destination::RESPONSE_TIMEOUT;
use crate::sinks::{Failure, Stored};

/// Maximum time that a canceled verification keeps reading.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

const SETTINGS: &[(&str, &str)] = &[
    // The library requires a group even for assigned partitions. The consumer never joins it or commits to it, so
    // it needs no privilege on it.
    ("group.id", "peat-gateway-verify"),
    ("enable.auto.commit", "false"),
    ("enable.auto.offset.store", "false"),
    // Compaction and transaction markers leave gaps, so a partition's last offset may have no record.
    ("enable.partition.eof", "true"),
    // Retention may remove records while they are being read.
    ("auto.offset.reset", "earliest"),
    ("isolation.level", "read_uncommitted"),
    ("queued.max.messages.kbytes", "16384"),
    ("fetch.queue.backoff.ms", "10"),
    ("fetch.wait.max.ms", "50"),
];

/// See [`Destination::read_back`](crate::sinks::Destination::read_back).
pub(super) async fn read_back(
    connection: &ClientConfig,
    org: &OrgId,
    template: &Template,
    formations: &[AppId],
    found: mpsc::Sender<Stored>,
) -> Result<(), Failure> {
    let topics: BTreeSet<_> = formations.iter().map(|app| template.topic(app.as_str())).collect();
    let reader = Reader {
        client: Handle::start(&settings::with(connection, SETTINGS))?,
        org: org.clone(),
        formations: formations.iter().cloned().collect(),
        found,
    };
    on_thread(move || topics.iter().try_for_each(|topic| reader.read(topic))).await?
}

struct Reader {
    client: Handle<Client>,
    org: OrgId,
    formations: BTreeSet<AppId>,
    found: mpsc::Sender<Stored>,
}

/// The partition and timestamp of the record that was last sent for each document.
type Latest = HashMap<(AppId, DocumentKey), (i32, Option<i64>)>;

impl Reader {
    /// Reads a topic up to its current end. Blocks.
    fn read(&self, topic: &Topic) -> Result<(), Failure> {
        let mut ends = self.assign(topic).map_err(|error| self.failure(topic, &error))?;
        let (mut latest, mut progressed_at, mut last_error) = (Latest::new(), Instant::now(), None);
        while !ends.is_empty() && !self.found.is_closed() {
            match self.client.poll(POLL_TIMEOUT) {
                Some(Ok(message)) if message.topic() == topic.name => {
                    let Some(&end) = ends.get(&message.partition()) else { continue };
                    if message.offset() + 1 >= end {
                        ends.remove(&message.partition());
                    }
                    self.send(topic, &message, &mut latest);
                    progressed_at = Instant::now();
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    ends.remove(&partition);
                }
                Some(Err(error)) => match errors::code(&error) {
                    Code::GroupAuthorizationFailed => {}
                    // The library skips a record batch that it can't decode, which would look like missing data.
                    Code::TopicAuthorizationFailed
                    | Code::BadCompression
                    | Code::BadMessage
                    | Code::NotImplemented => return Err(self.failure(topic, &error)),
                    _ => last_error = Some(error),
                },
                Some(Ok(_)) | None => {}
            }
            if progressed_at.elapsed() > RESPONSE_TIMEOUT {
                let error = last_error.unwrap_or(KafkaError::Global(Code::OperationTimedOut));
                return Err(self.failure(topic, &error));
            }
        }
        Ok(())
    }

    /// Starts reading a topic from its beginning, and returns the end offset of each partition that has records.
    fn assign(&self, topic: &Topic) -> Result<BTreeMap<i32, i64>, KafkaError> {
        let described = inspector::partitions(&self.client, std::slice::from_ref(topic))?;
        let partitions = match described.into_values().next() {
            Some(Ok(partitions)) => partitions,
            Some(Err(code)) if !errors::is_missing(code) => return Err(KafkaError::Global(code)),
            _ => return Ok(BTreeMap::new()),
        };
        let queries = partitions.keys().map(|partition| (topic, *partition, Offset::End));
        let offsets = inspector::offsets(&self.client, queries)?.unwrap_or_default();
        let (mut ends, mut assignment) = (BTreeMap::new(), TopicPartitionList::new());
        for (index, partition) in partitions.into_keys().enumerate() {
            let end = offsets.get(index).copied().flatten().unwrap_or(i64::MAX);
            if end > 0 {
                ends.insert(partition, end);
                assignment.add_partition_offset(&topic.name, partition, Offset::Beginning)?;
            }
        }
        self.client.assign(&assignment)?;
        Ok(ends)
    }

    fn send(&self, topic: &Topic, message: &BorrowedMessage<'_>, latest: &mut Latest) {
        let Some(stored) = record::decode(&self.org, message.key(), message.payload()) else {
            return;
        };
        if !self.formations.contains(&stored.app)
            || !(topic.is_shared() || topic.formation == stored.app.as_str())
        {
            return;
        }
        // A document moves to another partition if partitions are added or its key changes with the payload. Only
        // the timestamps order its records then.
        let position = (message.partition(), message.timestamp().to_millis());
        let last = latest.entry((stored.app.clone(), stored.document.clone())).or_insert(position);
        if last.0 == position.0 || last.1 <= position.1 {
            *last = position;
            // The caller stops reading once the receiver is gone.
            self.found.blocking_send(stored).ok();
        }
    }

    fn failure(&self, topic: &Topic, error: &KafkaError) -> Failure {
        inspector::collect_errors(&self.client);
        let mut failure = self.client.listener.request_failure(&format!("read {topic}"), error);
        if errors::code(error) == Code::TopicAuthorizationFailed {
            failure.reason.push_str("; allow the user to read the topic");
        }
        failure
    }
}
