//! Finds records that reached a partition after newer ones.
//!
//! A request that a deposed leader or a failed attempt has sent can't be recalled, and Kafka fences only transactional
//! producers. If the brokers store it late, a key's last value is outdated. So the sink reads the offsets that it had
//! no acknowledgment for. One of its own records there is harmless if its event is still to be delivered, and otherwise
//! late.
//!
//! ```text
//!  sequence   1 2 3 4 │ 3 4 │ 3 4 5 6 │ 3 4 │ 7 8
//!                     └ gap ┘         └ gap ┘
//!                     harmless          late
//! ```

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::{BorrowedMessage, Headers};
use rdkafka::{Message, Offset, TopicPartitionList};
use tokio::sync::Mutex;

use super::handle::{Handle, on_thread};
use super::inspector::{self, Client};
use super::ledger::Partition;
use super::record::{SEQUENCE_HEADER, SINK_HEADER};
use super::settings::Connection;
use super::{errors, reader};

/// Time limit for reading gaps, which a delivery may wait for.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of consecutive failed reads after which the sink gives up.
const FAILURES_MAX: u32 = 4;
/// Number of reads that may find other producers' records. In a shared topic, every write leaves a gap.
const SHARED_READS_MAX: u32 = 16;
/// Maximum number of other producers' records that are read in one gap.
const FOREIGN_RECORDS_MAX: usize = 4096;

/// Offsets of a partition that the sink has no acknowledgment for.
#[derive(Clone)]
pub(super) struct Gap {
    pub(super) partition: Partition,
    pub(super) offsets: Range<i64>,
    /// The events up to this sequence aren't delivered again after the gap.
    pub(super) through: u64,
}

/// A gap with late records, and the lowest of their sequences.
pub(super) type Late = (Gap, u64);

/// Reads one sink's gaps.
pub(super) struct GapReader {
    connection: Connection,
    sink: String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The gaps of failed reads.
    unread: Vec<Gap>,
    failures: u32,
    shared_reads: u32,
}

impl State {
    fn has_given_up(&self) -> bool {
        self.failures >= FAILURES_MAX || self.shared_reads >= SHARED_READS_MAX
    }
}

/// What a read has found.
#[derive(Default)]
struct Found {
    late: Vec<Late>,
    is_shared: bool,
}

impl GapReader {
    /// Builds the reader without connecting.
    pub(super) fn new(connection: &Connection, sink: &str) -> Self {
        let connection = connection.with(reader::SETTINGS);
        Self { connection, sink: sink.to_owned(), state: Mutex::default() }
    }

    /// Reads these gaps and the unread ones, and returns those with late records. It can't fail, because delivery must
    /// continue without the privilege to read.
    pub(super) async fn find_late(&self, mut gaps: Vec<Gap>) -> Vec<Late> {
        let mut state = self.state.lock().await;
        gaps.append(&mut state.unread);
        if gaps.is_empty() || state.has_given_up() {
            return Vec::new();
        }
        let (connection, sink, wanted) = (self.connection.clone(), self.sink.clone(), gaps.clone());
        let found = on_thread(move || {
            let client = Handle::<Client>::start(&connection).ok()?;
            Some(read(&client, &sink, wanted))
        });
        let mut late = Vec::new();
        match found.await.ok().flatten() {
            Some(Ok(found)) => {
                state.shared_reads += u32::from(found.is_shared);
                (state.failures, late) = (0, found.late);
            }
            Some(Err(error)) if errors::code(&error) == Code::TopicAuthorizationFailed => {
                state.failures = FAILURES_MAX;
            }
            Some(Err(_)) | None => (state.failures, state.unread) = (state.failures + 1, gaps),
        }
        if state.has_given_up() {
            tracing::warn!(
                sink = self.sink,
                "the Kafka topic is shared or can't be read, so late duplicates go unnoticed; \
                 run `sink verify --repair` after a failover"
            );
        }
        late
    }
}

/// Reads gaps, one after another. Blocks.
fn read(client: &Client, sink: &str, gaps: Vec<Gap>) -> KafkaResult<Found> {
    // This hands the client its token.
    inspector::collect_errors(client);
    let mut found = Found::default();
    for gap in gaps {
        let ((topic, number), mut assignment) = (&gap.partition, TopicPartitionList::new());
        assignment.add_partition_offset(&topic.name, *number, Offset::Offset(gap.offsets.start))?;
        client.assign(&assignment)?;
        let deadline = Instant::now() + READ_TIMEOUT;
        let (mut lowest, mut foreign) = (u64::MAX, 0);
        while foreign < FOREIGN_RECORDS_MAX
            && let Some(message) = next(client, deadline)?
            && message.offset() < gap.offsets.end
        {
            match sequence(&message, sink) {
                Some(sequence) if message.offset() >= gap.offsets.start => {
                    lowest = lowest.min(sequence);
                }
                Some(_) | None => foreign += 1,
            }
        }
        found.is_shared |= foreign > 0;
        found.late.extend((lowest <= gap.through).then_some((gap, lowest)));
    }
    Ok(found)
}

/// Returns the assigned partition's next record, or `None` at its end. Blocks.
fn next(client: &Client, deadline: Instant) -> KafkaResult<Option<BorrowedMessage<'_>>> {
    while let Some(timeout) = deadline.checked_duration_since(Instant::now()) {
        match client.poll(timeout) {
            Some(Ok(message)) => return Ok(Some(message)),
            Some(Err(KafkaError::PartitionEOF(_))) => return Ok(None),
            Some(Err(error)) if errors::code(&error) == Code::TopicAuthorizationFailed => {
                return Err(error);
            }
            Some(Err(_)) | None => {}
        }
    }
    Err(KafkaError::Global(Code::OperationTimedOut))
}

/// Returns a record's sequence, if this sink sent it in journal order.
fn sequence(message: &BorrowedMessage<'_>, sink: &str) -> Option<u64> {
    let headers: BTreeMap<&str, &[u8]> =
        message.headers()?.iter().filter_map(|one| Some((one.key, one.value?))).collect();
    let sequence = std::str::from_utf8(headers.get(SEQUENCE_HEADER)?).ok()?.parse().ok();
    sequence.filter(|_| headers.get(SINK_HEADER) == Some(&sink.as_bytes()))
}
