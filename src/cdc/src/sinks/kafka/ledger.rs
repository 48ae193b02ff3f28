//! What the brokers have acknowledged, and its form as a checkpoint.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use peat_gateway_crypto::sha256;
use peat_gateway_state::command::RepairFrom;
use peat_gateway_state::record::CHECKPOINT_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::topic::{Template, Topic};
use crate::sinks::{Failure, Loss};

/// Two facts about a partition that stay true unless it loses records. Appending can't change them, and neither can
/// retention, compaction or DeleteRecords, which remove records but never reuse their offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Mark {
    /// The partition's end offset is at least this: the last acknowledged offset plus one.
    pub(super) end: i64,
    /// Every record before this offset is older than `time_ms`. That exposes a loss even after new records have
    /// refilled the offsets. It equals `end`, unless another producer's clock is ahead.
    pub(super) older_before: i64,
    /// A Unix time just after that of the last acknowledged record.
    pub(super) time_ms: i64,
}

/// A topic and a partition number.
pub(super) type Partition = (Topic, i32);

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

/// The marks of all partitions that a sink has written to.
pub(super) struct Ledger {
    template: Template,
    /// A digest of the gateway's lineage.
    lineage: String,
    /// A digest of the Kafka cluster's ID, once it is known.
    cluster: Option<String>,
    pub(super) marks: BTreeMap<Partition, Mark>,
    /// The sequence after which delivery continues. It stays 0 unless the sink looks for late records.
    pub(super) through: u64,
    /// The loss that was found. It is reported until the destination is reopened.
    lost: Option<Failure>,
}

/// A [`Ledger`] as it is committed. It doesn't name the writer, because the marks stay true after a seek.
#[derive(Serialize, Deserialize)]
struct Checkpoint {
    topic: String,
    lineage: String,
    cluster: Option<String>,
    /// By variant: the partition, `end`, `end - older_before` and `time_ms`.
    marks: BTreeMap<String, Vec<(i32, i64, i64, i64)>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    through: Option<u64>,
}

impl Ledger {
    /// Restores the ledger from a checkpoint. One for another topic or sink type is ignored.
    pub(super) fn open(template: Template, lineage: &str, checkpoint: Option<&str>) -> Self {
        let stored = checkpoint.and_then(|text| serde_json::from_str::<Checkpoint>(text).ok());
        let stored = stored.filter(|stored| stored.topic == template.0);
        let lineage = digest(lineage);
        let marks = BTreeMap::new();
        let mut ledger = Self { template, lineage, cluster: None, marks, through: 0, lost: None };
        let Some(stored) = stored.filter(|stored| !stored.marks.is_empty()) else { return ledger };
        ledger.cluster = stored.cluster;
        ledger.through = stored.through.unwrap_or(0);
        for (variant, marks) in stored.marks {
            for (partition, end, gap, time_ms) in marks {
                let mark = Mark { end, older_before: end.saturating_sub(gap), time_ms };
                ledger.marks.insert((ledger.template.topic(&variant), partition), mark);
            }
        }
        ledger
    }

    /// Stops delivery if a restored cluster would send events that its predecessor has probably sent and superseded.
    /// Once an operator has decided, or the sink has delivered, the checkpoint has this lineage.
    pub(super) fn hold_backlog(&mut self, backlog: &RangeInclusive<u64>, checkpoint: Option<&str>) {
        let stored = checkpoint.and_then(|text| serde_json::from_str::<Checkpoint>(text).ok());
        if stored.is_some_and(|stored| stored.lineage == self.lineage) {
            return;
        }
        let first = backlog.start();
        let last = backlog.end();
        let reason = format!(
            "the backup had not delivered events {first} to {last}, which may overwrite newer records in Kafka; either \
             command sends them, and `sink seek --sequence {}` skips them",
            last + 1
        );
        let loss = Loss::new(RepairFrom::After(first - 1), Some(json(&self.without_marks())));
        self.lost = Some(Failure::lost(&reason, Loss { needs_decision: true, ..loss }));
    }

