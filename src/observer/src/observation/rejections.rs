//! Rejects a document's changes, from one link or from all links, and records the resulting gaps.

use peat_gateway_api_types::GapReason;
use peat_gateway_crypto::sha256;
use peat_gateway_materialized::untrusted::ChunkError;
use peat_gateway_mesh::json::JSON_DEPTH_MAX;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::{DOCUMENT_KEY_BYTES_MAX, DocumentKey};
use peat_gateway_state::space::ReadError;

use super::{Observation, nesting};
use crate::document::limits::ApplyError;
use crate::document::replica::Replica;
use crate::document_message::DocumentMessage;
use crate::gaps::FormationGaps;
use crate::journal::Journal;
use crate::reply::LinkId;

/// A link is closed after this many malformed frames.
pub(crate) const MALFORMED_MAX: u32 = 100;
/// The number of characters that are shown of a key that is over the limit.
const KEY_PREFIX_CHARS: usize = 80;

impl<J: Journal> Observation<J> {
    /// Rejects a device's message, and raises an alarm if it is too large. Other links keep syncing the
    /// document.
    pub(super) fn reject_message(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        error: &ChunkError,
    ) {
        if matches!(error, ChunkError::TooLarge(_)) {
            self.hold_for_link(link, document, GapReason::DocumentTooLarge, &error.to_string());
        } else {
            self.record_gap(
                GapReason::DocumentRejected,
                link,
                Some(document.as_str()),
                &error.to_string(),
            );
        }
        self.count_malformed(link);
    }

    /// Puts the document on hold for a link whose changes invalidated the replica. Other links get a rebuilt
    /// replica.
    pub(super) fn discard_replica(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        reason: GapReason,
        detail: &str,
    ) {
        self.hold_for_link(link, document, reason, detail);
        self.output.pause();
        // The rebuilt replica may lack changes that the exchanges consider shared. Pending replies stay valid.
        self.links.forget_exchanges(document);
    }

    /// Puts the document on hold for this link only.
    pub(super) fn hold_for_link(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        reason: GapReason,
        detail: &str,
    ) {
        self.metrics.documents_unanswered.inc();
        self.gaps().record(reason, Some(document.as_str()), self.links.key_of(link), detail);
        let Some(state) = self.links.get_mut(link) else { return };
        if state.rejected.hold(document, self.now.instant) {
            tracing::error!(
                org = %self.store.org, app = %self.store.app, %document, link, reason = detail,
                "rejected a device's changes to a document; they remain in the mesh until this is resolved"
            );
        }
    }

    pub(super) fn hold(&mut self, document: &DocumentKey, reason: &str) {
        self.replicas.take(document);
        self.forget_exchanges(document);
        self.metrics.documents_unanswered.inc();
        // If the journal rejected the document, the pipeline has already recorded that, with the device.
        let gaps = self.gaps();
        let key = document.as_str();
        if !gaps.has(GapReason::DocumentRejected, key) {
            gaps.record(GapReason::DocumentRejected, Some(key), None, reason);
        }
        if self.quarantine.hold(document, self.now.instant) {
            tracing::error!(
                org = %self.store.org, app = %self.store.app, %document, reason,
                "document put on hold; its changes remain in the mesh until this is resolved"
            );
        }
        // Devices don't repeat an offer that got no reply.
        let now = self.now.instant;
        self.devices.record_dropped(document, self.quarantine.until(document, now).unwrap_or(now));
    }

    pub(super) fn forget_exchanges(&mut self, document: &DocumentKey) {
        self.links.forget_exchanges(document);
        self.output.forget_document(document);
    }

    /// Skips a frame that is malformed or has an invalid document key.
    pub(super) fn reject_frame(&mut self, link: LinkId, message: &DocumentMessage) {
        match message.key() {
            Err(reason) => self.record_gap(GapReason::MalformedFrame, link, None, reason),
            Ok("") => {
                self.record_gap(GapReason::MalformedFrame, link, None, "a document key is empty")
            }
            Ok(key) if matches!(message, DocumentMessage::Tombstone { .. }) => {
                self.gaps().clear_document(&abbreviate(key), |_, _| true);
            }
            Ok(key) => {
                let bytes = key.len();
                let detail =
                    format!("the key has {bytes} bytes; the limit is {DOCUMENT_KEY_BYTES_MAX}");
                self.record_gap(GapReason::KeyTooLong, link, Some(&abbreviate(key)), &detail);
            }
        }
        self.count_malformed(link);
    }

    /// Skips a frame of the windowed-history sync mode, which the gateway doesn't implement.
    pub(crate) fn skip_windowed_history(&self, link: LinkId, key: &str) {
        let detail = "the device sent windowed history, which isn't supported";
        self.record_gap(GapReason::DocumentRejected, link, Some(&abbreviate(key)), detail);
    }

