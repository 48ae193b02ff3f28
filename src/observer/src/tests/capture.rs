//! Replays recorded traffic of real devices, and compares the replies with those of a stock observer.

use std::collections::{BTreeMap, BTreeSet};

use automerge::Automerge;
use automerge::sync::{Message, State, SyncDoc};
use bytes::Bytes;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::json;
use peat_gateway_mesh::tombstone::Tombstone;
use peat_gateway_state::command::{AppendChanges, DocumentBatch, RowForm, SequencedEvent};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use prometheus::Registry;
use serde::Deserialize;

use super::fake_journal::FakeJournal;
use super::harness::{device, stored_json};
use crate::document_message::{DocumentMessage, split_frame};
use crate::journal::Journal;
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::EXISTENCE_GUARD;
use crate::observation::Observation;

const LINK: u64 = 1;
const CAPTURES: &[(&str, &str)] = &[
    ("v060", include_str!("../../../mesh-protocol/tests/vectors/live_capture_v060.json")),
    ("v081", include_str!("../../../mesh-protocol/tests/vectors/live_capture_v081.json")),
    ("rc25", include_str!("../../../mesh-protocol/tests/vectors/live_capture_rc25.json")),
    (
        "observer accepts",
        include_str!("../../../mesh-protocol/tests/vectors/live_capture_observer_accepts.json"),
    ),
];

#[derive(Deserialize)]
struct Capture {
    frames: Vec<Recorded>,
}

#[derive(Deserialize)]
struct Recorded {
    dir: String,
    doc_key: String,
    payload: String,
    #[serde(rename = "type")]
    kind: String,
}

impl Recorded {
    fn frame(&self) -> Frame {
        let byte = u8::from_str_radix(self.kind.trim_start_matches("0x"), 16).unwrap();
        Frame {
            key: self.doc_key.clone(),
            kind: FrameKind::from_byte(byte).unwrap(),
            payload: Bytes::from(hex::decode(&self.payload).unwrap()),
        }
    }
}

/// The recorded observer's final state: stock replicas of everything that the device sent.
#[derive(Default)]
struct Stock {
    documents: BTreeMap<String, (Automerge, State)>,
    deleted: BTreeSet<String>,
}

impl Stock {
    fn take(&mut self, received: &DocumentMessage) {
        match received {
            DocumentMessage::Sync { key, payload, .. } if !self.deleted.contains(key) => {
                let (document, state) = self.documents.entry(key.clone()).or_default();
                let message = Message::decode(payload).unwrap();
                document.receive_sync_message(state, message).unwrap();
            }
            DocumentMessage::Snapshot { key, payload, is_listed: false }
                if !self.deleted.contains(key) =>
            {
                let (document, _) = self.documents.entry(key.clone()).or_default();
                document.merge(&mut Automerge::load(payload).unwrap()).unwrap();
            }
            DocumentMessage::Tombstone { key, payload, .. } => {
                assert_eq!(Tombstone::decode(payload).unwrap().document_key(), *key);
                self.documents.remove(key);
                self.deleted.insert(key.clone());
            }
            DocumentMessage::Malformed(reason) => panic!("a recorded frame is malformed: {reason}"),
            _ => {}
        }
    }
}

fn commit(observation: &mut Observation<FakeJournal>, journal: &FakeJournal, org: &OrgId) {
    while let Some(item) = observation.output.next_item() {
        let append = AppendChanges {
            fence: journal.fence(),
            org_id: org.clone(),
            batches: vec![DocumentBatch {
                app_id: item.app,
                document: item.document,
                events: item.events.into_iter().map(SequencedEvent::Inline).collect(),
                sender: None,
            }],
            rows: RowForm::Shared,
        };
        let outcome = journal.append(&append);
        assert!(matches!(outcome, peat_gateway_state::Outcome::Appended { .. }), "{outcome:?}");
        observation.committed(item.ticket);
    }
}

#[test]
fn replayed_captures_produce_the_recorded_heads_and_documents() {
    for (name, text) in CAPTURES {
        println!("capture {name}");
        let capture: Capture = serde_json::from_str(text).unwrap();
        let org = OrgId::from_trusted("acme");
        let app = AppId::from_trusted("alpha");
        let journal = FakeJournal::new();
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let mut observation = Observation::new(
            org.clone(),
            app.clone(),
            journal.clone(),
            metrics.clone(),
            Moment::now(),
        );
        observation.connect(LINK, device(1), Moment::now());
        let mut stock = Stock::default();
        let mut ours: BTreeMap<String, Vec<Message>> = BTreeMap::new();
        let mut theirs: BTreeMap<String, Vec<Message>> = BTreeMap::new();
        for recorded in &capture.frames {
            let frame = recorded.frame();
            if recorded.dir == "observer->node" {
                if frame.kind == FrameKind::DeltaSync {
                    let reply = Message::decode(&frame.payload).unwrap();
                    theirs.entry(frame.key).or_default().push(reply);
                }
                continue;
            }
            for received in split_frame(frame, false, &metrics) {
                stock.take(&received);
                observation.take(LINK, received, Moment::now()).unwrap();
                for (device, document) in observation.postponed_deletions() {
                    observation.confirm_suspect(device, document, Moment::now()).unwrap();
                }
                commit(&mut observation, &journal, &org);
                for reply in observation.output.take_replies() {
                    let message = Message::decode(&reply.payload).unwrap();
                    assert!(message.changes.iter().eq([EXISTENCE_GUARD]));
                    ours.entry(reply.document.to_string()).or_default().push(message);
                }
            }
        }
        assert!(observation.links.take_closing().is_empty());
        assert!(!theirs.is_empty(), "the capture contains replies");
        for (key, theirs) in &theirs {
            let ours = &ours[key];
            // A capture may end before its last reply, so the observer may produce more replies.
            assert!(ours.len() >= theirs.len(), "{key}: a reply is missing");
            for (ours, theirs) in ours.iter().zip(theirs) {
                assert_eq!((&ours.heads, &ours.need), (&theirs.heads, &theirs.need), "{key}");
                let last_sync =
                    |message: &Message| message.have.first().map(|have| have.last_sync.clone());
                assert_eq!(last_sync(ours), last_sync(theirs), "{key}");
            }
        }
        for (key, (document, _)) in &stock.documents {
            let stored = journal.stored_document(&org, &app, &DocumentKey::from_trusted(key));
            let stored = stored.unwrap().unwrap_or_else(|| panic!("{key} is not stored"));
            assert_eq!(stored_json(&stored), json::document(document));
        }
        for key in &stock.deleted {
            let stored = journal.stored_document(&org, &app, &DocumentKey::from_trusted(key));
            assert!(stored.unwrap().unwrap().deleted, "{key} is deleted");
        }
    }
}
