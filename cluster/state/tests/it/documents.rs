//! Documents: events update the heads, base, changes and index.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query::{self, DocumentContent};
use peat_gateway_state::record::{Alternative, Divergence, Document, EventKind};
use peat_gateway_state::space::Space;
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Outcome};

use crate::support::Cluster;
use crate::support::make::{self, app, doc, hash, org};

fn append(cluster: &mut Cluster, events: Vec<NewEvent>) {
    let batches = vec![make::batch("alpha", "a", events)];
    cluster.done(make::append(cluster.fence(), "acme", batches));
}

fn content(cluster: &Cluster) -> DocumentContent {
    let found = query::document_content(&cluster.rows, &org("acme"), &app("alpha"), &doc("a"));
    found.expect("rows in memory are read").expect("the document exists")
}

fn has(cluster: &Cluster, name: &str) -> bool {
    query::has_change(&cluster.rows, &org("acme"), &app("alpha"), &doc("a"), &hash(name))
        .expect("rows in memory are read")
}

fn change_bytes(content: &DocumentContent) -> Vec<Vec<u8>> {
    content.changes.iter().map(|change| change.bytes.clone()).collect()
}

fn sorted(names: &[&str]) -> Vec<peat_gateway_state::ids::Hash32> {
    let mut hashes: Vec<_> = names.iter().map(|name| hash(name)).collect();
    hashes.sort_unstable();
    hashes
}

#[test]
fn heads_follow_branches_and_merges() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::change("1", &[])]);
    append(&mut cluster, vec![make::change("2a", &["1"]), make::change("2b", &["1"])]);
    assert_eq!(content(&cluster).document.heads, sorted(&["2a", "2b"]));
    append(&mut cluster, vec![make::change("3", &["2a", "2b"])]);
    let now = content(&cluster);
    assert_eq!(now.document.heads, sorted(&["3"]));
    assert_eq!(change_bytes(&now), [b"1".to_vec(), b"2a".to_vec(), b"2b".to_vec(), b"3".to_vec()]);
    assert_eq!((now.document.changes, now.document.bytes), (4, 6));
    let hashes =
        query::change_hashes(&cluster.rows, &org("acme"), &app("alpha"), &doc("a")).unwrap();
    assert_eq!(hashes, sorted(&["1", "2a", "2b", "3"]));
}

#[test]
fn a_snapshot_replaces_the_bytes_and_later_changes_build_on_its_heads() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::change("1", &[])]);
    let saved: Vec<u8> = (0..(2 << 20) + 5).map(|number| number as u8).collect();
    append(&mut cluster, vec![make::snapshot("s", &saved)]);
    let now = content(&cluster);
    let expected = Document {
        heads: sorted(&["s"]),
        document_sequence: 2,
        changes: 0,
        bytes: saved.len() as u64,
        base_parts: 3,
        deleted: false,
        last_modified: cluster.now,
        base_sequence: 2,
        sequence: Some(2),
        ..Document::default()
    };
    assert_eq!(now, DocumentContent { document: expected, base: saved, changes: vec![] });
    assert!(has(&cluster, "1") && has(&cluster, "s") && has(&cluster, "s before"));

    append(&mut cluster, vec![make::change("4", &["s"])]);
    append(&mut cluster, vec![make::snapshot("t", b"small")]);
    let now = content(&cluster);
    assert_eq!((now.base, now.document.base_parts), (b"small".to_vec(), 1));
    assert_eq!(cluster.rows.of(Space::DocumentBase).len(), 1);
}

#[test]
fn tombstone_drops_the_bytes_keeps_the_index_and_ignores_later_changes() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::change("1", &[]), make::tombstone("t")]);
    let now = content(&cluster);
    assert!(now.document.deleted && now.base.is_empty() && now.changes.is_empty());
    assert!(has(&cluster, "1"));
    let late = vec![
        make::change("2", &["1"]),
        make::change("3", &["nothing that exists"]),
        make::extension("x", &["1"]),
        make::tombstone("t"),
    ];
    leaves_nothing(&mut cluster, late);
    let listed = query::documents(&cluster.rows, &org("acme"), &app("alpha"), None, 10).unwrap();
    assert!(listed.len() == 1 && listed[0].deleted && listed[0].doc_id == doc("a"));
}

/// Checks that duplicate or late events add nothing.
#[track_caller]
fn leaves_nothing(cluster: &mut Cluster, events: Vec<NewEvent>) {
    let before = cluster.rows.clone();
    let known = events.len() as u32;
    let batches = vec![make::batch("alpha", "a", events)];
    let applied = cluster.done(make::append(cluster.fence(), "acme", batches));
    assert_eq!(applied.outcome, Outcome::Appended { first: 0, last: 0, known });
    assert_eq!(cluster.rows, before);
}

