//! The journal: every event of an organization in one gapless sequence.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use serde::Serialize;

use super::{DeviceTime, Images};
use crate::hash::sha256;
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};

/// The actor under which presence events are stored. The snapshots of documents have none, so a device can't forge it.
const PRESENCE_ACTOR: &str = "peat-gateway:presence";

/// What an event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// One Automerge change.
    Change,
    /// The whole document as a node sent it (collections of which only the latest state is kept).
    Snapshot,
    /// The document was deleted.
    Tombstone,
    /// A device's presence has changed. The event belongs to no document, and its patches are a JSON object that
    /// describes the device.
    Presence,
}

// Presence is stored as a snapshot with a reserved actor, which `EventRun::into_events` recognizes.
impl<C> Encode<C> for EventKind {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        let index = match self {
            Self::Change => 0,
            Self::Snapshot | Self::Presence => 1,
            Self::Tombstone => 2,
        };
        encoder.u32(index)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for EventKind {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        match decoder.u32()? {
            0 => Ok(Self::Change),
            1 => Ok(Self::Snapshot),
            2 => Ok(Self::Tombstone),
            index => Err(decode::Error::unknown_variant(index.into())),
        }
    }
}

impl EventKind {
    /// The name used in event IDs and in JSON.
    pub const fn word(self) -> &'static str {
        match self {
            EventKind::Change => "change",
            EventKind::Snapshot => "snapshot",
            EventKind::Tombstone => "tombstone",
            EventKind::Presence => "presence",
        }
    }
}

/// One event read from the journal, with every field that a byte-identical redelivery needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEvent {
    /// The ID by which consumers recognize a redelivery; see [`event_id`] and [`JournalEvent::bind_id`].
    pub event_id: Hash32,
    /// The formation that contains the document.
    pub app_id: AppId,
    /// The document that the event belongs to.
    pub document: DocumentKey,
    /// What the event reports.
    pub kind: EventKind,
    /// The Automerge change hash; for a snapshot the SHA-256 of its sorted heads, for a tombstone of its
    /// payload.
    pub change_hash: Hash32,
    /// Position in the document's own order, from 1, without gaps.
    pub document_sequence: u64,
    /// Unix time in ms when the leader observed the event.
    pub observed_at: u64,
    /// Automerge actor in hex; the deleting node or [`super::DeletionReason::actor`] for a tombstone; empty for a
    /// snapshot.
    pub actor: String,
    /// What changed, as JSON text generated once by the observing leader.
    pub patches: Vec<u8>,
    /// Where the event came from; `None` for an event from before cluster version 8.
    pub provenance: Option<Provenance>,
    /// How to unwrap `patches`; `None` if peat-node's wrapper isn't involved. Since version 8.
    pub wrapping: Option<Wrapping>,
    /// The document before and after the event; `None` unless one of the organization's sinks
    /// [needed them](super::Sink::needs_images) at the time, or the collection's policy kept versions. Since version 8.
    pub images: Option<Images>,
    /// When the device wrote the version; `None` for a deletion, or if the collection had no time field. Since version 12.
    pub device_time: Option<DeviceTime>,
}

impl JournalEvent {
    /// Returns the size of the patches and images, which make up most of a large event.
    pub fn content_bytes(&self) -> usize {
        self.patches.len() + self.images.as_ref().map_or(0, Images::bytes)
    }

    /// Ties the ID to this occurrence of the change, if it was observed at `from_ms` or later. The same change can be
    /// journaled again, with other bytes, after a restore or in a re-created formation or document.
    ///
    /// See [`crate::query::bound_ids_from`].
    pub fn bind_id(&mut self, sequence: u64, from_ms: u64) {
        if self.observed_at >= from_ms {
            let sender = self.provenance.as_ref().and_then(|from| from.received_from.as_deref());
            let sequence = sequence.to_be_bytes();
            let time = self.observed_at.to_be_bytes();
            let occurrence = [&sequence[..], &time, sender.unwrap_or_default().as_bytes()].concat();
            self.event_id = derived_event_id(&self.event_id, &occurrence);
        }
    }
}

