//! Spans and trace contexts for OpenTelemetry (ADR 0060).
//!
//! ```text
//!  traceparent ──► TraceContext ──► Span ──► the installed tracer ──► OTLP exporter (in the binary)
//!                       ├─► scope: the current context, for child spans and log lines
//!                       └─► events: the contexts of recent changes, for their deliveries
//! ```
//!
//! Until [`install`] is called, spans are inert and there is never a current context. Nothing here allocates, locks
//! or reads a clock in that case.
//!
//! Spans contain only what their callers set explicitly. Log fields and error messages are never copied into them.

mod context;
pub mod events;
mod scope;
mod span;

use std::sync::OnceLock;
use std::time::SystemTime;

use opentelemetry::global::BoxedTracer;
pub use opentelemetry::trace::SpanKind;

pub use context::TraceContext;
pub use scope::{Entered, Scoped, current, enter, scoped};
pub use span::Span;

/// Global, like the logger.
static TRACER: OnceLock<BoxedTracer> = OnceLock::new();

/// Turns tracing on for the rest of the process. Only the first call has an effect.
pub fn install(tracer: BoxedTracer) {
    TRACER.get_or_init(|| tracer);
}

/// Returns whether tracing is on.
#[inline]
pub fn is_enabled() -> bool {
    TRACER.get().is_some()
}

/// Returns the time if tracing is on, for a span that is created after its work has started.
#[inline]
pub fn now() -> Option<SystemTime> {
    is_enabled().then(SystemTime::now)
}
