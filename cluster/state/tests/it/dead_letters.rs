//! Dead letters: events that a destination rejects are moved out of the queue without being lost.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::*;
use peat_gateway_state::space::Space;
use peat_gateway_state::version_gates::{DELIVERY_FROM, IDENTITY_FROM};
use peat_gateway_state::{Outcome, query};

use crate::support::Cluster;
use crate::support::make::{self, app, doc, org, refused, sink_id};

/// Nine events of the documents `a`, `b` and `c` in turn; three share a row.
pub(crate) fn journalled() -> Cluster {
    journalled_in(Cluster::with_acme())
}

pub(crate) fn journalled_in(mut cluster: Cluster) -> Cluster {
    for row in 0..3 {
        let batches = ["a", "b", "c"].map(|document| {
            make::batch("alpha", document, vec![make::change(&format!("{document}{row}"), &[])])
        });
        cluster.done(make::append(cluster.fence(), "acme", batches.into()));
    }
    cluster
}

fn settle(cluster: &mut Cluster, report: DeadLetterReport) {
    cluster.done(make::settle(cluster.fence(), report));
}

fn letters(cluster: &Cluster) -> Vec<DeadLetter> {
    query::dead_letters(&cluster.rows, &org("acme"), &sink_id("S1"), None, 100)
        .expect("rows in memory are read")
}

pub(crate) fn cursor(cluster: &Cluster) -> Cursor {
    query::cursor(&cluster.rows, &org("acme"), &sink_id("S1"))
        .expect("rows in memory are read")
        .expect("every sink has a cursor")
}

fn all() -> DeadLetterSelector {
    DeadLetterSelector::default()
}

#[test]
fn rejected_event_is_stored_in_full_and_the_same_command_advances_the_cursor() {
    let mut cluster = journalled();
    let journalled_event =
        query::journal_events(&cluster.rows, &org("acme"), 4, 1, usize::MAX).unwrap().remove(0);
    let dead_lettered = vec![refused(5, 1, "400: no such unit"), refused(8, 0, "")];
    settle(&mut cluster, DeadLetterReport { dead_lettered, ..DeadLetterReport::default() });
    assert_eq!(cursor(&cluster).ahead, [(5, 5), (8, 8)]);
    let advance = make::advance("acme", "S1", 9, &[]);
    cluster.done(make::commit(cluster.fence(), vec![advance]));
    cluster.done(make::trim(cluster.fence(), "acme", 9));
    assert!(cluster.rows.of(Space::Journal).is_empty());
    let kept = query::dead_letter_event(&cluster.rows, &org("acme"), &sink_id("S1"), 5).unwrap();
    assert_eq!(kept, Some(journalled_event));
    let [first, second] = &letters(&cluster)[..] else { panic!("expected two dead letters") };
    assert_eq!((first.state, first.attempts), (DeadLetterState::Rejected, 1));
    assert_eq!((first.document.as_str(), first.answer.as_str()), ("b", "400: no such unit"));
    assert_eq!((second.state, second.refused_at), (DeadLetterState::Due, None));
    assert_eq!(cursor(&cluster).letters.map(|count| count.letters), Some(2));
}

#[test]
fn dead_letters_are_rejected_again_delivered_redriven_and_discarded() {
    let mut cluster = journalled();
    let dead_lettered = vec![refused(1, 1, "x"), refused(2, 1, "Bad unit"), refused(3, 1, "y")];
    settle(&mut cluster, DeadLetterReport { dead_lettered, ..DeadLetterReport::default() });
    let choice = DeadLetterSelector { answer: Some("bad".into()), ..all() };
    assert_eq!(cluster.done(make::redrive(choice.clone())).outcome, Outcome::DeadLetters(1));
    assert_eq!(
        cluster.done(make::redrive(choice)).outcome,
        Outcome::DeadLetters(0),
        "it is already due"
    );
    let report =
        DeadLetterReport { delivered: vec![1, 99], refused: vec![refused(2, 3, "z")], ..report() };
    settle(&mut cluster, report);
    let left = letters(&cluster);
    assert_eq!(left.iter().map(|letter| letter.sequence).collect::<Vec<_>>(), [2, 3]);
    assert_eq!((left[0].state, left[0].attempts), (DeadLetterState::Rejected, 4));
    let choice =
        DeadLetterSelector { app_id: Some(app("alpha")), document: Some(doc("b")), ..all() };
    assert_eq!(
        cluster.done(make::discard(choice, "the unit is gone")).outcome,
        Outcome::DeadLetters(1)
    );
    let entries = query::audit_entries(&cluster.rows, Some(&org("acme")), None, 1).unwrap();
    assert_eq!(entries[0].target, "sink/acme/S1: the unit is gone");
    assert_eq!(cluster.rejected(make::discard(all(), " ")), code::INVALID_REASON);
    assert_eq!(cluster.done(make::discard(all(), "over")).outcome, Outcome::DeadLetters(1));
    assert_eq!(cursor(&cluster).letters, None);
    assert!(cluster.rows.of(Space::DeadLetterEvent).is_empty());
}

