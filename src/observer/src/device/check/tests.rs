//! Checks against the reconciliation library that devices use.
//!
//! The invariant: a check finishes, and only after the device has listed every document that it has. Until then, it
//! counts something as outstanding whenever it knows that a document is missing.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ::negentropy::{Id, Negentropy, NegentropyStorageVector};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;

use super::*;
use crate::tests::random::Below as _;

const ENTRY_BYTES: u64 = 300;

/// How a device handles requests.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Behavior {
    /// As peat-mesh does.
    Current,
    /// It stamps each document with its own time.
    OwnTimestamps,
    /// It sends all documents for any request.
    SendsEverything,
}

/// A device and a check of it, without a link.
struct Model {
    behavior: Behavior,
    documents: BTreeSet<DocumentKey>,
    /// The device's clock at `start`.
    second: u64,
    stored: BTreeSet<DocumentKey>,
    index: Index,
    check: Check,
    listed: BTreeSet<DocumentKey>,
    /// The bytes of requests, responses and documents.
    bytes: u64,
    start: Instant,
    now: Instant,
}

fn keys(numbers: Range<u64>) -> BTreeSet<DocumentKey> {
    numbers.map(|number| DocumentKey::from_trusted(format!("tracks:{number}"))).collect()
}

impl Model {
    fn new(behavior: Behavior, on_device: Range<u64>, stored: Range<u64>) -> Self {
        let budget = MemoryBudget::of_bytes(1 << 30);
        let stored = keys(stored);
        let now = Instant::now();
        let mut index = Index::new(&budget);
        let mut check = Check::new(&budget);
        stored.iter().for_each(|key| _ = index.insert(key));
        check.restart();
        let documents = keys(on_device);
        let listed = BTreeSet::new();
        Self {
            behavior,
            documents,
            second: 1_800_000_000,
            stored,
            index,
            check,
            listed,
            bytes: 0,
            start: now,
            now,
        }
    }

    /// Returns the device's response, or else the documents that it sends.
    fn reconcile(&self, request: &Frame) -> Result<Vec<u8>, Vec<DocumentKey>> {
        if self.behavior == Behavior::SendsEverything {
            return Err(self.documents.iter().cloned().collect());
        }
        let ids =
            self.documents.iter().map(|key| (Id::from_byte_array(item_id(key.as_str())), key));
        let ids: HashMap<_, _> = ids.collect();
        let mut storage = NegentropyStorageVector::new();
        let second = self.second + (self.now - self.start).as_secs();
        for (id, key) in &ids {
            let age = if self.behavior == Behavior::OwnTimestamps {
                position_of(key) % 100_000
            } else {
                0
            };
            storage.insert(second - age, *id).unwrap();
        }
        storage.seal().unwrap();
        let mut session = Negentropy::owned(storage, 0).unwrap();
        let mut lacking = Vec::new();
        session.set_initiator();
        let response = session.reconcile_with_ids(&request.payload, &mut lacking, &mut Vec::new());
        response.unwrap().ok_or_else(|| lacking.iter().map(|id| ids[id].clone()).collect())
    }

    /// Sends one request, which takes `delay` to arrive. The link is lost after `limit` documents, if there are more.
    fn request(&mut self, page_bytes: Option<u64>, delay: Duration, limit: usize) {
        let limits = Limits {
            page_bytes,
            entry_bytes: ENTRY_BYTES,
            document_bytes: ENTRY_BYTES,
            may_use_background: true,
        };
        let request =
            self.check.next_request(Some(&self.index), limits, self.now).expect("work").frame;
        self.now += delay;
        self.bytes += request.payload.len() as u64;
        let documents = match self.reconcile(&request) {
            Ok(response) => {
                self.bytes += response.len() as u64;
                let response = negentropy::decode(&response).unwrap();
                if self.check.take_response(&response, &self.index, page_bytes.is_none()).is_some()
                {
                    return;
                }
                Vec::new()
            }
            Err(documents) => documents,
        };
        for key in documents.iter().take(limit) {
            self.bytes += ENTRY_BYTES;
            self.index.insert(key);
            self.check.record_report(position_of(key), self.stored.insert(key.clone()));
            self.listed.insert(key.clone());
        }
        if documents.len() > limit {
            self.check.restart();
        } else if self.check.end_request(documents.len() as u64, true, false).is_none() {
            self.check
                .end_request(documents.len() as u64, true, true)
                .expect("a timeout ends any request");
        }
    }

