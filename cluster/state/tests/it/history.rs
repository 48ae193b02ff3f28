//! Checkpoints, trims and forgetting, including commands that were prepared before a concurrent write.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::CHECKPOINTS_FROM;
use peat_gateway_state::{Command, Outcome, Space, query};

use crate::support::make::{self, app, doc, hash, org};
use crate::support::{Cluster, replay};

const STALE: &str = "stale_compaction";

fn retain(age_ms: Option<u64>, bytes: Option<u64>) -> Command {
    let retention = Some(HistoryRetention { age_ms, bytes });
    let org_id = org("acme");
    Command::SetHistoryRetention(SetHistoryRetention { org_id, expected_revision: None, retention })
}

fn append(cluster: &mut Cluster, events: Vec<NewEvent>) {
    let batch =
        DocumentBatch { sender: Some(PublicKey([1; 32])), ..make::batch("alpha", "a", events) };
    cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
}

/// Returns the changes named by these numbers, each of which depends on the one before.
fn chain(numbers: std::ops::RangeInclusive<u64>) -> Vec<NewEvent> {
    let change = |number: u64| match number {
        1 => make::change("1", &[]),
        _ => make::change(&number.to_string(), &[&(number - 1).to_string()]),
    };
    numbers.map(change).collect()
}

/// Returns a cluster with retention, and a document with the changes 1 to 10 in two rows.
fn with_history() -> Cluster {
    let mut cluster = Cluster::with_acme();
    cluster.done(retain(Some(1000), None));
    append(&mut cluster, chain(1..=5));
    append(&mut cluster, chain(6..=10));
    cluster
}

fn hashes(names: &[&str]) -> Vec<Hash32> {
    names.iter().map(|name| hash(name)).collect()
}

fn checkpoint(cluster: &Cluster, through: u64) -> Command {
    Command::CheckpointDocument(CheckpointDocument {
        fence: cluster.fence(),
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
        through,
        heads: vec![hash(&through.to_string())],
        saved: SavedForm::Inline(b"checkpoint".to_vec()),
    })
}

fn base_at(head: &str, replaces: u64) -> TrimmedBase {
    let saved = SavedForm::Inline(b"floor".to_vec());
    TrimmedBase { replaces, heads: hashes(&[head]), saved, remainder: None }
}

fn trim(cluster: &Cluster, floor: u64, base: Option<TrimmedBase>) -> Command {
    let fence = cluster.fence();
    let org_id = org("acme");
    let app_id = app("alpha");
    Command::TrimHistory(TrimHistory { fence, org_id, app_id, document: doc("a"), floor, base })
}

fn forget(cluster: &Cluster, through: u64, names: &[&str]) -> Command {
    let fence = cluster.fence();
    let org_id = org("acme");
    let app_id = app("alpha");
    let document = doc("a");
    let hashes = hashes(names);
    Command::ForgetChanges(ForgetChanges { fence, org_id, app_id, document, through, hashes })
}

fn purge(cluster: &Cluster) -> Command {
    let fence = cluster.fence();
    let org_id = org("acme");
    let app_id = app("alpha");
    let document = doc("a");
    Command::PurgeReplacedChanges(PurgeReplacedChanges { fence, org_id, app_id, document })
}

fn report(cluster: &Cluster) -> Command {
    let usage = HistoryUsage { bytes: 7, ..HistoryUsage::default() };
    Command::ReportHistoryUsage(ReportHistoryUsage {
        fence: cluster.fence(),
        org_id: org("acme"),
        usage,
    })
}

fn compact(cluster: &Cluster, through: u64) -> Command {
    let fence = cluster.fence();
    let org_id = org("acme");
    let app_id = app("alpha");
    let document = doc("a");
    let saved = SavedForm::Inline(b"saved".to_vec());
    Command::CompactDocument(CompactDocument { fence, org_id, app_id, document, through, saved })
}

fn state(cluster: &Cluster) -> query::DocumentContent {
    let state = query::document_state(&cluster.rows, &org("acme"), &app("alpha"), &doc("a"));
    state.expect("rows are read").expect("the document exists")
}

