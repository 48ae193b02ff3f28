//! Dead letter tests: a rejected event blocks no other document, and no event is lost or reordered.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::SinkUpdate;
use peat_gateway_state::record::{
    DEAD_LETTERS_MAX, DeadLetterState, DeliveryFailure, DeliveryOrder, HaltCause, Sink, SinkKind,
};

use super::{MemoryJournal, Run, Scripted, eventually};
use crate::attempt_log::FAILING_MS_MAX;
use crate::dead_letters::DeadLetters;
use crate::journal::Journal;
use crate::sinks::{Failure, FailureClass};
use crate::worker::failures::DEFAULT_ATTEMPTS_MAX;

pub(super) fn journal() -> (Arc<MemoryJournal>, Sink) {
    let journal = MemoryJournal::new();
    let sink = journal.put_sink(SinkKind::File { name: "unused".into() }, true, 1);
    (Arc::new(journal), sink)
}

/// Returns a destination that fails the document `bad` while the returned flag is set.
pub(super) fn failing_while_set(class: FailureClass) -> (Arc<Scripted>, Arc<AtomicBool>) {
    let switch = Arc::new(AtomicBool::new(true));
    let fails = Arc::clone(&switch);
    let scripted = Scripted::new(move |delivery, _| {
        let fails = delivery.document.as_str() == "bad" && fails.load(Ordering::SeqCst);
        async move { if fails { Err(Failure::new(class, "no")) } else { Ok(()) } }.boxed()
    });
    (Arc::new(scripted), switch)
}

