//! The organization's sink: how operators change it, and what its worker delivers (rules 4 and 7).

use peat_gateway_cdc::sinks::Settings;
use peat_gateway_cdc::{
    coverage, document_snapshot as snapshot, due_erasures, gap_warnings, sink_warnings,
};
use peat_gateway_state::Command;
use peat_gateway_state::command::{
    CommitCursors, CoverageUpdate, CreateSink, CursorAdvance, ReportCoverage, UpdateSink,
};
use peat_gateway_state::ids::SinkId;
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{
    Cursor, DeletionReason, Payload, Sink, SinkFilter, SinkKind, SinkStart, WithheldContent,
};

use super::World;
use super::checks::{after, doc_of, serials};
use super::consumer::Delivery;
use super::model::Verdict;
use super::operator::FORMATION;
use super::site::call;
use super::steps::Doc;
use crate::journal::Journal as _;
use crate::tests::harness::{app, key, org};

/// The sink, as the service names it.
pub(super) const SINK: (&str, &str) = ("acme", "S1");

pub(super) fn sink() -> SinkId {
    SinkId::from_trusted(SINK.1)
}

/// Returns an update of the sink that changes nothing.
pub(super) fn update() -> UpdateSink {
    UpdateSink {
        org_id: org(),
        sink_id: sink(),
        expected_revision: None,
        enabled: None,
        sink_type: None,
        filter: None,
        credentials: None,
        order: None,
        attempts_max: None,
        name: None,
        unwrap_value: None,
        device_time: None,
        payload: None,
        redaction: None,
    }
}

/// Returns a filter that passes everything, or half of the documents.
pub(super) fn filter(is_narrow: bool) -> SinkFilter {
    let passed = Doc::ALL.into_iter().take(if is_narrow { Doc::ALL.len() / 2 } else { 0 });
    let collections = passed.map(|doc| key(doc.key()).collection().to_owned()).collect();
    SinkFilter { collections, ..SinkFilter::default() }
}

fn redacts(sink: &Sink) -> bool {
    sink.redaction.as_ref().is_some_and(|fields| !fields.drop.is_empty())
}

impl World {
    pub(super) fn create_sink(&mut self) {
        self.model.consumer.replace();
        self.site.lead(Command::CreateSink(CreateSink {
            org_id: org(),
            sink_id: sink(),
            sink_type: SinkKind::File { name: "events".to_owned() },
            filter: SinkFilter::default(),
            start: SinkStart::Earliest,
            credentials: None,
            order: None,
            attempts_max: None,
            name: None,
            unwrap_value: None,
            device_time: None,
            payload: Some(Payload::State),
            redaction: None,
        }));
    }

    /// Does what the sink's worker would, and compares the result with the API.
    pub(super) async fn deliver_to_sink(&mut self) -> Verdict {
        let view = self.site.view();
        let stored = query::sink(&*view, &org(), &sink()).unwrap();
        let Some(stored) = stored.filter(|sink| sink.enabled && !self.site.is_held()) else {
            return Ok(());
        };
        let cursor = query::cursor(&*view, &org(), &sink()).unwrap().unwrap();
        let settings = Settings::read(&stored.sink_type).unwrap();
        let mut opening = settings.opening(&stored, &cursor);
        let redacts = redacts(&stored);
        opening.format = Some(redacts.into());
        self.model.consumer.open(opening.destination, redacts);
        self.report_coverage(&stored, CoverageUpdate::Opened(opening));
        self.deliver_journal(&stored, &cursor)?;
        self.backfill(&stored)?;
        let view = self.site.view();
        let warnings =
            [gap_warnings, sink_warnings].map(|read| read(&*view, &stored).unwrap()).concat();
        let (of_erasures, of_gaps): (Vec<_>, Vec<_>) =
            warnings.iter().partition(|warning| warning.starts_with("erased documents"));
        for doc in Doc::ALL {
            let status = self.site.service.documents.status(&call(), FORMATION, doc.key()).await;
            let sinks = status.ok().and_then(|status| status.value.sinks).unwrap_or_default();
            let is_named = sinks.iter().any(|sink| sink.state == "retained");
            self.model.consumer.check_erasure(doc, is_named && !of_erasures.is_empty())?;
        }
        // A deleted formation's deletions wait for an operator, or for its successor.
        for doc in Doc::ALL.into_iter().filter(|_| self.site.mesh_id().is_some()) {
            let explained =
                self.site.service.sinks.explain(&call(), SINK, (None, doc.key())).await.ok();
            let explained = explained.map(|mut all| all.value.remove(0));
            let is_erased =
                explained.as_ref().is_some_and(|one| one.reason.as_deref() == Some("erased"));
            let warns = !if is_erased { &of_erasures } else { &of_gaps }.is_empty();
            let state = explained.map(|one| one.state);
            self.model.consumer.check_replay(doc, self.site.shown(doc), state.as_deref(), warns)?;
        }
        Ok(())
    }

