//! Document images in the journal, and the sink settings that need them.

use peat_gateway_state::command::*;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::dead_letters::{cursor, journalled};
use crate::delivery::{advance, report, sink};
use crate::support::Cluster;
use crate::support::make::{self, org, sink_id};

proptest! {
    // With two byte values, most pairs share a start and an end, and these often overlap.
    #[test]
    fn a_splice_turns_one_text_into_the_other(from in vec(0..2_u8, 0..12), to in vec(0..2_u8, 0..12)) {
        prop_assert_eq!(Splice::between(&from, &to).apply(&from), Some(to));
    }

    #[test]
    fn a_splice_stores_no_more_than_the_edit(parts in any::<[Vec<u8>; 4]>()) {
        let [start, old, new, end] = parts.each_ref().map(Vec::as_slice);
        let splice = Splice::between(&[start, old, end].concat(), &[start, new, end].concat());
        prop_assert!(splice.middle.len() <= new.len());
    }
}

#[test]
fn a_splice_does_not_apply_to_a_text_that_is_too_short() {
    for (prefix, suffix) in [(4, 0), (0, 4), (2, 2), (usize::MAX, usize::MAX)] {
        assert_eq!(Splice { prefix, middle: vec![], suffix }.apply(b"abc"), None);
    }
}

#[test]
fn images_stay_with_their_event_in_the_journal_and_in_a_dead_letter() {
    let mut cluster = Cluster::with_acme();
    let images = |number: u8| {
        let before = Some(Splice { prefix: 1, middle: vec![number], suffix: 1 });
        Some(Images { after: vec![number; 1000], before, ..Images::default() })
    };
    let expected = [images(1), None, images(3)];
    let events = ["c1", "c2", "c3"].iter().zip(expected.clone());
    let events = events.map(|(name, images)| NewEvent { images, ..make::change(name, &[]) });
    let batch = make::batch("alpha", "a", events.collect());
    cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
    let read = |bytes_max| {
        let events = query::journal_events(&cluster.rows, &org("acme"), 0, 10, bytes_max).unwrap();
        events.into_iter().map(|stored| stored.event.images).collect::<Vec<_>>()
    };
    assert_eq!(read(usize::MAX), expected);
    assert_eq!(read(1500), expected[..2], "images count toward the size of a read");

    let dead_lettered = vec![make::refused(3, 1, "no")];
    let letters = DeadLetterReport { dead_lettered, ..DeadLetterReport::default() };
    cluster.done(make::settle(cluster.fence(), letters));
    advance(&mut cluster, 3, None);
    cluster.done(make::trim(cluster.fence(), "acme", 3));
    let letter = query::dead_letter_event(&cluster.rows, &org("acme"), &sink_id("S1"), 3).unwrap();
    assert_eq!(letter.unwrap().event.images, images(3));
}

#[test]
fn a_sink_needs_images_while_it_has_the_state_payload_or_redacted_fields() {
    let mut cluster = Cluster::with_acme();
    let fields = Redaction { drop: vec!["name".into()], hash: vec![] };
    for (payload, redaction, needs_images) in [
        (None, None, false),
        (Some(Payload::State), None, true),
        (None, None, true),
        (Some(Payload::Patches), Some(fields), true),
        (None, None, true),
        (None, Some(Redaction::default()), false),
    ] {
        let update = UpdateSink { payload, redaction, ..make::sink_change("acme", "S1") };
        cluster.done(Command::UpdateSink(update.clone()));
        assert_eq!(sink(&cluster).needs_images(), needs_images, "{update:?}");
    }
}

#[test]
fn a_sink_that_lacks_images_catches_up_by_content_and_shows_what_it_missed() {
    let mut cluster = journalled();
    advance(&mut cluster, 4, None);
    report(&mut cluster, SinkUpdate::LacksImages(u64::MAX));
    let found = cursor(&cluster);
    assert!(found.is_catching_up());
    assert_eq!((found.by_content_through, found.missed), (Some(9), Some((5, 9))));

    let mut cluster = journalled();
    advance(&mut cluster, 9, None);
    report(&mut cluster, SinkUpdate::LacksImages(9));
    assert_eq!(cursor(&cluster).missed, None, "a late report finds nothing to skip");
}