#[test]
fn new_snapshot_recreates_a_deleted_document_since_version_5() {
    let mut cluster = Cluster::with_acme_at(FIRST_VERSION);
    append(&mut cluster, vec![make::snapshot("s", b"saved"), make::tombstone("t")]);
    leaves_nothing(&mut cluster, vec![make::snapshot("s", b"saved"), make::snapshot("r", b"new")]);

    let fence = cluster.fence();
    cluster.done(Command::RaiseVersion(RaiseVersion { fence, version: 5 }));
    // A snapshot from before the deletion is still a duplicate.
    leaves_nothing(&mut cluster, vec![make::snapshot("s", b"saved")]);
    append(&mut cluster, vec![make::snapshot("r", b"new"), make::change("2", &["r"])]);
    let now = content(&cluster);
    assert!(!now.document.deleted);
    assert_eq!((now.base.as_slice(), change_bytes(&now)), (&b"new"[..], vec![b"2".to_vec()]));
    assert_eq!((now.document.heads, now.document.document_sequence), (sorted(&["2"]), 4));
    let formation = query::formation(&cluster.rows, &org("acme"), &app("alpha")).unwrap();
    assert_eq!(formation.unwrap().documents, 1);

    append(&mut cluster, vec![make::tombstone("u")]);
    assert!(content(&cluster).document.deleted);
}

#[test]
fn an_extension_is_one_event_and_one_change_however_much_it_adds() {
    let mut cluster = Cluster::with_acme();
    let events = vec![make::change("1", &[]), make::change("2", &["1"]), make::change("3", &["1"])];
    append(&mut cluster, events);
    // The extension builds on one head and keeps the other.
    let mut extension = make::extension("x", &["2"]);
    let EventBody::Extension { heads, .. } = &mut extension.body else { panic!("{extension:?}") };
    heads.push(hash("3"));
    append(&mut cluster, vec![extension.clone()]);
    let now = content(&cluster);
    assert_eq!(now.document.heads, sorted(&["x", "3"]));
    assert_eq!((now.document.document_sequence, now.document.changes), (4, 4));
    assert_eq!(change_bytes(&now)[3], b"+x");
    assert!(has(&cluster, "x") && has(&cluster, "x before"));
    let journalled = query::journal_events(&cluster.rows, &org("acme"), 3, 10, 1 << 20).unwrap();
    let event = &journalled[0].event;
    assert_eq!((journalled.len(), event.kind), (1, EventKind::Snapshot));
    assert_eq!(event.change_hash, make::sha256(&hash("x").0));
    // The same document adds nothing, whether as changes or as a snapshot.
    leaves_nothing(&mut cluster, vec![extension, make::snapshot("x", b"saved")]);

    append(&mut cluster, vec![make::change("4", &["x", "3"])]);
    cluster.done(compact(&cluster, "a", 4, SavedForm::Inline(b"saved".to_vec())));
    let now = content(&cluster);
    assert_eq!((now.base.as_slice(), change_bytes(&now)), (&b"saved"[..], vec![b"4".to_vec()]));
    append(&mut cluster, vec![make::extension("y", &["4"])]);
    assert_eq!(content(&cluster).document.heads, sorted(&["y"]));
}

#[test]
fn a_document_may_begin_with_an_extension() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::extension("x", &[]), make::change("1", &["x"])]);
    let now = content(&cluster);
    assert_eq!(change_bytes(&now), [b"+x".to_vec(), b"1".to_vec()]);
    assert_eq!((now.base.len(), now.document.heads), (0, sorted(&["1"])));
    leaves_nothing(&mut cluster, vec![make::change("1", &["x"])]);
}

fn compact(cluster: &Cluster, document: &str, through: u64, saved: SavedForm) -> Command {
    Command::CompactDocument(CompactDocument {
        fence: cluster.fence(),
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc(document),
        through,
        saved,
    })
}

#[test]
fn compaction_replaces_what_it_covers_and_keeps_later_changes() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::change("1", &[]), make::change("2", &["1"])]);
    append(&mut cluster, vec![make::change("3", &["2"])]);
    let journal = cluster.rows.of(Space::Journal).len();
    cluster.done(compact(&cluster, "a", 2, SavedForm::Inline(b"one and two".to_vec())));
    let now = content(&cluster);
    assert_eq!(
        (now.base.as_slice(), change_bytes(&now)),
        (&b"one and two"[..], vec![b"3".to_vec()])
    );
    let head = &now.document;
    assert_eq!((head.changes, head.bytes, head.base_sequence), (1, 12, 2));
    assert_eq!((head.document_sequence, &head.heads), (3, &sorted(&["3"])));
    assert!(has(&cluster, "1") && has(&cluster, "2"));
    assert_eq!(cluster.rows.of(Space::Journal).len(), journal);

    let id = make::sha256(b"all three");
    for (part, bytes) in [b"all ".as_slice(), b"three"].into_iter().enumerate() {
        cluster.done(Command::StagePart(StagePart {
            fence: cluster.fence(),
            org_id: org("acme"),
            app_id: app("alpha"),
            document: doc("a"),
            id,
            part: part as u32,
            bytes: bytes.to_vec(),
        }));
    }
    cluster.done(compact(&cluster, "a", 3, SavedForm::Staged { id, parts: 2 }));
    let now = content(&cluster);
    assert_eq!((now.base.as_slice(), now.changes.len()), (&b"all three"[..], 0));
    assert_eq!(now.document.bytes, 9);
    assert!(cluster.rows.of(Space::ChangePart).is_empty());
}