/// How an event differs for sinks that unwrap peat-node's `{"value": "<JSON text>"}`.
///
/// The patches alone are ambiguous: a change to `value` looks the same in a document with other fields.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Wrapping {
    /// The document is wrapped, so the JSON text in the patches replaces it.
    #[n(0)]
    Wrapped,
    /// The change added or removed the wrapper. Holds the patches that such sinks get instead.
    #[n(1)]
    Changed(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
}

/// Which device sent an event, and whether the devices agreed on the document afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Provenance {
    /// The name that the sending device had at the time; see [`crate::query::device_name`].
    #[n(0)]
    pub received_from: Option<String>,
    /// Whether the document is diverged after the event.
    #[n(1)]
    pub diverged: bool,
    /// The document's versions as JSON text, on an event that changes them or their holders.
    #[n(2)]
    pub versions: Option<String>,
}

/// One journal row: the events of one command, in sequence.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JournalRow {
    /// Sequence of the first event; the others follow without gaps.
    #[n(0)]
    pub first_sequence: u64,
    /// Always empty. A placeholder for a field that exists in stored rows.
    #[n(1)]
    pub unused: [u8; 0],
    /// The events; never empty.
    #[n(2)]
    pub runs: Vec<EventRun>,
}

/// Consecutive events that share most of their fields.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventRun {
    /// The formation of all events in the run.
    #[n(0)]
    pub app_id: AppId,
    /// The document of all events in the run.
    #[n(1)]
    pub document: DocumentKey,
    /// The kind of all events in the run.
    #[n(2)]
    pub kind: EventKind,
    /// See [`JournalEvent::actor`]; the same for all.
    #[n(3)]
    pub actor: String,
    /// Unix time in ms when the leader observed the run's events.
    #[n(4)]
    pub observed_at: u64,
    /// Position of the first event in the document's own order; the others follow without gaps.
    #[n(5)]
    pub document_sequence: u64,
    /// The run's events in order; never empty.
    #[n(6)]
    pub events: Vec<RunEvent>,
    /// See [`JournalEvent::provenance`]; the same for all.
    #[n(7)]
    pub provenance: Option<Provenance>,
}

/// The per-event fields of a run. The event ID is derived from these and the run's (see [`event_id`]).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RunEvent {
    /// Becomes [`JournalEvent::change_hash`] when the run is read.
    #[n(0)]
    pub change_hash: Hash32,
    /// Becomes [`JournalEvent::patches`] when the run is read.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub patches: Vec<u8>,
    /// Becomes [`JournalEvent::wrapping`] when the run is read.
    #[n(2)]
    pub wrapping: Option<Wrapping>,
    /// Becomes [`JournalEvent::images`] when the run is read.
    #[n(3)]
    pub images: Option<Images>,
    /// Becomes [`JournalEvent::device_time`] when the run is read.
    #[n(4)]
    pub device_time: Option<DeviceTime>,
}

impl JournalRow {
    /// Returns a row that holds one event.
    pub fn of(sequence: u64, event: JournalEvent) -> Self {
        let run = EventRun {
            app_id: event.app_id,
            document: event.document,
            kind: event.kind,
            actor: event.actor,
            observed_at: event.observed_at,
            document_sequence: event.document_sequence,
            events: vec![RunEvent {
                change_hash: event.change_hash,
                patches: event.patches,
                wrapping: event.wrapping,
                images: event.images,
                device_time: event.device_time,
            }],
            provenance: event.provenance,
        };
        Self { first_sequence: sequence, unused: [], runs: vec![run] }
    }

