//! Tests checkpoints, compaction and the retention task against the real `apply`.

use std::collections::BTreeSet;
use std::time::Duration;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, Automerge, Change, ObjType, ROOT};
use peat_gateway_cluster::Changes;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_materialized::State;
use peat_gateway_state::command::{
    AppendChanges, CompactDocument, DocumentBatch, EventBody, NewEvent, RowForm, SavedForm,
    SequencedEvent, SetHistoryRetention, TrimHistory,
};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{Document, EVENTS_KEPT, HistoryRetention, HistoryUsage};
use peat_gateway_state::{Command, Outcome, Space, keys, query};
use prometheus::Registry;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::fake_journal::FakeJournal;
use super::harness::{WAIT_TIMEOUT, app, device, key, org, written};
use crate::document::event::{snapshot_hash, unique_hash};
use crate::journal::proposer::Proposer;
use crate::journal::retention::{self, pass_at, trim_now};
use crate::journal::{Journal, compaction};
use crate::metrics::Metrics;

const HOUR_MS: u64 = 3_600_000;

/// A journal that is written directly, without an observation.
struct Fixture {
    journal: FakeJournal,
    proposer: Proposer<FakeJournal>,
}

impl Fixture {
    fn new() -> Self {
        let journal = FakeJournal::new();
        let metrics = Metrics::register(&Registry::new()).unwrap();
        Self { proposer: Proposer { org: org(), journal: journal.clone(), metrics }, journal }
    }

    #[track_caller]
    fn commit(&self, command: Command) {
        let outcome = self.journal.apply(command);
        assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
    }

    fn retain(&self, age_ms: Option<u64>, bytes: Option<u64>) {
        let retention = Some(HistoryRetention { age_ms, bytes });
        let command = SetHistoryRetention { org_id: org(), expected_revision: None, retention };
        self.commit(Command::SetHistoryRetention(command));
    }

    fn append(&self, name: &str, events: impl IntoIterator<Item = (Hash32, EventBody)>) {
        let event = |(change_hash, body)| {
            SequencedEvent::Inline(NewEvent {
                change_hash,
                actor: String::new(),
                patches: b"[]".to_vec(),
                body,
                wrapping: None,
                too_deep: None,
                images: None,
                reported_time: None,
            })
        };
        let events = events.into_iter().map(event).collect();
        let batch =
            DocumentBatch { app_id: app(), document: key(name), events, sender: Some(device(1)) };
        self.commit(Command::AppendChanges(AppendChanges {
            fence: self.journal.fence(),
            org_id: org(),
            batches: vec![batch],
            rows: RowForm::Shared,
        }));
    }

    /// Adds each change as an event.
    fn add(&self, name: &str, changes: &[Change]) {
        let event = |change: &Change| {
            let deps = change.deps().iter().map(|dep| Hash32(dep.0)).collect();
            (hash(change), EventBody::Change { deps, bytes: change.raw_bytes().to_vec() })
        };
        self.append(name, changes.iter().map(event));
    }

    fn replace(&self, name: &str, document: &Automerge) {
        let heads = document.get_heads();
        let body = EventBody::Snapshot {
            heads: heads.iter().map(|head| Hash32(head.0)).collect(),
            hashes: document.get_changes(&[]).iter().map(hash).collect(),
            saved: document.save(),
        };
        self.append(name, [(snapshot_hash(&heads), body)]);
    }

    fn record(&self, name: &str) -> Document {
        self.journal.document_head(&org(), &app(), &key(name)).unwrap().unwrap()
    }

    fn floor(&self, name: &str) -> u64 {
        self.record(name).floor.map_or(0, |floor| floor.sequence)
    }

    fn indexed(&self, name: &str) -> BTreeSet<Hash32> {
        self.journal.hashes(&app(), &key(name))
    }

    fn usage(&self) -> HistoryUsage {
        query::history_usage(&*self.journal.view(), &org()).unwrap().unwrap_or_default()
    }

    /// Returns the total size of the keys and values in these spaces.
    fn stored_bytes(&self, spaces: &[Space]) -> u64 {
        let view = self.journal.view();
        let (start, end) = keys::full_range();
        let mut bytes = 0;
        for space in spaces {
            let mut count = |key: &[u8], value: &[u8]| {
                bytes += (key.len() + value.len()) as u64;
                true
            };
            view.scan(*space, &start, &end, false, &mut count).unwrap();
        }
        bytes
    }

