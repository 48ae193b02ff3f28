//! Tests of outages that look like rejections, automatic retries of dead letters, and destinations that lose data.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_state::command::{RepairFrom, SinkUpdate};
use peat_gateway_state::record::DeadLetterState::{Due, Rejected};

use super::dead_letters::{documents, failing_while_set, journal, wait_for_dead_letters};
use super::{Rejecting, Run, Scripted, eventually, fast_retry_policy};
use crate::retry::RetryPolicy;
use crate::sinks::{Delivery, DeliveryLimits, Destination, Failure, FailureClass, Loss, Receipt};

/// Accepts batches on a single lane, like a database.
#[derive(Default)]
struct Database {
    has_lost_data: AtomicBool,
}

impl Destination for Database {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: 1,
            attempts_max: 1,
            batch_events: 64,
            batch_bytes: 1 << 20,
            writes_objects: false,
        }
    }

    fn deliver<'a>(&'a self, _: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        async { Ok(Receipt::default()) }.boxed()
    }

    fn checkpoint(&self) -> Option<String> {
        Some("intact".to_owned())
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        let loss = Loss::new(RepairFrom::After(1), None);
        let result = if self.has_lost_data.load(Ordering::SeqCst) {
            Err(Failure::lost("restored", loss))
        } else {
            Ok(Vec::new())
        };
        async { result }.boxed()
    }
}

#[tokio::test]
async fn destination_that_rejects_everything_causes_no_dead_letters() {
    let (journal, sink) = journal();
    let is_down = Arc::new(AtomicBool::new(false));
    let switch = Arc::clone(&is_down);
    let scripted = Arc::new(Scripted::new(move |_, _| {
        let fails = switch.load(Ordering::SeqCst);
        async move { if fails { Err(Failure::new(FailureClass::Rejected, "404")) } else { Ok(()) } }
            .boxed()
    }));
    let run = Run::start(&journal, &sink, Arc::clone(&scripted) as _);
    journal.append(&documents(&["a", "b"]));
    wait_for_dead_letters(&journal, &[]).await;
    is_down.store(true, Ordering::SeqCst);
    journal.append(&documents(&["a", "b", "c", "a", "b", "c"]));
    eventually("the outage outlasts every limit on attempts", async || {
        let attempts = scripted.attempts.lock().unwrap().len();
        if attempts > 150 { Ok(()) } else { Err(format!("{attempts}")) }
    })
    .await;
    assert!(journal.state.lock().unwrap().dead_letters.is_empty());
    is_down.store(false, Ordering::SeqCst);
    wait_for_dead_letters(&journal, &[]).await;
    run.stop().await;
    let delivered = scripted.delivered.lock().unwrap();
    let position = |sequence| delivered.iter().position(|one| *one == sequence).unwrap();
    assert_eq!(delivered.len(), 8);
    assert!((3..=5).all(|first| position(first) < position(first + 3)), "{delivered:?}");
}

#[tokio::test]
async fn bad_event_is_dead_lettered_wherever_it_is_in_a_single_lane() {
    for (names, sequence) in
        [(["bad", "a", "b"], 1), (["a", "bad", "b"], 2), (["a", "b", "bad"], 3)]
    {
        let (journal, sink) = journal();
        let destination = Rejecting {
            inner: Arc::new(Database::default()),
            document: "bad".to_owned(),
            is_rejecting: Arc::new(AtomicBool::new(true)),
        };
        journal.append(&documents(&names));
        let run = Run::start(&journal, &sink, Arc::new(destination));
        wait_for_dead_letters(&journal, &[(sequence, Rejected)]).await;
        run.stop().await;
    }
}

#[tokio::test]
async fn event_that_was_overtaken_under_an_earlier_worker_is_dead_lettered() {
    let (journal, sink) = journal();
    journal.append(&documents(&["bad", "a"]));
    journal.state.lock().unwrap().cursors.get_mut(&sink.sink_id).unwrap().ahead = vec![(2, 2)];
    let run = Run::start(&journal, &sink, failing_while_set(FailureClass::Rejected).0);
    wait_for_dead_letters(&journal, &[(1, Rejected)]).await;
    run.stop().await;
}

#[tokio::test]
async fn dead_letters_are_retried_without_a_redrive() {
    let (journal, sink) = journal();
    let (scripted, switch) = failing_while_set(FailureClass::Rejected);
    journal.append(&documents(&["bad", "a", "bad"]));
    let policy = RetryPolicy { dead_letter_min: Duration::from_millis(50), ..fast_retry_policy() };
    let run = Run::with_policy(&journal, &sink, Arc::clone(&scripted) as _, policy);
    wait_for_dead_letters(&journal, &[(1, Rejected), (3, Due)]).await;
    switch.store(false, Ordering::SeqCst);
    wait_for_dead_letters(&journal, &[]).await;
    run.stop().await;
    assert_eq!(*scripted.delivered.lock().unwrap(), [2, 1, 3]);
}

#[tokio::test]
async fn idle_sink_requests_a_repair_when_its_destination_loses_data() {
    let (journal, sink) = journal();
    let database = Arc::new(Database::default());
    journal.append(&documents(&["a", "b"]));
    let run = Run::start(&journal, &sink, Arc::clone(&database) as _);
    wait_for_dead_letters(&journal, &[]).await;
    assert_eq!(journal.committed().checkpoint.as_deref(), Some("intact"));
    database.has_lost_data.store(true, Ordering::SeqCst);
    let from = RepairFrom::After(1);
    let reason = "restored".to_owned();
    let expected = SinkUpdate::Lost { round: None, from, reason, checkpoint: None };
    eventually("the loss is reported", async || {
        let reports = &journal.state.lock().unwrap().reports;
        if reports.contains(&expected) { Ok(()) } else { Err(format!("{reports:?}")) }
    })
    .await;
    run.stop().await;
}

#[tokio::test]
async fn lag_gauge_omits_the_sequences_that_a_restore_skipped() {
    let (journal, sink) = journal();
    journal.append(&["a:1".into(), "a:2".into()]);
    journal.state.lock().unwrap().last += 1_000_000;
    journal.append(&["a:3".into()]);
    let down = Scripted::new(|_, _| async { Err(Failure::down("refused")) }.boxed());
    let run = Run::start(&journal, &sink, Arc::new(down));
    eventually("the gauge counts the events", async || match run.lag_events.get() {
        3 => Ok(()),
        lag => Err(format!("a lag of {lag}")),
    })
    .await;
    run.stop().await;
}
