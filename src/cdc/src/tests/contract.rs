//! The contract that every sink type must satisfy, tested through the real worker.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::BoxFuture;
use peat_gateway_state::ids::Epoch;
use peat_gateway_state::record::{Cursor, SinkKind};

use super::faults::Limited;
use super::memory::sink_id;
use super::{Flaky, MemoryJournal, Rejecting, Run, eventually, seeded_rng};
use crate::journal::Journal;
use crate::sinks::Destination;

/// An event as a receiver saw it.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) event_id: String,
    pub(crate) document: String,
    pub(crate) sequence: u64,
    pub(crate) body: Vec<u8>,
}

impl Received {
    pub(crate) fn parse(body: &[u8]) -> Self {
        let json: serde_json::Value = serde_json::from_slice(body).unwrap();
        Self {
            event_id: json["event_id"].as_str().unwrap().to_owned(),
            document: json["document_id"].as_str().unwrap().to_owned(),
            sequence: json["sequence"].as_u64().unwrap(),
            body: body.to_vec(),
        }
    }
}

/// A sink type under test, with its receiver.
pub(crate) trait Target: Send + Sync {
    /// Builds a destination as the leader of this epoch would.
    fn destination(&self, epoch: Epoch) -> Arc<dyn Destination>;

    /// Returns everything received so far, in order of arrival, including duplicates.
    fn received(&self) -> BoxFuture<'_, Vec<Received>>;
}

const DOCUMENTS: u64 = 12;

/// Checks every guarantee of the contract, each on a fresh target.
pub(crate) async fn check_contract<T: Target>(name: &str, mut fresh: impl AsyncFnMut() -> T) {
    everything_arrives_in_order_despite_failures_and_crashes(name, &fresh().await).await;
    acknowledged_ranges_are_not_redelivered(&fresh().await).await;
    rejected_documents_are_dead_lettered_and_arrive_after_a_redrive(&fresh().await).await;
    retry_after_delays_every_attempt(&fresh().await).await;
}

fn random_documents(random: &mut Rng, count: u64) -> Vec<String> {
    (0..count).map(|_| format!("units:{}", random.u64(..DOCUMENTS))).collect()
}

/// Returns the events in order of first arrival, and asserts that each redelivery has the same body.
fn first_arrivals(received: &[Received]) -> Vec<Received> {
    let mut bodies: BTreeMap<&str, &[u8]> = BTreeMap::new();
    let mut first = Vec::new();
    for one in received {
        match bodies.insert(&one.event_id, &one.body) {
            Some(body) => assert_eq!(body, one.body, "a redelivery of {} differs", one.sequence),
            None => first.push(one.clone()),
        }
    }
    first
}

fn assert_document_order(arrivals: &[Received]) {
    let mut newest: BTreeMap<&str, u64> = BTreeMap::new();
    for one in arrivals {
        let before = newest.insert(&one.document, one.sequence).unwrap_or_default();
        assert!(before < one.sequence, "{} came after {before} in {}", one.sequence, one.document);
    }
}

async fn everything_arrives_in_order_despite_failures_and_crashes<T: Target>(
    name: &str,
    target: &T,
) {
    const EVENTS: u64 = 400;
    let mut random = seeded_rng(name);
    let mut journal = MemoryJournal::new();
    journal.state.lock().unwrap().acknowledged = Some(std::collections::BTreeSet::new());
    let sink = journal.put_sink(SinkKind::File { name: "unused".into() }, true, 1);
    journal.append(&random_documents(&mut random, EVENTS / 2));
    // Three leaders crash and the fourth finishes. Half of the events are appended while they run.
    for leader in 0..4 {
        journal.state.lock().unwrap().commit_failures = random.u32(..3);
        let shared = Arc::new(journal);
        let destination = Arc::new(Flaky {
            inner: target.destination(shared.epoch()),
            journal: Arc::clone(&shared),
            random: Mutex::new(random.fork()),
            failure_percent: 10,
            failed: Mutex::default(),
        });
        let run = Run::start(&shared, &sink, destination);
        if leader < 3 {
            shared.append(&random_documents(&mut random, EVENTS / 6));
            let goal = random.u64(..EVENTS / 3);
            eventually("the leader makes progress before it crashes", async || {
                let count = first_arrivals(&target.received().await).len() as u64;
                if count >= goal { Ok(()) } else { Err(format!("{count} of {goal}")) }
            })
            .await;
            run.crash().await;
        } else {
            let last = shared.state.lock().unwrap().last;
            eventually("the cursor reaches the end", async || {
                let cursor = shared.committed();
                if cursor.acknowledged == last { Ok(()) } else { Err(format!("{cursor:?}")) }
            })
            .await;
            run.stop().await;
        }
        shared.assert_no_violations();
        let mut owned = Err(shared);
        // The feed's last read may still hold the journal.
        for _ in 0..1000 {
            owned = match owned {
                Err(shared) => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                    Arc::try_unwrap(shared)
                }
                Ok(journal) => Ok(journal),
            };
            if owned.is_ok() {
                break;
            }
        }
        journal = owned.ok().expect("the crashed leader releases the journal").next_epoch();
    }
    let arrivals = first_arrivals(&target.received().await);
    assert_document_order(&arrivals);
    let mut sequences: Vec<u64> = arrivals.iter().map(|one| one.sequence).collect();
    sequences.sort_unstable();
    let last = journal.state.lock().unwrap().last;
    assert_eq!(sequences, (1..=last).collect::<Vec<_>>(), "each event arrives");
}