pub(super) fn documents(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Waits until the cursor reaches the end and the dead letters match `expected`.
pub(super) async fn wait_for_dead_letters(
    journal: &MemoryJournal,
    expected: &[(u64, DeadLetterState)],
) {
    eventually("the dead letters match", async || {
        let cursor = journal.committed();
        let state = journal.state.lock().unwrap();
        let found: Vec<_> =
            state.dead_letters.values().map(|(one, _)| (one.sequence, one.state)).collect();
        let is_at_end = cursor.acknowledged == state.last;
        if is_at_end && found == expected { Ok(()) } else { Err(format!("{cursor:?} {found:?}")) }
    })
    .await;
}

#[tokio::test]
async fn later_events_are_blocked_by_a_rejected_one_and_follow_it_in_order() {
    use DeadLetterState::{Due, Rejected};
    let (journal, sink) = journal();
    let (scripted, switch) = failing_while_set(FailureClass::Rejected);
    journal.append(&documents(&["a", "bad", "b", "bad", "a"]));
    let run = Run::start(&journal, &sink, Arc::clone(&scripted) as _);
    wait_for_dead_letters(&journal, &[(2, Rejected), (4, Due)]).await;
    journal.append(&documents(&["bad", "b"]));
    wait_for_dead_letters(&journal, &[(2, Rejected), (4, Due), (6, Due)]).await;
    // The first dead letter is rejected again, so the later ones aren't attempted.
    let before = journal.state.lock().unwrap().dead_letters[&2].0.attempts;
    journal.redrive(&[]);
    eventually("the first dead letter is retried", async || {
        let attempts = journal.state.lock().unwrap().dead_letters[&2].0.attempts;
        if attempts == before + 1 { Ok(()) } else { Err(format!("{attempts}")) }
    })
    .await;
    run.crash().await;
    let run = Run::start(&journal, &sink, Arc::clone(&scripted) as _);
    journal.append(&documents(&["bad"]));
    wait_for_dead_letters(&journal, &[(2, Rejected), (4, Due), (6, Due), (8, Due)]).await;
    // Discarding the first dead letter unblocks the later ones, which the destination accepts.
    switch.store(false, Ordering::SeqCst);
    journal.discard(2);
    wait_for_dead_letters(&journal, &[]).await;
    journal.append(&documents(&["bad"]));
    wait_for_dead_letters(&journal, &[]).await;
    run.stop().await;
    journal.assert_no_violations();
    let delivered = scripted.delivered.lock().unwrap();
    let of_bad: Vec<u64> =
        delivered.iter().copied().filter(|n| [2, 4, 6, 8, 9].contains(n)).collect();
    assert_eq!(of_bad, [4, 6, 8, 9]);
    assert_eq!(delivered.len(), 8, "each event once");
}

#[tokio::test]
async fn with_relaxed_order_only_the_rejected_event_is_dead_lettered() {
    let (journal, mut sink) = journal();
    sink.order = Some(DeliveryOrder::Relaxed);
    let switch = Arc::new(AtomicBool::new(true));
    let is_rejecting = Arc::clone(&switch);
    let scripted = Arc::new(Scripted::new(move |delivery, _| {
        let fails = delivery.sequence == 2 && is_rejecting.load(Ordering::SeqCst);
        let rejection = Failure::new(FailureClass::Rejected, "no");
        async move { if fails { Err(rejection) } else { Ok(()) } }.boxed()
    }));
    journal.append(&documents(&["a", "a", "a"]));
    let run =
        Run::start(&journal, &Sink { attempts_max: Some(2), ..sink }, Arc::clone(&scripted) as _);
    wait_for_dead_letters(&journal, &[(2, DeadLetterState::Rejected)]).await;
    switch.store(false, Ordering::SeqCst);
    journal.redrive(&[2]);
    wait_for_dead_letters(&journal, &[]).await;
    run.stop().await;
    assert_eq!(*scripted.delivered.lock().unwrap(), [1, 3, 2]);
}

#[tokio::test]
async fn event_that_keeps_failing_while_others_succeed_is_dead_lettered() {
    let (journal, sink) = journal();
    let (scripted, _switch) = failing_while_set(FailureClass::Transient);
    journal.append(&documents(&["bad"]));
    let run = Run::start(&journal, &sink, Arc::clone(&scripted) as _);
    // As long as no event succeeds, the destination may be at fault.
    eventually("retries continue past the limit", async || {
        let tries = scripted.attempts.lock().unwrap().len();
        if tries > 2 * DEFAULT_ATTEMPTS_MAX as usize { Ok(()) } else { Err(format!("{tries}")) }
    })
    .await;
    assert!(journal.state.lock().unwrap().dead_letters.is_empty());
    journal.append(&documents(&["a"]));
    wait_for_dead_letters(&journal, &[(1, DeadLetterState::Rejected)]).await;
    run.stop().await;
}

#[test]
fn redrive_results_are_reported_before_new_dead_letters() {
    let (journal, sink) = journal();
    journal.append(&documents(&["a", "b"]));
    let events = journal.events(&super::memory::org(), 0).unwrap();
    let [old, new] = [0, 1].map(|at| super::source(&sink).renderer.delivery(&events[at], false));
    let mut queue = DeadLetters::default();
    queue.dead_letter(&new, 1, None);
    queue.record_delivered(old.sequence);
    // The cluster may have room for the new dead letter only after deleting the delivered one.
    let first = queue.take_report().unwrap();
    assert_eq!((first.delivered, first.dead_lettered.len()), (vec![1], 0));
    assert_eq!(queue.take_report().unwrap().dead_lettered[0].sequence, 2);
    assert_eq!(queue.take_report(), None);
}

#[tokio::test]
async fn dead_letters_survive_failed_reports_to_the_cluster() {
    let (journal, sink) = journal();
    let (scripted, _switch) = failing_while_set(FailureClass::Rejected);
    journal.state.lock().unwrap().commit_failures = 2;
    journal.append(&documents(&["bad", "a", "bad"]));
    let run = Run::start(&journal, &sink, scripted as _);
    wait_for_dead_letters(&journal, &[(1, DeadLetterState::Rejected), (3, DeadLetterState::Due)])
        .await;
    run.stop().await;
}

#[tokio::test]
async fn event_is_dead_lettered_after_the_configured_number_of_attempts() {
    let (journal, sink) = journal();
    let (scripted, _switch) = failing_while_set(FailureClass::Transient);
    journal.append(&documents(&["bad"]));
    let run =
        Run::start(&journal, &Sink { attempts_max: Some(3), ..sink }, Arc::clone(&scripted) as _);
    wait_for_dead_letters(&journal, &[(1, DeadLetterState::Rejected)]).await;
    run.stop().await;
    assert_eq!(scripted.attempts.lock().unwrap().len(), 3);
}

async fn wait_for_halt(journal: &MemoryJournal, cause: HaltCause) {
    eventually("the sink is halted", async || {
        let reports = &journal.state.lock().unwrap().reports;
        if reports.contains(&SinkUpdate::Halted(cause)) {
            Ok(())
        } else {
            Err(format!("{:?}", reports.last()))
        }
    })
    .await;
}

#[tokio::test]
async fn full_dead_letter_queue_suspends_the_sink_without_skipping_events() {
    let (journal, sink) = journal();
    journal.append(&vec!["bad".to_owned(); DEAD_LETTERS_MAX as usize + 5]);
    // Only this event, which is beyond the window, can show that the destination works.
    journal.append(&documents(&["a"]));
    let run = Run::start(&journal, &sink, failing_while_set(FailureClass::Rejected).0);
    wait_for_halt(&journal, HaltCause::LettersFull).await;
    assert_eq!(run.stop().await.acknowledged, DEAD_LETTERS_MAX);
}

#[tokio::test]
async fn five_days_of_failures_across_leaders_disable_a_sink() {
    let (journal, sink) = journal();
    journal.append(&documents(&["bad"]));
    let failure = DeliveryFailure {
        since: unix_ms() - FAILING_MS_MAX,
        status: None,
        reason: "no".into(),
        next_try_at: 0,
    };
    journal.state.lock().unwrap().cursors.get_mut(&sink.sink_id).unwrap().last_failure =
        Some(failure);
    let run = Run::start(&journal, &sink, failing_while_set(FailureClass::Down).0);
    wait_for_halt(&journal, HaltCause::Failing).await;
    run.stop().await;
}

/// Waits until two reports have carried a failure, so that the first one's decision is made. Returns its start.
async fn wait_for_failure_without_halt(journal: &MemoryJournal) -> u64 {
    let is_failure =
        |one: &&SinkUpdate| matches!(one, SinkUpdate::Tried { last_failure: Some(_), .. });
    eventually("a failure is reported twice", async || {
        let count = journal.state.lock().unwrap().reports.iter().filter(is_failure).count();
        if count >= 2 { Ok(()) } else { Err(format!("{count} reports")) }
    })
    .await;
    let halted = SinkUpdate::Halted(HaltCause::Failing);
    assert!(!journal.state.lock().unwrap().reports.contains(&halted));
    journal.committed().last_failure.unwrap().since
}

#[tokio::test]
async fn time_spent_switched_off_does_not_count_toward_the_five_days() {
    let (journal, sink) = journal();
    journal.append(&documents(&["bad"]));
    let since = unix_ms() - 2 * FAILING_MS_MAX;
    let failure = DeliveryFailure { since, status: None, reason: "no".into(), next_try_at: 0 };
    journal.state.lock().unwrap().cursors.get_mut(&sink.sink_id).unwrap().last_failure =
        Some(failure);
    journal.state.lock().unwrap().clock_gaps.record_outage(since + FAILING_MS_MAX / 2, unix_ms());
    let run = Run::start(&journal, &sink, failing_while_set(FailureClass::Down).0);
    assert_eq!(wait_for_failure_without_halt(&journal).await, since);
    journal.state.lock().unwrap().clock_lead_ms = FAILING_MS_MAX / 2;
    wait_for_halt(&journal, HaltCause::Failing).await;
    run.stop().await;
}

#[tokio::test]
async fn a_failure_that_begins_while_the_clock_is_behind_gets_its_five_days() {
    let (journal, sink) = journal();
    journal.append(&documents(&["bad"]));
    journal.state.lock().unwrap().clock_lead_ms = 2 * FAILING_MS_MAX;
    let cluster_ms = unix_ms() + 2 * FAILING_MS_MAX;
    let run = Run::start(&journal, &sink, failing_while_set(FailureClass::Down).0);
    assert!(wait_for_failure_without_halt(&journal).await >= cluster_ms);
    run.stop().await;
}