fn stored_from(cluster: &Cluster, from: u64) -> Vec<u64> {
    let mut sequences = Vec::new();
    let mut visit = |sequence, _| {
        sequences.push(sequence);
        true
    };
    query::scan_changes(&cluster.rows, (&org("acme"), &app("alpha")), &doc("a"), from, &mut visit)
        .expect("rows are read");
    sequences
}

fn sequence(cluster: &Cluster, name: &str) -> Option<u64> {
    query::change_sequence(&cluster.rows, &org("acme"), &app("alpha"), &doc("a"), &hash(name))
        .expect("rows are read")
}

fn restoring(names: &[&str]) -> NewEvent {
    let heads = hashes(&names[names.len() - 1..]);
    let hashes = hashes(names);
    let body = EventBody::Snapshot { heads, hashes, saved: b"restored".to_vec() };
    NewEvent { body, ..make::snapshot("restoring", b"") }
}

#[test]
fn the_setting_is_validated_audited_and_removed_by_a_setting_without_limits() {
    let mut cluster = Cluster::with_acme();
    assert_eq!(cluster.rejected(retain(Some(999), None)), "invalid_settings");
    assert_eq!(cluster.rejected(retain(None, Some(1023))), "invalid_settings");
    let applied = cluster.done(retain(Some(1000), Some(1024)));
    let Outcome::Organization(organization) = applied.outcome else { panic!("{applied:?}") };
    let expected = HistoryRetention { age_ms: Some(1000), bytes: Some(1024) };
    assert_eq!(
        (organization.history_retention, organization.revision),
        (Some(expected), applied.index)
    );
    let audit =
        cluster.rows.of(Space::Audit).into_iter().map(|(_, row)| String::from_utf8_lossy(row));
    assert_eq!(audit.filter(|row| row.contains("history_age_ms")).count(), 1);
    cluster.done(retain(None, None));
    let stored = query::organization(&cluster.rows, &org("acme")).unwrap().unwrap();
    assert_eq!(stored.history_retention, None);
}

#[test]
fn every_command_needs_version_8() {
    let mut cluster = Cluster::with_acme_at(CHECKPOINTS_FROM - 1);
    let set = retain(Some(1000), None);
    let checkpoint = checkpoint(&cluster, 1);
    let trim = trim(&cluster, 1, None);
    let forget = forget(&cluster, 1, &[]);
    for command in [set, checkpoint, trim, forget, purge(&cluster), report(&cluster)] {
        assert_eq!(cluster.rejected(command), "version_not_enabled");
    }
}

#[test]
fn loading_starts_at_the_checkpoint_and_the_history_stays() {
    let mut cluster = with_history();
    cluster.done(checkpoint(&cluster, 7));
    append(&mut cluster, chain(11..=11));
    let state = state(&cluster);
    let later: Vec<_> = state.changes.iter().map(|change| change.hash).collect();
    assert_eq!((&state.base[..], later), (&b"checkpoint"[..], hashes(&["8", "9", "10", "11"])));
    assert_eq!(state.document.checkpoint.unwrap().later_changes, 4);
    assert_eq!(stored_from(&cluster, 0), Vec::from_iter(1..=11));
    assert_eq!(stored_from(&cluster, 5), Vec::from_iter(5..=11));
    assert!(stored_from(&cluster, 12).is_empty());
    for stale in [checkpoint(&cluster, 7), checkpoint(&cluster, 12), compact(&cluster, 10)] {
        assert_eq!(cluster.rejected(stale), STALE);
    }
}

#[test]
fn a_trim_replaces_a_prefix_and_the_floor_only_rises() {
    let mut cluster = with_history();
    cluster.done(checkpoint(&cluster, 8));
    cluster.done(trim(&cluster, 3, Some(base_at("3", 0))));
    assert_eq!(stored_from(&cluster, 0), Vec::from_iter(4..=10));
    assert_eq!(state(&cluster).base, b"checkpoint");
    cluster.done(trim(&cluster, 9, Some(base_at("9", 3))));
    let now = state(&cluster);
    assert_eq!((&now.base[..], now.document.checkpoint), (&b"floor"[..], None));
    assert_eq!(now.document.bytes, (now.base.len() + now.changes[0].bytes.len()) as u64);
    let floor = Floor { sequence: 9, heads: hashes(&["9"]), exact_after: 10 };
    assert_eq!((now.document.floor, now.document.changes), (Some(floor), 1));
    for stale in [
        trim(&cluster, 8, None),
        trim(&cluster, 10, None),
        trim(&cluster, 11, Some(base_at("10", 9))),
        trim(&cluster, 10, Some(base_at("unknown", 9))),
        checkpoint(&cluster, 8),
        compact(&cluster, 10),
    ] {
        assert_eq!(cluster.rejected(stale), STALE);
    }
    assert_eq!(replay(&cluster.log, &[7]), (cluster.rows.clone(), cluster.rows.hash()));
}