#[test]
fn a_compaction_may_end_within_a_row_of_changes() {
    let mut cluster = Cluster::with_acme();
    let changes = ["1", "2", "3", "4"].map(|name| make::change(name, &[]));
    append(&mut cluster, changes.into());
    append(&mut cluster, vec![make::change("5", &["4"])]);
    assert_eq!(cluster.rows.of(Space::DocumentChange).len(), 2);
    for (through, left) in [(2, &["3", "4", "5"][..]), (3, &["4", "5"]), (5, &[])] {
        let saved = SavedForm::Inline(b"saved".to_vec());
        cluster.done(compact(&cluster, "a", through, saved));
        let now = content(&cluster);
        let left: Vec<_> = left.iter().map(|name| name.as_bytes().to_vec()).collect();
        assert_eq!(change_bytes(&now), left, "after a compaction through {through}");
        let changes = now.document.changes as usize;
        let bytes = now.document.bytes as usize;
        assert_eq!((changes, bytes), (left.len(), left.len() + b"saved".len()));
    }
}

#[test]
fn full_row_of_changes_is_not_appended_to() {
    let mut cluster = Cluster::with_acme();
    let large = |name: &str| {
        let mut event = make::change(name, &[]);
        event.body = EventBody::Change { deps: Vec::new(), bytes: vec![7; 40 << 10] };
        event
    };
    append(&mut cluster, ["1", "2", "3", "4", "5"].map(large).into());
    assert_eq!(cluster.rows.of(Space::DocumentChange).len(), 3);
    let hashes: Vec<_> = content(&cluster).changes.iter().map(|change| change.hash).collect();
    assert_eq!(hashes, ["1", "2", "3", "4", "5"].map(hash));
}

#[test]
fn a_snapshot_and_a_tombstone_drop_changes_that_came_in_the_same_command() {
    let mut cluster = Cluster::with_acme();
    append(
        &mut cluster,
        vec![make::change("1", &[]), make::snapshot("s", b"saved"), make::change("2", &["s"])],
    );
    let now = content(&cluster);
    assert_eq!((now.base.as_slice(), change_bytes(&now)), (&b"saved"[..], vec![b"2".to_vec()]));
    append(&mut cluster, vec![make::change("3", &["2"]), make::tombstone("t")]);
    assert!(cluster.rows.of(Space::DocumentChange).is_empty());
}

#[test]
fn compaction_that_covers_nothing_new_or_too_much_is_rejected() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::change("1", &[])]);
    let saved = || SavedForm::Inline(b"saved".to_vec());
    for through in [0, 2, u64::MAX] {
        assert_eq!(cluster.rejected(compact(&cluster, "a", through, saved())), "stale_compaction");
    }
    cluster.done(compact(&cluster, "a", 1, saved()));
    assert_eq!(cluster.rejected(compact(&cluster, "a", 1, saved())), "stale_compaction");
    assert_eq!(cluster.rejected(compact(&cluster, "b", 1, saved())), "document_not_found");
    append(&mut cluster, vec![make::change("2", &["1"])]);
    let empty = SavedForm::Inline(Vec::new());
    assert_eq!(cluster.rejected(compact(&cluster, "a", 2, empty)), "invalid_saved_form");
    append(&mut cluster, vec![make::tombstone("t")]);
    assert_eq!(cluster.rejected(compact(&cluster, "a", 2, saved())), "document_deleted");
}

#[test]
fn versions_mark_a_document_diverged_and_leave_its_changes_intact() {
    let mut cluster = Cluster::with_acme();
    let one = PublicKey([1; 32]);
    let other = PublicKey([2; 32]);
    let alternative = Alternative { heads: sorted(&["x"]), holders: vec![other], content: None };
    let divergence = Divergence { holders: vec![one], alternatives: vec![alternative] };
    let versions = |name: &str, divergence: Divergence| NewEvent {
        body: EventBody::Versions { hashes: sorted(&["x"]), divergence, summary: "[]".into() },
        ..make::change(name, &[])
    };
    let marked = versions("v1", divergence.clone());
    append(&mut cluster, vec![make::change("1", &[]), marked, make::change("2", &["1"])]);
    let head = content(&cluster).document;
    assert_eq!((head.heads, head.divergence), (sorted(&["2"]), Some(divergence)));
    assert!(has(&cluster, "x"));

    // A saved form through the second event covers only the first change.
    cluster.done(Command::CompactDocument(CompactDocument {
        fence: cluster.fence(),
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
        through: 2,
        saved: SavedForm::Inline(b"saved".to_vec()),
    }));
    assert_eq!(content(&cluster).changes.len(), 1);

    let agreed = Divergence { holders: vec![other], alternatives: Vec::new() };
    append(&mut cluster, vec![versions("v2", agreed)]);
    let head = content(&cluster).document;
    assert_eq!((head.holder, head.divergence), (Some(other), None));
}
