//! An oversized change is ignored on the link that sent it, and delays no other link or document.

use std::collections::VecDeque;
use std::sync::Arc;

use automerge::transaction::Transactable;
use automerge::{ActorId, AutoCommit, Automerge, ObjType, ROOT};
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::command::EventBody;
use tokio::sync::Semaphore;

use super::harness::{Harness, LINK, app, device, everything, key, written};
use crate::document_message::DocumentMessage;
use crate::formation::observe;
use crate::link::connection::{Arrival, Receipt};
use crate::moment::Moment;

/// Builds a document whose second change has patches too large for the journal, because each has a long key.
fn oversized() -> (Automerge, Automerge) {
    let mut document = AutoCommit::new();
    let map = document.put_object(ROOT, "k".repeat(2 << 20), ObjType::Map).unwrap();
    document.commit();
    let before = Automerge::load(&document.save()).unwrap();
    for at in 0..20 {
        document.put(&map, format!("{at}"), at).unwrap();
    }
    (before, Automerge::load(&document.save()).unwrap())
}

#[tokio::test]
async fn change_with_oversized_patches_is_rejected_and_other_devices_keep_syncing() {
    let mut harness = Harness::new();
    let (before, after) = oversized();
    harness.push("docs:a", &after);
    harness.submit().await;
    harness.settled().await;
    assert!(harness.replied_documents().is_empty());
    assert_eq!(
        harness.journal.hashes(&app(), &key("docs:a")).len(),
        1,
        "the first change is small"
    );
    assert_eq!(harness.proposer.metrics.documents_unanswered.get(), 1);
    harness.push("docs:a", &after);
    assert!(!harness.observation.output.has_items(), "the document is on hold for this link");

    // Another device lacks the oversized change, and adds a small change.
    harness.observation.connect(2, device(2), Moment::now());
    let mut other = before.with_actor(ActorId::random());
    other.transact::<_, _, automerge::AutomergeError>(|tx| tx.put(ROOT, "n", 1)).unwrap();
    harness.send_message(2, "docs:a", everything(&other));
    harness.submit().await;
    harness.settled().await;
    assert_eq!(harness.replied_documents(), ["docs:a"]);
    assert_eq!(harness.journal.hashes(&app(), &key("docs:a")).len(), 2);
}

#[tokio::test]
async fn document_on_hold_can_be_deleted() {
    let mut harness = Harness::new();
    harness.push("docs:a", &oversized().1);
    let tombstone = DocumentMessage::Tombstone {
        key: "docs:a".into(),
        deleted_by: "node-a".into(),
        payload: b"tombstone".as_slice().into(),
    };
    harness.observation.take(LINK, tombstone, Moment::now()).unwrap();
    harness.submit().await;
    harness.settled().await;
    harness.settled().await;
    let stored = harness.journal.stored.lock().unwrap();
    let bodies = Vec::from_iter(stored.events.iter().map(|(_, _, event)| &event.body));
    assert!(matches!(bodies[..], [EventBody::Change { .. }, EventBody::Tombstone]), "{bodies:?}");
}

#[tokio::test]
async fn frames_wait_in_order_while_the_pipeline_backlog_is_full() {
    let mut harness = Harness::new();
    let permits = Arc::new(Semaphore::new(100));
    let mut frames = VecDeque::new();
    for at in 0..20 {
        let mut document = written(1);
        document
            .transact::<_, _, automerge::AutomergeError>(|tx| {
                tx.put(ROOT, "x", "x".repeat(5 << 20))
            })
            .unwrap();
        let payload = everything(&document).encode().into();
        let frame = Frame { key: format!("docs:{at}"), kind: FrameKind::DeltaSync, payload };
        let permit = Arc::clone(&permits).try_acquire_owned().unwrap();
        frames.push_back(Arrival::Frame {
            link: LINK,
            frame,
            is_listed: false,
            receipt: Receipt::new(permit),
        });
    }
    let metrics = harness.proposer.metrics.clone();
    // The formation's own limit must apply, and not the node's budget.
    metrics.memory.set_limit(u64::MAX);
    let mut seen = Vec::new();
    let mut rounds = 0;
    while !frames.is_empty() {
        observe(&mut harness.observation, &mut frames, &metrics, Moment::now).unwrap();
        assert_eq!(permits.available_permits(), 100 - frames.len());
        while let Some(item) = harness.observation.output.next_item() {
            seen.push(item.document.to_string());
            harness.observation.committed(item.ticket);
        }
        rounds += 1;
        assert!(rounds <= 20, "{} frames are stuck", frames.len());
    }
    assert!(rounds > 1, "all frames were processed in one round");
    seen.dedup();
    assert_eq!(seen, (0..20).map(|at| format!("docs:{at}")).collect::<Vec<_>>());
}
