//! Reading ahead changes the number of seeks, and nothing else.

use std::cell::Cell;

use peat_gateway_state::{ReadError, Reader};

use super::*;
use crate::read_ahead::ReadAhead;

/// Counts the reads of a view.
struct Counted<'r>(&'r MemoryRows, Cell<usize>);

impl Reader for Counted<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        self.1.update(|reads| reads + 1);
        self.0.look(space, key, see)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        self.1.update(|reads| reads + 1);
        self.0.scan(space, start, end, reverse, visit)
    }
}

#[test]
fn any_sequence_of_reads_returns_what_the_view_does() {
    for seed in 0..40 {
        let mut number = numbers(seed);
        let mut rows = MemoryRows::default();
        let spaces = [Space::Document, Space::DocumentChange, Space::Journal];
        // Short keys are prefixes of longer ones.
        let key = |at: usize| [(at / 8) as u8, 0, at as u8 % 8][..(at % 8).min(2) + 1].to_vec();
        for _ in 0..number(900) {
            let value = vec![number(256) as u8; if number(50) == 0 { 150 << 10 } else { 3 }];
            rows.insert((spaces[number(3)], key(number(800))), value);
        }
        let ahead = ReadAhead::new(&rows, key(700));
        let mut at = 0;
        for _ in 0..600 {
            at = if number(20) == 0 { number(800) } else { (at + number(4)) % 800 };
            let space = spaces[number(3)];
            let start = key(at);
            let end = key((at + number(30)).saturating_sub(2));
            let reverse = number(5) == 0;
            let limit = 1 + number(9);
            let read = |reader: &dyn Reader| {
                let mut found = Vec::new();
                let mut visit = |key: &[u8], value: &[u8]| {
                    found.push((key.to_vec(), value[0], reader.has(space, key).unwrap()));
                    found.len() < limit
                };
                reader.scan(space, &start, &end, reverse, &mut visit).unwrap();
                (found, reader.get(space, &start).unwrap().map(|value| value[0]))
            };
            assert_eq!(read(&ahead), read(&rows), "seed {seed}");
        }
    }
}

#[test]
fn query_with_an_empty_cache_seeks_far_less_often_than_once_per_document() {
    let mut formation = Formation::default();
    for number in 0..1_000 {
        let mut document = AutoCommit::new();
        document.put(ROOT, "n", number).unwrap();
        formation.store(&format!("units:{number:04}"), &mut document);
    }
    let view = Counted(&formation.rows, Cell::new(0));
    let (org, app) = Formation::ids();
    let mut source = Source::new(&view, (&org, &app), &mut formation.cache).unwrap();
    let query = Query::parse(&parameters("filter=n ge 500&sort=-n"), AsOfQuery::default()).unwrap();
    let mut scan = Scan::new(query, Extent::Total, 1, None).unwrap();
    while !scan.step(&mut source, Instant::now() + Duration::from_secs(60)).unwrap() {}
    assert_eq!(scan.total(), 500);
    assert!(view.1.get() < 50, "{} reads", view.1.get());
}
