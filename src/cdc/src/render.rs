//! Turns journaled events into one sink's deliveries, according to its decoding, payload, unwrapping and
//! redaction.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::ids::SinkId;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{
    DeletedContent, DeletionReason, DeviceTime, EventKind, JournalEvent, Payload, Sink,
    derived_event_id,
};

use super::decoder::{Decoder, stored_after};
use super::encoder::{self, State};
use super::location::Locator;
use super::redaction::Redactor;
use super::sinks::credentials::SinkCredentials;
use super::sinks::{Delivery, Invalid, Location, Settings};
use super::{unwrap, versions};

/// Renders events for one sink. The result depends only on the event and the sink's settings.
pub(crate) struct Renderer {
    org: OrgId,
    payload: Payload,
    unwrap_value: Option<bool>,
    redactor: Option<Redactor>,
    omits_before: bool,
    has_device_time: bool,
    pub(crate) has_presence: bool,
    /// Whether consumers may expect the schema of cluster version 8, which forbids `reason`.
    pub(crate) predates_reasons: bool,
    /// Events up to this sequence may have been delivered with other settings, so their IDs depend on their bytes.
    pub(crate) reformatted_through: u64,
    /// The sequences of the deletions that the sink sends whatever its filter. A later erasure restarts the worker.
    pub(crate) erasures: BTreeSet<u64>,
    sink_id: SinkId,
    /// What the formations that were deleted before the worker started have left. A later removal restarts it.
    pub(crate) deleted: Vec<DeletedContent>,
    pub(crate) decoder: Decoder,
    /// Set if the sink writes locations.
    pub(crate) locator: Option<Arc<Locator>>,
}

impl Renderer {
    /// Builds a sink's renderer. Fails if its redaction settings are invalid.
    pub(crate) fn new(
        sink: &Sink,
        credentials: &SinkCredentials,
        decoder: Decoder,
    ) -> Result<Self, Invalid> {
        let options = Settings::read(&sink.sink_type)?.events.clone();
        let redacts = sink.redaction.is_some() || !options.keep_fields.is_empty();
        let redaction = sink.redaction.clone().unwrap_or_default();
        let key = credentials.hash_key.as_ref();
        let redactor = redacts
            .then(|| Redactor::keeping(&options.keep_fields, &redaction, key))
            .transpose()?;
        Ok(Self {
            org: sink.org_id.clone(),
            payload: sink.payload.unwrap_or_default(),
            // Fields inside the wrapper's text would escape redaction.
            unwrap_value: if redactor.is_some() { Some(true) } else { sink.unwrap_value },
            redactor,
            omits_before: options.omit_before,
            has_device_time: sink.device_time == Some(true),
            has_presence: options.presence,
            predates_reasons: false,
            reformatted_through: 0,
            erasures: BTreeSet::new(),
            sink_id: sink.sink_id.clone(),
            deleted: Vec::new(),
            decoder,
            locator: None,
        })
    }

    /// Whether a journaled event was recorded without the images that this sink needs.
    pub(crate) fn lacks_images(&self, event: &JournalEvent) -> bool {
        event.images.is_none()
            && (self.payload == Payload::State || self.redactor.is_some() || self.decoder.is_on())
    }

    /// Whether it is worth rebuilding an event's images. If they serve only its location, it is delivered without them.
    pub(crate) fn wants_images(&self, event: &JournalEvent) -> bool {
        let is_unlocated =
            self.locator.is_some() && event.kind == EventKind::Change && event.images.is_none();
        is_unlocated || self.lacks_images(event)
    }

    /// Returns the location after an event that is decoded, or [prepared](Self::prepare).
    pub(crate) fn location(&self, event: &JournalEvent) -> Location {
        let Some(locator) = &self.locator else { return Location::default() };
        let Some(after) = self.after(event) else { return Location::default() };
        let device_time = event.device_time.as_ref().filter(|time| self.delivers(time));
        let rules = locator.rules().inspect_err(|error| {
            tracing::error!(%error, "failed to read the policies; delivering an event without its position");
        });
        let content = self.redacted(after);
        Location {
            position: rules
                .ok()
                .and_then(|rules| rules.position(&event.app_id, &event.document, &content)),
            device_time_ms: device_time.and_then(|time| time.reading.plausible()),
        }
    }

    /// Returns an event with its patches and versions decoded, unwrapped and redacted.
    pub(crate) fn prepare(&self, stored: &JournaledEvent) -> JournaledEvent {
        if stored.event.kind == EventKind::Presence {
            return stored.clone();
        }
        let mut prepared = self.prepared(&self.decoded(stored)).into_owned();
        prepared.event.device_time.take_if(|time| !self.delivers(time));
        prepared
    }

    /// Whether an event of the journal is a deleted formation's, and not for this sink.
    pub(crate) fn withholds(&self, stored: &JournaledEvent) -> bool {
        let deletion = self.deletion_of(stored);
        deletion.is_some_and(|one| !one.reaches(&self.sink_id, stored.sequence, stored.event.kind))
    }

    fn deletion_of(&self, stored: &JournaledEvent) -> Option<&DeletedContent> {
        self.deleted.iter().find(|one| one.covers(&stored.event.app_id, stored.sequence))
    }

