//! The trace spans of changes, from a device's message to the journal.
//!
//! Each item has its own trace. The items of a group share one proposal, whose `raft.commit` and `raft.apply` spans
//! are in the trace of the first sampled item. The other items link to that trace.

use std::time::SystemTime;

use peat_gateway_host::trace::{self as trace, Span, SpanKind, TraceContext};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::event_id;

use super::item::Item;

/// Starts an item's trace with a span from `received_at` until now. Returns `None` if tracing is off.
pub(crate) fn received(
    org: &OrgId,
    item: &Item,
    received_at: Option<SystemTime>,
) -> Option<TraceContext> {
    let mut span = Span::start("mesh.receive", SpanKind::Consumer, None, Some(received_at?));
    span.text("peat.org.id", org);
    span.text("peat.app.id", &item.app);
    span.number("peat.events", item.events.len() as u64);
    span.number("peat.bytes", item.bytes as u64);
    if let Some(device) = &item.sender {
        span.text("peat.device.key", device);
    }
    span.context()
}

/// The `journal.append` spans of the items in one proposal.
pub(super) struct AppendSpans(Vec<Span>);

impl AppendSpans {
    /// Starts a span for each sampled item, and remembers it as the parent of the deliveries of the item's events.
    /// A sink may read an event before the proposal returns, so this must precede the proposal.
    pub(super) fn start(org: &OrgId, items: &[&Item]) -> Self {
        let mut spans = Self(Vec::new());
        for item in items {
            let parent = item.trace.filter(TraceContext::is_sampled);
            let mut span = Span::child_of(parent, "journal.append", SpanKind::Internal);
            let Some(context) = span.context() else { continue };
            span.number("peat.group.items", items.len() as u64);
            if let Some(shared) = spans.shared() {
                span.link(shared);
            }
            for event in &item.events {
                let id = event_id(org, &item.app, &item.document, event.kind(), &event.change_hash);
                trace::events::remember(id.0, context);
            }
            spans.0.push(span);
        }
        spans
    }

    /// Returns the span under which the proposal runs.
    pub(super) fn shared(&self) -> Option<TraceContext> {
        self.0.first()?.context()
    }

    /// Ends the spans, with the code of the failure if there was one.
    pub(super) fn end(self, failure: Option<&str>) {
        if let Some(code) = failure {
            self.0.into_iter().for_each(|mut span| span.fail(code));
        }
    }
}
