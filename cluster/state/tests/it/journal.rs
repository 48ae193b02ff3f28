//! The journal is gapless, holds each event once, and is written atomically (INV-3, INV-5).

use peat_gateway_state::command::*;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::*;
use peat_gateway_state::space::Space;
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Outcome, codec, query};

use crate::support::make::{self, app, doc, hash, org};
use crate::support::{Cluster, Without};

fn sequences(cluster: &Cluster) -> Vec<(u64, String, u64)> {
    let events = query::journal_events(&cluster.rows, &org("acme"), 0, 1000, 1 << 20)
        .expect("rows are read");
    let summarize = |event: query::JournaledEvent| {
        (event.sequence, event.event.document.to_string(), event.event.document_sequence)
    };
    events.into_iter().map(summarize).collect()
}

fn append(cluster: &mut Cluster, batches: Vec<DocumentBatch>) -> Outcome {
    cluster.send(make::append(cluster.fence(), "acme", batches)).outcome
}

/// Returns the ID of the occurrence of a change that no device is known to have sent.
fn bound(id: Hash32, sequence: u64, observed_at: u64) -> Hash32 {
    derived_event_id(&id, &[sequence.to_be_bytes(), observed_at.to_be_bytes()].concat())
}

#[test]
fn a_batch_becomes_one_row_with_sequences_for_the_organization_and_for_each_document() {
    let mut cluster = Cluster::with_acme();
    let outcome = append(
        &mut cluster,
        vec![
            make::batch("alpha", "a", vec![make::change("a1", &[]), make::change("a2", &["a1"])]),
            make::batch("alpha", "b", vec![make::change("b1", &[])]),
            make::batch("alpha", "a", vec![make::change("a3", &["a2"])]),
        ],
    );
    assert_eq!(outcome, Outcome::Appended { first: 1, last: 4, known: 0 });
    let named = |sequence, document: &str, own| (sequence, document.to_owned(), own);
    let expected = vec![named(1, "a", 1), named(2, "a", 2), named(3, "b", 1), named(4, "a", 3)];
    assert_eq!(sequences(&cluster), expected);
    assert_eq!(cluster.rows.of(Space::Journal).len(), 1);

    let acme = org("acme");
    let alpha = app("alpha");
    let formation = query::formation(&cluster.rows, &acme, &alpha).unwrap().unwrap();
    assert_eq!((formation.documents, formation.revision), (2, 4));
    let row = cluster.rows.of(Space::Journal)[0].1.len() as u64;
    let bounds = query::journal_bounds(&cluster.rows, &acme).unwrap();
    assert_eq!(bounds, query::JournalBounds { trimmed: 0, last: 4, bytes: row });

    let event = &query::journal_events(&cluster.rows, &acme, 3, 1, 1).unwrap()[0].event;
    let id = event_id(&acme, &alpha, &doc("a"), EventKind::Change, &hash("a3"));
    assert_eq!((event.event_id, event.observed_at), (bound(id, 4, cluster.now), cluster.now));
}

#[test]
fn events_can_be_read_starting_at_any_sequence() {
    let mut cluster = Cluster::with_acme();
    let mut other = make::change("a4", &["a3"]);
    other.actor = "another".into();
    let first = vec![
        make::batch("alpha", "a", vec![make::change("a1", &[]), make::change("a2", &["a1"])]),
        make::batch("alpha", "b", vec![make::change("b1", &[]), make::snapshot("s", b"saved")]),
        make::batch("alpha", "a", vec![make::change("a2", &["a1"]), make::change("a3", &["a2"])]),
        make::batch("alpha", "a", vec![other, make::change("a5", &["a4"])]),
    ];
    let second = vec![
        make::batch("alpha", "b", vec![make::change("b2", &["s"]), make::change("b3", &["b2"])]),
        make::batch("alpha", "c", vec![make::change("c1", &[]), make::tombstone("t")]),
    ];
    for batches in [first, second] {
        cluster.done(make::append(cluster.fence(), "acme", batches));
    }
    let all = [("a", "a1"), ("a", "a2"), ("b", "b1"), ("b", "s"), ("a", "a3"), ("a", "a4")];
    let all = all.into_iter().chain([("a", "a5"), ("b", "b2"), ("b", "b3")]);
    let all: Vec<_> = all.chain([("c", "c1"), ("c", "t")]).collect();
    for after in 0..=all.len() {
        let rest = query::journal_events(&cluster.rows, &org("acme"), after as u64, 99, 1 << 20);
        let rest = rest.expect("rows are read");
        let found = rest.iter().map(|found| {
            let event = &found.event;
            let acme = org("acme");
            let alpha = app("alpha");
            let id = event_id(&acme, &alpha, &event.document, event.kind, &event.change_hash);
            assert_eq!(event.event_id, bound(id, found.sequence, event.observed_at));
            (found.sequence, event.document.to_string(), event.change_hash)
        });
        let expected = (1..).zip(&all).skip(after).map(|(sequence, (document, name))| {
            let hash = if *name == "s" { make::sha256(&hash(name).0) } else { hash(name) };
            (sequence, (*document).to_owned(), hash)
        });
        assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "after {after}");
    }
}

