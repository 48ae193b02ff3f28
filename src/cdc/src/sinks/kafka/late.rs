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
use std::time::{Duration, Instant};

use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::{BorrowedMessage, Headers};
use rdkafka::{Message, Offset, TopicPartitionList};
use tokio::sync::Mutex;

use super::handle::{Handle, on_thread};
use super::inspector::{self, Client};
use super::ledger::{Gap, Late};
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
    is_denied: bool,
}

impl State {
    /// Returns the cause and its remedy, if the sink no longer reads gaps.
    fn given_up(&self) -> Option<&'static str> {
        if self.is_denied {
            Some("the user may not read the topic; allow that")
        } else if self.shared_reads >= SHARED_READS_MAX {
            Some("other producers write to the topic; give the sink its own")
        } else {
            (self.failures >= FAILURES_MAX)
                .then_some("reading the topic failed repeatedly; check the brokers")
        }
    }
}

/// What a read has found.
#[derive(Default)]
struct Found {
    late: Vec<Late>,
    /// The highest number of other producers' records in one gap.
    foreign: usize,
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
        if gaps.is_empty() || state.given_up().is_some() {
            return Vec::new();
        }
        let connection = self.connection.clone();
        let sink = self.sink.clone();
        let wanted = gaps.clone();
        let found = on_thread(move || {
            let client = Handle::<Client>::start(&connection).ok()?;
            Some(read(&client, &sink, wanted))
        });
        let mut late = Vec::new();
        match found.await.ok().flatten() {
            Some(Ok(found)) => {
                state.shared_reads += match found.foreign {
                    // The rest of that gap stays unread.
                    FOREIGN_RECORDS_MAX.. => SHARED_READS_MAX,
                    count => u32::from(count > 0),
                };
                state.failures = 0;
                late = found.late;
            }
            Some(Err(error)) if errors::code(&error) == Code::TopicAuthorizationFailed => {
                state.is_denied = true;
            }
            Some(Err(_)) | None => {
                state.failures += 1;
                state.unread = gaps;
            }
        }
        if let Some(cause) = state.given_up() {
            tracing::warn!(sink = self.sink, cause, "stopped looking for late duplicates in Kafka");
        }
        late
    }

    /// Returns a warning if a gap will stay unread.
    pub(super) async fn warning(&self) -> Option<String> {
        let cause = self.state.lock().await.given_up()?;
        Some(format!(
            "a late duplicate may hide a newer value, because {cause}, pause and resume the sink, and run `sink verify --repair`"
        ))
    }
}

/// Reads gaps, one after another. Blocks.
fn read(client: &Client, sink: &str, gaps: Vec<Gap>) -> KafkaResult<Found> {
    // This hands the client its token.
    inspector::collect_errors(client);
    let mut found = Found::default();
    for gap in gaps {
        let (topic, number) = &gap.partition;
        let mut assignment = TopicPartitionList::new();
        assignment.add_partition_offset(&topic.name, *number, Offset::Offset(gap.offsets.start))?;
        client.assign(&assignment)?;
        let deadline = Instant::now() + READ_TIMEOUT;
        let mut lowest = u64::MAX;
        let mut foreign = 0;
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
        found.foreign = found.foreign.max(foreign);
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
