//! Produces records and waits for the brokers' acknowledgments.

use peat_gateway_api_types::{KafkaCompression, KafkaOptions};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::future_producer::Delivery as Acknowledgment;
use rdkafka::producer::{DeliveryFuture, FutureProducer, FutureRecord};

use super::errors::{self, Listener};
use super::handle::Handle;
use super::quota::Quota;
use super::record::{Record, SEQUENCE_HEADER, SINK_HEADER};
use super::settings::Connection;
use crate::sinks::Failure;

/// Initial limit for a record batch before compression, in bytes. It is half of the brokers' default limit.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// The factor by which the limit falls below the size of a record batch that was too large.
const BATCH_SHRINK_FACTOR: usize = 3;
/// Approximate size of a record's headers and framing, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 128;

/// The settings that all producers share.
const SETTINGS: &[(&str, &str)] = &[
    ("enable.idempotence", "true"),
    ("acks", "all"),
    // No record may be stored after one that failed, or a document's events would be reordered. So a
    // rejection is fatal to the producer, only one request is in flight at a time, and records never time out
    // individually.
    ("enable.gapless.guarantee", "true"),
    ("max.in.flight.requests.per.connection", "1"),
    ("message.timeout.ms", "0"),
    // Errors that the library retries, such as NOT_ENOUGH_REPLICAS, appear only in these log lines. Limiting the
    // retries would report them too, but bypasses the gapless guarantee.
    ("debug", "msg"),
    // The worker has already assembled the batch.
    ("linger.ms", "2"),
    // Larger than any event, so that the topic's own limit applies.
    ("message.max.bytes", "67108864"),
    // Maps keys to the same partitions as the Java client.
    ("partitioner", "murmur2_random"),
    // Reports a missing topic before the attempt times out.
    ("topic.metadata.propagation.max.ms", "5000"),
];

/// A sink's producer, which is replaced after each failure.
pub(super) struct Producer {
    settings: Connection,
    /// The value of [`SINK_HEADER`], if the records have it.
    sink: Option<String>,
    /// The limit for a record batch. A topic's `max.message.bytes` applies to whole batches, and the library doesn't
    /// split one that is too large. The limit is learned from rejections, which requires no privilege.
    batch_bytes: usize,
    client: Option<Handle<FutureProducer<Listener>>>,
}

/// Why some records weren't acknowledged.
pub(super) enum ProduceError {
    /// A broker rejected a record batch.
    Rejected {
        /// The index of the batch's first record.
        record: usize,
        /// Whether that record was the only one in the batch.
        is_alone: bool,
        code: Code,
    },
    /// The brokers didn't respond, or kept responding with a temporary error.
    Unavailable(Failure),
}

impl Producer {
    /// Builds the producer without connecting.
    pub(super) fn new(
        connection: &Connection,
        compression: KafkaCompression,
        options: &KafkaOptions,
        sink: Option<&str>,
    ) -> Self {
        let codec = match compression {
            _ if options.zstd => "zstd",
            KafkaCompression::None => "none",
            KafkaCompression::Gzip => "gzip",
            KafkaCompression::Snappy => "snappy",
            KafkaCompression::Lz4 => "lz4",
        };
        let mut settings = connection.with_own_quota().with(SETTINGS);
        settings.config.set("compression.type", codec);
        settings.config.extend(options.properties.clone());
        if let Some(bytes) = options.request_bytes_max {
            settings.config.set("message.max.bytes", bytes.to_string());
        }
        Self { settings, sink: sink.map(str::to_owned), batch_bytes: BATCH_BYTES_MAX, client: None }
    }

    /// Returns the quota of this producer and of those that replace it.
    pub(super) fn quota(&self) -> Quota {
        self.settings.quota.clone()
    }