    fn deliver_journal(&mut self, stored: &Sink, cursor: &Cursor) -> Verdict {
        let events = self.events_after(cursor.acknowledged);
        let erasures = due_erasures(&*self.site.view(), stored).unwrap();
        for one @ JournaledEvent { sequence, event } in &events {
            if stored.filter.matches(&event.app_id, &event.document, event.kind)
                || erasures.contains_key(sequence)
            {
                self.send(stored, one)?;
            } else if let Some(doc) = doc_of(event) {
                self.model.consumer.record_exclusion(doc);
            }
        }
        let Some(last) = events.last() else { return Ok(()) };
        let advance = CursorAdvance {
            org_id: org(),
            sink_id: sink(),
            acknowledged: last.sequence,
            ahead: Vec::new(),
            round: cursor.round,
            checkpoint: None,
            delivered: None,
        };
        let fence = self.site.journal.fence();
        self.site.lead(Command::CommitCursors(CommitCursors { fence, advances: vec![advance] }));
        Ok(())
    }

    /// Runs the oldest backfill.
    fn backfill(&mut self, stored: &Sink) -> Verdict {
        let view = self.site.view();
        let record = query::coverage(&*view, stored).unwrap();
        let Some(backfill) = record.backfills.first() else { return Ok(()) };
        for key in Doc::ALL.map(|doc| key(doc.key())) {
            let Some(one) = snapshot(&*view, &org(), &app(), &key).unwrap() else { continue };
            let head = query::document(&*view, &org(), &app(), &key).unwrap().unwrap();
            let gap = coverage::gap(&*view, (stored, &record), (&app(), &key), &head).unwrap();
            if stored.filter.matches(&app(), &key, one.event.kind)
                && gap.is_some_and(|gap| gap.needs_backfill(&head))
            {
                self.send(stored, &one)?;
            }
        }
        let done = CoverageUpdate::Backfilled { index: backfill.index, position: None, sent: 0 };
        self.report_coverage(stored, done);
        Ok(())
    }

    fn send(
        &mut self,
        stored: &Sink,
        JournaledEvent { sequence, event }: &JournaledEvent,
    ) -> Verdict {
        let Some(doc) = doc_of(event) else { return Ok(()) };
        let document_sequence = event.document_sequence;
        let after = serials(after(event)).pop();
        after
            .into_iter()
            .try_for_each(|serial| self.model.check_visible(doc, serial, "the sink"))?;
        // Every other write stands for content that a redaction can't parse.
        let is_withheld = redacts(stored) && after.is_some_and(|serial| serial % 2 == 0);
        if is_withheld {
            let entry = WithheldContent::new(app(), event.document.clone(), *sequence, None);
            self.report_coverage(stored, CoverageUpdate::Withheld(vec![entry]));
        }
        let is_erasure = event.deletion_reason() == Some(DeletionReason::Erased);
        let sequence = *sequence;
        self.model.consumer.receive(Delivery {
            sequence,
            document_sequence,
            doc,
            after,
            is_erasure,
            is_withheld,
        })
    }

    fn report_coverage(&self, stored: &Sink, update: CoverageUpdate) {
        let fence = self.site.journal.fence();
        let command = ReportCoverage::new(fence, (org(), sink()), stored.revision, update);
        self.site.lead(Command::ReportCoverage(command));
    }
}
