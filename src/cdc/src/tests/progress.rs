//! A sink makes progress whenever its destination would accept something. These tests run in simulated time, with the
//! product's own delays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_state::record::{Payload, Sink};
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
            },
            bad: BTreeSet::new(),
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
                    ..Failure::new(FailureClass::Transient, "429")
                });
            }
            let has_bad = batch.iter().any(|one| self.bad.contains(&one.sequence));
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
    let (started, mut took) = (Instant::now(), None);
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
        if took.is_some() && started.elapsed().as_secs() % 10 == 0 {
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
        let picky = Arc::new(Picky {
            bad: (0..random.u64(..4)).map(|_| random.u64(1..=count)).chain(leading).collect(),
            on_content: FAULTS[random.usize(..4)],
            events_max: if random.bool() { random.usize(1..40) } else { usize::MAX },
            on_size: FAULTS[random.usize(..4)],
            rate: random.bool().then(|| random.usize(1..50)),
            ..Picky::new(lanes, batch_events)
        });
        // In strict order, a patch waits behind its document's rejected one.
        let (mut blocked, mut wanted) = (BTreeSet::new(), BTreeSet::new());
        for (sequence, name) in (1..).zip(&names) {
            blocked.extend(picky.bad.contains(&sequence).then_some(name));
            wanted.extend((!blocked.contains(name)).then_some(sequence));
        }

        deliver(&journal, &sink, &picky, &wanted).await;

        let others: Vec<u64> =
            (1..=count + 1).filter(|sequence| !wanted.contains(sequence)).collect();
        assert_eq!((picky.accepted(), dead_letters(&journal)), (wanted, others), "{picky:?}");
        let mut newest = BTreeMap::new();
        for sequence in &picky.log.lock().unwrap().accepted {
            let previous = newest.insert(&names[*sequence as usize - 1], *sequence);
            assert!(previous <= Some(*sequence), "{sequence} follows {previous:?}");
        }
    }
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

#[tokio::test(start_paused = true)]
async fn a_newer_state_supersedes_a_rejected_one() {
    for (bad, left) in [(&[2][..], &[][..]), (&[2, 3], &[]), (&[2, 3, 4], &[4])] {
        let (journal, sink) = journal();
        let sink = Sink { payload: Some(Payload::State), ..sink };
        journal.append(&documents(&["a", "b", "b", "b", "a"]));
        for one in &mut journal.state.lock().unwrap().events {
            one.event.images = Some(Default::default());
        }
        let picky = Arc::new(Picky { bad: bad.iter().copied().collect(), ..Picky::new(1, 16) });
        let wanted = (1..=5).filter(|sequence| !bad.contains(sequence)).collect();
        deliver(&journal, &sink, &picky, &wanted).await;
        assert_eq!(dead_letters(&journal), left, "{bad:?}");
    }
}
