//! Events for sinks that have opted in to decoded records or decrypted values. (ADR 0063)
//!
//! The journal keeps what the devices sent. An event is decoded before anything else is done to it, so unwrapping and
//! redaction see the plaintext.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use peat_gateway_mesh::decode::{self, ApplicationKey, DecryptError};
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{Decoding, EventKind, JournalEvent, Splice};

use super::render::stored_after;
use super::versions;

/// Decodes one sink's events.
#[derive(Default)]
pub(crate) struct Decoder {
    decoding: Decoding,
    keys: BTreeMap<AppId, ApplicationKey>,
    /// A digest of the settings and the keys.
    pub(crate) fingerprint: [u8; 32],
    /// For each formation, the first document that couldn't be decrypted. A new key starts a new decoder.
    failures: Mutex<BTreeMap<AppId, (DocumentKey, DecryptError)>>,
}

impl Decoder {
    pub(crate) fn new(
        decoding: Decoding,
        keys: BTreeMap<AppId, ApplicationKey>,
        fingerprint: [u8; 32],
    ) -> Self {
        Self { decoding, keys, fingerprint, failures: Mutex::default() }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.decoding.is_on()
    }

    /// Returns a warning for each formation whose values have been delivered encrypted.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let warning = |(app, (document, error)): (&AppId, &(DocumentKey, DecryptError))| {
            format!(
                "failed to decrypt {document} of {app}, which was delivered encrypted: {error}; set the key with \
                 `formation application-key set`, then run `sink backfill`"
            )
        };
        failures.iter().map(warning).collect()
    }

    /// Returns an event with decoded content. A change becomes one patch that replaces the whole document.
    pub(crate) fn event<'e>(
        &self,
        stored: &'e JournaledEvent,
        unwraps: bool,
    ) -> Cow<'e, JournaledEvent> {
        if !self.is_on() {
            return Cow::Borrowed(stored);
        }
        let original = &stored.event;
        let before = original
            .images
            .as_ref()
            .and_then(|images| images.before.as_ref()?.apply(stored_after(original)));
        let new_before = before.as_deref().and_then(|content| self.content(original, content));
        let new_after = self.content(original, stored_after(original));
        let summary = original.provenance.as_ref().and_then(|from| from.versions.as_ref());
        let new_summary = summary
            .and_then(|text| versions::rewritten(text, |content| self.content(original, content)));
        if new_before.is_none() && new_after.is_none() && new_summary.is_none() {
            return Cow::Borrowed(stored);
        }
        let mut decoded = stored.clone();
        let event = &mut decoded.event;
        let after = new_after.as_ref().map_or_else(|| stored_after(original), String::as_bytes);
        if event.kind == EventKind::Change && (new_after.is_some() || new_before.is_some()) {
            let unwrapped = (unwraps && new_after.is_none())
                .then(|| value_wrapper::unwrap_content(after))
                .flatten();
            let value = unwrapped.as_ref().map_or(after, String::as_bytes);
            (event.patches, event.wrapping) =
                ([br#"[{"action":"put","path":[],"value":"#, value, b"}]"].concat(), None);
        } else if event.kind == EventKind::Snapshot && new_after.is_some() {
            (event.patches, event.wrapping) = (after.to_vec(), None);
        }
        if let Some(images) = &mut event.images {
            if event.kind == EventKind::Change {
                images.after = after.to_vec();
            }
            images.is_after_wrapped &= new_after.is_none();
            images.is_before_wrapped &= new_before.is_none();
            images.before = new_before
                .map(String::into_bytes)
                .or(before)
                .map(|before| Splice::between(after, &before));
        }
        if let Some(provenance) = &mut event.provenance {
            provenance.versions = new_summary.or_else(|| provenance.versions.take());
        }
        Cow::Owned(decoded)
    }

    /// Returns a document's decoded content; `None` if it stays as it is.
    fn content(&self, event: &JournalEvent, content: &[u8]) -> Option<String> {
        let decrypted =
            self.decoding.decrypt.then(|| decode::decrypt(content, self.keys.get(&event.app_id)));
        let plaintext = decrypted.unwrap_or(Ok(None)).unwrap_or_else(|error| {
            let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
            failures.entry(event.app_id.clone()).or_insert_with(|| (event.document.clone(), error));
            None
        });
        let content = plaintext.as_ref().map_or(content, String::as_bytes);
        let record =
            self.decoding.records.then(|| decode::record(event.document.collection(), content));
        record.flatten().or(plaintext)
    }
}
