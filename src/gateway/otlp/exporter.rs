//! Runs the OTLP exporter with a deadline, and logs its failures at a limited rate.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{
    Protocol, WithExportConfig as _, WithHttpConfig as _, WithTonicConfig as _,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use peat_gateway_host::causes::chain;
use reqwest::header::HeaderMap;
use tokio::runtime::Handle;
use tonic::metadata::MetadataMap;

use super::transport::{Client, Transport};

/// Minimum interval between warnings about failed exports.
const WARNING_INTERVAL: Duration = Duration::from_secs(300);

/// Exports batches on the SDK's batching thread, which has no runtime of its own.
#[derive(Debug)]
pub(super) struct Exporter {
    otlp: opentelemetry_otlp::SpanExporter,
    runtime: Handle,
    timeout: Duration,
    collector: String,
    protocol: &'static str,
    network_error: NetworkError,
    is_failing: Arc<AtomicBool>,
    failures: Mutex<Failures>,
}

/// Why the latest HTTP request failed. The OTLP exporter reports only "network error", even for an unknown CA.
type NetworkError = Arc<Mutex<Option<String>>>;

#[derive(Debug, Default)]
struct Failures {
    /// The number of spans in all batches that failed.
    lost_spans: usize,
    warned_at: Option<Instant>,
    /// Whether no export has succeeded since the latest warning.
    is_warning_current: bool,
}

impl Exporter {
    pub(super) fn new(transport: Transport, runtime: Handle) -> io::Result<Self> {
        let collector = transport.origin();
        let protocol = transport.protocol();
        let Transport { url, headers, timeout, client } = transport;
        let network_error = NetworkError::default();
        let builder = opentelemetry_otlp::SpanExporter::builder();
        let otlp = match client {
            Client::Grpc(endpoint) => {
                let _runtime = runtime.enter();
                builder
                    .with_tonic()
                    .with_channel(endpoint.connect_timeout(timeout).connect_lazy())
                    .with_metadata(MetadataMap::from_headers(headers))
                    .with_timeout(timeout)
                    .build()
            }
            Client::Http(client) => builder
                .with_http()
                .with_http_client(Http { client, headers, error: Arc::clone(&network_error) })
                .with_protocol(Protocol::HttpBinary)
                .with_endpoint(url)
                .with_timeout(timeout)
                .build(),
        };
        Ok(Self {
            otlp: otlp.map_err(io::Error::other)?,
            runtime,
            timeout,
            collector,
            protocol,
            network_error,
            is_failing: Arc::default(),
            failures: Mutex::default(),
        })
    }

    /// Returns a flag that is set while the latest export has failed.
    pub(super) fn is_failing(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_failing)
    }

    async fn send(&self, batch: Vec<SpanData>) -> Result<(), String> {
        let result = tokio::time::timeout(self.timeout, self.otlp.export(batch)).await;
        let cause = self.network_error.lock().unwrap_or_else(PoisonError::into_inner).take();
        let reason = match result {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(OTelSdkError::InternalFailure(reason))) => reason,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {:?}", self.timeout),
        };
        Err(cause.unwrap_or(reason))
    }

    fn record(&self, spans: usize, result: Result<(), String>) {
        self.is_failing.store(result.is_err(), Ordering::Relaxed);
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let collector = &self.collector;
        let protocol = self.protocol;
        let Err(error) = result else {
            if std::mem::take(&mut failures.is_warning_current) {
                tracing::info!(collector, lost_spans = failures.lost_spans, "trace export resumed");
            }
            return;
        };
        failures.lost_spans += spans;
        if failures.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            failures.warned_at = Some(Instant::now());
            failures.is_warning_current = true;
            tracing::warn!(
                collector,
                protocol,
                error,
                lost_spans = failures.lost_spans,
                "failed to export traces; check the collector, OTEL_EXPORTER_OTLP_ENDPOINT and \
                 OTEL_EXPORTER_OTLP_PROTOCOL"
            );
        }
    }
}

impl SpanExporter for Exporter {
    /// Always succeeds, because the SDK would log every failure.
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.record(batch.len(), self.runtime.block_on(self.send(batch)));
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.otlp.set_resource(resource);
    }
}

/// Adds the configured headers to each request, and keeps the cause of a failure.
#[derive(Debug)]
struct Http {
    client: reqwest::Client,
    headers: HeaderMap,
    error: NetworkError,
}

#[async_trait::async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().extend(self.headers.clone());
        let result = self.client.send_bytes(request).await;
        // The outermost error quotes the whole URL.
        let cause = result.as_ref().err().and_then(|error| error.source()).map(chain);
        *self.error.lock().unwrap_or_else(PoisonError::into_inner) = cause;
        result
    }
}