#[test]
fn duplicate_events_are_skipped_and_write_nothing_on_their_own() {
    let mut cluster = Cluster::with_acme();
    let events = || {
        vec![
            make::batch("alpha", "a", vec![make::change("a1", &[]), make::change("a1", &[])]),
            make::batch("alpha", "s", vec![make::snapshot("h", b"saved")]),
            make::batch("alpha", "t", vec![make::tombstone("t1")]),
        ]
    };
    assert_eq!(append(&mut cluster, events()), Outcome::Appended { first: 1, last: 3, known: 1 });
    let before = cluster.rows.clone();
    assert_eq!(append(&mut cluster, events()), Outcome::Appended { first: 0, last: 0, known: 4 });
    assert_eq!(cluster.rows, before);
}

#[test]
fn missing_ancestor_rejects_the_whole_command() {
    let mut cluster = Cluster::with_acme();
    let before = cluster.rows.clone();
    let outcome = append(
        &mut cluster,
        vec![
            make::batch("alpha", "a", vec![make::change("a1", &[])]),
            make::batch("alpha", "b", vec![make::change("b2", &["b1"])]),
        ],
    );
    let Outcome::Rejected(rejection) = outcome else { panic!("{outcome:?}") };
    assert_eq!(rejection.code, "missing_ancestor");
    assert_eq!(cluster.rows, before);
}

#[test]
fn change_cannot_depend_on_itself_or_on_another_document() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::batch("alpha", "a", vec![make::change("a1", &[])])]);
    for (document, event) in [("a", make::change("x", &["x"])), ("b", make::change("b1", &["a1"]))]
    {
        let outcome = append(&mut cluster, vec![make::batch("alpha", document, vec![event])]);
        assert!(
            matches!(outcome, Outcome::Rejected(rejection) if rejection.code == "missing_ancestor")
        );
    }
}

#[test]
fn full_journal_rejects_new_events_and_accepts_duplicates() {
    let mut cluster = Cluster::with_acme();
    let first = || vec![make::batch("alpha", "a", vec![make::change("a1", &[])])];
    append(&mut cluster, first());
    let bytes = query::journal_bounds(&cluster.rows, &org("acme")).unwrap().bytes;
    let quotas = QuotaChanges { max_journal_bytes: Some(bytes), ..QuotaChanges::default() };
    cluster.done(make::set_quotas("acme", quotas));

    let before = cluster.rows.clone();
    let outcome =
        append(&mut cluster, vec![make::batch("alpha", "a", vec![make::change("a2", &["a1"])])]);
    assert!(matches!(outcome, Outcome::Rejected(rejection) if rejection.code == "journal_full"));
    assert_eq!(cluster.rows, before);
    assert_eq!(append(&mut cluster, first()), Outcome::Appended { first: 0, last: 0, known: 1 });
}

#[test]
fn document_quota_of_version_8_counts_deleted_documents_and_exempts_known_ones() {
    let mut cluster = Cluster::with_acme_at(8);
    let quotas = QuotaChanges { max_documents_per_formation: Some(1), ..QuotaChanges::default() };
    cluster.done(make::set_quotas("acme", quotas));
    append(&mut cluster, vec![make::batch("alpha", "a", vec![make::tombstone("t")])]);
    let outcome =
        append(&mut cluster, vec![make::batch("alpha", "b", vec![make::change("b", &[])])]);
    assert!(
        matches!(outcome, Outcome::Rejected(rejection) if rejection.code == "document_quota_exceeded")
    );
    // A batch without events doesn't create a document.
    let outcome = append(&mut cluster, vec![make::batch("alpha", "c", vec![])]);
    assert_eq!(outcome, Outcome::Appended { first: 0, last: 0, known: 0 });
}

