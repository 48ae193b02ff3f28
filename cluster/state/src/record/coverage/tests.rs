//! Compares the record of what a sink lacks with a model of its destination.

use std::collections::BTreeMap;

use super::*;

/// A sink that is always up to date, and what its destination really has.
#[derive(Default)]
struct Model {
    coverage: Coverage,
    filter: SinkFilter,
    destination: u32,
    head: u64,
    latest: BTreeMap<DocumentKey, u64>,
    received: BTreeMap<DocumentKey, u64>,
}

impl Model {
    fn passes(&self, key: &DocumentKey) -> bool {
        self.filter.matches(&app(), key, EventKind::Change)
    }

    fn skip_of(&self, key: &DocumentKey) -> Option<&Skip> {
        let head = Document { sequence: Some(self.latest[key]), ..Document::default() };
        self.coverage.skip_of(&app(), key, &head)
    }

    fn write(&mut self, key: DocumentKey, is_delivered: bool) {
        self.head += 1;
        if is_delivered && self.passes(&key) {
            self.received.insert(key.clone(), self.head);
        }
        self.latest.insert(key, self.head);
    }

    fn open(&mut self) {
        let opening =
            Opening { destination: self.destination, through: self.head, ..Opening::default() };
        self.coverage.open(&self.filter, opening, self.head, 0);
    }

    fn send(&mut self, is_selected: impl Fn(&Self, &DocumentKey, u64) -> bool) {
        let selected =
            self.latest.iter().filter(|(key, at)| self.passes(key) && is_selected(self, key, **at));
        let selected: Vec<_> = selected.map(|(key, at)| (key.clone(), *at)).collect();
        self.received.extend(selected);
    }
}

fn app() -> AppId {
    AppId::from_trusted("field")
}

#[test]
fn a_document_that_the_destination_lacks_always_has_a_skip() {
    for seed in 0..500 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut model = Model::default();
        model.open();
        for step in 0..120 {
            let collection = format!("c{}", random.u8(..3));
            let key = DocumentKey::from_trusted(format!("{collection}:{}", random.u8(..4)));
            match random.u8(..12) {
                0 | 1 => {
                    model.filter.collections =
                        (0..3).filter(|_| random.bool()).map(|at| format!("c{at}")).collect();
                    model.open();
                }
                2 => {
                    model.destination += 1;
                    model.received = BTreeMap::new();
                    model.open();
                }
                3 => {
                    model.write(key, false);
                    model.coverage.skip(SkipReason::Seek, model.head - 1, model.head, 0);
                }
                4 => {
                    let after = random.u64(..=model.head);
                    model.coverage.rewind(after);
                    model.send(|_, _, sequence| sequence > after);
                }
                5 => {
                    let collection = random.bool().then_some(collection);
                    let document = random.bool().then_some(key);
                    let scope = BackfillScope { app_id: None, collection, document };
                    model.send(|model, key, _| {
                        scope.contains(&app(), key) && model.skip_of(key).is_some()
                    });
                    model.coverage.fill(&scope);
                    let mut filled = model.latest.keys().filter(|key| scope.contains(&app(), key));
                    assert!(
                        filled.all(|key| model.skip_of(key).is_none()),
                        "seed {seed}, step {step}"
                    );
                }
                _ => model.write(key, true),
            }
            for (key, sequence) in model.latest.iter().filter(|(key, _)| model.passes(key)) {
                let is_missing = model.received.get(key) != Some(sequence);
                assert!(
                    !is_missing || model.skip_of(key).is_some(),
                    "seed {seed}, step {step}: {key} {:?}",
                    model.coverage
                );
            }
        }
    }
}

#[test]
fn every_documents_newest_withheld_event_stays_in_the_bounded_list() {
    for seed in 0..100 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut list = Vec::new();
        let mut newest = BTreeMap::new();
        for _ in 0..300 {
            let key = DocumentKey::from_trusted(format!("c:{}", random.u8(..60)));
            let sequence = random.u64(1..10_000);
            let known = newest.entry(key.clone()).or_insert(sequence);
            *known = sequence.max(*known);
            WithheldContent::new(app(), key, sequence, None).add_to(&mut list);
        }
        assert!(list.len() < newest.len(), "seed {seed}");
        for sequence in newest.values() {
            assert!(
                list.iter().any(|one| (one.first..=one.last).contains(sequence)),
                "seed {seed}"
            );
        }
    }
}
