//! Detects that the brokers no longer have what they acknowledged, by comparing the ledger's marks with them.
//!
//! A mark stays true forever, so a comparison may run during a delivery. A write replaces a mark without any request
//! if its records directly follow the marked ones. Otherwise, the old mark is compared first.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peat_gateway_state::command::RepairFrom;
use peat_gateway_state::ids::AppId;
use rdkafka::Offset;
use rdkafka::consumer::Consumer;
use rdkafka::error::KafkaResult;
use rdkafka::producer::future_producer::Delivery as Acknowledgment;
use tokio::time::Instant;

use super::handle::on_thread;
use super::inspector::{self, Client, Inspector, Partitions};
use super::late::GapReader;
use super::ledger::{Gap, Ledger, Mark, Partition};
use super::record::Record;
use super::settings::Connection;
use super::topic::{Template, Topic};
use crate::sinks::{Failure, OpenContext};

/// Interval between reads of the cluster ID while the brokers stay reachable. The library leaks each ID it returns.
const CLUSTER_ID_INTERVAL: Duration = Duration::from_secs(60);

/// Compares a sink's ledger with the brokers.
pub(super) struct Monitor {
    pub(super) inspector: Inspector,
    /// `None` if the destination can't be repaired.
    ledger: Option<Mutex<Ledger>>,
    /// `None` if late records are harmless, or can't be repaired.
    gaps: Option<GapReader>,
    tails: Mutex<BTreeMap<Partition, Tail>>,
    cluster_read_at: Mutex<Option<Instant>>,
    has_formation: Arc<dyn Fn(&AppId) -> bool + Send + Sync>,
}

/// The records of one write in one partition.
struct Written {
    first: i64,
    count: i64,
    /// The partition's mark, provided that no earlier record is newer than these.
    mark: Mark,
}

impl Monitor {
    /// Builds the monitor without connecting. It looks for late records if they name their `sink`.
    pub(super) fn new(
        connection: &Connection,
        template: &Template,
        context: &OpenContext<'_>,
        sink: Option<&str>,
    ) -> Self {
        let checkpoint = context.checkpoint.as_deref();
        let open = |lineage| {
            let mut ledger = Ledger::open(template.clone(), lineage, checkpoint);
            context
                .restored_backlog
                .iter()
                .for_each(|backlog| ledger.hold_backlog(backlog, checkpoint));
            ledger
        };
        Self {
            inspector: Inspector::new(connection),
            ledger: context.lineage.as_deref().map(open).map(Mutex::new),
            gaps: context.lineage.as_ref().and(sink).map(|sink| GapReader::new(connection, sink)),
            tails: Mutex::default(),
            cluster_read_at: Mutex::default(),
            has_formation: Arc::clone(&context.has_formation),
        }
    }

    /// See [`Destination::checkpoint`](crate::sinks::Destination::checkpoint).
    pub(super) fn checkpoint(&self) -> Option<String> {
        self.ledger()?.checkpoint()
    }

