//! Tests for snapshots: which are loaded, what is journaled, and how deleted documents are handled.

use std::time::{Duration, Instant};

use automerge::transaction::Transactable;
use automerge::{ActorId, Automerge, AutomergeError, ROOT};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::EventBody;
use peat_gateway_state::record::EventKind;

use super::harness::{Harness, LINK, app, key, org, written};
use crate::device::Sample;
use crate::document_message::DocumentMessage;
use crate::journal::Journal as _;
use crate::moment::Moment;

const KEY: &str = "platforms:unit-1";

/// Makes a change with a new actor, as released peat-mesh versions do.
fn change(document: &mut Automerge, value: i64) {
    document.set_actor(ActorId::random());
    document.transact::<_, _, AutomergeError>(|tx| tx.put(ROOT, "n", value)).unwrap();
}

fn send_snapshot(harness: &mut Harness, payload: Vec<u8>) {
    let message =
        DocumentMessage::Snapshot { key: KEY.into(), payload: payload.into(), is_listed: false };
    harness.observation.take(LINK, message, Moment::now()).unwrap();
}

async fn journal(harness: &mut Harness) {
    harness.submit().await;
    harness.settled().await;
}

/// Returns the last event's stored bytes, and what consumers see of it.
fn last_event(harness: &Harness) -> (EventBody, String) {
    let stored = harness.journal.stored.lock().unwrap();
    let (_, _, event) = stored.events.last().expect("an event");
    assert_eq!(event.kind(), EventKind::Snapshot);
    (event.body.clone(), String::from_utf8(event.patches.clone()).unwrap())
}

#[tokio::test]
async fn growing_history_is_journaled_incrementally() {
    let mut harness = Harness::new();
    let mut document = written(200);
    send_snapshot(&mut harness, document.save());
    journal(&mut harness).await;
    assert!(matches!(last_event(&harness).0, EventBody::Snapshot { .. }));
    for value in 1000..1010 {
        change(&mut document, value);
        send_snapshot(&mut harness, document.save());
        journal(&mut harness).await;
        let (body, content) = last_event(&harness);
        let EventBody::Extension { hashes, changes, .. } = body else { panic!("{body:?}") };
        assert_eq!((hashes.len(), content), (1, format!("{{\"n\":{value}}}")));
        assert!(changes.len() < 200, "{} bytes for one change", changes.len());
    }
    assert_eq!(harness.journal.hashes(&app(), &key(KEY)).len(), 210);
}

#[tokio::test]
async fn snapshot_with_known_heads_is_not_loaded_even_by_a_new_leader() {
    let mut harness = Harness::new();
    let mut document = written(3);
    let old = document.save();
    change(&mut document, 9);
    send_snapshot(&mut harness, document.save());
    journal(&mut harness).await;
    for mut corrupt in [document.save(), old.clone()] {
        // The heads identify the document, so the corrupt bytes after them are never read.
        let end = corrupt.len() - 20;
        corrupt[end..].fill(0);
        send_snapshot(&mut harness, corrupt);
    }
    let metrics = &harness.proposer.metrics;
    assert_eq!((metrics.snapshots_known.get(), metrics.frames_malformed.get()), (2, 0));
    assert!(!harness.observation.output.has_items());

    let mut next = Harness::over(harness.journal.clone());
    send_snapshot(&mut next, old);
    assert_eq!(next.proposer.metrics.snapshots_known.get(), 1);
}

