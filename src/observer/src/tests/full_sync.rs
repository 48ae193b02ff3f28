//! Full syncs, polls and probes load only the documents that need attention.

use std::time::{Duration, Instant};

use automerge::sync::{Message, State, SyncDoc as _};
use automerge::transaction::Transactable as _;
use automerge::{Automerge, AutomergeError, ROOT};

use super::harness::{Harness, LINK, device, everything, key, written};
use crate::device::Pace;
use crate::document_message::DocumentMessage;
use crate::moment::Moment;

/// Returns a new leader whose journal has the document as `docs:a`.
async fn after_failover(document: &Automerge) -> Harness {
    let mut harness = Harness::new();
    harness.push("docs:a", document);
    harness.submit().await;
    harness.settled().await;
    Harness::over(harness.journal.clone())
}

fn list(harness: &mut Harness, document: &Automerge) {
    let payload = document.generate_sync_message(&mut State::new()).unwrap().encode().into();
    let entry = DocumentMessage::Sync { key: "docs:a".into(), payload, is_listed: true };
    harness.observation.take(LINK, entry, Moment::now()).unwrap();
}

fn edited(document: &Automerge) -> Automerge {
    let mut edited = document.fork();
    edited.transact::<_, _, AutomergeError>(|tx| tx.put(ROOT, "n", "edited")).unwrap();
    edited
}

#[tokio::test]
async fn listed_document_is_loaded_and_requested_only_if_it_has_changed() {
    let document = written(3);
    let mut harness = after_failover(&document).await;
    list(&mut harness, &document);
    assert_eq!(harness.observation.replica_json(&key("docs:a")), None);
    assert!(harness.replied_documents().is_empty());

    list(&mut harness, &edited(&document));
    assert_eq!(harness.replied_documents(), ["docs:a"]);
    assert_eq!(harness.observation.links.incomplete(LINK), 1);
}

#[tokio::test]
async fn list_completes_a_request_that_another_device_fulfilled_before_an_eviction() {
    let document = written(3);
    let mut harness = after_failover(&document).await;
    let newer = edited(&document);
    harness.proposer.metrics.memory.set_limit(0);
    list(&mut harness, &newer);
    harness.observation.connect(2, device(2), Moment::now());
    for key in ["docs:a", "docs:b"] {
        harness.send_message(2, key, everything(&newer));
        harness.submit().await;
        harness.settled().await;
    }
    assert_eq!(harness.observation.replica_json(&key("docs:a")), None, "it was evicted");
    assert_eq!(harness.observation.links.incomplete(LINK), 1);

    list(&mut harness, &newer);
    assert_eq!(harness.observation.links.incomplete(LINK), 0);
}

#[tokio::test]
async fn unchanged_document_gets_the_same_replies_without_being_loaded() {
    let mut document = written(3);
    let mut loaded = Harness::new();
    let mut evicted = Harness::new();
    evicted.proposer.metrics.memory.set_limit(0);
    for harness in [&mut loaded, &mut evicted] {
        for key in ["docs:a", "docs:b"] {
            harness.push(key, &document);
            harness.submit().await;
            harness.settled().await;
        }
        harness.observation.output.take_replies();
    }

    let start = Instant::now();
    let mut sync = State::new();
    let mut probes = 0;
    let mut confirmations = 0;
    // Each step is longer than the delays of probes and confirmations, however long the setup took.
    for step in 1..=6 {
        let now = start + Duration::from_secs(3 * step);
        // The device alternates between new offers and the reports of a parked sync state.
        if step % 2 == 0 {
            sync = State::new();
        }
        let due = [&mut loaded, &mut evicted]
            .map(|one| one.observation.due_probes(LINK, now, Pace::UNLIMITED));
        for probe in due[0].iter().filter(|probe| probe.key == "docs:a") {
            probes += 1;
            document
                .receive_sync_message(&mut sync, Message::decode(&probe.payload).unwrap())
                .unwrap();
        }
        let Some(message) = document.generate_sync_message(&mut sync) else { continue };
        let [expected, replies] = [&mut loaded, &mut evicted].map(|harness| {
            let payload = message.clone().encode().into();
            let report = DocumentMessage::Sync { key: "docs:a".into(), payload, is_listed: false };
            harness.observation.take(LINK, report, Moment::at(now)).unwrap();
            harness.observation.output.take_replies()
        });
        assert_eq!(replies, expected, "step {step}");
        for reply in replies {
            confirmations += 1;
            document
                .receive_sync_message(&mut sync, Message::decode(&reply.payload).unwrap())
                .unwrap();
        }
    }
    assert!(probes > 0 && confirmations > 0, "{probes} probes, {confirmations} confirmations");
    assert!(loaded.observation.replica_json(&key("docs:a")).is_some());
    assert_eq!(evicted.observation.replica_json(&key("docs:a")), None);
}