async fn acknowledged_ranges_are_not_redelivered<T: Target>(target: &T) {
    let journal = MemoryJournal::new();
    let sink = journal.put_sink(SinkKind::File { name: "unused".into() }, true, 1);
    let documents: Vec<String> = (0..30).map(|n| format!("units:{}", n % 5)).collect();
    journal.append(&documents);
    let ahead = vec![(13, 15), (20, 20)];
    let cursor = Cursor { acknowledged: 10, ahead, ..Cursor::default() };
    journal.state.lock().unwrap().cursors.insert(sink_id(), cursor);
    let journal = Arc::new(journal);
    let run = Run::start(&journal, &sink, target.destination(journal.epoch()));
    eventually("the cursor reaches the end", async || {
        let cursor = journal.committed();
        if cursor.acknowledged == 30 { Ok(()) } else { Err(format!("{cursor:?}")) }
    })
    .await;
    run.stop().await;
    let mut sequences: Vec<u64> =
        target.received().await.iter().map(|received| received.sequence).collect();
    sequences.sort_unstable();
    let expected: Vec<u64> = [11, 12].into_iter().chain(16..=19).chain(21..=30).collect();
    assert_eq!(sequences, expected);
}

async fn rejected_documents_are_dead_lettered_and_arrive_after_a_redrive<T: Target>(target: &T) {
    let journal = MemoryJournal::new();
    let sink = journal.put_sink(SinkKind::File { name: "unused".into() }, true, 1);
    let documents: Vec<String> = (0..60).map(|n| format!("units:{}", n % 5)).collect();
    journal.append(&documents);
    let journal = Arc::new(journal);
    let is_rejecting = Arc::new(AtomicBool::new(true));
    let run = Run::start(
        &journal,
        &sink,
        Arc::new(Rejecting {
            inner: target.destination(journal.epoch()),
            document: "units:3".into(),
            is_rejecting: Arc::clone(&is_rejecting),
        }),
    );
    let settled = async |expected: usize| {
        eventually("everything is delivered or dead-lettered", async || {
            let cursor = journal.committed().acknowledged;
            let found = journal.state.lock().unwrap().dead_letters.len();
            if (cursor, found) == (60, expected) {
                Ok(())
            } else {
                Err(format!("{cursor} {found}"))
            }
        })
        .await;
    };
    settled(12).await;
    assert_eq!(first_arrivals(&target.received().await).len(), 48);
    is_rejecting.store(false, Ordering::SeqCst);
    journal.redrive(&[]);
    settled(0).await;
    run.stop().await;
    let arrivals = first_arrivals(&target.received().await);
    assert_document_order(&arrivals);
    assert_eq!(arrivals.len(), 60);
}

async fn retry_after_delays_every_attempt<T: Target>(target: &T) {
    let journal = Arc::new(MemoryJournal::new());
    let sink = journal.put_sink(SinkKind::File { name: "unused".into() }, true, 1);
    journal.append(&vec!["units:1".to_owned(); 5]);
    let inner = target.destination(journal.epoch());
    let delay = Duration::from_millis(300);
    let limited = Arc::new(Limited { inner, delay, attempts: Mutex::default() });
    let run = Run::start(&journal, &sink, Arc::clone(&limited) as _);
    eventually("the cursor reaches the end", async || {
        let cursor = journal.committed();
        if cursor.acknowledged == 5 { Ok(()) } else { Err(format!("{cursor:?}")) }
    })
    .await;
    run.stop().await;
    assert_eq!(target.received().await.len(), 5);
    let attempts = limited.attempts.lock().unwrap();
    assert!(attempts[1] - attempts[0] >= delay, "{attempts:?}");
}
