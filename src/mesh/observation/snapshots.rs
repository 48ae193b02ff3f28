//! Snapshots: the whole documents that nodes send in latest-only collections.

use std::time::Instant;

use peat_gateway_state::ids::{DocumentKey, Hash32};
use peat_gateway_state::record::{EventKind, event_id};
use peat_gateway_state::space::ReadError;

use super::latest::LARGE_BYTES;
use super::{LinkId, Observation};
use crate::clock::unix_ms;
use crate::mesh::document::replica::Replica;
use crate::mesh::document::{chunks, event};
use crate::mesh::journal::Journal;
use crate::mesh::sighting::Sighting;

/// How long a deleted document stays deleted whatever nodes send, because they may not have heard
/// of the deletion yet. A later snapshot revives the document, as between mesh nodes.
const REVIVAL_PATIENCE_MS: u64 = 10_000;
/// The first cluster version that accepts incremental snapshots and revives deleted documents.
const EXTENSIONS_VERSION: u16 = 5;

impl<J: Journal> Observation<J> {
    /// Returns when the next deferred snapshot may be read; `None` if there is none.
    pub(in crate::mesh) fn rests_until(&self) -> Option<Instant> {
        self.latest.due()
    }

    /// Processes the next deferred snapshot, if one is due.
    ///
    /// # Errors
    /// As [`Observation::take`].
    pub(in crate::mesh) fn take_rested(&mut self, now: Instant) -> Result<(), ReadError> {
        if self.latest.due().is_some_and(|due| due <= now)
            && let Some((link, document, payload)) = self.latest.take()
        {
            let sighting = Sighting::Snapshot { key: document.as_str().to_owned(), payload };
            self.take_about(link, &document, sighting, now)?;
        }
        Ok(())
    }

    /// Whether all changes of a snapshot are committed or pending. Only the heads are read, because
    /// nodes often resend unchanged documents.
    pub(super) fn is_known(&self, document: &DocumentKey, saved: &[u8]) -> Result<bool, ReadError> {
        let Some(heads) = chunks::heads(saved) else { return Ok(false) };
        if let Some(replica) = self.replicas.peek(document)
            && (replica.is_deleted() || heads.iter().all(|head| replica.knows(head)))
        {
            return Ok(!replica.is_deleted());
        }
        let heads: Vec<Hash32> = heads.iter().map(|head| Hash32(head.0)).collect();
        let known = self.journal.knows_changes(&self.org, &self.app, document, &heads)?;
        Ok(known.unwrap_or(false))
    }

    pub(super) fn take_snapshot(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        mut replica: Replica,
        payload: &[u8],
        now: Instant,
    ) -> Result<Option<Replica>, ReadError> {
        replica.trim(self.committed);
        let is_revived = replica.is_deleted();
        if is_revived {
            match self.revivable(document, replica, now)? {
                Ok(deleted) => replica = deleted,
                Err(replica) => {
                    // The node is asked again later, in case it still has the document then.
                    *self.news.entry(link).or_default() += 1;
                    return Ok(Some(replica));
                }
            }
        }
        let began = Instant::now();
        let received = match chunks::document(payload) {
            Ok(received) => received,
            Err(error) => {
                self.refuse(link, document, &error, now);
                return Ok(Some(replica));
            }
        };
        let heads = received.get_heads();
        let hash = match is_revived {
            true => event::revival_hash(&heads, replica.loaded().0),
            false => event::snapshot_hash(&heads),
        };
        let id = event_id(&self.org, &self.app, document, EventKind::Snapshot, &hash);
        if replica.has_event(&id) || self.journal.knows_event(&self.org, &self.app, &id)? {
            return Ok(Some(replica));
        }
        let may_extend = !is_revived && self.journal.version() >= EXTENSIONS_VERSION;
        let absorbed = replica.absorb_snapshot(received, hash, may_extend);
        if payload.len() >= LARGE_BYTES {
            self.latest.has_read(began.elapsed(), Instant::now());
        }
        match absorbed {
            Ok(None) => {}
            Ok(Some(event)) => {
                replica.revive();
                replica.note_event(id);
                self.enqueue(link, document, &mut replica, vec![event]);
            }
            Err(error) => {
                self.spoilt(link, document, &error.to_string(), now);
                return Ok(None);
            }
        }
        Ok(Some(replica))
    }

    /// Returns the replica of a deleted document that a node's snapshot revives; else the inner error.
    ///
    /// Published nodes take a snapshot of a document that they have deleted, so one node that missed the deletion
    /// revives it on all others. The gateway shows what the mesh has.
    pub(super) fn revivable(
        &mut self,
        document: &DocumentKey,
        replica: Replica,
        now: Instant,
    ) -> Result<Result<Replica, Replica>, ReadError> {
        let is_committed = replica.newest_ticket <= self.committed;
        if !is_committed || self.journal.version() < EXTENSIONS_VERSION {
            return Ok(Err(replica));
        }
        // Only the committed state has the time and position of the deletion.
        let Some(stored) = self.replica(document, now)? else { return Ok(Err(replica)) };
        let (_, deleted_at) = stored.loaded();
        let is_late = unix_ms().saturating_sub(deleted_at) > REVIVAL_PATIENCE_MS;
        Ok(if is_late && stored.is_deleted() { Ok(stored) } else { Err(stored) })
    }
}
