//! The trace spans of a delivery attempt: one in the trace of each change in the batch.

use std::collections::HashSet;

use peat_gateway_host::trace::{self as trace, Span, SpanKind, TraceContext};
use peat_gateway_state::record::Sink;

use crate::sinks::{Delivery, Failure, Receipt};

/// The `sink.deliver` spans of one attempt. There are at most as many as the batch has events.
pub(super) struct DeliverySpans(Vec<Span>);

impl DeliverySpans {
    /// Starts a span for each trace that has events in the batch.
    pub(super) fn start(sink: &Sink, batch: &[Delivery]) -> Self {
        let mut spans = Vec::new();
        if !trace::is_enabled() {
            return Self(spans);
        }
        let mut seen = HashSet::new();
        for delivery in batch {
            let parent = trace::events::context_of(&delivery.event_id.0);
            if !parent.is_some_and(|parent| seen.insert(parent)) {
                continue;
            }
            let mut span = Span::child_of(parent, "sink.deliver", SpanKind::Producer);
            span.text("peat.org.id", &sink.org_id);
            span.text("peat.sink.id", &sink.sink_id);
            span.text("peat.event.id", delivery.event_id);
            span.number("peat.event.sequence", delivery.sequence);
            span.number("peat.batch.events", batch.len() as u64);
            spans.push(span);
        }
        Self(spans)
    }

    /// Returns the first span, under which the attempt runs and is logged.
    pub(super) fn first(&self) -> Option<TraceContext> {
        self.0.first()?.context()
    }

    /// Ends the spans. A failure's reason is left out, because it may quote the event or the destination's response.
    pub(super) fn end(self, result: &Result<Receipt, Failure>) {
        for mut span in self.0 {
            let status = match result {
                Ok(receipt) => receipt.status,
                Err(failure) => {
                    span.fail(failure.class.as_str());
                    failure.status
                }
            };
            if let Some(status) = status {
                span.number("http.response.status_code", status.into());
            }
        }
    }
}