#[test]
fn a_trim_inside_the_base_stores_the_rest_as_one_event() {
    let mut cluster = with_history();
    cluster.done(compact(&cluster, 8));
    assert_eq!(cluster.rejected(trim(&cluster, 4, Some(base_at("4", 8)))), STALE);
    let remainder = Some(SavedForm::Inline(b"5 to 8".to_vec()));
    cluster.done(trim(&cluster, 4, Some(TrimmedBase { remainder, ..base_at("4", 8) })));
    assert_eq!(stored_from(&cluster, 5), [8, 9, 10]);
    assert_eq!(state(&cluster).changes[0].bytes, b"5 to 8");
}

#[test]
fn a_replacement_or_tombstone_invalidates_the_checkpoint_and_commands_in_flight() {
    for event in [make::snapshot("s", b"saved"), make::tombstone("t")] {
        let mut cluster = with_history();
        cluster.done(checkpoint(&cluster, 8));
        cluster.done(trim(&cluster, 3, Some(base_at("3", 0))));
        let in_flight = [checkpoint(&cluster, 10), trim(&cluster, 6, Some(base_at("6", 3)))];
        append(&mut cluster, vec![event]);
        let before = state(&cluster);
        for command in in_flight {
            cluster.rejected(command);
        }
        assert_eq!(state(&cluster), before);
        assert_eq!(
            before.document.floor.map(|floor| (floor.sequence, floor.heads)),
            Some((3, vec![]))
        );
        assert_eq!((before.document.checkpoint, before.document.replaced_bytes), (None, None));
        assert!(cluster.rows.of(Space::DocumentCheckpoint).is_empty());
    }
}

#[test]
fn forgetting_skips_all_heads_and_rows_above_the_floor() {
    let mut cluster = with_history();
    assert_eq!(cluster.rejected(forget(&cluster, 1, &["1"])), STALE, "there is no floor yet");
    let holders = vec![PublicKey([2; 32])];
    let alternatives = vec![Alternative { heads: hashes(&["2"]), holders, content: None }];
    let divergence = Divergence { holders: Vec::new(), alternatives };
    let body = EventBody::Versions { hashes: Vec::new(), divergence, summary: "[]".into() };
    append(&mut cluster, vec![NewEvent { body, ..make::snapshot("versions", b"") }]);
    cluster.done(trim(&cluster, 4, Some(base_at("4", 0))));
    assert_eq!(cluster.rejected(forget(&cluster, 5, &["5"])), STALE);
    let names = ["1", "2", "3", "4", "5"];
    cluster.done(forget(&cluster, 4, &names));
    assert_eq!(names.map(|name| sequence(&cluster, name)), [None, Some(2), None, Some(4), Some(5)]);

    append(&mut cluster, vec![make::tombstone("t")]);
    cluster.done(trim(&cluster, 12, None));
    cluster.done(forget(&cluster, 12, &["9", "10"]));
    assert_eq!(["9", "10"].map(|name| sequence(&cluster, name)), [None, Some(10)]);
}

