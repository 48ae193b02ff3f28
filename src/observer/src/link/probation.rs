//! Reads a device's certificate from a link that is not admitted yet.
//!
//! The mesh protocol presents no certificate on a connection. A device publishes it as the document
//! `certificates:<key>`, so the gateway probes for that document and syncs only it. Nothing is
//! journaled, acknowledged or revealed in the meantime.

use std::time::Duration;

use automerge::Automerge;
use automerge::sync::{Message, State, SyncDoc as _};
use peat_gateway_control::enrollment::adoption::{DOCUMENT_BYTES_MAX, document_key, published};
use peat_gateway_mesh::batch::SyncBatch;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::json;
use peat_gateway_mesh::link::{Link, LinkEvent};
use peat_gateway_state::ids::PublicKey;

use crate::document::chunks;
use crate::observation::probe;

/// How long a device has to deliver its certificate, on a local network. After that, it is rejected.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The round trips that are added to the timeout. The exchange takes two, behind the device's first push.
const TIMEOUT_ROUND_TRIPS: u32 = 60;
/// Maximum bytes of frames that are kept for the observation. Further frames are dropped, and the check that
/// every admitted link begins with requests them again.
const KEPT_BYTES_MAX: usize = 1 << 20;
/// Maximum number of messages about the certificate's document. After that, the device is rejected.
const MESSAGES_MAX: usize = 16;

/// Returns the certificate that a device publishes, and adds what the device sent to `kept`.
pub(super) async fn certificate_of(
    link: &mut Link,
    kept: &mut Vec<LinkEvent>,
) -> Option<MeshCertificate> {
    let timeout = TIMEOUT + link.sender().stats().round_trip * TIMEOUT_ROUND_TRIPS;
    tokio::time::timeout(timeout, receive(link, kept)).await.ok().flatten()
}

async fn receive(link: &mut Link, kept: &mut Vec<LinkEvent>) -> Option<MeshCertificate> {
    let device = PublicKey(*link.peer_id().as_bytes());
    let key = document_key(device);
    let (mut room, mut messages) = (KEPT_BYTES_MAX, 0);
    link.send(probe(&key)).await.ok()?;
    while messages < MESSAGES_MAX {
        let event = link.recv().await?;
        let (LinkEvent::Frame(frame) | LinkEvent::Listed(frame)) = &event else { continue };
        let mut entries = match frame.kind {
            FrameKind::SyncBatch => {
                SyncBatch::decode(&frame.payload).map(|batch| batch.entries).unwrap_or_default()
            }
            _ => vec![frame.clone()],
        };
        entries.retain(|entry| entry.key == key && entry.payload.len() <= DOCUMENT_BYTES_MAX);
        let bytes = size_of::<LinkEvent>() + frame.key.len() + frame.payload.len();
        if let Some(left) = room.checked_sub(bytes) {
            room = left;
            kept.push(event);
        }
        let Some(entry) = entries.pop() else { continue };
        messages += 1;
        match tokio::task::spawn_blocking(move || read(&entry, device)).await.ok()? {
            Some(Step::Found(certificate)) => return Some(*certificate),
            Some(Step::Request(request)) => link.send(request).await.ok()?,
            None => {}
        }
    }
    None
}

enum Step {
    Found(Box<MeshCertificate>),
    /// The device has only announced the document. This frame requests all of it.
    Request(Frame),
}

fn read(frame: &Frame, device: PublicKey) -> Option<Step> {
    let document = match frame.kind {
        FrameKind::StateSnapshot => chunks::document(&frame.payload).ok()?,
        FrameKind::DeltaSync => {
            let message = Message::decode(&frame.payload).ok()?;
            let changes = chunks::changes_of(&message).ok()?;
            if changes.is_empty() {
                let request = Automerge::new().generate_sync_message(&mut State::new())?;
                let request = Frame { payload: request.encode().into(), ..frame.clone() };
                // A device without the document would create an empty one in response.
                return (!message.heads.is_empty()).then_some(Step::Request(request));
            }
            chunks::document(&chunks::concatenated(&changes)).ok()?
        }
        _ => return None,
    };
    published(&json::document(&document), device).map(|found| Step::Found(Box::new(found)))
}
