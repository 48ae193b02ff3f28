//! A sink makes progress whenever its destination would accept something. These tests run in simulated time, with the
//! product's own delays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_state::command::SinkUpdate;
use peat_gateway_state::record::{DEAD_LETTERS_MAX, Payload, Sink};
use tokio::time::{Instant, sleep};

use super::dead_letters::{documents, journal};
use super::{MemoryJournal, Run, seeded_rng};
use crate::retry::RetryPolicy;
use crate::sinks::{
    Delivery, DeliveryLimits, Destination, Failure, FailureClass, RESPONSE_TIMEOUT, Receipt,
};

/// How a destination fails a request that it doesn't accept.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Rejects,
    Errs,
    Hangs,
    Disconnects,
}

const FAULTS: [Fault; 4] = [Fault::Rejects, Fault::Errs, Fault::Hangs, Fault::Disconnects];

/// Accepts a request depending on its content, its size and the rate of requests.
#[derive(Debug)]
struct Picky {
    limits: DeliveryLimits,
    /// The sequences that it never accepts.
    bad: BTreeSet<u64>,
    /// The sequences that it accepts only after `recovers_at`.
    delayed: BTreeSet<u64>,
    recovers_at: Instant,
    on_content: Fault,
    events_max: usize,
    on_size: Fault,
    /// Requests per second; beyond that, it responds with 429.
    rate: Option<usize>,
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    accepted: Vec<u64>,
    recent: Vec<Instant>,
    throttled: usize,
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} accepted, {} throttled", self.accepted.len(), self.throttled)
    }
}

impl Picky {
    fn new(lanes: usize, batch_events: usize) -> Self {
        Self {
            limits: DeliveryLimits {
                lanes,
                attempts_max: lanes.min(16),
                batch_events,
                batch_bytes: 1 << 20,
                writes_objects: false,
            },
            bad: BTreeSet::new(),
            delayed: BTreeSet::new(),
            recovers_at: Instant::now(),
            on_content: Fault::Rejects,
            events_max: usize::MAX,
            on_size: Fault::Hangs,
            rate: None,
            log: Mutex::default(),
        }
    }

    fn is_throttled(&self) -> bool {
        let mut log = self.log.lock().unwrap();
        log.recent.retain(|at| at.elapsed() < Duration::from_secs(1));
        let is_throttled = self.rate.is_some_and(|rate| log.recent.len() >= rate);
        log.throttled += usize::from(is_throttled);
        log.recent.extend((!is_throttled).then(Instant::now));
        is_throttled
    }

    fn accepted(&self) -> BTreeSet<u64> {
        self.log.lock().unwrap().accepted.iter().copied().collect()
    }
}

impl Destination for Picky {
    fn limits(&self) -> DeliveryLimits {
        self.limits
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            sleep(Duration::from_millis(5)).await;
            if self.is_throttled() {
                return Err(Failure {
                    status: Some(429),
                    is_rate_limit: true,
                    ..Failure::new(FailureClass::Transient, "429")
                });
            }
            let is_delayed =
                |sequence| Instant::now() < self.recovers_at && self.delayed.contains(sequence);
            let has_bad = batch
                .iter()
                .any(|one| self.bad.contains(&one.sequence) || is_delayed(&one.sequence));
            match (batch.len() > self.events_max)
                .then_some(self.on_size)
                .or_else(|| has_bad.then_some(self.on_content))
            {
                Some(Fault::Rejects) => Err(Failure::new(FailureClass::Rejected, "403")),
                Some(Fault::Errs) => Err(Failure::new(FailureClass::Transient, "500")),
                Some(Fault::Disconnects) => Err(Failure::down("connection reset").ambiguous(true)),
                Some(Fault::Hangs) => {
                    sleep(RESPONSE_TIMEOUT).await;
                    Err(Failure::timeout())
                }
                None => {
                    self.log.lock().unwrap().accepted.extend(batch.iter().map(|one| one.sequence));
                    Ok(Receipt::default())
                }
            }
        })
    }
}

/// Runs a worker until the destination has the `wanted` events and the cursor has passed the others. Returns how
/// long the first of the two took.
async fn deliver(
    journal: &Arc<MemoryJournal>,
    sink: &Sink,
    picky: &Arc<Picky>,
    wanted: &BTreeSet<u64>,
) -> Duration {
    let started = Instant::now();
    let mut took = None;
    let run = Run::with_policy(journal, sink, Arc::clone(picky) as _, RetryPolicy::default());
    let last = journal.state.lock().unwrap().last;
    while took.is_none() || journal.committed().acknowledged < last {
        let missing: Vec<u64> = wanted.difference(&picky.accepted()).copied().collect();
        took = took.or_else(|| missing.is_empty().then(|| started.elapsed()));
        let cursor = journal.committed();
        assert!(
            started.elapsed() < Duration::from_secs(3600),
            "missing {missing:?} at {cursor:?}; {picky:?}"
        );
        // Only later traffic tells an event that causes a timeout from an outage.
        let needs_traffic = took.is_some()
            || (sink.payload == Some(Payload::State)
                && matches!(picky.on_content, Fault::Hangs | Fault::Disconnects));
        if needs_traffic && started.elapsed().as_secs().is_multiple_of(10) {
            journal.append(&documents(&["later"]));
        }
        sleep(Duration::from_secs(1)).await;
    }
    run.stop().await;
    picky.log.lock().unwrap().accepted.retain(|sequence| *sequence <= last);
    journal.assert_no_violations();
    took.unwrap()
}