    /// Updates a document's gaps for events that were accepted from a link. Returns whether the
    /// document is nested too deeply.
    pub(super) fn update_gaps(
        &self,
        link: LinkId,
        document: &DocumentKey,
        replica: &Replica,
        events: &[NewEvent],
    ) -> bool {
        let gaps = self.gaps();
        let key = document.as_str();
        let sender = self.links.key_of(link);
        let was_too_deep = gaps.has(GapReason::NestingTooDeep, key);
        let is_too_deep = !replica.is_deleted()
            && (was_too_deep
                || events.iter().any(|event| nesting::may_be_too_deep(&event.patches)))
            && replica.state().is_too_deep();
        gaps.clear_document(key, |reason, device| match reason {
            // Only the journal knows whether there is room now.
            GapReason::DocumentQuota => false,
            GapReason::NestingTooDeep => !is_too_deep,
            // Another device's write doesn't deliver what this one couldn't.
            _ => replica.is_deleted() || device.is_none() || device == sender,
        });
        if is_too_deep && !was_too_deep {
            self.record_gap(GapReason::NestingTooDeep, link, Some(key), &too_deep_detail());
        }
        is_too_deep
    }

    /// Restores the gaps of documents that an earlier leader found nested too deeply. They are
    /// stored, so devices don't send them again.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(crate) fn restore_gaps(&self) -> Result<(), ReadError> {
        let gaps = self.gaps();
        self.store.scan(|key, document| {
            if document.too_deep == Some(true) {
                gaps.record(
                    GapReason::NestingTooDeep,
                    Some(key.as_str()),
                    document.holder,
                    &too_deep_detail(),
                );
            }
        })
    }

    /// Records a gap, and logs it once.
    pub(super) fn record_gap(
        &self,
        reason: GapReason,
        link: LinkId,
        document: Option<&str>,
        detail: &str,
    ) {
        if self.gaps().record(reason, document, self.links.key_of(link), detail) {
            tracing::warn!(
                org = %self.store.org, app = %self.store.app, document, link, reason = reason.name(), detail,
                "skipped a device's input; the formation is incomplete"
            );
        }
    }

    /// Records or clears the gap of a device that has stopped pushing its writes.
    pub(crate) fn record_pushing(&self, link: LinkId, is_pushing: bool) {
        if is_pushing {
            self.gaps().clear(GapReason::DeviceNotPushing, self.links.key_of(link));
        } else {
            let detail = "the device responds to requests, but doesn't push or list its documents";
            self.record_gap(GapReason::DeviceNotPushing, link, None, detail);
        }
    }

    pub(super) fn gaps(&self) -> FormationGaps {
        self.metrics.gaps.of(&self.store.org, &self.store.app)
    }

    /// Skips a message that Automerge can't decode or apply.
    pub(super) fn malformed(&mut self, link: LinkId) {
        self.record_gap(
            GapReason::MalformedFrame,
            link,
            None,
            "a sync message or change is invalid",
        );
        self.count_malformed(link);
    }

    fn count_malformed(&mut self, link: LinkId) {
        self.metrics.frames_malformed.inc();
        let Some(state) = self.links.get_mut(link) else { return };
        state.malformed += 1;
        if state.malformed == MALFORMED_MAX + 1 {
            self.links.close(link);
        }
    }
}

/// Returns a valid key as it is. Shortens a longer one, with a hash that keeps distinct keys distinct.
fn abbreviate(key: &str) -> String {
    if key.len() <= DOCUMENT_KEY_BYTES_MAX {
        return key.to_owned();
    }
    let prefix: String = key.chars().take(KEY_PREFIX_CHARS).collect();
    format!("{prefix}…{}", hex::encode(&sha256::digest(key)[..4]))
}

/// Distinguishes size limits from other failures.
pub(super) fn classify(error: &ApplyError) -> GapReason {
    match error {
        ApplyError::TooLarge(_) | ApplyError::EventTooLarge { .. } | ApplyError::DecodeLimit(_) => {
            GapReason::DocumentTooLarge
        }
        ApplyError::Invalid(_) => GapReason::DocumentRejected,
    }
}

fn too_deep_detail() -> String {
    format!("objects below level {JSON_DEPTH_MAX} read as null")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_size_limit_is_reported_as_too_large() {
        for error in [
            ApplyError::TooLarge(17 << 20),
            ApplyError::EventTooLarge { what: "document", bytes: 40 << 20 },
            ChunkError::TooLarge("too many operations").into(),
        ] {
            assert_eq!(classify(&error), GapReason::DocumentTooLarge, "{error}");
        }
        // The wording of the message must not matter.
        let invalid = ApplyError::Invalid("a sequence number is larger than expected".into());
        assert_eq!(classify(&invalid), GapReason::DocumentRejected);
    }
}