/// Stages an event in parts of `size` bytes and returns a reference to them.
fn stage(cluster: &mut Cluster, bytes: &[u8], size: usize) -> SequencedEvent {
    let id = make::sha256(bytes);
    let mut parts = 0;
    for bytes in bytes.chunks(size) {
        let part = StagePart {
            fence: cluster.fence(),
            org_id: org("acme"),
            app_id: app("alpha"),
            document: doc("a"),
            id,
            part: parts,
            bytes: bytes.to_vec(),
        };
        cluster.done(Command::StagePart(part));
        parts += 1;
    }
    SequencedEvent::Staged { id, parts }
}

fn staged(event: SequencedEvent) -> Vec<DocumentBatch> {
    vec![DocumentBatch {
        app_id: app("alpha"),
        document: doc("a"),
        events: vec![event],
        sender: None,
    }]
}

#[test]
fn staged_event_is_journaled_like_an_inline_one_and_its_parts_are_deleted() {
    let mut cluster = Cluster::with_acme();
    let event = make::change("large", &[]);
    let parts_ref = stage(&mut cluster, &codec::encode(&event), 10);
    assert!(cluster.rows.of(Space::ChangePart).len() > 2);
    let outcome = append(&mut cluster, staged(parts_ref.clone()));
    assert_eq!(outcome, Outcome::Appended { first: 1, last: 1, known: 0 });
    assert!(cluster.rows.of(Space::ChangePart).is_empty());

    let mut inline = Cluster::with_acme();
    append(&mut inline, vec![make::batch("alpha", "a", vec![event])]);
    for space in [Space::Journal, Space::DocumentChange, Space::ChangeIndex, Space::Document] {
        assert_eq!(cluster.rows.of(space), inline.rows.of(space));
    }
    let outcome = append(&mut cluster, staged(parts_ref));
    assert!(matches!(outcome, Outcome::Rejected(rejection) if rejection.code == "missing_part"));
}

#[test]
fn invalid_staged_bytes_are_rejected() {
    let mut cluster = Cluster::with_acme();
    let junk = stage(&mut cluster, b"no event", 3);
    let SequencedEvent::Staged { id, parts } = junk.clone() else { panic!("{junk:?}") };
    let short = SequencedEvent::Staged { id, parts: parts - 1 };
    let none = SequencedEvent::Staged { id, parts: 0 };
    let many = SequencedEvent::Staged { id, parts: u32::MAX };
    let before = cluster.rows.without(&[Space::ChangePart]);
    for parts_ref in [junk, short, none, many] {
        stage(&mut cluster, b"no event", 3);
        let outcome = append(&mut cluster, staged(parts_ref));
        assert!(
            matches!(&outcome, Outcome::Rejected(rejection) if rejection.code == "invalid_staged_bytes"),
            "{outcome:?}"
        );
    }
    assert_eq!(cluster.rows.without(&[Space::ChangePart]), before);
}

#[test]
fn staged_event_newer_than_the_cluster_is_rejected() {
    let mut cluster = Cluster::with_acme_at(FIRST_VERSION);
    let event = codec::encode(&make::extension("x", &[]));
    let parts_ref = stage(&mut cluster, &event, 10);
    let outcome = append(&mut cluster, staged(parts_ref));
    // The rejection is the same as from a build that doesn't support this kind of event.
    let Outcome::Rejected(rejection) = outcome else { panic!("{outcome:?}") };
    assert_eq!(rejection.code, "invalid_staged_bytes");
    assert!(rejection.detail.contains("needs cluster version 5"), "{}", rejection.detail);
    assert!(cluster.rows.of(Space::ChangePart).is_empty());

    let fence = cluster.fence();
    cluster.done(Command::RaiseVersion(RaiseVersion { fence, version: 5 }));
    let parts_ref = stage(&mut cluster, &event, 10);
    let outcome = append(&mut cluster, staged(parts_ref));
    assert_eq!(outcome, Outcome::Appended { first: 1, last: 1, known: 0 });
}

