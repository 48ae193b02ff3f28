//! Passes on the revocations that devices hold while a restored cluster relearns them, even if a policy or a quota keeps
//! their documents out of the journal. (ADR 0007)

use std::collections::HashSet;
use std::hash::BuildHasher as _;

use peat_gateway_control::enrollment::adoption::DOCUMENT_BYTES_MAX;
use peat_gateway_mesh::announcement::REVOCATIONS;
use peat_gateway_state::ids::DocumentKey;
use serde_json::Value;
use tokio::sync::mpsc;

use super::Observation;
use crate::document::standalone::{self, Reading};
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::reply::{LinkId, SyncReply, Urgency};

/// Maximum number of revocations that wait to be verified. Further ones are read when a device next mentions them.
const QUEUED_MAX: usize = 10_000;
/// Maximum number of remembered versions and requests. At the limit, all are forgotten.
const HANDLED_MAX: usize = 100_000;

pub(super) struct Relearning {
    found: mpsc::Sender<Value>,
    /// Hashes of the versions that have been passed on, and of those that a link has been asked for.
    handled: HashSet<u64>,
}

impl<J: Journal> Observation<J> {
    /// Returns the contents of the revocations that devices mention from now on, until the receiver is dropped.
    pub(crate) fn watch_revocations(&mut self) -> mpsc::Receiver<Value> {
        let (found, receiver) = mpsc::channel(QUEUED_MAX);
        self.relearning = Some(Relearning { found, handled: HashSet::new() });
        receiver
    }

    /// Looks at a message about any document. Returns whether it has replied, which it does only if `is_skipped`.
    pub(super) fn relearn(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        message: &DocumentMessage,
        is_skipped: bool,
    ) -> bool {
        let is_revocation =
            |_: &_| document.as_str().split_once(':').is_some_and(|(name, _)| name == REVOCATIONS);
        self.relearning.take_if(|relearning| relearning.found.is_closed());
        let Some(Relearning { found, handled }) = self.relearning.as_mut().filter(is_revocation)
        else {
            return false;
        };
        if handled.len() >= HANDLED_MAX {
            handled.clear();
        }
        let version = handled.hasher().hash_one((document, message.heads()));
        let reading = match message {
            _ if handled.contains(&version) => None,
            DocumentMessage::Snapshot { payload, .. } if payload.len() <= DOCUMENT_BYTES_MAX => {
                standalone::read_snapshot(payload)
            }
            DocumentMessage::Sync { payload, .. } if payload.len() <= DOCUMENT_BYTES_MAX => {
                standalone::read_sync(payload)
            }
            _ => None,
        };
        match reading {
            Some(Reading::Content(content)) => {
                handled.extend(found.try_send(content).ok().map(|()| version))
            }
            Some(Reading::Request(payload))
                if is_skipped && handled.insert(handled.hasher().hash_one((version, link))) =>
            {
                let reply = SyncReply {
                    link,
                    document: document.clone(),
                    payload,
                    urgency: Urgency::Critical,
                };
                self.output.reply_when_committed(0, reply);
                return true;
            }
            _ => {}
        }
        false
    }
}
