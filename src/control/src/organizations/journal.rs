//! Reads and follows an organization's journal.

use peat_gateway_cluster::Changes;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{AuditAction, ClockReading, EventKind, Provenance};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use crate::access::{Authenticator, Operation, Resource, authorize};
use crate::audit::accesses::AccessLog;
use crate::store::Store;
use crate::{Call, Caller, Error, Reply, Snapshot, existing_organization, org_id};

/// Maximum size of the changes in one response, in bytes. A page with fewer events than the limit is therefore
/// not necessarily the last.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// Maximum number of events per batch when following a journal.
const FOLLOWED_EVENTS_MAX: usize = 100;

/// An event as presented to clients and sinks.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Event {
    /// The event ID in hexadecimal. Identical across redeliveries.
    pub event_id: String,
    /// The event's position in the organization's journal.
    pub sequence: u64,
    /// The event's position among the document's events.
    pub document_sequence: u64,
    /// The organization whose journal contains the event.
    pub org_id: String,
    /// The formation that the document belongs to.
    pub app_id: String,
    /// The document's key.
    pub document_id: String,
    /// What happened to the document.
    pub kind: EventKind,
    /// The Automerge change hash, hexadecimal.
    pub change_hash: String,
    /// The change's author: an Automerge actor in hexadecimal.
    pub actor_id: String,
    /// Unix time in ms at which the gateway observed the event.
    pub timestamp_ms: u64,
    /// What the collection's time field held.
    #[serde(skip)]
    pub clock_reading: Option<ClockReading>,
    /// What the event changed in the document, as JSON.
    pub patches: Value,
    /// The sending device and the document's versions; `None` before cluster version 8.
    #[serde(skip)]
    pub provenance: Option<Provenance>,
    /// `patches` as JSON text, which preserves the full precision of numbers.
    #[serde(skip)]
    pub patches_text: String,
}

/// A page of events, with the journal's bounds.
#[derive(Clone, Debug, PartialEq)]
pub struct Tail {
    /// The events, in ascending order of sequence number.
    pub events: Vec<Event>,
    /// The sequence number of the newest event.
    pub head: u64,
    /// The sequence number of the newest trimmed event.
    pub trimmed: u64,
}

/// Reads and follows journals.
#[derive(Clone)]
pub struct Journal {
    store: Store,
    authenticator: Authenticator,
    access_log: AccessLog,
}

impl Journal {
    pub(crate) fn new(store: Store, authenticator: Authenticator, access_log: AccessLog) -> Self {
        Self { store, authenticator, access_log }
    }

    /// Returns the events with a sequence number greater than `after`, in order.
    ///
    /// # Errors
    /// `not_found` if the organization doesn't exist.
    pub async fn read(
        &self,
        call: &Call,
        org: &str,
        after: u64,
        limit: usize,
    ) -> Result<Reply<Tail>, Error> {
        authorize(&call.caller, Operation::ReadJournal, Resource::Organization(org))?;
        let org = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org)?;
        self.record_read(call, &snapshot, &org)?;
        let index = snapshot.index();
        Ok(Reply { value: tail(&snapshot, &org, after, limit)?, index })
    }

    /// Follows a journal, starting after `after` or, if that is `None`, at the current head.
    ///
    /// # Errors
    /// `not_found` if the organization doesn't exist.
    pub async fn follow(
        &self,
        call: &Call,
        org: &str,
        after: Option<u64>,
    ) -> Result<Reply<Follower>, Error> {
        authorize(&call.caller, Operation::ReadJournal, Resource::Organization(org))?;
        let org = org_id(org)?;
        let changes = self.store.changes();
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org)?;
        self.record_read(call, &snapshot, &org)?;
        let head = query::journal_bounds(snapshot.reader(), &org)?.last;
        let follower = Follower {
            store: self.store.clone(),
            authenticator: self.authenticator.clone(),
            caller: call.caller.clone(),
            org,
            changes,
            after: after.unwrap_or(head),
        };
        Ok(Reply { value: follower, index: snapshot.index() })
    }

    fn record_read(&self, call: &Call, snapshot: &Snapshot, org: &OrgId) -> Result<(), Error> {
        self.access_log.record(
            call,
            snapshot.reader(),
            Some(org),
            AuditAction::ReadJournal,
            format!("journal/{org}"),
        )
    }
}