    fn proposals(&self) -> usize {
        self.journal.stored.lock().unwrap().proposals
    }

    async fn compact(&self, name: &str) {
        let (due, queue) = mpsc::channel(1);
        due.send((app(), key(name))).await.unwrap();
        drop(due);
        compaction::run(self.proposer.clone(), queue, CancellationToken::new()).await;
    }

    /// Checks that both the checkpoint and the retained history lead to `expected`.
    #[track_caller]
    fn assert_loads_as(&self, name: &str, expected: &Automerge) {
        let view = self.journal.view();
        let expected = State::Automerge(Box::new(expected.clone()));
        for read in [query::document_state, query::document_content] {
            let content = read(&*view, &org(), &app(), &key(name)).unwrap().unwrap();
            let rows = content.changes.iter().map(|change| &change.bytes[..]);
            let state = State::load(&content.base, rows).unwrap();
            assert_eq!((state.heads(), state.to_json()), (expected.heads(), expected.to_json()));
        }
    }
}

fn hash(change: &Change) -> Hash32 {
    Hash32(change.hash().0)
}

fn hashes(changes: &[Change]) -> BTreeSet<Hash32> {
    changes.iter().map(hash).collect()
}

fn history(edits: usize) -> (Automerge, Vec<Change>) {
    let document = written(edits);
    let changes = document.get_changes(&[]);
    (document, changes)
}

/// Returns a time that is after every earlier arrival, and not after any later one.
async fn next_millisecond() -> u64 {
    let next = unix_ms() + 1;
    while unix_ms() < next {
        sleep(Duration::from_millis(1)).await;
    }
    next
}

#[tokio::test]
async fn a_long_history_gets_a_checkpoint_every_256_changes_and_keeps_its_rows() {
    let fixture = Fixture::new();
    let (document, changes) = history(600);
    for (range, through) in [(0..256, None), (256..300, Some(300)), (300..556, Some(300))] {
        fixture.add("a", &changes[range]);
        fixture.compact("a").await;
        assert_eq!(fixture.record("a").checkpoint.map(|checkpoint| checkpoint.through), through);
    }
    // No leader saw enough of these changes to queue the document.
    fixture.add("a", &changes[556..]);
    fixture.replace("long base", &document);
    pass_at(&fixture.proposer, unix_ms()).await;
    let record = fixture.record("a");
    assert_eq!((record.checkpoint.unwrap().through, record.changes), (600, 600));
    assert_eq!(fixture.record("long base").checkpoint.unwrap().through, 1);
    fixture.assert_loads_as("a", &document);
    fixture.assert_loads_as("long base", &document);
}

#[tokio::test]
async fn a_large_text_is_compacted_instead() {
    let fixture = Fixture::new();
    let mut document = AutoCommit::new();
    let text = document.put_object(ROOT, "text", ObjType::Text).unwrap();
    for edit in 0..300 {
        document.splice_text(&text, edit * 40, 0, &"x".repeat(40)).unwrap();
        document.commit();
    }
    fixture.add("a", &document.get_changes(&[]));
    fixture.compact("a").await;
    let record = fixture.record("a");
    assert_eq!((record.checkpoint, record.changes, record.base_sequence), (None, 0, 300));
    fixture.assert_loads_as("a", document.document());
}

#[tokio::test]
async fn usage_is_measured_without_retention_and_an_unchanged_organization_causes_no_write() {
    let fixture = Fixture::new();
    let (_, changes) = history(400);
    changes.chunks(1).for_each(|change| fixture.add("grown", change));
    (0..20).for_each(|_| fixture.replace("replaced", &written(2)));
    fixture.add("deleted", &changes[..100]);
    fixture.append("deleted", [(unique_hash(), EventBody::Tombstone)]);
    assert_eq!(pass_at(&fixture.proposer, unix_ms() + 1000 * HOUR_MS).await, None);

    let usage = fixture.usage();
    assert_eq!(usage.index_bytes, fixture.stored_bytes(&[Space::ChangeIndex, Space::EventIndex]));
    let content = [Space::DocumentBase, Space::DocumentChange, Space::DocumentCheckpoint];
    let actual = usage.index_bytes + fixture.stored_bytes(&content);
    assert!(usage.bytes.abs_diff(actual) < actual / 50, "{usage:?} is not about {actual} bytes");
    assert_eq!((fixture.record("grown").floor, fixture.indexed("grown").len()), (None, 400));

    let proposals = fixture.proposals();
    pass_at(&fixture.proposer, unix_ms()).await;
    assert_eq!(fixture.proposals(), proposals);
}

