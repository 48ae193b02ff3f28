//! Reads a sink's topics back, for verification.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message, Offset, TopicPartitionList};
use tokio::sync::mpsc;

use super::handle::{Handle, on_thread};
use super::inspector::{self, Client};
use super::settings::Connection;
use super::topic::{Template, Topic};
use super::{compaction, errors, record};
use crate::sinks::destination::RESPONSE_TIMEOUT;
use crate::sinks::{Failure, Stored, StoredContent};

/// Maximum time that a canceled verification keeps reading.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Interval at which a long read makes sure that its token is valid.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

/// The settings of a client that reads assigned partitions.
pub(super) const SETTINGS: &[(&str, &str)] = &[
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

/// The live records of each document that compaction never removes, because it works per key and partition. Adding
/// partitions leaves these behind, and so does a change of the keys.
pub(super) type StaleRecords = HashMap<(AppId, DocumentKey), BTreeSet<Slot>>;

/// What compaction keeps one record of, within a topic.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub(super) key: Vec<u8>,
    pub(super) partition: i32,
}

/// See [`Destination::read_back`](crate::sinks::Destination::read_back). A document with stale records in a compacted
/// topic is reported as different, if it is deleted or the records form a table.
pub(super) async fn read_back(
    connection: &Connection,
    org: &OrgId,
    formations: &[AppId],
    template: &Template,
    is_table: bool,
    found: mpsc::Sender<Stored>,
) -> Result<StaleRecords, Failure> {
    let client = Handle::start(&connection.with_own_quota().with(SETTINGS))?;
    let formations = formations.to_vec();
    let reader = Reader { client, org: org.clone(), formations, found: found.clone() };
    let template = template.clone();
    let reading = on_thread(move || {
        let topics = reader.topics(&template)?.into_iter();
        topics
            .map(|topic| Ok((reader.read(&topic, is_table)?, topic)))
            .collect::<Result<Vec<_>, Failure>>()
    });
    let renewing = async {
        while connection.authenticate().await.is_ok() {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
        }
        // The brokers report the expired token.
        std::future::pending().await
    };
    let topics = tokio::select! { read = reading => read??, never = renewing => never };
    let mut stale = StaleRecords::new();
    for (documents, topic) in topics.into_iter().filter(|(documents, _)| !documents.is_empty()) {
        let policies = compaction::describe(connection, std::slice::from_ref(&topic)).await;
        if policies.is_some_and(|policies| policies.iter().any(|(_, is_compacted)| !is_compacted)) {
            continue;
        }
        for ((app, document), Positions { live, .. }) in documents {
            stale.insert((app.clone(), document.clone()), live);
            let content = StoredContent::Inconsistent;
            found.send(Stored { app, document, content }).await.ok();
        }
    }
    Ok(stale)
}

struct Reader {
    client: Handle<Client>,
    org: OrgId,
    formations: Vec<AppId>,
    found: mpsc::Sender<Stored>,
}

/// Orders a document's records across partitions: by timestamp, and then with tombstones first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Age {
    timestamp_ms: Option<i64>,
    has_value: bool,
}

/// Where a document's records are.
#[derive(Default)]
struct Positions {
    /// The slot of the record that was last sent.
    newest: Slot,
    /// That record's age.
    age: Age,
    /// Whether that record deletes the document.
    is_deleted: bool,
    /// The slots whose last record has the document's content.
    live: BTreeSet<Slot>,
}

type Documents = HashMap<(AppId, DocumentKey), Positions>;

impl Reader {
    /// Returns the topics that can have records of these formations. Blocks.
    fn topics(&self, template: &Template) -> Result<BTreeSet<Topic>, Failure> {
        // A topic without the formation in its name may have records even if no formation is left.
        let names = || self.formations.iter().map(AppId::as_str);
        if !template.has_collection() {
            return Ok(names()
                .map(|app| template.topic_for(app, ""))
                .chain(template.shared())
                .collect());
        }
        let listed = self.client.fetch_metadata(None, RESPONSE_TIMEOUT);
        let listed = listed
            .map_err(|error| self.client.listener.request_failure("list the topics", &error))?;
        let recognize = |name: &str| names().find_map(|app| template.recognize(app, name));
        Ok(listed.topics().iter().filter_map(|topic| recognize(topic.name())).collect())
    }

    /// Reads a topic up to its current end, and returns the documents that have stale records. Blocks.
    fn read(&self, topic: &Topic, is_table: bool) -> Result<Documents, Failure> {
        let mut ends = self.assign(topic).map_err(|error| self.failure(topic, &error))?;
        let mut documents = Documents::new();
        let mut progressed_at = Instant::now();
        let mut last_error = None;
        while !ends.is_empty() && !self.found.is_closed() {
            match self.client.poll(POLL_TIMEOUT) {
                Some(Ok(message)) if message.topic() == topic.name => {
                    let Some(&end) = ends.get(&message.partition()) else { continue };
                    if message.offset() + 1 >= end {
                        ends.remove(&message.partition());
                    }
                    self.send(topic, &message, &mut documents);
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
            if Instant::now() > self.client.listener.quota.deadline(progressed_at) {
                let error = last_error.unwrap_or(KafkaError::Global(Code::OperationTimedOut));
                return Err(self.failure(topic, &error));
            }
        }
        documents.retain(|_, Positions { newest, is_deleted, live, .. }| {
            live.remove(newest);
            // Consumers may still need the earlier keys of a document that exists.
            live.retain(|other| *is_deleted || (is_table && other.key == newest.key));
            !live.is_empty()
        });
        Ok(documents)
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
        let mut ends = BTreeMap::new();
        let mut assignment = TopicPartitionList::new();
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

    fn send(&self, topic: &Topic, message: &BorrowedMessage<'_>, documents: &mut Documents) {
        let partition = message.partition();
        let slot = Slot { key: message.key().unwrap_or_default().to_vec(), partition };
        let Some(stored) = record::decode(&self.org, message.key(), message.payload()) else {
            if message.payload().is_none() {
                self.clear_patches_slot(&slot, documents);
            }
            return;
        };
        if topic.formation().is_some_and(|only| only != stored.app.as_str()) {
            return;
        }
        let is_deletion = record::is_deletion(&stored.content);
        // A repair's tombstone in an old partition may have the same timestamp as the record that replaces it.
        let age = Age {
            timestamp_ms: message.timestamp().to_millis(),
            has_value: message.payload().is_some(),
        };
        let known = documents.entry((stored.app.clone(), stored.document.clone())).or_default();
        // A document moves to another partition if partitions are added or its key changes with the payload. Only
        // the timestamps order its records then.
        let is_newest = known.newest.partition == partition || known.age <= age;
        if is_deletion {
            known.live.remove(&slot);
        } else {
            known.live.insert(slot.clone());
        }
        if is_newest {
            known.newest = slot;
            known.is_deleted = is_deletion;
            known.age = age;
            // The caller stops reading once the receiver is gone.
            self.found.blocking_send(stored).ok();
        }
    }

    /// Applies a repair's tombstone for a key of the `patches` payload, which doesn't name the formation.
    fn clear_patches_slot(&self, slot: &Slot, documents: &mut Documents) {
        let key = DocumentKey::from_trusted(String::from_utf8_lossy(&slot.key).into_owned());
        for app in &self.formations {
            if let Some(known) = documents.get_mut(&(app.clone(), key.clone())) {
                known.live.remove(slot);
            }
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
