//! Tests with the real pipeline that a device gets a reply only after its changes are committed.

use automerge::sync::{Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{ActorId, Automerge, ROOT};
use peat_gateway_api_types::GapReason;
use tokio::time::timeout;

use super::fake_journal::{FakeJournal, Mode};
use super::harness::{Harness, LINK, WAIT_TIMEOUT, app, device, everything, key, org, written};
use crate::document_message::DocumentMessage;
use crate::journal::pipeline::{ITEM_EVENTS_MAX, Notice, QUEUE_ITEMS_MAX};
use crate::moment::Moment;

#[tokio::test]
async fn no_reply_is_sent_while_the_commit_is_pending() {
    let mut harness = Harness::new();
    harness.journal.set_mode(Mode::Blocks);
    harness.push("docs:a", &written(3));
    harness.submit().await;
    tokio::task::yield_now().await;
    assert!(
        harness.replied_documents().is_empty() && harness.observation.output.has_pending_replies()
    );
    assert!(harness.notices_in.try_recv().is_err(), "nothing is settled");
    harness.journal.set_mode(Mode::Commits);
    harness.settled().await;
    assert_eq!(harness.replied_documents(), ["docs:a"]);
}

#[tokio::test]
async fn reply_waits_for_changes_from_other_links_to_commit() {
    let mut harness = Harness::new();
    let mut document = written(2);
    harness.observation.connect(2, device(2), Moment::now());
    harness.push("docs:a", &document);
    harness.journal.set_mode(Mode::Blocks);
    harness.submit().await;
    // The other link announces the same heads, which aren't committed yet.
    document.set_actor(ActorId::random());
    let announcement = document.generate_sync_message(&mut State::new()).unwrap();
    let payload = announcement.encode().into();
    let message = DocumentMessage::Sync { key: "docs:a".into(), payload, is_listed: false };
    harness.observation.take(2, message, Moment::now()).unwrap();
    assert!(harness.replied_documents().is_empty());
    harness.journal.set_mode(Mode::Commits);
    harness.settled().await;
    assert_eq!(harness.observation.output.take_replies().len(), 2);
}

#[tokio::test]
async fn unknown_outcome_stops_the_pipeline_without_a_reply() {
    let mut harness = Harness::new();
    harness.journal.set_mode(Mode::Unknown);
    harness.push("docs:a", &written(1));
    harness.submit().await;
    let ended = timeout(WAIT_TIMEOUT, &mut harness.pipeline).await.unwrap().unwrap();
    assert!(ended.is_err());
    assert!(harness.notices_in.try_recv().is_err() && harness.replied_documents().is_empty());
}

#[tokio::test]
async fn full_journal_delays_replies_and_loses_nothing() {
    let mut harness = Harness::new();
    harness.journal.set_mode(Mode::Full);
    harness.push("docs:a", &written(4));
    harness.submit().await;
    let waited = timeout(WAIT_TIMEOUT, async {
        while harness.proposer.metrics.journal_waits.get() < 2 {
            tokio::task::yield_now().await;
        }
    });
    waited.await.expect("the pipeline retries");
    assert!(harness.replied_documents().is_empty());
    harness.journal.set_mode(Mode::Commits);
    harness.settled().await;
    assert_eq!(harness.replied_documents(), ["docs:a"]);
    assert_eq!(harness.journal.hashes(&app(), &key("docs:a")).len(), 4);
}

#[tokio::test]
async fn rejected_document_is_put_on_hold_and_others_continue() {
    let mut harness = Harness::new();
    harness.journal.set_mode(Mode::Rejects(key("docs:b")));
    for name in ["docs:a", "docs:b", "docs:c"] {
        harness.push(name, &written(2));
    }
    harness.submit().await;
    let mut failures = 0;
    let mut replies = Vec::new();
    while replies.len() < 2 {
        let seen = harness.settled().await;
        failures += seen.iter().filter(|notice| matches!(notice, Notice::Failed(..))).count();
        replies.extend(harness.replied_documents());
    }
    assert_eq!(replies, ["docs:a", "docs:c"]);
    assert_eq!(failures, 1);
    assert_eq!(harness.proposer.metrics.documents_unanswered.get(), 1);
    harness.push("docs:b", &written(1));
    assert!(!harness.observation.output.has_items(), "the document is on hold");
}

/// More documents than any table of the observer has room for, and a quota that falls below what it has counted on.
#[tokio::test]
async fn documents_over_the_quota_are_not_proposed_and_have_their_own_gap() {
    let mut harness = Harness::new();
    let metrics = harness.proposer.metrics.clone();
    let _tracked = metrics.gaps.track(&org(), &app());
    let document = written(1);
    harness.push("docs:stored", &document);
    harness.submit().await;
    harness.settled().await;
    harness.journal.set_document_quota(1);
    harness.push("docs:rejected", &document);
    harness.submit().await;
    assert!(matches!(harness.settled().await[..], [Notice::OverQuota(_)]));
    let replies = harness.observation.output.take_replies();
    let parking = replies.iter().find(|reply| reply.document == key("docs:rejected")).unwrap();
    assert_eq!(Message::decode(&parking.payload).unwrap().heads, [], "it acknowledges nothing");

    let message = everything(&document);
    for number in 0..10_100 {
        harness.send_message(LINK, &format!("docs:{number}"), message.clone());
    }
    harness.push("docs:rejected", &document);
    assert!(!harness.observation.output.has_items());
    let report = metrics.gaps.report_at(std::time::Instant::now(), |_, _| Vec::new());
    assert!(report[0].gaps_by_reason.keys().eq(&[GapReason::DocumentQuota]), "{report:?}");
    let summaries = harness.observation.devices.summarize(2, std::time::Instant::now());
    assert_eq!(summaries[0].1.outstanding, 10_101);

    harness.push("docs:stored", &written(1));
    assert!(harness.observation.output.has_items(), "a stored document needs no room");
}

#[tokio::test]
async fn change_over_one_mebibyte_is_staged_in_parts() {
    let mut harness = Harness::new();
    let mut document = Automerge::new();
    document
        .transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, "big", "x".repeat(3 << 20)))
        .unwrap();
    harness.push("docs:big", &document);
    harness.submit().await;
    harness.settled().await;
    assert_eq!(harness.replied_documents(), ["docs:big"]);
    assert!(harness.journal.stored.lock().unwrap().parts.len() > 3);
    assert_eq!(harness.journal.hashes(&app(), &key("docs:big")).len(), 1);
}