    /// Returns a row with only the event at `sequence`; `None` if this row doesn't hold that event.
    pub fn alone(&self, sequence: u64) -> Option<JournalRow> {
        let mut first = self.first_sequence;
        for run in &self.runs {
            let at = usize::try_from(sequence.checked_sub(first)?).ok()?;
            if let Some(event) = run.events.get(at) {
                let run = EventRun {
                    document_sequence: run.document_sequence + at as u64,
                    events: vec![event.clone()],
                    app_id: run.app_id.clone(),
                    document: run.document.clone(),
                    kind: run.kind,
                    actor: run.actor.clone(),
                    observed_at: run.observed_at,
                    provenance: run.provenance.clone(),
                };
                return Some(JournalRow { first_sequence: sequence, unused: [], runs: vec![run] });
            }
            first += run.events.len() as u64;
        }
        None
    }

    /// Returns the row's events starting at `from`, each with its sequence. `org` owns the journal.
    pub fn into_events(self, org: &OrgId, from: u64) -> impl Iterator<Item = (u64, JournalEvent)> {
        let mut next = self.first_sequence;
        self.runs.into_iter().flat_map(move |run| {
            let first = next;
            next += run.events.len() as u64;
            let skipped = from.saturating_sub(first);
            (first + skipped..).zip(run.into_events(org, skipped))
        })
    }
}

impl EventRun {
    /// Returns the stored form of a device's presence event.
    pub(crate) fn presence(
        app: &AppId,
        device: &PublicKey,
        observed_at: u64,
        event: RunEvent,
    ) -> Self {
        Self {
            app_id: app.clone(),
            // Sinks keep the events of one key in order.
            document: DocumentKey::from_trusted(format!("_presence:{device}")),
            kind: EventKind::Snapshot,
            actor: PRESENCE_ACTOR.to_owned(),
            observed_at,
            document_sequence: 0,
            events: vec![event],
            provenance: None,
        }
    }

    /// Returns the individual events, omitting the first `skipped`.
    pub fn into_events(self, org: &OrgId, skipped: u64) -> impl Iterator<Item = JournalEvent> {
        let Self {
            app_id,
            document,
            kind,
            actor,
            observed_at,
            document_sequence,
            events,
            provenance,
        } = self;
        let is_presence = kind == EventKind::Snapshot && actor == PRESENCE_ACTOR;
        let numbered = (document_sequence..).zip(events);
        let left = numbered.skip(usize::try_from(skipped).unwrap_or(usize::MAX));
        left.map(move |(document_sequence, event)| {
            let RunEvent { change_hash, patches, wrapping, images, device_time } = event;
            JournalEvent {
                event_id: event_id(org, &app_id, &document, kind, &change_hash),
                app_id: app_id.clone(),
                document: document.clone(),
                kind: if is_presence { EventKind::Presence } else { kind },
                change_hash,
                document_sequence,
                observed_at,
                actor: actor.clone(),
                patches,
                provenance: provenance.clone(),
                wrapping,
                images,
                device_time,
            }
        })
    }
}

/// Returns an event's identity: SHA-256 over formation, document key, kind and change hash.
///
/// `apply` deduplicates by this ID, and the IDs that consumers see are derived from it. The formation is its organization and
/// app ID; each part is preceded by its length in 4 bytes, big-endian.
pub fn event_id(
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    kind: EventKind,
    change_hash: &Hash32,
) -> Hash32 {
    let parts = [
        org.as_str().as_bytes(),
        app.as_str().as_bytes(),
        document.as_str().as_bytes(),
        kind.word().as_bytes(),
        &change_hash.0,
    ];
    let lengths = parts.map(|part| (part.len() as u32).to_be_bytes());
    sha256(lengths.iter().zip(parts).flat_map(|(length, part)| [&length[..], part]))
}

/// Returns the ID for one variant of an event. It keeps the first 8 bytes, by which traces find the event.
pub fn derived_event_id(id: &Hash32, variant: &[u8]) -> Hash32 {
    let mut derived = sha256([&id.0[..], variant]);
    derived.0.iter_mut().zip(id.0).take(8).for_each(|(byte, kept)| *byte = kept);
    derived
}