#[test]
fn rejected_command_deletes_its_staged_parts() {
    let mut cluster = Cluster::with_acme();
    let others = stage(&mut cluster, b"of another", 3);
    let kept = cluster.rows.clone();
    let junk = stage(&mut cluster, b"no event", 3);
    assert!(matches!(append(&mut cluster, staged(junk)), Outcome::Rejected(_)));
    assert_eq!(cluster.rows, kept);
    assert!(matches!(append(&mut cluster, staged(others)), Outcome::Rejected(_)));
    assert!(cluster.rows.of(Space::ChangePart).is_empty());
}

#[test]
fn staged_parts_are_kept_until_a_full_journal_has_space() {
    let mut cluster = Cluster::with_acme();
    append(&mut cluster, vec![make::batch("alpha", "a", vec![make::change("a1", &[])])]);
    let max_journal_bytes = |bytes| {
        let max_journal_bytes = Some(bytes);
        make::set_quotas("acme", QuotaChanges { max_journal_bytes, ..QuotaChanges::default() })
    };
    cluster.done(max_journal_bytes(1));
    let parts_ref = stage(&mut cluster, &codec::encode(&make::change("large", &["a1"])), 10);
    let outcome = append(&mut cluster, staged(parts_ref.clone()));
    assert!(matches!(outcome, Outcome::Rejected(rejection) if rejection.code == "journal_full"));
    cluster.done(max_journal_bytes(1 << 20));
    let outcome = append(&mut cluster, staged(parts_ref));
    assert_eq!(outcome, Outcome::Appended { first: 2, last: 2, known: 0 });
}

#[test]
fn staged_bytes_over_the_limit_are_rejected() {
    let mut cluster = Cluster::with_acme();
    let bytes = vec![7; STAGED_BYTES_MAX + 1];
    let parts_ref = stage(&mut cluster, &bytes, PART_BYTES_MAX);
    let outcome = append(&mut cluster, staged(parts_ref));
    let Outcome::Rejected(rejection) = outcome else { panic!("{outcome:?}") };
    assert_eq!(rejection.code, "invalid_staged_bytes");
    assert!(rejection.detail.contains("more than"), "{}", rejection.detail);
}

#[test]
fn a_new_epoch_drops_parts_that_were_never_used() {
    let mut cluster = Cluster::with_acme();
    stage(&mut cluster, b"left behind", 4);
    cluster.claim();
    assert!(cluster.rows.of(Space::ChangePart).is_empty());
}

#[test]
fn command_from_an_older_epoch_or_term_is_rejected() {
    let mut cluster = Cluster::with_acme();
    let old = cluster.fence();
    cluster.term = 2;
    let events = || vec![make::batch("alpha", "a", vec![make::change("a1", &[])])];
    assert_eq!(cluster.rejected(make::append(old, "acme", events())), "stale_term");
    cluster.claim();
    let before = cluster.rows.clone();
    assert_eq!(cluster.rejected(make::append(old, "acme", events())), "stale_term");
    let mixed = Fence { term: 2, epoch: old.epoch };
    assert_eq!(cluster.rejected(make::append(mixed, "acme", events())), "stale_epoch");
    let none = Fence { term: 2, epoch: None };
    assert_eq!(cluster.rejected(make::append(none, "acme", events())), "stale_epoch");
    assert_eq!(cluster.rows, before);
    cluster.done(make::append(cluster.fence(), "acme", events()));
}

#[test]
fn claim_with_a_stale_term_is_rejected_and_writes_no_entry() {
    let mut cluster = Cluster::new();
    let before = cluster.rows.clone();
    let claim = ClaimEpoch { term: 9, node: peat_gateway_state::ids::NodeId(1) };
    assert_eq!(cluster.rejected(Command::ClaimEpoch(claim)), "stale_term");
    assert_eq!(cluster.rows, before);
}

#[test]
fn an_epoch_is_the_index_of_its_claim() {
    let mut cluster = Cluster::new();
    let applied = cluster.claim();
    assert_eq!(Some(applied.index), cluster.epoch.map(|epoch| epoch.0));
    let record = query::epoch(&cluster.rows).unwrap().unwrap();
    assert_eq!((Some(record.epoch), record.term), (cluster.epoch, 1));
}