#[test]
fn duplicate_report_is_a_no_op_and_a_deleted_sink_keeps_no_dead_letters() {
    let mut cluster = journalled();
    let report = DeadLetterReport { dead_lettered: vec![refused(2, 1, "x")], ..report() };
    settle(&mut cluster, report.clone());
    let kept = (letters(&cluster), cursor(&cluster).letters);
    settle(&mut cluster, report.clone());
    assert_eq!((letters(&cluster), cursor(&cluster).letters), kept);
    cluster.done(make::delete_sink("acme", "S1"));
    assert!(cluster.rows.of(Space::DeadLetter).is_empty());
    assert!(cluster.rows.of(Space::DeadLetterEvent).is_empty());
    settle(&mut cluster, report);
    assert!(cluster.rows.of(Space::DeadLetter).is_empty());
}

#[test]
fn full_cursor_is_unchanged_and_the_dead_letter_is_still_stored() {
    let mut cluster = Cluster::with_acme();
    for number in 0..2 * CURSOR_RANGES_MAX + 9 {
        let events = vec![make::change(&format!("c{number}"), &[])];
        let batch = make::batch("alpha", "a", events);
        cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
    }
    let ahead: Vec<_> = (1..=CURSOR_RANGES_MAX as u64).map(|n| (2 * n + 1, 2 * n + 1)).collect();
    let advance = make::advance("acme", "S1", 1, &ahead);
    cluster.done(make::commit(cluster.fence(), vec![advance]));
    let last = 2 * CURSOR_RANGES_MAX as u64 + 8;
    settle(
        &mut cluster,
        DeadLetterReport { dead_lettered: vec![refused(last, 1, "x")], ..report() },
    );
    assert_eq!(cursor(&cluster).ahead, ahead);
    // A full cursor still accepts an event that joins two ranges or is adjacent to the watermark.
    settle(&mut cluster, DeadLetterReport { dead_lettered: vec![refused(4, 1, "x")], ..report() });
    assert_eq!(cursor(&cluster).ahead[0], (3, 5));
    settle(&mut cluster, DeadLetterReport { dead_lettered: vec![refused(2, 1, "x")], ..report() });
    assert_eq!((cursor(&cluster).acknowledged, letters(&cluster).len()), (5, 3));
}

#[test]
fn full_sink_dead_letters_nothing_and_events_missed_while_paused_are_recorded() {
    let mut cluster = journalled();
    cluster.done(make::enable_sink("acme", "S1", false));
    cluster.done(make::trim(cluster.fence(), "acme", 6));
    cluster.done(make::enable_sink("acme", "S1", true));
    assert_eq!((cursor(&cluster).acknowledged, cursor(&cluster).missed), (0, Some((1, 6))));
    assert_eq!(cursor(&cluster).by_content_through, Some(9));
    let full = DeadLetterCount { letters: DEAD_LETTERS_MAX, bytes: 1 };
    assert!(
        !full.has_room(1)
            && !DeadLetterCount { letters: 1, bytes: DEAD_LETTER_BYTES_MAX }.has_room(1)
    );
    let key = peat_gateway_state::keys::sink(&org("acme"), &sink_id("S1"));
    let stored = Cursor { letters: Some(full), ..cursor(&cluster) };
    cluster.rows.insert((Space::Cursor, key), peat_gateway_state::codec::encode(&stored));
    let report = DeadLetterReport { dead_lettered: vec![refused(7, 1, "x")], ..report() };
    let command = make::settle(cluster.fence(), report);
    assert_eq!(cluster.rejected(command), code::DEAD_LETTERS_FULL);
    assert_eq!(cursor(&cluster).acknowledged, 0);
}

fn report() -> DeadLetterReport {
    DeadLetterReport::default()
}

#[test]
fn dead_letter_keeps_bounded_headers_of_its_last_response_since_version_7() {
    let header = |bytes| ResponseHeader { name: "via".into(), value: Some("x".repeat(bytes)) };
    let with =
        |headers| vec![RejectedEvent { answer_headers: Some(headers), ..refused(1, 1, "no") }];
    let mut cluster = journalled();
    let first = DeadLetterReport { dead_lettered: with(vec![header(1); 100]), ..report() };
    let again = DeadLetterReport { refused: with([600, 600, 2].map(header).into()), ..report() };
    for (mut report, kept) in [(first, vec![header(1); 24]), (again, vec![header(600), header(2)])]
    {
        settle(&mut cluster, report.clone());
        assert_eq!(letters(&cluster)[0].answer_headers, Some(kept));
        assert_eq!(make::settle(cluster.fence(), report.clone()).minimum_version(), IDENTITY_FROM);
        let events = report.dead_lettered.iter_mut().chain(&mut report.refused);
        events.for_each(|event| event.answer_headers = None);
        assert_eq!(make::settle(cluster.fence(), report).minimum_version(), DELIVERY_FROM);
    }
}
