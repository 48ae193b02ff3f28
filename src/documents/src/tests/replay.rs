//! A track replays its history once, whatever its clock, its layout and its pages.

use super::device_time::{expected, reports, step_of, stored_history};
use super::*;
use crate::query::tests::numbers;
use crate::query::{ContentCache, Source, VersionRange};

/// Returns changes that each set `step`, and a text of the given length if there is one.
fn steps(text_bytes: impl Fn(usize) -> Option<usize>) -> Vec<Change> {
    history(|device, at| {
        device.put(ROOT, "step", at as u64 + 1).unwrap();
        if let Some(bytes) = text_bytes(at) {
            device.put(ROOT, "text", ["a", "b"][at % 2].repeat(bytes)).unwrap();
        }
    })
}

fn whole(clock: Clock, limit: usize, ahead: usize) -> VersionRange {
    VersionRange {
        from: 0,
        until: u64::MAX,
        clock,
        cursor: None,
        limit,
        bytes_max: 16 << 20,
        ahead,
    }
}

/// Lists the steps of all pages, and reads again only when it must or `forgets` says so.
fn track(
    reader: &dyn Reader,
    mut range: VersionRange,
    mut forgets: impl FnMut() -> bool,
) -> (Vec<u64>, Option<Error>) {
    let ((org, app), key) = names();
    let mut cache = ContentCache::default();
    let mut source = Source::new(reader, (&org, &app), &mut cache).unwrap();
    let head = source.head(&key).unwrap().unwrap();
    let mut versions = source.versions(&key, &head, range).unwrap();
    let mut steps = Vec::new();
    loop {
        let (page, cursor) = match versions.next_page(range.limit, range.bytes_max) {
            Ok(page) => page,
            Err(error) => return (steps, Some(error)),
        };
        steps.extend(page.iter().map(step_of));
        range.cursor = cursor;
        if cursor.is_none() {
            return (steps, None);
        }
        if versions.is_exhausted() || forgets() {
            versions = source.versions(&key, &head, range).unwrap();
        }
    }
}

#[test]
fn all_pages_of_a_track_look_up_each_change_once_and_each_cursor_works_alone() {
    let changes = steps(|_| None);
    let layouts = [
        (Base::Empty, None, Vec::new()),
        (Base::Empty, Some(295), Vec::from_iter(150..160)),
        (Base::Saved(100), Some(295), Vec::new()),
        (Base::Saved(CHANGES), None, Vec::from_iter((0..300).step_by(40))),
    ];
    for (seed, (base, checkpoint, kept)) in (1..).zip(layouts.iter().cycle().take(12)) {
        let mut random = numbers(seed);
        let reports = reports(&mut random, [1_000_000, 60, 3][seed as usize % 3]);
        let layout = Layout { base: *base, checkpoint: *checkpoint };
        let rows = stored_history(&changes, &reports, layout, |step| kept.contains(&step));
        let by_arrival = Vec::from_iter((1..=CHANGES as u64).rev());
        let by_device = expected(&reports, 0, u64::MAX);
        for (clock, expected) in [(Clock::Gateway, by_arrival), (Clock::Device, by_device)] {
            for range in [whole(clock, CHANGES, 0), whole(clock, 20, 400)] {
                let reader = CountedRows::new(&rows, Space::ChangeIndex);
                assert_eq!(track(&reader, range, || false).0, expected, "seed {seed}: {range:?}");
                // The whole history's rows are scanned once. Only those since the checkpoint are looked up, twice each.
                let lookups = reader.count.get();
                assert!(lookups <= CHANGES + 2 * 10, "seed {seed}: {lookups} for {range:?}");
            }
            let (steps, _) = track(&rows, whole(clock, 20, 90), || random(3) == 0);
            assert_eq!(steps, expected, "seed {seed}");
        }
    }
}

#[test]
fn a_track_is_complete_if_its_changes_exceed_the_queue_or_its_size_is_misjudged() {
    let large = steps(|_| Some(30 << 10));
    let shrinking = steps(|at| {
        [(0, 200 << 10), (2, 1)].iter().find(|(one, _)| *one == at).map(|(_, bytes)| *bytes)
    });
    for (changes, bytes_max, replays_max) in [(large, 16 << 20, 1), (shrinking, 1 << 20, 2)] {
        let reports = reports(&mut numbers(1), 60);
        let rows = stored_history(&changes, &reports, Layout::default(), |_| false);
        let reader = CountedRows::new(&rows, Space::ChangeIndex);
        let range = VersionRange { bytes_max, ..whole(Clock::Device, CHANGES, 0) };
        assert_eq!(track(&reader, range, || false).0, expected(&reports, 0, u64::MAX));
        assert!(reader.count.get() <= replays_max * 2 * CHANGES, "{}", reader.count.get());
    }
}

#[test]
fn a_history_that_cannot_be_replayed_fails_its_page_instead_of_ending_the_track() {
    let ((org, app), key) = names();
    let reports = reports(&mut numbers(1), 1_000_000);
    let layout = Layout { base: Base::Saved(100), checkpoint: Some(280) };
    let mut rows = stored_history(&steps(|_| None), &reports, layout, |step| step < 20);
    rows.insert((Space::DocumentBase, keys::document_base(&org, &app, &key, 0)), vec![1, 2, 3]);
    for forgets in [false, true] {
        let (steps, error) = track(&rows, whole(Clock::Gateway, 50, 0), || forgets);
        assert_eq!(steps, Vec::from_iter((280..=300).rev()));
        assert!(matches!(error, Some(Error::Internal(_))), "{error:?}");
    }
}