    /// Fails if a loss was found.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.lost.clone().map_or(Ok(()), Err)
    }

    /// Records a loss, unless one was already found.
    pub(super) fn record_loss(&mut self, reason: &str, from: RepairFrom) {
        // The repair rewrites every topic, so it starts without marks.
        let checkpoint = Some(json(&self.without_marks()));
        self.lost.get_or_insert_with(|| Failure::lost(reason, Loss::new(from, checkpoint)));
    }

    /// Records that late records may have replaced newer values, unless there are none or a loss was already found.
    pub(super) fn record_late(&mut self, late: &[Late]) {
        let first = late.iter().min_by_key(|(_, sequence)| sequence);
        let Some((gap, sequence)) = first.filter(|_| self.lost.is_none()) else { return };
        let (topic, number) = &gap.partition;
        let reason = format!(
            "partition {number} of {topic} stored a late duplicate of event {sequence}, which may hide a newer value"
        );
        // The marks stay, because the repair doesn't rewrite everything. They skip the gaps, so that it happens once.
        for (gap, _) in late {
            let mark = self.marks.entry(gap.partition.clone()).or_default();
            mark.end = mark.end.max(gap.offsets.end);
        }
        self.through = sequence.saturating_sub(1);
        let loss = Loss::new(RepairFrom::After(self.through), self.checkpoint());
        self.lost = Some(Failure::lost(reason, loss));
    }

    /// Records the ID of the cluster that responded. Another cluster doesn't have what this one acknowledged.
    pub(super) fn record_cluster(&mut self, id: &str) {
        let known = self.cluster.replace(digest(id));
        if known.is_some() && known != self.cluster && !self.marks.is_empty() {
            let reason = format!(
                "the Kafka cluster {id} isn't the one that acknowledged the sink's earlier events"
            );
            self.record_loss(&reason, RepairFrom::Origin);
        }
    }

    /// Returns the checkpoint, or `None` after a loss.
    ///
    /// If not all marks fit, each topic's newest comes first, because one mark exposes a recreated topic. The others
    /// follow by age, because a truncation removes the newest records.
    pub(super) fn checkpoint(&self) -> Option<String> {
        self.check().ok()?;
        let mut marks: Vec<_> = self.marks.iter().collect();
        marks.sort_by_key(|((topic, _), mark)| (topic, Reverse(mark.time_ms)));
        let mut ranked: Vec<_> = marks
            .chunk_by(|((one, _), _), ((next, _), _)| one == next)
            .flat_map(|of_topic| of_topic.iter().enumerate())
            .collect();
        ranked.sort_by_key(|(rank, (_, mark))| (*rank > 0, Reverse(mark.time_ms)));
        let through = Some(self.through).filter(|sequence| *sequence > 0);
        let mut checkpoint = Checkpoint { through, ..self.without_marks() };
        let mut bytes = json(&checkpoint).len();
        for (rank, ((topic, partition), mark)) in ranked {
            let entry = (*partition, mark.end, mark.end - mark.older_before, mark.time_ms);
            bytes += json(&entry).len() + ",".len();
            if rank == 0 {
                bytes += topic.variant.len() + r#""":[]"#.len();
            }
            if bytes > CHECKPOINT_BYTES_MAX {
                break;
            }
            checkpoint.marks.entry(topic.variant.clone()).or_default().push(entry);
        }
        Some(json(&checkpoint))
    }

    fn without_marks(&self) -> Checkpoint {
        Checkpoint {
            topic: self.template.0.clone(),
            lineage: self.lineage.clone(),
            cluster: self.cluster.clone(),
            marks: BTreeMap::new(),
            through: None,
        }
    }
}

/// Returns a short text of fixed length that identifies `text`.
fn digest(text: &str) -> String {
    hex::encode(&sha256::digest(text)[..8])
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always serialize")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(topic: &str, lineage: &str, checkpoint: Option<&str>) -> Ledger {
        Ledger::open(Template(topic.to_owned()), lineage, checkpoint)
    }

    fn filled(formations: i64, partitions: i32) -> Ledger {
        let mut ledger = open("t.{app_id}", "first", None);
        ledger.record_cluster("one");
        for formation in 0..formations {
            for partition in 0..partitions {
                let topic = ledger.template.topic(&format!("formation-{formation}"));
                let time_ms = 1_800_000_000_000 + formation;
                let mark = Mark { end: 1_000_000, older_before: 999_990, time_ms };
                ledger.marks.insert((topic, partition), mark);
            }
        }
        ledger
    }

    #[test]
    fn a_checkpoint_restores_the_marks_of_the_same_topic_only() {
        let ledger = filled(3, 4);
        let checkpoint = ledger.checkpoint();
        assert_eq!(open("t.{app_id}", "first", checkpoint.as_deref()).marks, ledger.marks);
        assert!(open("other", "first", checkpoint.as_deref()).marks.is_empty());
    }

    #[test]
    fn a_full_checkpoint_keeps_a_mark_of_each_topic() {
        let checkpoint = filled(30, 100).checkpoint().unwrap();
        assert!(checkpoint.len() <= CHECKPOINT_BYTES_MAX);
        assert_eq!(checkpoint.matches("formation-").count(), 30);
        assert!(filled(1000, 2).checkpoint().unwrap().len() <= CHECKPOINT_BYTES_MAX);
    }

    #[test]
    fn another_cluster_is_a_loss_that_one_repair_resolves() {
        let mut moved = filled(1, 1);
        moved.record_cluster("two");
        let loss = moved.check().unwrap_err().loss.unwrap();
        let mut repaired = open("t.{app_id}", "first", loss.checkpoint.as_deref());
        repaired.record_cluster("two");
        assert!(repaired.check().is_ok());
    }

    #[test]
    fn a_restore_sends_nothing_old_until_an_operator_has_decided() {
        for checkpoint in [filled(1, 1).checkpoint(), None] {
            let mut restored = open("t.{app_id}", "second", checkpoint.as_deref());
            assert!(restored.check().is_ok());
            restored.hold_backlog(&(5..=7), checkpoint.as_deref());
            let loss = restored.check().unwrap_err().loss.unwrap();
            assert!(loss.needs_decision);

            let mut decided = open("t.{app_id}", "second", loss.checkpoint.as_deref());
            decided.hold_backlog(&(5..=7), loss.checkpoint.as_deref());
            assert!(decided.check().is_ok());
        }
    }
}
