//! Events for sinks that have opted in to decoded records or decrypted values. (ADR 0063)
//!
//! The journal keeps what the devices sent. An event is decoded before anything else is done to it, so unwrapping and
//! redaction see the plaintext. This is also where a sink notices that it must withhold content that stays encoded.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use peat_gateway_crypto::sha256;
use peat_gateway_mesh::decode::{self, ApplicationKey, DecryptError};
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{Decoding, EventKind, JournalEvent, Splice, WithheldContent};

use super::redaction::Redactor;
use super::versions;

/// Decodes one sink's events.
#[derive(Default)]
pub(crate) struct Decoder {
    decoding: Decoding,
    keys: BTreeMap<AppId, ApplicationKey>,
    /// A digest of the settings and the keys.
    pub(crate) fingerprint: [u8; 32],
    withheld: Mutex<Vec<WithheldContent>>,
}

/// Why a destination doesn't get the readable content of a document.
#[derive(Default)]
struct Omission {
    decryption_error: Cell<Option<DecryptError>>,
    is_withheld: Cell<bool>,
}

impl Decoder {
    pub(crate) fn new(
        decoding: Decoding,
        keys: BTreeMap<AppId, ApplicationKey>,
        fingerprint: [u8; 32],
    ) -> Self {
        Self { decoding, keys, fingerprint, withheld: Mutex::default() }
    }

    /// Starts the fingerprint of a decoder. The application keys follow, if it decrypts.
    pub(crate) fn fingerprint_of(decoding: Decoding) -> sha256::Hasher {
        let mut inputs = sha256::Hasher::new();
        inputs.update([u8::from(decoding.records), u8::from(decoding.decrypt)]);
        inputs
    }

    pub(crate) fn is_on(&self) -> bool {
        self.decoding.is_on()
    }

    pub(crate) fn decrypts(&self) -> bool {
        self.decoding.decrypt
    }

    /// Returns the events that were rendered without their readable content, and aren't recorded yet.
    pub(crate) fn withheld(&self) -> Vec<WithheldContent> {
        self.lock_withheld().clone()
    }

    /// Forgets the entries that the sink's coverage now has.
    pub(crate) fn forget_withheld(&self, recorded: &[WithheldContent]) {
        self.lock_withheld().retain(|entry| !recorded.contains(entry));
    }

    fn lock_withheld(&self) -> MutexGuard<'_, Vec<WithheldContent>> {
        self.withheld.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an event with decoded content. A change becomes one patch that replaces the whole document, as it also
    /// does if the redactor withholds content, because patches would carry pieces of it.
    pub(crate) fn event<'e>(
        &self,
        stored: &'e JournaledEvent,
        unwraps: bool,
        redactor: Option<&Redactor>,
    ) -> Cow<'e, JournaledEvent> {
        if !self.is_on() && redactor.is_none() {
            return Cow::Borrowed(stored);
        }
        let original = &stored.event;
        let before = original
            .images
            .as_ref()
            .and_then(|images| images.before.as_ref()?.apply(stored_after(original)));
        // An unreadable `before` leaves nothing wrong in the destination.
        let new_before = before
            .as_deref()
            .and_then(|content| self.content(original, content, redactor, &Omission::default()));
        let omission = Omission::default();
        let new_after = self.content(original, stored_after(original), redactor, &omission);
        let summary = original.provenance.as_ref().and_then(|from| from.versions.as_ref());
        let new_summary = summary.and_then(|text| {
            versions::rewritten(text, |content| {
                self.content(original, content, redactor, &omission)
            })
        });
        self.record_omission(stored, &omission);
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
            event.patches = [br#"[{"action":"put","path":[],"value":"#, value, b"}]"].concat();
            event.wrapping = None;
        } else if event.kind == EventKind::Snapshot && new_after.is_some() {
            event.patches = after.to_vec();
            event.wrapping = None;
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

    fn record_omission(&self, stored: &JournaledEvent, omission: &Omission) {
        let error = omission.decryption_error.get().map(|error| error.to_string());
        if error.is_some() || omission.is_withheld.get() {
            let JournalEvent { app_id, document, .. } = &stored.event;
            WithheldContent::new(app_id.clone(), document.clone(), stored.sequence, error)
                .add_to(&mut self.lock_withheld());
        }
    }

    /// Returns a document's decoded content; `None` if it stays as it is.
    fn content(
        &self,
        event: &JournalEvent,
        content: &[u8],
        redactor: Option<&Redactor>,
        omission: &Omission,
    ) -> Option<String> {
        let decrypted =
            self.decoding.decrypt.then(|| decode::decrypt(content, self.keys.get(&event.app_id)));
        let plaintext = decrypted.unwrap_or(Ok(None)).unwrap_or_else(|error| {
            omission.decryption_error.set(Some(error));
            None
        });
        let content = plaintext.as_ref().map_or(content, String::as_bytes);
        let collection = event.document.collection();
        let record = self.decoding.records.then(|| decode::record(collection, content)).flatten();
        let Some(redactor) = redactor else { return record.or(plaintext) };
        let unwrapped = value_wrapper::unwrap_content(content);
        let stored = unwrapped.as_ref().map_or(content, String::as_bytes);
        let delivered = record.as_ref().map_or(stored, String::as_bytes);
        let replaced = if redactor.misses_moved_field(collection, stored, self.decoding.records) {
            "null".to_owned()
        } else if redactor.withholds(delivered) {
            String::from_utf8_lossy(delivered).into_owned()
        } else {
            // The plaintext may be a wrapper itself.
            return record.or_else(|| plaintext.map(|text| unwrapped.unwrap_or(text)));
        };
        omission.is_withheld.set(true);
        Some(replaced)
    }
}

/// Returns the document after an event as the journal stores it; empty for a tombstone.
pub(crate) fn stored_after(event: &JournalEvent) -> &[u8] {
    match (event.kind, &event.images) {
        (EventKind::Snapshot, _) => &event.patches,
        (EventKind::Change, Some(images)) => &images.after,
        (EventKind::Change, None) | (EventKind::Tombstone | EventKind::Presence, _) => &[],
    }
}
