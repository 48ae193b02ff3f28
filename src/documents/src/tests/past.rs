//! A version from the stored history is the one that the gateway had at that time, in every layout.

use peat_gateway_api_types::query::AsOfQuery;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Arrival, PastVersion};

use super::*;
use crate::query::turn::{Turn, YieldPoint};
use crate::query::{ContentCache, Source, VersionRange};

/// Stores a history in which each change sets `step` to its number, and arrives in the event `sequence(number)`. An event
/// arrives at ten times its sequence.
fn observed(layout: Layout, sequence: impl Fn(u64) -> u64) -> MemoryRows {
    let changes = history(|device, at| device.put(ROOT, "step", at as u64 + 1).unwrap());
    let ((org, app), key) = names();
    let mut rows = store(&changes, layout);
    let row = keys::document(&org, &app, &key);
    for (number, change) in (1..).zip(&changes) {
        let arrival =
            Arrival { at: 10 * sequence(number), sender: PublicKey([1; 32]), clock_reading: None };
        let value = [&sequence(number).to_be_bytes()[..], &codec::encode(&arrival)].concat();
        rows.insert(
            (Space::ChangeIndex, keys::change_index(&row, &Hash32(change.hash().0))),
            value,
        );
    }
    let head = rows.get_mut(&(Space::Document, row)).unwrap();
    let mut record: Document = codec::decode_exact(head).unwrap();
    record.document_sequence = CHANGES as u64;
    record.last_modified = 10 * CHANGES as u64;
    *head = codec::encode(&record);
    rows
}

/// Returns the step at a time: 0 before the first, and `None` if it is unknown.
fn step_at(loaded: &LoadedDocument<'_>, at: u64) -> Option<u64> {
    match loaded.view_at(at, Clock::Gateway).unwrap() {
        AsOf::Known(view) => json!(view)["content"]["step"].as_u64(),
        AsOf::Absent => Some(0),
        AsOf::NotKept => None,
    }
}

/// Lists the superseded steps in pages.
fn steps(rows: &MemoryRows, until: u64, limit: usize) -> Vec<u64> {
    let ((org, app), key) = names();
    let mut cache = ContentCache::default();
    let mut source = Source::new(rows, (&org, &app), &mut cache).unwrap();
    let head = source.head(&key).unwrap().unwrap();
    let mut range = range(until, limit);
    let mut all = Vec::new();
    loop {
        let (versions, cursor) = source
            .versions(&key, &head, range)
            .unwrap()
            .next_page(range.limit, range.bytes_max)
            .unwrap();
        for version in versions.iter().filter(|one| one.document_sequence < CHANGES as u64) {
            let content: Value = serde_json::from_str(version.json.as_ref().unwrap()).unwrap();
            all.extend(content["step"].as_u64());
        }
        range.cursor = cursor;
        if cursor.is_none() {
            return all;
        }
    }
}

fn range(until: u64, limit: usize) -> VersionRange {
    let clock = Clock::Device;
    VersionRange { from: 0, until, clock, cursor: None, limit, bytes_max: usize::MAX, ahead: 0 }
}