fn dead_letters(journal: &MemoryJournal) -> Vec<u64> {
    journal.state.lock().unwrap().dead_letters.keys().copied().collect()
}

#[tokio::test(start_paused = true)]
async fn every_acceptable_event_is_delivered_in_order_whatever_else_fails() {
    let mut random = seeded_rng("progress");
    for _ in 0..60 {
        let (journal, sink) = journal();
        let count = random.u64(8..150);
        let names: Vec<String> =
            (0..count).map(|at| format!("c{}:{}", at % 2, random.u64(..count))).collect();
        // The last document is always acceptable, so the destination would accept something.
        let names = [names, documents(&["c0:last"])].concat();
        journal.append(&names);
        let shapes = [(1, 1000), (1, 16), (4, 50), (256, 1)];
        let (lanes, batch_events) = shapes[random.usize(..shapes.len())];
        let leading = 1..=random.u64(..4);
        let mut shape = Picky::new(lanes, batch_events);
        shape.limits.writes_objects = random.u8(..4) == 0;
        let picky = Arc::new(Picky {
            bad: (0..random.u64(..4)).map(|_| random.u64(1..=count)).chain(leading).collect(),
            delayed: (0..random.u64(..4)).map(|_| random.u64(1..=count)).collect(),
            recovers_at: Instant::now() + Duration::from_secs(random.u64(..120)),
            on_content: FAULTS[random.usize(..4)],
            events_max: if random.bool() { random.usize(1..40) } else { usize::MAX },
            on_size: FAULTS[random.usize(..4)],
            rate: random.bool().then(|| random.usize(1..50)),
            ..shape
        });
        // In strict order, a patch waits behind its document's rejected one.
        let mut blocked = BTreeSet::new();
        let mut wanted = BTreeSet::new();
        for (sequence, name) in (1..).zip(&names) {
            blocked.extend(picky.bad.contains(&sequence).then_some(name));
            wanted.extend((!blocked.contains(name)).then_some(sequence));
        }

        deliver(&journal, &sink, &picky, &wanted).await;

        let others: Vec<u64> =
            (1..=count + 1).filter(|sequence| !wanted.contains(sequence)).collect();
        assert_eq!((picky.accepted(), dead_letters(&journal)), (wanted, others), "{picky:?}");
        assert_ordered(&picky, &names);
    }
}

/// Checks that no document went back, and returns the last accepted sequence of each.
fn assert_ordered<'n>(picky: &Picky, names: &'n [String]) -> BTreeMap<&'n String, u64> {
    let mut newest = BTreeMap::new();
    for sequence in &picky.log.lock().unwrap().accepted {
        let previous = newest.insert(&names[*sequence as usize - 1], *sequence);
        assert!(previous <= Some(*sequence), "{sequence} follows {previous:?}");
    }
    newest
}

fn append_distinct(journal: &MemoryJournal, count: u64) -> BTreeSet<u64> {
    (1..=journal.append(&(0..count).map(|at| format!("units:{at}")).collect::<Vec<_>>())).collect()
}

