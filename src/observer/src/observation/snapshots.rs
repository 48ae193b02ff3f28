//! Handles snapshots, the whole documents that devices send for latest-only collections.

use std::time::Instant;

use peat_gateway_state::space::ReadError;

use super::Observation;
use super::deferred_snapshots::LARGE_BYTES;
use super::versions::{Origin, VersionError};
use crate::document::chunks;
use crate::document::replica::Replica;
use crate::document::version::Version;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;

impl<J: Journal> Observation<J> {
    /// Returns when the next deferred snapshot may be read; `None` if there is none.
    pub(crate) fn deferred_until(&self) -> Option<Instant> {
        self.deferred.due()
    }

    /// Processes the next deferred snapshot, if one is due.
    ///
    /// # Errors
    /// As [`Observation::take`].
    pub(crate) fn process_deferred(&mut self, now: Instant) -> Result<(), ReadError> {
        if self.deferred.due().is_some_and(|due| due <= now)
            && let Some((link, document, payload)) = self.deferred.take()
        {
            let key = document.as_str().to_owned();
            let message = DocumentMessage::Snapshot { key, payload, is_listed: false };
            self.process_message(link, &document, message, now)?;
        }
        Ok(())
    }

    pub(super) fn process_snapshot(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
    ) -> Result<(), VersionError> {
        let started = Instant::now();
        let processed = self.read_snapshot(origin, replica, payload);
        if payload.len() >= LARGE_BYTES {
            self.deferred.record_decode_time(started.elapsed(), Instant::now());
        }
        processed
    }

    fn read_snapshot(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
    ) -> Result<(), VersionError> {
        let Origin { link, document, now, .. } = origin;
        let announced = chunks::heads(payload);
        if let Some(heads) = &announced {
            if replica.is_partial() {
                self.recall(document, replica, &[], heads.clone())?;
            }
            if !self.process_heads(origin, replica, heads)? {
                self.metrics.snapshots_known.inc();
                return Ok(());
            }
            if let Some(changes) = replica.continuation(payload) {
                return self.process_continuation(origin, replica, heads, &changes);
            }
        }
        let version = match Version::read(payload, self.aging().is_some()) {
            Ok(version) => version,
            Err(error) => {
                self.reject_message(link, document, &error, now);
                return Ok(());
            }
        };
        if replica.is_partial() {
            self.recall(document, replica, version.nodes(), Vec::new())?;
        }
        if announced.is_some() || self.process_heads(origin, replica, &version.heads())? {
            self.process_version(origin, replica, version)?;
        }
        Ok(())
    }
}