/// Follows an organization's journal on this node.
pub struct Follower {
    store: Store,
    authenticator: Authenticator,
    caller: Caller,
    org: OrgId,
    changes: watch::Receiver<Changes>,
    after: u64,
}

/// The next message for a client that follows a journal.
#[derive(Clone, Debug, PartialEq)]
pub enum FollowerEvent {
    /// Events up to this sequence number were trimmed before they could be read.
    Trimmed(u64),
    /// One or more events, in order.
    Events(Vec<Event>),
}

impl Follower {
    /// Waits for the next events. Returns `None` if the organization was deleted or the node has stopped.
    ///
    /// Cancel-safe: a canceled call skips no events.
    ///
    /// # Errors
    /// The state can't be read, or the caller has lost permission. The follower can't be used afterward.
    pub async fn next(&mut self) -> Result<Option<FollowerEvent>, Error> {
        loop {
            // Load the counter before the read, so that an event appended in between wakes the next wait.
            let seen = self.changes.borrow_and_update().journal;
            let caller = self.authenticator.refresh(&self.caller).await?;
            authorize(&caller, Operation::ReadJournal, Resource::Organization(self.org.as_str()))?;
            let snapshot = self.store.read_local().await?;
            if query::organization(snapshot.reader(), &self.org)?.is_none() {
                return Ok(None);
            }
            let tail = tail(&snapshot, &self.org, self.after, FOLLOWED_EVENTS_MAX)?;
            drop(snapshot);
            if self.after < tail.trimmed {
                self.after = tail.trimmed;
                return Ok(Some(FollowerEvent::Trimmed(tail.trimmed)));
            }
            if let Some(last) = tail.events.last() {
                self.after = last.sequence;
                return Ok(Some(FollowerEvent::Events(tail.events)));
            }
            if self.changes.wait_for(|now| now.journal != seen).await.is_err() {
                return Ok(None);
            }
        }
    }
}

fn tail(snapshot: &Snapshot, org: &OrgId, after: u64, limit: usize) -> Result<Tail, Error> {
    let bounds = query::journal_bounds(snapshot.reader(), org)?;
    let mut events = query::journal_events(snapshot.reader(), org, after, limit, PAGE_BYTES_MAX)?;
    query::hide_deleted_content(snapshot.reader(), org, &mut events)?;
    let events = events.into_iter().map(|event| to_event(org, event)).collect::<Result<_, _>>()?;
    Ok(Tail { events, head: bounds.last, trimmed: bounds.trimmed })
}

/// Converts a stored event into the form that clients see.
///
/// # Errors
/// The stored event is corrupt.
pub(crate) fn to_event(
    org: &OrgId,
    JournaledEvent { sequence, event }: JournaledEvent,
) -> Result<Event, Error> {
    Ok(Event {
        event_id: event.event_id.to_string(),
        sequence,
        document_sequence: event.document_sequence,
        org_id: org.as_str().to_owned(),
        app_id: event.app_id.as_str().to_owned(),
        document_id: event.document.as_str().to_owned(),
        kind: event.kind,
        change_hash: event.change_hash.to_string(),
        actor_id: event.actor,
        timestamp_ms: event.observed_at,
        clock_reading: event.device_time.map(|time| time.reading),
        provenance: event.provenance,
        patches: serde_json::from_slice(&event.patches).map_err(Error::internal)?,
        patches_text: String::from_utf8(event.patches).map_err(Error::internal)?,
    })
}