    /// Sends requests over a steady link until the condition holds, and returns their number.
    fn run_until(&mut self, page_bytes: u64, condition: impl Fn(&Self) -> bool) -> usize {
        (0..10_000)
            .position(|_| {
                let is_done = condition(self);
                if !is_done {
                    self.request(Some(page_bytes), Duration::from_millis(700), usize::MAX);
                }
                is_done
            })
            .expect("progress")
    }
}

#[test]
fn check_finishes_only_after_the_device_has_listed_every_document() {
    for seed in 0..120 {
        let mut random = SplitMix64::seed_from_u64(seed);
        let behaviors = [
            Behavior::Current,
            Behavior::Current,
            Behavior::Current,
            Behavior::OwnTimestamps,
            Behavior::SendsEverything,
        ];
        let behavior = behaviors[random.below(5) as usize];
        let mut size = || [0, 1, 20, 31, 32, 33, 150, 400][random.below(8) as usize];
        let start = size();
        let on_device = size();
        let stored = size();
        let mut model = Model::new(behavior, start..start + on_device, 0..stored);
        let page_bytes = [None, Some(3600), Some(24_000)][random.below(3) as usize];
        let mut requests = 0;
        while !model.check.is_finished() {
            requests += 1;
            assert!(requests < 1000, "seed {seed} makes no progress");
            let has_faults = requests < 40;
            match random.below(20) {
                0 if has_faults => model.second += 86_400,
                1 if has_faults => model.second -= 7,
                2 if has_faults => drop(model.documents.pop_first()),
                3 if has_faults => {
                    // The device writes while it is disconnected.
                    model.documents.extend(keys(1000 + requests * 10..1003 + requests * 10));
                    model.check.restart();
                }
                _ => {}
            }
            let limit = if has_faults && random.below(8) == 0 {
                random.below(10) as usize
            } else {
                usize::MAX
            };
            let delay =
                if has_faults && random.below(8) == 0 { 20_000 } else { random.below(2000) };
            model.request(page_bytes, Duration::from_millis(delay), limit);
            if model.check.is_surveyed() && !model.documents.is_subset(&model.stored) {
                assert!(model.check.outstanding() > 0, "seed {seed}");
            }
        }
        assert!(model.documents.is_subset(&model.listed), "seed {seed}: {behavior:?}");
    }
}

#[test]
fn new_documents_cost_little_however_many_are_stored() {
    for (stored, bytes_max) in [(1000, 12_000), (10_000, 80_000)] {
        let mut model = Model::new(Behavior::Current, 0..stored + 5, 0..stored);
        model.run_until(24_000, |model| model.documents.is_subset(&model.stored));
        assert!(model.bytes < bytes_max, "{} bytes with {stored} documents", model.bytes);
    }
}

#[test]
fn backlog_is_estimated_early_and_fetched_with_little_overhead() {
    let mut model = Model::new(Behavior::Current, 0..1000, 0..100);
    let requests = model.run_until(24_000, |model| model.stored.len() > 200);
    let estimate = model.check.outstanding();
    let missing = 1000 - model.stored.len() as u64;
    assert!(
        requests <= 6 && estimate.abs_diff(missing) < 150,
        "{estimate} of {missing} after {requests}"
    );
    model.run_until(24_000, |model| model.check.is_finished());
    assert!(model.bytes < 1000 * ENTRY_BYTES * 13 / 10, "{} bytes", model.bytes);
}

#[test]
fn missing_document_stays_outstanding_while_the_device_withholds_it() {
    let mut model = Model::new(Behavior::Current, 0..100, 0..99);
    model.run_until(24_000, |model| model.check.is_surveyed());
    let limits = Limits {
        page_bytes: Some(24_000),
        entry_bytes: 1,
        document_bytes: 1,
        may_use_background: true,
    };
    model.check.next_request(Some(&model.index), limits, model.now).unwrap();
    assert_eq!(model.check.end_request(0, true, true), Some(Outcome::Withheld));
    assert_eq!((model.check.outstanding(), model.check.is_finished()), (1, false));
}