    /// Encodes an event for delivery.
    pub(crate) fn delivery(&self, stored: &JournaledEvent, is_dead_letter: bool) -> Delivery {
        if stored.event.kind == EventKind::Presence {
            return Delivery { is_dead_letter, ..encoder::presence(&self.org, stored) };
        }
        let stored = &*self.decoded(stored);
        let event = &stored.event;
        let mut body = self.body(stored);
        let mut event_id = event.event_id;
        // Release 0.1.0 may have sent this event with its reason, and an ID always means the same bytes. (INV-3)
        let omits_reason = self.reason(event) != event.deletion_reason();
        if omits_reason || (1..=self.reformatted_through).contains(&stored.sequence) {
            event_id = derived_event_id(&event_id, &body);
            let event = JournalEvent { event_id, ..event.clone() };
            body = self.body(&JournaledEvent { sequence: stored.sequence, event });
        }
        Delivery {
            sequence: stored.sequence,
            event_id,
            app: event.app_id.clone(),
            document: event.document.clone(),
            observed_at: event.observed_at,
            body,
            is_dead_letter,
            kind: event.kind.word(),
            unjournaled: None,
            location: self.location(event),
        }
    }

    fn decoded<'e>(&self, stored: &'e JournaledEvent) -> Cow<'e, JournaledEvent> {
        let JournaledEvent { sequence, event } = stored;
        let is_blank =
            |one: &DeletedContent| one.is_blank_for(&self.sink_id, *sequence, event.kind);
        if event.deletion_reason() != Some(DeletionReason::Erased)
            && self.deletion_of(stored).is_some_and(is_blank)
        {
            let mut blank = stored.clone();
            DeletedContent::blank(&mut blank.event);
            return Cow::Owned(blank);
        }
        self.decoder.event(stored, self.unwrap_value == Some(true), self.redactor.as_ref())
    }

    fn body(&self, stored: &JournaledEvent) -> Bytes {
        let event = &stored.event;
        let device_time = event.device_time.as_ref().filter(|time| self.delivers(time));
        let reading = device_time.map(|time| time.reading);
        match self.payload {
            Payload::Patches => {
                encoder::encode(&self.org, &self.prepared(stored), self.reason(event), reading)
            }
            Payload::State => {
                let before = self.before(event);
                let state = State {
                    existed: before.is_some(),
                    before: before
                        .filter(|_| !self.omits_before)
                        .map(|content| self.redacted(content)),
                    after: self.after(event).map(|content| self.redacted(content)),
                    versions: self.versions(event),
                    reason: self.reason(event),
                };
                encoder::encode_state(&self.org, stored, &state, reading)
            }
        }
    }

    /// Whether the sink gets the device's time, which would reveal a redacted time field.
    fn delivers(&self, time: &DeviceTime) -> bool {
        self.has_device_time && self.redactor.as_ref().is_none_or(|one| one.delivers(&time.field))
    }

    /// Returns the reason to send. An older sink gets only those that follow from the use of a newer feature.
    fn reason(&self, event: &JournalEvent) -> Option<DeletionReason> {
        event
            .deletion_reason()
            .filter(|reason| !self.predates_reasons || *reason != DeletionReason::FormationDeleted)
    }

    fn prepared<'e>(&self, stored: &'e JournaledEvent) -> Cow<'e, JournaledEvent> {
        let mut prepared = unwrap::for_sink(self.unwrap_value, stored);
        let Some(redactor) = &self.redactor else { return prepared };
        let event = &mut prepared.to_mut().event;
        event.images = None;
        if let Some(after) = self.after(&stored.event) {
            event.patches = match event.kind {
                EventKind::Change => redactor.patches(&event.patches, &after),
                EventKind::Snapshot | EventKind::Tombstone | EventKind::Presence => {
                    redactor.document(&after)
                }
            };
        }
        if let Some(provenance) = &mut event.provenance {
            provenance.versions = self.versions(&stored.event);
        }
        prepared
    }

    /// Returns the unredacted document after an event, or `None` if the event deleted it.
    fn after<'e>(&self, event: &'e JournalEvent) -> Option<Cow<'e, [u8]>> {
        let is_wrapped = match &event.images {
            Some(images) => images.is_after_wrapped,
            // A snapshot from before cluster version 8 doesn't say whether it is wrapped.
            None => event.wrapping.is_some() || self.redactor.is_some(),
        };
        (event.kind != EventKind::Tombstone)
            .then(|| self.unwrapped(Cow::Borrowed(stored_after(event)), is_wrapped))
    }

    /// Returns the unredacted document before an event, or `None` if there was none.
    fn before(&self, event: &JournalEvent) -> Option<Cow<'static, [u8]>> {
        let images = event.images.as_ref()?;
        let before = images.before.as_ref()?.apply(stored_after(event))?;
        Some(self.unwrapped(Cow::Owned(before), images.is_before_wrapped))
    }

    fn versions(&self, event: &JournalEvent) -> Option<String> {
        let summary = event.provenance.as_ref()?.versions.as_ref()?;
        let unwrapped = (self.unwrap_value == Some(true)).then(|| versions::unwrapped(summary));
        let summary = unwrapped.flatten().unwrap_or_else(|| summary.clone());
        Some(match &self.redactor {
            Some(redactor) => redactor.versions(&summary),
            None => summary,
        })
    }

    fn unwrapped<'c>(&self, content: Cow<'c, [u8]>, is_wrapped: bool) -> Cow<'c, [u8]> {
        let unwraps = is_wrapped && self.unwrap_value == Some(true);
        match unwraps.then(|| value_wrapper::unwrap_content(&content)).flatten() {
            Some(inner) => Cow::Owned(inner.into_bytes()),
            None => content,
        }
    }

    fn redacted<'c>(&self, content: Cow<'c, [u8]>) -> Cow<'c, [u8]> {
        match &self.redactor {
            Some(redactor) => Cow::Owned(redactor.document(&content)),
            None => content,
        }
    }
}