    /// Produces records in order, and returns where each one was stored.
    ///
    /// A failure or cancellation drops the client, so that it retries nothing. A request in flight may still arrive.
    pub(super) async fn produce(
        &mut self,
        records: &[Record<'_>],
    ) -> Result<Vec<Acknowledgment>, ProduceError> {
        let client = match self.client.take() {
            Some(client) => client,
            None => {
                Handle::start(&self.settings.with(&[("batch.size", &self.batch_bytes.to_string())]))
                    .map_err(ProduceError::Unavailable)?
            }
        };
        let stuck = client.listener.until_stuck();
        let stored = tokio::select! {
            biased;
            stored = self.send(&client, records) => stored,
            () = stuck => Err(unavailable(&client)),
        }?;
        self.client = Some(client);
        Ok(stored)
    }

    async fn send(
        &mut self,
        client: &Handle<FutureProducer<Listener>>,
        records: &[Record<'_>],
    ) -> Result<Vec<Acknowledgment>, ProduceError> {
        let mut reports = Vec::with_capacity(records.len());
        let mut not_queued = None;
        for (index, record) in records.iter().enumerate() {
            match enqueue(client, record, self.sink.as_deref()) {
                Ok(report) => reports.push(report),
                Err(error) => {
                    not_queued = Some((index, errors::code(&error)));
                    break;
                }
            }
        }
        let mut stored = Vec::with_capacity(records.len());
        let mut rejected = Vec::new();
        for (index, report) in reports.into_iter().enumerate() {
            // The timeout applies to each record, because a backlog of small record batches takes many round trips.
            match self.settings.quota.timeout(report).await {
                Some(Ok(Ok(acknowledgment))) => stored.push(acknowledgment),
                Some(Ok(Err((error, _)))) => match errors::code(&error) {
                    // One rejection is fatal to the producer and fails all queued records. Only the rejected
                    // records report the cause.
                    Code::PurgeQueue | Code::PurgeInflight => {}
                    code if errors::is_too_large(code) => rejected.push((index, code)),
                    code => {
                        return Err(ProduceError::Rejected {
                            record: index,
                            is_alone: false,
                            code,
                        });
                    }
                },
                Some(Err(_)) | None => break,
            }
        }
        if rejected.len() > 1 {
            let bytes = rejected.iter().map(|(index, _)| size(&records[*index])).sum::<usize>();
            self.batch_bytes = (bytes.min(self.batch_bytes) / BATCH_SHRINK_FACTOR).max(1);
        }
        match rejected.first().copied().or(not_queued).filter(|(_, code)| *code != Code::Fatal) {
            Some((record, code)) => {
                Err(ProduceError::Rejected { record, is_alone: rejected.len() <= 1, code })
            }
            None if stored.len() < records.len() => Err(unavailable(client)),
            None => Ok(stored),
        }
    }
}

fn unavailable(client: &Handle<FutureProducer<Listener>>) -> ProduceError {
    // Some brokers close the connection if a request is too large, and one partition may lack its leader.
    ProduceError::Unavailable(client.listener.failure("produce").ambiguous(true))
}

fn size(record: &Record<'_>) -> usize {
    record.key.len() + record.value.as_ref().map_or(0, |value| value.len()) + RECORD_OVERHEAD_BYTES
}

fn enqueue(
    client: &FutureProducer<Listener>,
    record: &Record<'_>,
    sink: Option<&str>,
) -> Result<DeliveryFuture, KafkaError> {
    let delivery = record.delivery;
    let mut headers = OwnedHeaders::new_with_capacity(4)
        .insert(Header { key: "event_id", value: Some(&delivery.event_id.to_string()) })
        .insert(Header { key: SEQUENCE_HEADER, value: Some(&delivery.sequence.to_string()) });
    if sink.is_some() && record.position().is_some() {
        headers = headers.insert(Header { key: SINK_HEADER, value: sink });
    }
    let message = FutureRecord::<str, [u8]>::to(&record.topic.name).key(record.key.as_str());
    let message = FutureRecord { partition: record.partition, ..message };
    let message = match &record.value {
        Some(value) => message.payload(&value[..]).headers(
            headers.insert(Header { key: "content-type", value: Some("application/json") }),
        ),
        None => message.headers(headers),
    };
    client.send_result(message).map_err(|(error, _)| error)
}