#[tokio::test]
async fn age_trims_only_expired_events_and_never_the_newest_256() {
    let fixture = Fixture::new();
    let (document, changes) = history(5000);
    fixture.retain(Some(1000), None);
    fixture.add("a", &changes[..4500]);
    let first_at = fixture.record("a").last_modified;
    // The cutoff has to pass the first changes by more than the slack.
    sleep(Duration::from_millis(130)).await;
    let cutoff = next_millisecond().await;
    fixture.add("a", &changes[4500..]);

    assert_eq!(pass_at(&fixture.proposer, first_at + 1000).await, Some(first_at + 1125));
    assert_eq!(fixture.floor("a"), 0);

    pass_at(&fixture.proposer, cutoff + 1000).await;
    assert_eq!((fixture.floor("a"), fixture.record("a").changes), (4500, 500));
    assert_eq!(fixture.indexed("a"), hashes(&changes[4499..]), "the floor's head stays");
    assert!(fixture.usage().oldest_at >= Some(cutoff));
    fixture.assert_loads_as("a", &document);

    assert_eq!(pass_at(&fixture.proposer, cutoff + HOUR_MS).await, None);
    assert_eq!(fixture.record("a").changes, EVENTS_KEPT);
    assert_eq!(fixture.indexed("a"), hashes(&changes[5000 - 257..]));
    fixture.assert_loads_as("a", &document);
}

#[tokio::test]
async fn size_limit_trims_the_largest_history_first_and_reports_when_it_cannot_be_met() {
    let fixture = Fixture::new();
    let (document, changes) = history(3000);
    fixture.add("large", &changes);
    fixture.add("small", &changes[..400]);
    pass_at(&fixture.proposer, unix_ms()).await;
    let limit = fixture.usage().bytes / 2;
    fixture.retain(None, Some(limit));
    assert_eq!(pass_at(&fixture.proposer, unix_ms()).await, None);
    let usage = fixture.usage();
    assert!((limit * 3 / 4..limit).contains(&usage.bytes) && !usage.over_limit, "{usage:?}");
    assert_eq!(fixture.floor("small"), 0);

    fixture.retain(None, Some(1024));
    assert_eq!(pass_at(&fixture.proposer, unix_ms()).await, None, "there is nothing to retry");
    assert!(fixture.usage().over_limit);
    assert_eq!((fixture.floor("large"), fixture.floor("small")), (3000 - 256, 400 - 256));
    fixture.assert_loads_as("large", &document);

    fixture.retain(None, None);
    pass_at(&fixture.proposer, unix_ms()).await;
    assert!(!fixture.usage().over_limit);
}

#[tokio::test]
async fn an_idle_document_that_an_older_release_compacted_is_trimmed_inside_its_base() {
    let (document, changes) = history(1040);
    for (age_ms, bytes) in [(Some(1000), None), (None, Some(1024))] {
        let fixture = Fixture::new();
        fixture.add("a", &changes[..1000]);
        let base = document.fork_at(&[changes[999].hash()]).unwrap();
        fixture.commit(Command::CompactDocument(CompactDocument {
            fence: fixture.journal.fence(),
            org_id: org(),
            app_id: app(),
            document: key("a"),
            through: 1000,
            saved: SavedForm::Inline(base.save()),
        }));
        fixture.add("a", &changes[1000..]);
        fixture.retain(age_ms, bytes);
        pass_at(&fixture.proposer, unix_ms() + HOUR_MS).await;
        assert!(fixture.record("a").is_trimmed());
        assert_eq!(fixture.indexed("a"), hashes(&changes[1040 - 257..]));
        fixture.assert_loads_as("a", &document);
    }
}

