//! Shows the model what the gateway stores and returns.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{DeletionReason, EventKind, JournalEvent};

use super::World;
use super::model::{Verdict, require};
use super::steps::Doc;
use crate::document::event;
use crate::tests::harness::{app, key, org};

/// Returns the serials of the writes whose marks a text has.
pub(super) fn serials(text: &[u8]) -> Vec<u64> {
    let text = String::from_utf8_lossy(text);
    text.split('<').filter_map(|rest| rest.split_once('>')?.0.parse().ok()).collect()
}

pub(super) fn after(event: &JournalEvent) -> &[u8] {
    match (event.kind, &event.images) {
        (EventKind::Change, Some(images)) => &images.after,
        _ => &event.patches,
    }
}

/// Returns every write that any part of an event reveals.
fn revealed(event: &JournalEvent) -> Vec<u64> {
    let before =
        event.images.as_ref().and_then(|images| images.before.as_ref()?.apply(after(event)));
    let versions = event.provenance.as_ref().and_then(|provenance| provenance.versions.clone());
    let parts = [
        &event.patches[..],
        after(event),
        &before.unwrap_or_default(),
        versions.unwrap_or_default().as_bytes(),
    ]
    .concat();
    serials(&parts)
}

pub(super) fn doc_of(event: &JournalEvent) -> Option<Doc> {
    Doc::ALL.into_iter().find(|doc| doc.key() == event.document.as_str())
}

impl World {
    pub(super) fn events_after(&self, sequence: u64) -> Vec<JournaledEvent> {
        query::journal_events(&*self.site.view(), &org(), sequence, usize::MAX, usize::MAX).unwrap()
    }

    /// Returns the writes of a document that a read of the journal reveals.
    pub(super) fn journaled(&self, doc: Doc) -> Vec<u64> {
        let events = self.events_after(0).into_iter().filter(|one| doc_of(&one.event) == Some(doc));
        events.flat_map(|one| revealed(&one.event)).collect()
    }

    /// Checks the events that were journaled since the last call.
    pub(super) fn check_journal(&mut self) -> Verdict {
        let events = self.events_after(self.site.checked);
        let Some((first, last)) = events.first().zip(events.last()) else { return Ok(()) };
        self.site.checked = last.sequence;
        self.model.consumer.check_assigned(first.sequence, last.sequence)?;
        for (doc, event) in events.iter().filter_map(|one| Some((doc_of(&one.event)?, &one.event)))
        {
            self.model.consumer.record_event(doc);
            match event.deletion_reason() {
                Some(DeletionReason::Expired) => self.model.check_expiry(doc, false)?,
                Some(DeletionReason::Unheld) => self.model.check_expiry(doc, true)?,
                _ => self.model.record_update(doc),
            }
        }
        Ok(())
    }

    /// Checks what reads return, and what they lack.
    pub(super) fn check_documents(&mut self) -> Verdict {
        let view = self.site.view();
        let events = self.events_after(0);
        for (doc, event) in events.iter().filter_map(|one| Some((doc_of(&one.event)?, &one.event)))
        {
            revealed(event)
                .into_iter()
                .try_for_each(|serial| self.model.check_visible(doc, serial, "the journal"))?;
        }
        for doc in Doc::ALL {
            let key = key(doc.key());
            let shown = self.site.shown(doc);
            let head = query::document(&*view, &org(), &app(), &key).unwrap().unwrap_or_default();
            let alternatives = head.divergence.iter().flat_map(|one| &one.alternatives);
            let mut texts: Vec<u8> = alternatives
                .flat_map(|one| one.content.clone().unwrap_or_default().into_bytes())
                .collect();
            query::scan_past_versions(&*view, (&org(), &app()), &key, None, &mut |past| {
                texts.extend(past.content);
                true
            })
            .unwrap();
            serials(&texts)
                .into_iter()
                .chain(shown)
                .try_for_each(|serial| self.model.check_visible(doc, serial, "the API"))?;

            let deletion = query::document_notes(&*view, (&org(), &app()), &key).unwrap().deletion;
            let reason = deletion.filter(|_| head.deleted).map(|deletion| deletion.reason);
            for (at, device) in
                self.devices.iter().enumerate().filter(|(_, one)| one.link.is_some())
            {
                let Some((held, document)) = device.documents.get(&doc) else { continue };
                let is_last = event::sorted(&document.get_heads()) == head.heads;
                require(!(is_last && reason == Some(DeletionReason::Unheld)), 3, || {
                    format!("{doc:?} stays deleted as unheld, although a connected device holds it")
                })?;
                let has_expired =
                    matches!(reason, Some(DeletionReason::Expired | DeletionReason::Unheld));
                if at == doc.writer() {
                    self.model.check_withheld(
                        doc,
                        *held,
                        shown >= Some(*held) || has_expired || head.divergence.is_some(),
                    )?;
                }
            }
        }
        let is_overdue = self.site.observation.is_some()
            && self.model.is_overdue(unix_ms() - self.site.running_since);
        require(!is_overdue || self.site.shown(Doc::Beacon).is_none(), 3, || {
            "the beacon never expires".to_owned()
        })
    }
}
