//! A span that is inert while tracing is off.

use std::borrow::Cow;
use std::fmt::Display;
use std::time::SystemTime;

use opentelemetry::global::BoxedSpan;
use opentelemetry::trace::{
    Span as _, SpanBuilder, SpanKind, Status, TraceContextExt as _, Tracer as _,
};
use opentelemetry::{Context, KeyValue};

use crate::trace::{TRACER, TraceContext, current};

/// A timed operation, which ends when it is dropped. The default span is inert.
#[derive(Default)]
#[must_use = "a span ends when it is dropped"]
pub struct Span(Option<BoxedSpan>);

impl Span {
    /// Starts a span under `parent`, or a new trace if there is none. `started_at` defaults to now.
    pub fn start(
        name: impl Into<Cow<'static, str>>,
        kind: SpanKind,
        parent: Option<TraceContext>,
        started_at: Option<SystemTime>,
    ) -> Self {
        Self(TRACER.get().map(|tracer| {
            let mut builder = SpanBuilder::from_name(name).with_kind(kind);
            builder.start_time = started_at;
            let parent = parent.map_or_else(Context::new, |parent| {
                Context::new().with_remote_span_context(parent.span_context())
            });
            tracer.build_with_context(builder, &parent)
        }))
    }

    /// Starts a span under `parent`. Without a parent, the span is inert.
    #[inline]
    pub fn child_of(parent: Option<TraceContext>, name: &'static str, kind: SpanKind) -> Self {
        match parent {
            Some(_) => Self::start(name, kind, parent, None),
            None => Self(None),
        }
    }

    /// Starts a span under the [`current`] one. Outside of a trace, the span is inert.
    #[inline]
    pub fn child(name: &'static str, kind: SpanKind) -> Self {
        Self::child_of(current(), name, kind)
    }

    /// Returns the span's identity, which it has even if it isn't sampled. Returns `None` if it is inert.
    #[inline]
    pub fn context(&self) -> Option<TraceContext> {
        TraceContext::of(self.0.as_ref()?.span_context())
    }

    /// Sets a text attribute, which must contain neither secrets nor document content.
    pub fn text(&mut self, key: &'static str, value: impl Display) {
        if let Some(span) = self.recording() {
            span.set_attribute(KeyValue::new(key, value.to_string()));
        }
    }

    /// Sets an integer attribute.
    #[inline]
    pub fn number(&mut self, key: &'static str, value: u64) {
        if let Some(span) = self.recording() {
            span.set_attribute(KeyValue::new(key, i64::try_from(value).unwrap_or(i64::MAX)));
        }
    }

    /// Links to a span of another trace, which did work that both traces share.
    pub fn link(&mut self, other: TraceContext) {
        if let Some(span) = self.recording() {
            span.add_link(other.span_context(), Vec::new());
        }
    }

    /// Marks the span as failed. `error_type` is a code from a fixed set, never a message.
    pub fn fail(&mut self, error_type: &str) {
        self.text("error.type", error_type);
        if let Some(span) = self.recording() {
            span.set_status(Status::error(""));
        }
    }

    /// Ends the span at a time in the past.
    pub fn end_at(mut self, time: SystemTime) {
        if let Some(span) = self.recording() {
            span.end_with_timestamp(time);
        }
    }

    #[inline]
    fn recording(&mut self) -> Option<&mut BoxedSpan> {
        self.0.as_mut().filter(|span| span.is_recording())
    }
}
