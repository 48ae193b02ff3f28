//! The partitioned layout with the real worker, on a store that fails. These tests run in simulated time, with the
//! product's own delays.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_api_types::FileSink;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::Epoch;
use peat_gateway_state::record::SinkKind;
use tokio::time::{Instant, sleep};

use super::partitions::{Partitions, Store};
use crate::retry::RetryPolicy;
use crate::sinks::{Destination, Failure, FailureClass};
use crate::tests::{MemoryJournal, Received, Run, Target, check_contract, seeded_rng};

/// Decides, from a path and its number of earlier uploads, whether the object is stored and what the response is.
type Script = Box<dyn FnMut(&str, usize) -> (bool, Result<(), Failure>) + Send>;

struct Objects {
    script: Script,
    uploads: BTreeMap<String, usize>,
    /// In the order of their arrival.
    stored: Vec<(String, Vec<u8>)>,
}

#[derive(Clone)]
struct Shared(Arc<Mutex<Objects>>);

impl Store for Shared {
    async fn put(&self, path: String, content: Vec<u8>) -> Result<(), Failure> {
        let Objects { script, uploads, stored } = &mut *self.0.lock().unwrap();
        let count = uploads.entry(path.clone()).or_default();
        let (is_stored, result) = script(&path, *count);
        *count += 1;
        if is_stored && !stored.iter().any(|(name, _)| *name == path) {
            stored.push((path, content));
        }
        result
    }
}

impl Shared {
    fn new(
        script: impl FnMut(&str, usize) -> (bool, Result<(), Failure>) + Send + 'static,
    ) -> Self {
        let objects =
            Objects { script: Box::new(script), uploads: BTreeMap::new(), stored: Vec::new() };
        Self(Arc::new(Mutex::new(objects)))
    }

    fn partitions(&self, rotate_ms: u64) -> Arc<dyn Destination> {
        let sink =
            FileSink { name: "events".into(), rotate_bytes: None, rotate_ms: Some(rotate_ms) };
        Arc::new(Partitions::new(self.clone(), &sink, None))
    }

    fn start(&self, rotate_ms: u64) -> (Arc<MemoryJournal>, Run) {
        let journal = Arc::new(MemoryJournal::new());
        let sink = journal.put_sink(SinkKind::File { name: "events".into() }, true, 1);
        let run =
            Run::with_policy(&journal, &sink, self.partitions(rotate_ms), RetryPolicy::default());
        (journal, run)
    }

    fn lines(&self) -> Vec<Received> {
        let mut text = String::new();
        for (_, content) in &self.0.lock().unwrap().stored {
            flate2::read::GzDecoder::new(&content[..]).read_to_string(&mut text).unwrap();
        }
        text.lines().map(|line| Received::parse(line.as_bytes())).collect()
    }

    /// Waits until the store has this many lines, for at most this many seconds.
    async fn wait_lines(&self, count: usize, seconds: u64) {
        let started = Instant::now();
        while self.lines().len() < count {
            assert!(
                started.elapsed().as_secs() < seconds,
                "{} of {count} lines",
                self.lines().len()
            );
            sleep(Duration::from_millis(500)).await;
        }
    }
}

impl Target for Shared {
    fn destination(&self, _: Epoch) -> Arc<dyn Destination> {
        self.partitions(1000)
    }

    fn received(&self) -> BoxFuture<'_, Vec<Received>> {
        async { self.lines() }.boxed()
    }
}

/// Appends new events to collections in turn, alternately for today and tomorrow if `has_two_dates`.
fn append(journal: &MemoryJournal, collections: &[&str], count: usize, has_two_dates: bool) {
    let keys = (0..count).map(|at| format!("{}:{}", collections[at % collections.len()], at % 60));
    journal.append(&Vec::from_iter(keys));
    for (at, stored) in
        journal.state.lock().unwrap().events.iter_mut().rev().take(count).enumerate()
    {
        stored.event.observed_at = unix_ms() + u64::from(has_two_dates && at % 2 == 0) * 86_400_000;
    }
}

fn denied() -> (bool, Result<(), Failure>) {
    (false, Err(Failure::new(FailureClass::Rejected, "AccessDenied")))
}

#[tokio::test]
async fn partitions_honor_the_contract() {
    check_contract("partitions", async || Shared::new(|_, _| (true, Ok(())))).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_object_is_retried_alone_and_under_its_name() {
    let mut random = seeded_rng("object retries");
    let mut chance = random.fork();
    let mut acknowledged = BTreeSet::new();
    let mut lost = 0;
    let store = Shared::new(move |path, _| {
        assert!(!acknowledged.contains(path), "{path} is uploaded again");
        match chance.u8(..10) {
            0..3 => (false, Err(Failure::down("SlowDown"))),
            3 if lost < 2 => {
                lost += 1;
                (true, Err(Failure::timeout()))
            }
            _ => (acknowledged.insert(path.to_owned()), Ok(())),
        }
    });
    let (journal, run) = store.start(5000);
    let mut total = 0;
    for _ in 0..40 {
        let count = random.usize(1..40);
        append(&journal, &["a", "b", "c"], count, true);
        total += count;
        sleep(Duration::from_millis(random.u64(..3000))).await;
    }
    store.wait_lines(total, 600).await;
    run.stop().await;
    let mut sequences = Vec::from_iter(store.lines().iter().map(|line| line.sequence));
    sequences.sort_unstable();
    assert_eq!(sequences, Vec::from_iter(1..=total as u64));
}

#[tokio::test(start_paused = true)]
async fn the_interval_paces_new_objects_but_no_retries() {
    let store = Shared::new(|_, count| {
        if count < 3 { (false, Err(Failure::down("SlowDown"))) } else { (true, Ok(())) }
    });
    let (journal, run) = store.start(900_000);
    append(&journal, &["a"], 1, false);
    store.wait_lines(1, 5).await;
    for _ in 0..20 {
        append(&journal, &["a"], 1000, false);
        sleep(Duration::from_secs(30)).await;
    }
    assert_eq!(store.lines().len(), 1, "events accumulate");
    store.wait_lines(20_001, 310).await;
    run.stop().await;
    assert_eq!(store.0.lock().unwrap().stored.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_denied_folder_delays_no_other() {
    let store =
        Shared::new(|path, _| if path.contains("=secret/") { denied() } else { (true, Ok(())) });
    let (journal, run) = store.start(5000);
    for round in 1..=6 {
        append(&journal, &["secret", "units"], 1200, false);
        store.wait_lines(600 * round, 7).await;
    }
    sleep(Duration::from_secs(120)).await;
    run.stop().await;
    assert_eq!(
        (store.lines().len(), journal.state.lock().unwrap().dead_letters.len()),
        (3600, 3600)
    );
}

#[tokio::test(start_paused = true)]
async fn a_denied_bucket_causes_neither_dead_letters_nor_small_objects() {
    let fixed_at = Instant::now() + Duration::from_secs(600);
    let store =
        Shared::new(move |_, _| if Instant::now() < fixed_at { denied() } else { (true, Ok(())) });
    let (journal, run) = store.start(5000);
    append(&journal, &["a", "b"], 900, false);
    store.wait_lines(900, 700).await;
    sleep(Duration::from_secs(60)).await;
    run.stop().await;
    assert!(journal.state.lock().unwrap().dead_letters.is_empty());
    let Objects { uploads, stored, .. } = &*store.0.lock().unwrap();
    assert!(uploads.values().sum::<usize>() < 100, "{uploads:?}");
    // The first upload that is accepted may be a probe.
    assert!(stored.len() <= 3, "{} objects", stored.len());
}
