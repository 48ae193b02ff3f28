//! Documents with short histories, which are materialized from their first change.

use automerge::sync::{State, SyncDoc as _};
use automerge::transaction::Transactable as _;
use automerge::{ActorId, AutoCommit, ObjType, ROOT};
use serde_json::json;

use super::fleet::Fleet;
use super::harness::{Harness, LINK, app, device, everything, key, org, stored_json, written};
use crate::document::aging::Aging;
use crate::document::replica::Replica;
use crate::journal::Journal as _;
use crate::moment::Moment;
use crate::observation::versions::Transport;

/// The share of a GiB that each of 50,000 documents gets, less a connection's sync state.
const HOT_DOCUMENT_BYTES_MAX: usize = (1 << 30) / 50_000 - 500;

#[test]
fn a_small_document_takes_little_memory_at_every_age() {
    for transport in [Transport::Sync, Transport::Snapshot] {
        let mut fleet = Fleet::new(1, transport, Aging::default());
        fleet.connect(0);
        for step in 0..60 {
            fleet.update_many(0, 5);
            assert!(
                fleet.replica_bytes() <= HOT_DOCUMENT_BYTES_MAX,
                "{} bytes in step {step}",
                fleet.replica_bytes()
            );
        }
    }
}

#[test]
fn a_long_text_is_kept_in_automerge() {
    let mut document = AutoCommit::new();
    let text = document.put_object(ROOT, "text", ObjType::Text).unwrap();
    document.splice_text(&text, 0, 0, &"x".repeat(50_000)).unwrap();
    let mut replica = Replica::default();
    replica.begin_message(Aging::default(), 0);
    assert!(replica.apply_all(document.get_changes(&[])).1.is_none());
    assert!(!replica.is_materialized());
}

/// A device that is restored from an image may write different changes under an actor ID that it has used.
#[tokio::test]
async fn a_document_with_a_reused_actor_id_is_the_same_after_it_is_loaded_again() {
    let mut original = AutoCommit::new().with_actor(ActorId::from([1; 16]));
    original.put(ROOT, "base", 1).unwrap();
    let mut restored =
        AutoCommit::load(&original.save()).unwrap().with_actor(ActorId::from([1; 16]));
    original.put(ROOT, "lost", 2).unwrap();
    restored.put(ROOT, "found", 3).unwrap();
    let mut harness = Harness::new();
    // The branches are merged only if they come from different devices.
    harness.observation.connect(LINK + 1, device(2), Moment::now());
    for (link, document) in [(LINK, &mut original), (LINK + 1, &mut restored)] {
        harness.send_message(link, "cells:a", everything(document.document()));
        harness.submit().await;
        harness.settled().await;
    }
    let stored = harness.journal.stored_document(&org(), &app(), &key("cells:a")).unwrap().unwrap();
    assert_eq!(stored_json(&stored), json!({"base": 1, "lost": 2, "found": 3}));
}

#[tokio::test]
async fn a_relayed_copy_is_confirmed_only_once_the_original_is_committed() {
    let mut harness = Harness::new();
    let document = written(3);
    let relay = LINK + 1;
    harness.observation.connect(relay, device(2), Moment::now());
    harness.push("cells:a", &document);
    harness.send_message(
        relay,
        "cells:a",
        document.generate_sync_message(&mut State::new()).unwrap(),
    );
    let relay_got_reply = |harness: &mut Harness| {
        harness.observation.output.take_replies().iter().any(|reply| reply.link == relay)
    };
    assert!(!relay_got_reply(&mut harness));
    harness.submit().await;
    harness.settled().await;
    assert!(relay_got_reply(&mut harness));
    assert_eq!(harness.journal.hashes(&app(), &key("cells:a")).len(), 3);
}