#[test]
fn every_retained_version_is_found_by_its_time_and_listed_once() {
    for (base, checkpoint, oldest) in [
        (Base::Empty, None, 1),
        (Base::Empty, Some(200), 1),
        (Base::Saved(100), Some(280), 1),
        (Base::Saved(CHANGES), None, 1),
        (Base::Trimmed(100), Some(CHANGES), 100),
    ] {
        let mut rows = observed(Layout { base, checkpoint }, |number| number);
        let loaded = load(&rows);
        for at in [0, 9, 10, 15, 995, 1000, 1010, 1999, 2000, 2015, 2799, 2800, 2999, 3000] {
            let expected = Some(at / 10).filter(|step| *step >= oldest || oldest == 1);
            assert_eq!(step_at(&loaded, at), expected, "{base:?} at {at}");
        }
        // A policy has kept some of the versions too.
        let ((org, app), key) = names();
        for step in (150..160).chain([250]) {
            let mut kept = PastVersion::default();
            kept.from = 10 * step;
            kept.until = 10 * step + 10;
            kept.document_sequence = step;
            kept.content = json!({"step": step}).to_string().into_bytes();
            let row = keys::past_version((&org, &app), &key, kept.until, step);
            rows.insert((Space::DocumentCheckpoint, row), codec::encode(&kept));
        }
        for (until, newest, limit) in
            [(u64::MAX, 299, 1000), (2555, 255, 49), (1555, 155, 70), (1205, 120, 1000)]
        {
            assert_eq!(
                steps(&rows, until, limit),
                Vec::from_iter((oldest..=newest).rev()),
                "{base:?} until {until}"
            );
        }
    }
}

/// Counts a replay's offers to yield, and cancels it after `offers_max` of them.
pub(super) struct CountedTurn {
    pub cache: ContentCache,
    pub offers: usize,
    pub offers_max: usize,
}

impl Turn for CountedTurn {
    fn cache(&mut self) -> &mut ContentCache {
        &mut self.cache
    }

    fn yield_if_due(&mut self, _: YieldPoint) -> bool {
        self.offers += 1;
        self.offers <= self.offers_max
    }
}

#[test]
fn a_replay_offers_to_yield_at_every_change_of_each_pass_and_can_be_canceled() {
    let ((org, app), key) = names();
    for base in [Base::Empty, Base::Saved(CHANGES), Base::Chunks(CHANGES)] {
        let rows = observed(Layout { base, checkpoint: None }, |number| number);
        let read = |is_listing: bool, offers_max| {
            let mut turn = CountedTurn { cache: ContentCache::default(), offers: 0, offers_max };
            let mut source = Source::in_turns(&rows, (&org, &app), &mut turn).unwrap();
            let head = source.head(&key).unwrap().unwrap();
            let at = head.last_modified - 1;
            let found = if is_listing {
                let page =
                    source.versions(&key, &head, range(at, 1)).unwrap().next_page(1, usize::MAX);
                page.ok().and_then(|(mut versions, _)| versions.pop())
            } else {
                source.version_as_of(&key, &head, AsOfQuery::new(Some(at), None)).unwrap()
            };
            drop(source);
            (found.map(|version| version.document_sequence), turn.offers)
        };
        for is_listing in [true, false] {
            let (found, offers) = read(is_listing, usize::MAX);
            assert_eq!(found, Some(CHANGES as u64 - 1), "{base:?}");
            // Decoding, listing, two passes of ordering, visiting and applying.
            assert!(offers >= 6 * (CHANGES - 1), "{base:?}: {offers}");
            assert_eq!(read(is_listing, offers / 2).0, None, "{base:?}");
        }
    }
}

#[test]
fn a_base_does_not_pass_for_the_times_before_a_deletion_or_another_history() {
    // The events 50 to 59 aren't in the history, and event 60 has brought eleven changes. The later ones may have been
    // alternatives until event 100.
    let rows = observed(Layout { base: Base::Saved(100), checkpoint: None }, |number| {
        if (50..60).contains(&number) { 60 } else { number }
    });
    let loaded = load(&rows);
    let found = [5, 300, 550, 605, 615, 1500].map(|at| step_at(&loaded, at));
    assert_eq!(found, [Some(0), None, None, None, None, Some(150)]);
    assert_eq!(steps(&rows, u64::MAX, 1000), Vec::from_iter((100..300).rev()));

    // The history of the first 100 events has returned in event 300.
    let rows = observed(Layout { base: Base::Saved(CHANGES), checkpoint: None }, |number| {
        number.div_ceil(3)
    });
    assert_eq!([500, 2000].map(|at| step_at(&load(&rows), at)), [None, None]);
}