#[tokio::test]
async fn indexes_of_a_document_that_is_always_replaced_stop_growing() {
    let fixture = Fixture::new();
    fixture.retain(Some(1000), None);
    for round in 0..2 {
        (0..400).for_each(|_| fixture.replace("a", &written(1)));
        pass_at(&fixture.proposer, unix_ms() + HOUR_MS).await;
        assert_eq!(fixture.indexed("a").len() as u64, EVENTS_KEPT);
        let row =
            keys::document_event(&keys::document(&org(), &app(), &key("a")), &Hash32::default())
                .len() as u64;
        assert_eq!(fixture.stored_bytes(&[Space::EventIndex]) / row, [EVENTS_KEPT, 0][round]);
    }
    assert_eq!(fixture.record("a").checkpoint, None);
}

#[tokio::test]
async fn changes_that_were_restored_before_the_first_floor_are_not_forgotten() {
    let fixture = Fixture::new();
    let (document, changes) = history(10);
    let root = document.fork_at(&[changes[0].hash()]).unwrap();
    let (other, other_changes) = history(3);
    fixture.retain(Some(HOUR_MS), None);
    fixture.add("a", &changes);
    fixture.replace("a", &other);
    fixture.replace("a", &root);
    let extension = EventBody::Extension {
        heads: vec![hash(&changes[9])],
        deps: vec![hash(&changes[0])],
        hashes: changes[1..].iter().map(hash).collect(),
        changes: changes[1..].iter().flat_map(Change::raw_bytes).copied().collect(),
    };
    fixture.append("a", [(unique_hash(), extension)]);
    assert!(fixture.indexed("a").is_superset(&hashes(&other_changes)));
    // All index rows are at or below 11, while the base is at 12 and the extension at 13.
    for floor in [11, 12] {
        trim_now(&fixture.proposer, &app(), &key("a"), floor).await.unwrap();
        assert_eq!((fixture.floor("a"), fixture.indexed("a")), (floor, hashes(&changes)));
        fixture.assert_loads_as("a", &document);
    }
    trim_now(&fixture.proposer, &app(), &key("a"), 13).await.unwrap();
    assert_eq!(fixture.indexed("a"), hashes(&changes[9..]));
    fixture.assert_loads_as("a", &document);
}

#[tokio::test]
async fn a_new_leader_finishes_an_interrupted_trim_and_purge() {
    let fixture = Fixture::new();
    let (_, changes) = history(4200);
    changes.chunks(1).for_each(|change| fixture.add("a", change));
    fixture.compact("a").await;
    fixture.append("a", [(unique_hash(), EventBody::Tombstone)]);
    assert!(fixture.stored_bytes(&[Space::DocumentChange]) > 0);
    fixture.retain(Some(HOUR_MS), None);
    fixture.commit(Command::TrimHistory(TrimHistory {
        fence: fixture.journal.fence(),
        org_id: org(),
        app_id: app(),
        document: key("a"),
        floor: 3000,
        base: None,
    }));
    pass_at(&fixture.proposer, unix_ms()).await;
    assert_eq!(fixture.indexed("a"), hashes(&changes[3000..]));
    assert_eq!(fixture.stored_bytes(&[Space::DocumentChange, Space::DocumentCheckpoint]), 0);
}

#[tokio::test]
async fn the_task_follows_the_setting_and_trims_an_idle_organization_when_its_history_expires() {
    let fixture = Fixture::new();
    let (_, changes) = history(400);
    fixture.add("a", &changes);
    fixture.retain(Some(HOUR_MS), None);
    let (notify, notified) = watch::channel(Changes::default());
    let Proposer { journal, metrics, .. } = fixture.proposer.clone();
    let task = tokio::spawn(retention::run(journal, metrics, notified));
    let until = async |condition: &dyn Fn() -> bool| {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(WAIT_TIMEOUT, until(&|| fixture.usage().bytes > 0)).await.expect("usage is measured");
    // The history expires only after the pass for the new setting.
    let age_ms = unix_ms() - fixture.record("a").last_modified + 1500;
    fixture.retain(Some(age_ms), None);
    notify.send_modify(|changes| changes.configuration += 1);
    let is_trimmed = || fixture.indexed("a").len() == 257;
    timeout(WAIT_TIMEOUT / 2, until(&is_trimmed)).await.expect("the history is trimmed");
    task.abort();
}
