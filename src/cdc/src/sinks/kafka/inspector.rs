//! Requests for topics' metadata and offsets. They need only the Describe privilege, which Write implies.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::metadata::MetadataTopic;
use rdkafka::{Offset, TopicPartitionList};

use super::errors::{self, Listener};
use super::handle::{Handle, on_thread};
use super::settings::Connection;
use super::topic::Topic;
use crate::sinks::destination::RESPONSE_TIMEOUT;
use crate::sinks::{Failure, Server};

/// Interval at which a client's errors are collected while a request is in flight.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of errors and log lines that are collected at a time. The rest wait for the next interval.
const POLL_EVENTS_MAX: usize = 64;
/// Maximum number of topics whose metadata is requested one by one. For more, all topics are listed.
const SINGLE_REQUESTS_MAX: usize = 4;

const SETTINGS: &[(&str, &str)] = &[
    // Otherwise, another producer's open transaction would make a partition appear truncated.
    ("isolation.level", "read_uncommitted"),
];

/// A client that isn't in a consumer group.
pub(super) type Client = BaseConsumer<Listener>;

/// Whether each of a topic's partitions has a leader, or the reason that the topic can't be used.
pub(super) type Partitions = Result<BTreeMap<i32, bool>, Code>;

/// Sends requests through one client, which is replaced after each failure.
pub(super) struct Inspector {
    settings: Connection,
    client: Mutex<Option<Arc<Handle<Client>>>>,
}

impl Inspector {
    /// Builds the inspector without connecting.
    pub(super) fn new(connection: &Connection) -> Self {
        Self { settings: connection.with(SETTINGS), client: Mutex::default() }
    }

    /// Requests that the brokers create missing topics, which their own setting decides. A client of its own does
    /// that, because any client keeps refreshing the topics that it knows.
    pub(super) async fn create(&self, topics: Vec<Topic>) -> Result<(), Failure> {
        let creator = Self::new(&self.settings.with(&[("allow.auto.create.topics", "true")]));
        creator.run("create topics", move |client| partitions(client, &topics).map(drop)).await
    }

    /// Runs blocking requests. Fails as soon as no broker is reachable.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        action: &str,
        requests: impl FnOnce(&Client) -> KafkaResult<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let client = self.client()?;
        let stuck = client.listener.until_stuck();
        let shared = Arc::clone(&client);
        let result = tokio::select! {
            biased;
            result = on_thread(move || requests(&shared)) => result?.map_err(|error| {
                collect_errors(&client);
                client.listener.request_failure(action, &error)
            }),
            () = stuck => Err(client.listener.failure(action)),
            () = keep_collecting_errors(&client) => Err(client.listener.failure(action)),
        };
        if result.is_err() {
            // A client ignores metadata that is older than what it has seen, such as that of a restored broker.
            self.slot().take_if(|current| Arc::ptr_eq(current, &client));
        }
        result
    }

    fn client(&self) -> Result<Arc<Handle<Client>>, Failure> {
        let mut slot = self.slot();
        // A client that lost its brokers while idle may not report that again, so its request would have to time out.
        slot.take_if(|client| {
            collect_errors(client);
            client.listener.has_no_broker()
        });
        match slot.as_ref() {
            Some(client) => Ok(Arc::clone(client)),
            None => Ok(Arc::clone(slot.insert(Arc::new(Handle::start(&self.settings)?)))),
        }
    }

    fn slot(&self) -> MutexGuard<'_, Option<Arc<Handle<Client>>>> {
        self.client.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Passes a client's queued errors to its listener.
pub(super) fn collect_errors(client: &Client) {
    for _ in 0..POLL_EVENTS_MAX {
        client.poll(Duration::ZERO);
    }
}

async fn keep_collecting_errors(client: &Client) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        collect_errors(client);
    }
}

/// Returns the addresses that the brokers advertise. Blocks.
pub(super) fn brokers(client: &Client) -> KafkaResult<Vec<Server>> {
    let metadata = client.fetch_metadata(None, RESPONSE_TIMEOUT)?;
    let brokers = metadata.brokers().iter();
    Ok(brokers.map(|one| (one.host().to_owned(), one.port().try_into().unwrap_or(0))).collect())
}

/// Returns the topics' partitions. Blocks.
pub(super) fn partitions(
    client: &Client,
    topics: &[Topic],
) -> KafkaResult<BTreeMap<Topic, Partitions>> {
    let mut listed = BTreeMap::new();
    if topics.len() > SINGLE_REQUESTS_MAX {
        let all = client.fetch_metadata(None, RESPONSE_TIMEOUT)?;
        listed.extend(all.topics().iter().map(|topic| (topic.name().to_owned(), leaders(topic))));
    }
    let describe = |topic: &Topic| {
        let partitions = match listed.remove(&topic.name) {
            Some(partitions) => partitions,
            None => {
                let metadata = client.fetch_metadata(Some(&topic.name), RESPONSE_TIMEOUT)?;
                metadata.topics().first().map_or(Err(Code::UnknownTopicOrPartition), leaders)
            }
        };
        Ok((topic.clone(), partitions))
    };
    topics.iter().map(describe).collect()
}

fn leaders(topic: &MetadataTopic) -> Partitions {
    match topic.error() {
        Some(error) => Err(error.into()),
        None if topic.partitions().is_empty() => Err(Code::LeaderNotAvailable),
        None => Ok(topic.partitions().iter().map(|one| (one.id(), one.leader() >= 0)).collect()),
    }
}

/// Looks up an offset in each partition: its end for [`Offset::End`], or else the first record whose timestamp is at
/// least the given number. Blocks.
///
/// Returns the offsets in the order of the queries. An offset is `None` if there is no such record. The list is
/// `None` if the broker doesn't support or permit the lookup, or can't perform it yet.
pub(super) fn offsets<'t>(
    client: &Client,
    queries: impl Iterator<Item = (&'t Topic, i32, Offset)> + Clone,
) -> KafkaResult<Option<Vec<Option<i64>>>> {
    let mut list = TopicPartitionList::new();
    for (topic, partition, query) in queries.clone() {
        list.add_partition(&topic.name, partition).set_offset(query)?;
    }
    if list.count() == 0 {
        return Ok(Some(Vec::new()));
    }
    let found = match client.offsets_for_times(list, RESPONSE_TIMEOUT) {
        Ok(found) => found,
        Err(error) if is_declined(errors::code(&error)) => return Ok(None),
        Err(error) => return Err(error),
    };
    found.elements().iter().try_for_each(|element| element.error())?;
    let found = found.to_topic_map();
    let offset = |(topic, partition, _): (&Topic, i32, Offset)| match found
        .get(&(topic.name.clone(), partition))
    {
        Some(Offset::Offset(offset)) => Some(*offset),
        _ => None,
    };
    Ok(Some(queries.map(offset).collect()))
}

fn is_declined(code: Code) -> bool {
    matches!(
        code,
        Code::TopicAuthorizationFailed
            | Code::UnsupportedForMessageFormat
            | Code::UnsupportedVersion
            | Code::UnsupportedFeature
            | Code::InvalidRequest
            // A new leader responds this way until it has enough replicas, which a write reports more clearly.
            | Code::OffsetNotAvailable
    )
}
