//! Exports traces over OTLP, as configured by the standard `OTEL_*` variables (ADR 0060).
//!
//! ```text
//!  span ends ──► bounded queue ──► batching thread ──► exporter ──► collector
//!                (full: dropped)                       (own I/O thread)
//! ```
//!
//! Neither thread exists while tracing is off. The node's own runtimes never wait for the collector.

mod exporter;
mod settings;
mod transport;
mod variables;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use opentelemetry::global::BoxedTracer;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SdkTracerProvider};
use tokio::runtime::{Builder, Handle};
use tracing::{Dispatch, dispatcher};

use exporter::Exporter;
pub(crate) use settings::Settings;

/// Maximum time that an exiting process waits for its last spans to be exported.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The running export of this process's spans.
pub(crate) struct Export {
    provider: SdkTracerProvider,
    is_failing: Arc<AtomicBool>,
}

impl Export {
    /// Turns tracing on. Doesn't contact the collector.
    ///
    /// # Errors
    /// The exporter or its thread can't be created.
    pub(crate) fn start(settings: Settings) -> io::Result<Self> {
        let Settings { transport, sampler, resource, batches, is_compression_ignored } = settings;
        let collector = transport.origin();
        let protocol = transport.protocol();
        let exporter = Exporter::new(transport, io_thread()?)?;
        let is_failing = exporter.is_failing();
        let processor = BatchSpanProcessor::builder(exporter).with_batch_config(batches).build();
        // The builder reads the sampler's variables more strictly, and would warn of a fallback that isn't used.
        let provider = dispatcher::with_default(&Dispatch::none(), SdkTracerProvider::builder)
            .with_span_processor(processor)
            .with_sampler(sampler)
            .with_resource(resource)
            .build();
        peat_gateway_host::trace::install(BoxedTracer::new(Box::new(
            provider.tracer("peat-gateway"),
        )));
        tracing::info!(collector, protocol, "exporting traces");
        if is_compression_ignored {
            tracing::warn!("ignoring OTEL_EXPORTER_OTLP_COMPRESSION; spans are sent uncompressed");
        }
        Ok(Self { provider, is_failing })
    }

    /// Exports the queued spans, unless the collector is known to be failing.
    pub(crate) fn stop(self) {
        if !self.is_failing.load(Ordering::Relaxed) {
            // The SDK logs a timeout itself.
            self.provider.shutdown_with_timeout(FLUSH_TIMEOUT).ok();
        }
    }
}

/// Starts a runtime that lives as long as the process, so that exiting never waits for a connection or a DNS query.
fn io_thread() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name("otlp-export".to_owned());
    thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}