#[tokio::test]
async fn change_over_the_limit_puts_its_document_on_hold() {
    let mut harness = Harness::new();
    let mut document = Automerge::new();
    document
        .transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, "big", "x".repeat(17 << 20)))
        .unwrap();
    harness.push("docs:big", &document);
    harness.push("docs:a", &written(1));
    harness.submit().await;
    harness.settled().await;
    assert_eq!(harness.replied_documents(), ["docs:a"]);
    assert_eq!(harness.proposer.metrics.documents_unanswered.get(), 1);
}

#[tokio::test]
async fn a_replica_that_diverged_is_rebuilt_and_its_links_close() {
    let mut harness = Harness::new();
    harness.push("docs:a", &written(2));
    harness.observation.diverged(&key("docs:a"), Moment::now());
    assert_eq!(harness.observation.links.take_closing(), [LINK]);
    assert!(
        harness.replied_documents().is_empty() && !harness.observation.output.has_pending_replies()
    );
}

#[tokio::test]
async fn malformed_frames_are_counted_and_eventually_close_the_link() {
    let mut harness = Harness::new();
    for _ in 0..100 {
        let message = DocumentMessage::Sync {
            key: "docs:a".into(),
            payload: vec![1, 2, 3].into(),
            is_listed: false,
        };
        harness.observation.take(LINK, message, Moment::now()).unwrap();
    }
    assert!(harness.observation.links.take_closing().is_empty());
    let message = DocumentMessage::Snapshot {
        key: "docs:a".into(),
        payload: vec![4].into(),
        is_listed: false,
    };
    harness.observation.take(LINK, message, Moment::now()).unwrap();
    assert_eq!(harness.observation.links.take_closing(), [LINK]);
    assert_eq!(harness.proposer.metrics.frames_malformed.get(), 101);
}

#[tokio::test]
async fn deleted_history_ignores_late_changes_and_its_tombstone_is_journaled_once() {
    let mut harness = Harness::new();
    let tombstone = || DocumentMessage::Tombstone {
        key: "docs:a".into(),
        deleted_by: "node-a".into(),
        payload: b"tombstone".as_slice().into(),
    };
    let mut document = written(2);
    harness.push("docs:a", &document);
    harness.observation.take(LINK, tombstone(), Moment::now()).unwrap();
    harness.observation.take(LINK, tombstone(), Moment::now()).unwrap();
    document.empty_commit(automerge::transaction::CommitOptions::default());
    harness.push("docs:a", &document);
    harness.submit().await;
    harness.settled().await;
    let stored = harness.journal.stored.lock().unwrap();
    assert_eq!(stored.events.len(), 3, "two changes and one tombstone");
    drop(stored);
    harness.observation.take(LINK, tombstone(), Moment::now()).unwrap();
    assert!(!harness.observation.output.has_items());
}

#[tokio::test]
async fn formation_that_reads_no_notices_does_not_stall_the_pipeline() {
    let mut harness = Harness::new();
    let submitting = async {
        for number in 0..QUEUE_ITEMS_MAX + 2 * ITEM_EVENTS_MAX {
            harness.push(&format!("docs:{number}"), &written(1));
            harness.submit().await;
        }
    };
    timeout(WAIT_TIMEOUT, submitting).await.expect("the pipeline keeps taking items");
}

/// Submits documents while a commit is in flight, and lets the journal continue in `mode`. Returns what it then holds.
async fn commit_backlog(documents: usize, mode: Mode) -> FakeJournal {
    let mut harness = Harness::new();
    harness.journal.set_mode(Mode::Blocks);
    let submitting = async {
        for number in 0..documents {
            harness.push(&format!("docs:{number}"), &written(1));
            harness.submit().await;
        }
    };
    timeout(WAIT_TIMEOUT, submitting).await.expect("the next proposal has room for them");
    harness.journal.set_mode(mode);
    while harness.observation.output.committed() < documents as u64 {
        harness.settled().await;
    }
    harness.journal
}

#[tokio::test]
async fn documents_that_arrive_during_a_commit_share_the_next_one() {
    let journal = commit_backlog(400, Mode::Commits).await;
    let stored = journal.stored.lock().unwrap();
    assert_eq!(stored.events.len(), 400);
    assert!(stored.proposals <= 2, "{} proposals", stored.proposals);
}

#[tokio::test]
async fn rejected_document_in_a_full_command_costs_few_proposals_and_keeps_the_others_in_order() {
    let journal = commit_backlog(400, Mode::Rejects(key("docs:300"))).await;
    let stored = journal.stored.lock().unwrap();
    let others =
        (0..400).filter(|number| *number != 300).map(|number| key(&format!("docs:{number}")));
    assert!(stored.events.iter().map(|(_, document, _)| document.clone()).eq(others));
    assert!(stored.proposals <= 50, "{} proposals", stored.proposals);
}