#[tokio::test]
async fn deleted_document_that_a_device_still_has_is_restored() {
    let mut harness = Harness::new();
    let document = written(3);
    send_snapshot(&mut harness, document.save());
    journal(&mut harness).await;
    let tombstone = DocumentMessage::Tombstone {
        key: KEY.into(),
        deleted_by: "node-b".into(),
        payload: b"tombstone".as_slice().into(),
    };
    harness.observation.take(LINK, tombstone.clone(), Moment::now()).unwrap();
    journal(&mut harness).await;
    let deleted_at =
        |harness: &Harness, time: u64| harness.journal.set_modified_at(&key(KEY), time);

    // The device may not have received the tombstone yet.
    deleted_at(&harness, unix_ms());
    send_snapshot(&mut harness, document.save());
    assert!(!harness.observation.output.has_items());
    // The device has had time to receive the tombstone.
    deleted_at(&harness, unix_ms() - 60_000);
    send_snapshot(&mut harness, document.save());
    journal(&mut harness).await;
    assert_eq!(last_event(&harness).1, "{\"n\":2}");
    let is_deleted = |harness: &Harness| {
        harness.journal.document_head(&org(), &app(), &key(KEY)).unwrap().unwrap().deleted
    };
    assert!(!is_deleted(&harness));
    // Devices resend their documents and tombstones indefinitely.
    let events = harness.journal.stored.lock().unwrap().events.len();
    send_snapshot(&mut harness, document.save());
    harness.observation.take(LINK, tombstone, Moment::now()).unwrap();
    assert!(!harness.observation.output.has_items() && !is_deleted(&harness));
    assert_eq!(harness.journal.stored.lock().unwrap().events.len(), events);
}

#[tokio::test]
async fn json_stored_in_one_field_is_unwrapped_for_sinks() {
    let mut harness = Harness::new();
    let mut document = Automerge::new();
    let json = br#"{"name": "alpha", "position": [48.1, 11.5]}"#;
    document.transact::<_, _, AutomergeError>(|tx| tx.put(ROOT, "data", json.to_vec())).unwrap();
    harness.push("reports:1", &document);
    send_snapshot(&mut harness, document.save());
    harness.submit().await;
    harness.settled().await;
    let stored = harness.journal.stored.lock().unwrap();
    let patches: Vec<serde_json::Value> = stored
        .events
        .iter()
        .map(|event| serde_json::from_slice(&event.2.patches).unwrap())
        .collect();
    let content: serde_json::Value = serde_json::from_slice(json).unwrap();
    let whole = serde_json::json!([{
        "action": "put", "path": [], "value": content, "stored_in": "data"
    }]);
    assert_eq!(patches, [whole, content]);
}

#[tokio::test]
async fn known_tombstone_does_not_load_a_replica() {
    let mut harness = Harness::new();
    let payload = b"tombstone".as_slice().into();
    let tombstone =
        DocumentMessage::Tombstone { key: KEY.into(), deleted_by: "node-b".into(), payload };
    harness.observation.take(LINK, tombstone.clone(), Moment::now()).unwrap();
    journal(&mut harness).await;
    let mut next = Harness::over(harness.journal.clone());
    next.observation.take(LINK, tombstone, Moment::now()).unwrap();
    assert_eq!(next.observation.replica_json(&key(KEY)), None);
}

#[tokio::test]
async fn deferred_snapshots_are_outstanding_and_are_stored_after_a_disconnect() {
    let mut harness = Harness::new();
    let now = Instant::now();
    let keys: Vec<String> = (0..5).map(|number| format!("platforms:{number}")).collect();
    for key in &keys {
        let mut document = Automerge::new();
        (0..600).for_each(|value| change(&mut document, value));
        let key = key.clone();
        let payload = document.save().into();
        let message = DocumentMessage::Snapshot { key, payload, is_listed: true };
        harness.observation.take(LINK, message, Moment::at(now)).unwrap();
        harness.observation.finish_event(now + Duration::from_millis(10));
    }
    assert!(harness.observation.deferred_until().is_some());
    harness.observation.disconnect(LINK, &Sample::default(), Moment::now());
    let outstanding = |harness: &mut Harness| {
        let committed = harness.observation.output.committed();
        harness.observation.devices.summarize(committed, now)[0].1.outstanding
    };
    assert_eq!(outstanding(&mut harness), 5);
    while let Some(due) = harness.observation.deferred_until() {
        harness.observation.process_deferred(Moment::at(due)).unwrap();
    }
    harness.submit().await;
    while harness.observation.output.committed() < harness.observation.output.newest_ticket() {
        harness.settled().await;
    }
    assert_eq!(outstanding(&mut harness), 0);
    assert!(keys.iter().all(|text| harness.journal.hashes(&app(), &key(text)).len() == 600));
}