    /// Fails if a loss was found.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.ledger().map_or(Ok(()), |ledger| ledger.check())
    }

    /// Returns the topics that have marks. Forgets those of deleted formations, which an operator may delete too.
    pub(super) async fn marked_topics(&self) -> Result<Vec<Topic>, Failure> {
        let mut topics: Vec<_> =
            self.marks(|_| true).into_iter().map(|((topic, _), _)| topic).collect();
        topics.dedup();
        let has_formation = Arc::clone(&self.has_formation);
        let is_in_use = move |topic: &Topic| {
            topic.formation().is_none_or(|app| has_formation(&AppId::from_trusted(app)))
        };
        let (in_use, unused): (Vec<_>, Vec<_>) =
            on_thread(move || topics.into_iter().partition(is_in_use)).await?;
        if let Some(mut ledger) = self.ledger() {
            ledger.marks.retain(|(topic, _), _| !unused.contains(topic));
        }
        Ok(in_use)
    }

    /// Returns the topics' partitions, or a loss if one of them contradicts its mark.
    ///
    /// A missing topic is a loss only once it exists again. A repair couldn't write to it before then.
    pub(super) async fn survey(
        &self,
        topics: Vec<Topic>,
    ) -> Result<BTreeMap<Topic, Partitions>, Failure> {
        self.check()?;
        let marks = self.marks(|(topic, _)| topics.contains(topic));
        // A failure leaves this empty, so the ID is read again after every outage.
        let read_at = lock(&self.cluster_read_at).take();
        let read_at = read_at.filter(|at| at.elapsed() < CLUSTER_ID_INTERVAL);
        let requests = move |client: &Client| {
            let found = inspector::partitions(client, &topics)?;
            let cluster = match read_at {
                None => client.client().fetch_cluster_id(Duration::ZERO),
                Some(_) => None,
            };
            let loss = compare(client, &found, marks)?;
            Ok((found, cluster, loss))
        };
        let (found, cluster, loss) = self.inspector.run("reach the brokers", requests).await?;
        *lock(&self.cluster_read_at) = read_at.or_else(|| cluster.as_ref().map(|_| Instant::now()));
        if let Some((mut ledger, cluster)) = self.ledger().zip(cluster) {
            ledger.record_cluster(&cluster);
        }
        self.report(loss).map(|()| found)
    }

    /// Looks for late records after the marks of idle partitions. In the others, the next write finds them. Returns a
    /// warning if some may have gone unnoticed.
    pub(super) async fn read_tails(
        &self,
        topics: &BTreeMap<Topic, Partitions>,
    ) -> Result<Option<String>, Failure> {
        let Some(reader) = &self.gaps else { return Ok(None) };
        let tails = self.idle_tails(topics);
        let requests = move |client: &Client| {
            let queries =
                tails.iter().map(|tail| (&tail.partition.0, tail.partition.1, Offset::End));
            let ends = inspector::offsets(client, queries)?.unwrap_or_default();
            let tails = tails
                .into_iter()
                .zip(ends)
                .filter_map(|(tail, end)| Some(Gap { offsets: tail.offsets.start..end?, ..tail }));
            Ok(tails.filter(|tail| !tail.offsets.is_empty()).collect::<Vec<_>>())
        };
        let gaps = self.inspector.run("look up offsets", requests).await?;
        for gap in &gaps {
            lock(&self.tails).entry(gap.partition.clone()).or_default().read_to = gap.offsets.end;
        }
        self.report_late(reader, gaps).await?;
        Ok(reader.warning().await)
    }

    /// Returns an empty gap at the first unread offset of each available partition that had no write since the
    /// previous call.
    fn idle_tails(&self, topics: &BTreeMap<Topic, Partitions>) -> Vec<Gap> {
        let Some(ledger) = self.ledger() else { return Vec::new() };
        let mut tails = lock(&self.tails);
        let mut idle = Vec::new();
        let previous = std::mem::take(&mut *tails);
        for (partition, mark) in &ledger.marks {
            let read = previous
                .get(partition)
                .filter(|tail| tail.mark_end == mark.end)
                .map(|tail| tail.read_to);
            let tail = Tail { mark_end: mark.end, read_to: read.unwrap_or(mark.end) };
            tails.insert(partition.clone(), tail);
            if let Some(read) = read
                && let Some(Ok(leaders)) = topics.get(&partition.0)
                && leaders.get(&partition.1) == Some(&true)
            {
                idle.push(Gap {
                    partition: partition.clone(),
                    offsets: read..read,
                    through: ledger.through,
                });
            }
        }
        idle
    }

    /// Notes that these records are about to be sent. A seek, or a cursor that wasn't committed, moves delivery back.
    pub(super) fn announce(&self, records: &[Record<'_>]) {
        let first = records.iter().filter_map(Record::position).min();
        if let Some((mut ledger, first)) = self.ledger().zip(first) {
            ledger.through = ledger.through.min(first.saturating_sub(1));
        }
    }

    /// Returns the offsets between the marks and the last of these records that aren't theirs.
    fn gaps_before(&self, records: &[Record<'_>], stored: &[Acknowledgment]) -> Vec<Gap> {
        let Some(ledger) = self.ledger() else { return Vec::new() };
        let mut latest = BTreeMap::new();
        let mut gaps = Vec::new();
        for (record, stored) in records.iter().zip(stored).filter(|(_, stored)| stored.offset >= 0)
        {
            let partition = || (record.topic.clone(), stored.partition);
            let (end, through) =
                latest.entry((&record.topic, stored.partition)).or_insert_with(|| {
                    (
                        ledger.marks.get(&partition()).map_or(stored.offset, |mark| mark.end),
                        ledger.through,
                    )
                });
            if *end < stored.offset {
                gaps.push(Gap {
                    partition: partition(),
                    offsets: *end..stored.offset,
                    through: *through,
                });
            }
            *end = stored.offset + 1;
            *through = record.position().unwrap_or(*through);
        }
        gaps
    }

    async fn report_late(&self, reader: &GapReader, gaps: Vec<Gap>) -> Result<(), Failure> {
        let late = reader.find_late(gaps).await;
        if let Some(mut ledger) = self.ledger() {
            ledger.record_late(&late);
        }
        self.check()
    }

    /// Advances the marks past acknowledged records. Fails if their offsets reveal a loss or a late record.
    pub(super) async fn record(
        &self,
        records: &[Record<'_>],
        stored: &[Acknowledgment],
    ) -> Result<(), Failure> {
        // The gaps are read first, because the next leader can't find those that a committed mark has passed.
        let gaps = self.gaps.as_ref().map(|reader| (reader, self.gaps_before(records, stored)));
        if let Some((reader, gaps)) = gaps.filter(|(_, gaps)| !gaps.is_empty()) {
            self.report_late(reader, gaps).await?;
        }
        let (old, mut new) = self.advance(records, stored);
        self.check()?;
        if new.is_empty() {
            return Ok(());
        }
        let requests = move |client: &Client| {
            let loss = find_rewritten(client, &old)?;
            let Some(newer) = first_newer(client, &new)? else { return Ok((loss, Vec::new())) };
            for ((_, mark), newer) in new.iter_mut().zip(newer) {
                mark.older_before = newer.map_or(mark.end, |offset| offset.min(mark.end));
            }
            Ok((loss, new))
        };
        // The records are stored, so a failed request must not fail the delivery. The old marks' times stay in force.
        let Ok((loss, new)) = self.inspector.run("look up offsets", requests).await else {
            return Ok(());
        };
        self.report(loss)?;
        if let Some(mut ledger) = self.ledger() {
            ledger.marks.extend(new);
        }
        Ok(())
    }

    /// Advances the marks as far as the acknowledgments prove. For partitions that may hold other producers' records,
    /// returns the old marks and the proposed ones.
    fn advance(&self, records: &[Record<'_>], stored: &[Acknowledgment]) -> (Marks, Marks) {
        let mut old = Vec::new();
        let mut new = Vec::new();
        let Some(mut ledger) = self.ledger().filter(|ledger| ledger.check().is_ok()) else {
            return (old, new);
        };
        if self.gaps.is_some() {
            ledger.through =
                records.iter().filter_map(Record::position).max().unwrap_or(ledger.through);
        }
        for ((topic, number), written) in summarize(records, stored) {
            let partition = (topic.clone(), number);
            let known = ledger.marks.get(&partition).copied().unwrap_or_default();
            if written.first < known.end {
                let reason = truncated(topic, number, written.first, known);
                ledger.record_loss(&reason, RepairFrom::Origin);
                break;
            }
            let mut mark =
                Mark { time_ms: written.mark.time_ms.max(known.time_ms), ..written.mark };
            if known.older_before + written.count != mark.end {
                old.push((partition.clone(), known));
                new.push((partition.clone(), mark));
                mark = Mark { end: mark.end, ..known };
            }
            ledger.marks.insert(partition, mark);
        }
        (old, new)
    }

    fn report(&self, loss: Option<String>) -> Result<(), Failure> {
        if let Some((mut ledger, reason)) = self.ledger().zip(loss) {
            ledger.record_loss(&reason, RepairFrom::Origin);
        }
        self.check()
    }

    fn marks(&self, is_wanted: impl Fn(&Partition) -> bool) -> Marks {
        let Some(ledger) = self.ledger() else { return Vec::new() };
        let wanted = ledger.marks.iter().filter(|(partition, _)| is_wanted(partition));
        wanted.map(|(partition, mark)| (partition.clone(), *mark)).collect()
    }

    fn ledger(&self) -> Option<MutexGuard<'_, Ledger>> {
        self.ledger.as_ref().map(lock)
    }
}

type Marks = Vec<(Partition, Mark)>;

/// How much of a partition has been read past its mark.
#[derive(Default)]
struct Tail {
    /// The mark's end at the previous check.
    mark_end: i64,
    /// The offset up to which the tail has been read.
    read_to: i64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn summarize<'r>(
    records: &'r [Record<'_>],
    stored: &[Acknowledgment],
) -> BTreeMap<(&'r Topic, i32), Written> {
    let mut partitions = BTreeMap::new();
    // A broker may acknowledge a retried record without its offset.
    for (record, stored) in records.iter().zip(stored).filter(|(_, stored)| stored.offset >= 0) {
        let empty = Written { first: stored.offset, count: 0, mark: Mark::default() };
        let written = partitions.entry((&record.topic, stored.partition)).or_insert(empty);
        let time_ms = written.mark.time_ms.max(stored.timestamp.to_millis().unwrap_or(0) + 1);
        written.count += 1;
        written.mark = Mark { end: stored.offset + 1, older_before: stored.offset + 1, time_ms };
    }
    partitions
}

/// Returns a description of the first contradiction between the marks and the available partitions. Blocks.
fn compare(
    client: &Client,
    topics: &BTreeMap<Topic, Partitions>,
    marks: Marks,
) -> KafkaResult<Option<String>> {
    let mut available = Vec::new();
    for ((topic, number), mark) in marks {
        let Some(Ok(partitions)) = topics.get(&topic) else { continue };
        match partitions.get(&number) {
            Some(true) => available.push(((topic, number), mark)),
            Some(false) => {}
            None => {
                return Ok(Some(format!(
                    "topic {topic} no longer has partition {number}; it was recreated"
                )));
            }
        }
    }
    let queries = available.iter().map(|((topic, number), _)| (topic, *number, Offset::End));
    let ends = inspector::offsets(client, queries)?.unwrap_or_default();
    for (((topic, number), mark), end) in available.iter().zip(ends) {
        if let Some(end) = end.filter(|end| *end < mark.end) {
            return Ok(Some(truncated(topic, *number, end, *mark)));
        }
    }
    find_rewritten(client, &available)
}

/// Returns a description of the first partition in which newer records have taken marked offsets. Blocks.
fn find_rewritten(client: &Client, marks: &[(Partition, Mark)]) -> KafkaResult<Option<String>> {
    let newer = first_newer(client, marks)?.unwrap_or_default();
    Ok(marks.iter().zip(newer).find_map(|(((topic, number), mark), newer)| {
        let offset = newer.filter(|offset| *offset < mark.older_before)?;
        Some(format!(
            "partition {number} of {topic} has other records from offset {offset} than the ones it acknowledged; the topic was recreated, restored or truncated"
        ))
    }))
}

/// Returns the offset of the first record that isn't older than each mark. Blocks.
fn first_newer(
    client: &Client,
    marks: &[(Partition, Mark)],
) -> KafkaResult<Option<Vec<Option<i64>>>> {
    let queries =
        marks.iter().map(|((topic, number), mark)| (topic, *number, Offset::Offset(mark.time_ms)));
    inspector::offsets(client, queries)
}

fn truncated(topic: &Topic, number: i32, end: i64, mark: Mark) -> String {
    format!(
        "partition {number} of {topic} went back from offset {} to {end}; the topic was recreated, restored or truncated",
        mark.end
    )
}