#[tokio::test(start_paused = true)]
async fn a_backlog_drains_through_a_link_that_is_too_slow_for_a_full_batch() {
    let (journal, sink) = journal();
    let all = append_distinct(&journal, 2500);
    let picky = Arc::new(Picky { events_max: 100, ..Picky::new(1, 1000) });
    let took = deliver(&journal, &sink, &picky, &all).await;
    assert!(took < RESPONSE_TIMEOUT * 8, "{took:?}");
    assert_eq!(dead_letters(&journal), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_is_used_but_rarely_exceeded() {
    let (journal, sink) = journal();
    let all = append_distinct(&journal, 600);
    let picky = Arc::new(Picky { rate: Some(20), ..Picky::new(256, 1) });
    let took = deliver(&journal, &sink, &picky, &all).await;
    let throttled = picky.log.lock().unwrap().throttled;
    assert!(
        throttled <= 60 && took <= Duration::from_secs(60),
        "{throttled} times 429 in {took:?}"
    );
}

/// Returns a journal with one event for each of the names, and its sink with the payload `state`.
fn states(names: &[String]) -> (Arc<MemoryJournal>, Sink) {
    let (journal, sink) = journal();
    journal.state.lock().unwrap().images = Some(Default::default());
    journal.append(names);
    (journal, Sink { payload: Some(Payload::State), ..sink })
}

/// A newer state once deleted its document's dead letters, so that a rejection that ended lost valid events.
#[tokio::test(start_paused = true)]
async fn every_state_is_delivered_or_stays_a_dead_letter_and_the_newest_arrives_last() {
    let mut random = seeded_rng("states");
    for _ in 0..60 {
        let count = random.u64(8..60);
        let names = (0..count).map(|_| format!("units:{}", random.u8(..6)));
        let names: Vec<String> = names.chain(documents(&["units:last"])).collect();
        let (journal, sink) = states(&names);
        let (lanes, batch_events) = [(1, 16), (4, 50), (256, 1)][random.usize(..3)];
        let share = random.f64();
        let seconds = [25, random.u64(..300)][random.usize(..2)];
        let picky = Arc::new(Picky {
            bad: (0..random.u64(..3)).map(|_| random.u64(1..=count)).collect(),
            delayed: (1..=count).filter(|_| random.f64() < share).collect(),
            recovers_at: Instant::now() + Duration::from_secs(seconds),
            on_content: FAULTS[random.usize(..4)],
            ..Picky::new(lanes, batch_events)
        });
        let all: BTreeSet<u64> = (1..=count + 1).collect();
        let latest: BTreeMap<&String, u64> = names.iter().zip(1..).collect();
        // After a longer rejection, a newer state may have overtaken a delayed one.
        let must_arrive = |sequence: &u64| {
            seconds <= 25
                || !picky.delayed.contains(sequence)
                || latest.values().any(|one| one == sequence)
        };
        let wanted = all.difference(&picky.bad).copied().filter(must_arrive).collect();

        deliver(&journal, &sink, &picky, &wanted).await;

        let missing = &all - &picky.accepted();
        assert_eq!(dead_letters(&journal), Vec::from_iter(missing.clone()), "{picky:?}");
        let mut newest = assert_ordered(&picky, &names);

        // The destination is fixed, and another worker handles the redrive.
        let fixed = Arc::new(Picky::new(lanes, batch_events));
        journal.redrive(&[]);
        deliver(&journal, &sink, &fixed, &missing).await;
        let log = fixed.log.lock().unwrap();
        newest
            .extend(log.accepted.iter().filter_map(|at| Some((names.get(*at as usize - 1)?, *at))));
        assert_eq!((newest, dead_letters(&journal)), (latest, Vec::new()), "{picky:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_rejection_of_a_document_ends_with_all_of_its_states_in_order() {
    let names = documents(&["a", "b"].repeat(50));
    let (journal, sink) = states(&names);
    let picky = Arc::new(Picky {
        delayed: (1..=100).step_by(2).collect(),
        recovers_at: Instant::now() + Duration::from_secs(200),
        ..Picky::new(1, 16)
    });
    deliver(&journal, &sink, &picky, &(1..=100).collect()).await;
    assert_ordered(&picky, &names);
}

#[tokio::test(start_paused = true)]
async fn newer_states_overtake_a_bad_one_which_no_later_worker_retries() {
    for bad in [&[2][..], &[2, 3]] {
        let (journal, sink) = states(&documents(&["a", "b", "b", "b", "a"]));
        let picky = Arc::new(Picky { bad: bad.iter().copied().collect(), ..Picky::new(1, 16) });
        let wanted = (1..=5).filter(|sequence| !bad.contains(sequence)).collect();
        let took = deliver(&journal, &sink, &picky, &wanted).await;
        assert!(took < Duration::from_secs(45), "{took:?}");

        let fixed = Arc::new(Picky::new(1, 16));
        let run =
            Run::with_policy(&journal, &sink, Arc::clone(&fixed) as _, RetryPolicy::default());
        let next = journal.append(&documents(&["b"]));
        sleep(Duration::from_secs(600)).await;
        run.stop().await;
        assert!(fixed.accepted().contains(&next));
        assert_eq!(dead_letters(&journal), bad);
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_states_behind_a_bad_one_does_not_suspend_the_sink() {
    let count = DEAD_LETTERS_MAX + 100;
    let mut names = vec!["b".to_owned(); count as usize];
    names[1] = "a".to_owned();
    let (journal, sink) = states(&names);
    let picky = Arc::new(Picky { bad: [1].into(), ..Picky::new(1, 16) });
    deliver(&journal, &sink, &picky, &(2..=count).collect()).await;
    assert_eq!(dead_letters(&journal), [1]);
    let reports = &journal.state.lock().unwrap().reports;
    assert!(!reports.iter().any(|report| matches!(report, SinkUpdate::Halted { .. })));
}
