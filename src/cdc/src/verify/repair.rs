//! Delivers the current state of the documents that differ.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::query::{self, JournaledEvent, erased_document};
use peat_gateway_state::record::{
    DeletionReason, Document, EventKind, JournalEvent, Provenance, event_id,
};
use peat_gateway_state::{ReadError, Reader};

use super::findings::Findings;
use super::job::Verification;
use super::{DocumentId, Error};
use crate::sinks::{Delivery, FailureClass};
use crate::{snapshot, withheld};

/// Maximum number of documents per batch, which limits how long regular delivery waits.
const BATCH_DOCUMENTS_MAX: usize = 256;
/// Timeout for the worker's in-flight deliveries to finish, after which the job fails.
const GATE_TIMEOUT: Duration = Duration::from_secs(60);

/// The event that repairs one document.
struct Repair {
    id: DocumentId,
    /// The sequence at which the document was compared; `None` if the gateway didn't have it.
    sequence: Option<u64>,
    /// Whether it removes a live document that the filter excludes.
    is_leftover: bool,
    delivery: Delivery,
}

impl Verification {
    /// Delivers a snapshot or tombstone of each document that differs and hasn't changed since it was compared.
    pub(super) async fn repair(self: &Arc<Self>, findings: &mut Findings) -> Result<(), Error> {
        let mut queue = VecDeque::from(findings.repairable());
        while !queue.is_empty() {
            let batch;
            (batch, queue) = self
                .read(move |this, view| Ok((this.next_batch(view, &mut queue)?, queue)))
                .await?;
            let mut batches = vec![batch];
            while let Some(batch) = batches.pop() {
                let (mut sent, rejection) = self.deliver(batch).await?;
                if rejection.is_some() && sent.len() > 1 {
                    // Bisect, so that one rejected document doesn't prevent the repair of the others.
                    batches.extend([sent.split_off(sent.len() / 2), sent]);
                    continue;
                }
                sent.iter().for_each(|repair| findings.record_attempt(&repair.id));
                findings.rejection = findings.rejection.take().or(rejection);
            }
        }
        Ok(())
    }

    /// Takes documents from the queue and renders them, up to the destination's limits.
    fn next_batch(
        &self,
        view: &dyn Reader,
        queue: &mut VecDeque<(DocumentId, Option<u64>)>,
    ) -> Result<Vec<Repair>, ReadError> {
        let limits = self.opened.destination.limits();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < limits.batch_events.clamp(1, BATCH_DOCUMENTS_MAX)
            && let Some((id, sequence)) = queue.pop_front()
        {
            let (app, key) = &id;
            let head = query::document(view, &self.sink.org_id, app, key)?;
            let excluded = head.filter(|head| !head.deleted && !self.selects(app, key));
            let event = match &excluded {
                Some(head) => self.tombstone(view, app, key, Some(head))?,
                None => match snapshot::document(view, &self.sink.org_id, app, key)? {
                    Some(current) => current,
                    None => self.tombstone(view, app, key, None)?,
                },
            };
            let delivery = self.opened.renderer.delivery(&event, true);
            bytes += delivery.body.len();
            if bytes > limits.batch_bytes && !batch.is_empty() {
                queue.push_front((id, sequence));
                break;
            }
            batch.push(Repair { id, sequence, is_leftover: excluded.is_some(), delivery });
        }
        Ok(batch)
    }

    /// Delivers the repairs that are still current. Returns them, and the reason if they were rejected.
    async fn deliver(
        self: &Arc<Self>,
        batch: Vec<Repair>,
    ) -> Result<(Vec<Repair>, Option<String>), Error> {
        // The report is fenced, so a deposed leader stops here instead of writing from its stale state.
        self.reporter.confirm_leadership().await?;
        withheld::record(&*self.journal, &self.sink, &self.opened.renderer.decoder).await?;
        let closing = tokio::time::timeout(GATE_TIMEOUT, self.gates.close(&self.sink));
        let gate = closing.await.map_err(|_| Error::Busy)?;
        let batch = self.read(move |this, view| this.still_current(view, batch)).await?;
        if batch.is_empty() {
            return Ok((batch, None));
        }
        let deliveries: Vec<Delivery> =
            batch.iter().map(|repair| repair.delivery.clone()).collect();
        let destination = Arc::clone(&self.opened.destination);
        // A separate task keeps the gate closed until the write has finished, even if the job is canceled.
        let writing = tokio::spawn(async move {
            let _gate = gate;
            destination.deliver(&deliveries).await
        });
        match writing.await? {
            Ok(_) => Ok((batch, None)),
            Err(failure) if failure.class == FailureClass::Rejected => {
                Ok((batch, Some(failure.reason)))
            }
            Err(failure) => Err(Error::Repair(failure)),
        }
    }

    /// Drops the repairs of documents that have an event which the worker may deliver, or has delivered since.
    fn still_current(&self, view: &dyn Reader, batch: Vec<Repair>) -> Result<Vec<Repair>, Error> {
        let delivered = self.delivered(view)?;
        let leftovers = self.leftovers(view)?;
        // Otherwise, a wider filter wouldn't report that the destination lacks what this repair removes.
        let coverage = query::coverage(view, &self.sink)?;
        let is_removal_recorded = coverage.filter == self.sink.filter && coverage.filter_after == 0;
        let mut current = Vec::new();
        for repair in batch {
            let (app, key) = &repair.id;
            let is_current = if repair.is_leftover {
                is_removal_recorded && leftovers.contains(app, key)
            } else {
                let head = query::document(view, &self.sink.org_id, app, key)?;
                head.as_ref().and_then(|head| head.sequence) == repair.sequence
                    && head.is_none_or(|head| delivered.covers(&head))
            };
            if is_current && !delivered.blocked.contains(&repair.id) {
                current.push(repair);
            }
        }
        Ok(current)
    }

    /// Returns a tombstone for a document that the gateway doesn't have or, with its `head`, that the filter excludes. That
    /// one takes the position of the latest event, so that it follows what the destination has, and precedes what comes.
    fn tombstone(
        &self,
        view: &dyn Reader,
        app: &AppId,
        key: &DocumentKey,
        head: Option<&Document>,
    ) -> Result<JournaledEvent, ReadError> {
        let erased = erased_document(view, &self.sink.org_id, app, key)?.filter(|_| head.is_none());
        // The ID is unique, so that consumers don't discard the event as a duplicate of an earlier repair.
        let change_hash = Hash32(sha256::digest(ulid::Ulid::generate().to_bytes()));
        let event = JournalEvent {
            event_id: event_id(&self.sink.org_id, app, key, EventKind::Tombstone, &change_hash),
            app_id: app.clone(),
            document: key.clone(),
            kind: EventKind::Tombstone,
            change_hash,
            document_sequence: head.map_or(0, |head| head.document_sequence),
            observed_at: unix_ms(),
            actor: erased.map(|_| DeletionReason::Erased.actor()).unwrap_or_default(),
            patches: b"[]".to_vec(),
            provenance: Some(Provenance::default()),
            wrapping: None,
            images: None,
            device_time: None,
        };
        Ok(JournaledEvent { sequence: head.and_then(|head| head.sequence).unwrap_or(0), event })
    }
}