#[test]
fn a_change_that_is_restored_while_it_is_being_forgotten_keeps_its_row_and_arrival() {
    let mut cluster = with_history();
    let arrived_at = cluster.now;
    append(&mut cluster, vec![make::snapshot("s", b"saved")]);
    cluster.done(trim(&cluster, 10, None));
    let in_flight = forget(&cluster, 10, &["1", "2", "3", "4", "5"]);
    // Rows also have to move while retention is off.
    cluster.done(retain(None, None));
    cluster.now += 1000;
    append(&mut cluster, vec![restoring(&["1", "2"])]);
    let heads = hashes(&["4"]);
    let deps = hashes(&["2"]);
    let changes = b"3 and 4".to_vec();
    let body = EventBody::Extension { heads, deps, hashes: hashes(&["3", "4"]), changes };
    append(&mut cluster, vec![NewEvent { body, ..make::snapshot("extension", b"") }]);
    assert_eq!(cluster.rejected(in_flight.clone()), STALE);
    assert_eq!(cluster.rejected(trim(&cluster, 11, None)), STALE);
    cluster.done(retain(Some(1000), None));
    cluster.done(in_flight);
    let rows = ["1", "2", "3", "4", "5"].map(|name| sequence(&cluster, name));
    assert_eq!(rows, [Some(12), Some(12), Some(13), Some(13), None]);
    let arrival =
        query::arrival(&cluster.rows, (&org("acme"), &app("alpha")), &doc("a"), &hash("1"));
    assert_eq!(arrival.unwrap().unwrap().at, arrived_at);
}

#[test]
fn a_deposed_leader_cannot_trim_or_forget() {
    let mut cluster = with_history();
    cluster.done(trim(&cluster, 4, Some(base_at("4", 0))));
    let in_flight = [forget(&cluster, 4, &["1"]), trim(&cluster, 6, Some(base_at("6", 4)))];
    cluster.term += 1;
    cluster.claim();
    for command in in_flight {
        assert_eq!(cluster.rejected(command), "stale_term");
    }
}

#[test]
fn with_a_floor_only_tombstones_stay_in_the_event_index() {
    let mut cluster = with_history();
    append(&mut cluster, vec![make::snapshot("s", b"saved"), make::snapshot("t", b"saved")]);
    assert_eq!(cluster.rows.of(Space::EventIndex).len(), 2);
    cluster.done(trim(&cluster, 12, None));
    append(&mut cluster, vec![make::snapshot("u", b"saved")]);
    cluster.done(forget(&cluster, 12, &["s", "t"]));
    assert!(cluster.rows.of(Space::EventIndex).is_empty());
    append(&mut cluster, vec![make::tombstone("gone"), make::tombstone("gone")]);
    assert_eq!(state(&cluster).document.document_sequence, 14);
}

#[test]
fn replacing_a_long_history_deletes_a_bounded_number_of_rows_and_hides_the_rest() {
    let mut cluster = Cluster::with_acme();
    cluster.done(retain(Some(1000), None));
    let count = HISTORY_ROWS_MAX as u64 + 10;
    let batches =
        chain(1..=count).into_iter().map(|change| make::batch("alpha", "a", vec![change]));
    cluster.done(make::append(cluster.fence(), "acme", batches.collect()));
    assert_eq!(cluster.rejected(trim(&cluster, count, Some(base_at("1", 0)))), STALE);
    cluster.done(checkpoint(&cluster, count));
    append(&mut cluster, vec![make::snapshot("s", b"saved"), make::change("next", &["s"])]);
    assert_eq!(cluster.rows.of(Space::DocumentChange).len(), 11);
    assert_eq!(stored_from(&cluster, 0), [count + 2]);
    assert_eq!(state(&cluster).changes.len(), 1);
    cluster.done(compact(&cluster, count + 2));
    assert!(state(&cluster).document.replaced_bytes.is_some());
    cluster.done(purge(&cluster));
    assert_eq!(state(&cluster).document.replaced_bytes, None);
    assert!(cluster.rows.of(Space::DocumentChange).is_empty());
}

#[test]
fn checkpoints_and_usage_are_deleted_with_their_owner() {
    let mut cluster = with_history();
    cluster.done(checkpoint(&cluster, 8));
    cluster.done(report(&cluster));
    cluster.done(make::delete_formation("acme", "alpha"));
    assert!(cluster.rows.of(Space::DocumentCheckpoint).is_empty());
    assert_eq!(query::history_usage(&cluster.rows, &org("acme")).unwrap().unwrap().bytes, 7);
    cluster.done(make::delete_organization("acme"));
    assert_eq!(cluster.rejected(report(&cluster)), "organization_not_found");
    assert!(query::history_usages(&cluster.rows).unwrap().is_empty());
}
