//! Only frames whose cost is known to be small may be processed on the async runtime.

use automerge::transaction::Transactable as _;
use automerge::{Automerge, AutomergeError, ObjType, ROOT};
use peat_gateway_mesh::frame::{Frame, FrameKind};

use super::harness::{Harness, LINK, everything, written};

const KEY: &str = "docs:1";

fn is_light(harness: &Harness, kind: FrameKind, payload: Vec<u8>) -> bool {
    harness.observation.is_light(LINK, &Frame { key: KEY.into(), kind, payload: payload.into() })
}

/// Returns a message with only the newest change of a document.
fn newest(document: &Automerge) -> automerge::sync::Message {
    let mut message = everything(document);
    message.changes = message.changes.iter().last().unwrap().to_vec().into();
    message
}

/// Returns a copy of the document with one more change, which inserts this many nulls.
fn extended(document: &Automerge, nulls: usize) -> Automerge {
    let mut document = document.clone();
    let insert = document.transact::<_, _, AutomergeError>(|transaction| {
        let list = transaction.put_object(ROOT, "list", ObjType::List)?;
        (0..nulls).try_for_each(|index| transaction.insert(&list, index, ()))
    });
    insert.unwrap();
    document
}

#[tokio::test]
async fn small_change_and_known_snapshot_are_light_once_their_document_is_loaded() {
    let mut harness = Harness::new();
    let document = written(3);
    let next = extended(&document, 3);
    assert!(
        !is_light(&harness, FrameKind::DeltaSync, newest(&next).encode()),
        "it has to be loaded"
    );
    harness.push(KEY, &document);
    assert!(is_light(&harness, FrameKind::DeltaSync, newest(&next).encode()));
    assert!(is_light(&harness, FrameKind::StateSnapshot, document.save()));
    assert!(!is_light(&harness, FrameKind::StateSnapshot, next.save()), "it has to be decoded");
}

#[tokio::test]
async fn small_frame_that_can_cause_much_work_is_not_light() {
    let mut harness = Harness::new();
    let document = written(3);
    harness.push(KEY, &document);
    let small = extended(&document, 1);
    let large = extended(&document, 5_000);
    let many_operations = newest(&large).encode();
    assert!(many_operations.len() < 400, "{} bytes", many_operations.len());
    assert!(!is_light(&harness, FrameKind::DeltaSync, many_operations));

    let mut whole = newest(&small);
    whole.changes = small.save().into();
    assert!(!is_light(&harness, FrameKind::DeltaSync, whole.encode()), "a saved document");

    harness.send_message(LINK, KEY, newest(&extended(&small, 5_000)));
    assert!(
        !is_light(&harness, FrameKind::DeltaSync, newest(&small).encode()),
        "it completes an orphan"
    );

    let mut harness = Harness::new();
    harness.push(KEY, &large);
    let next = newest(&extended(&large, 1)).encode();
    assert!(
        !is_light(&harness, FrameKind::DeltaSync, next),
        "a large document may have to be rendered"
    );
}
