//! Publishes events and waits for the stream's acknowledgments.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use async_nats::HeaderMap;
use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::{self, ErrorCode};
use futures_util::future::BoxFuture;
use peat_gateway_api_types::NatsTarget;
use peat_gateway_state::ids::AppId;
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;

use super::checkpoint::Tracker;
use super::connection::Connection;
use super::dial::Dialer;
use super::domains::Domains;
use super::pipeline::Pipeline;
use super::target::{ACK_TIMEOUT, LANES, Target};
use super::{inspection, subject};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::outbound::PeriodicCheck;
use crate::sinks::{
    Delivery, DeliveryLimits, Destination, Failure, FailureClass, Invalid, Kind, Open, OpenContext,
    Receipt, Stored, cloudevents, event_log,
};

/// How long a client reconnects by itself before it is replaced. It keeps the order of the TLS handshake that it
/// started with, and the server may have changed that.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A JetStream stream.
struct NatsDestination {
    target: Target,
    credentials: SinkCredentials,
    cloudevents: bool,
    tracker: Tracker,
    domains: Domains,
    pipeline: Pipeline,
    outbound: Option<PeriodicCheck>,
    /// Established by the first attempt that reaches the server.
    connection: Mutex<Option<Established>>,
    /// The warnings of the latest complete check of the streams.
    stream_warnings: Mutex<Vec<String>>,
}

struct Established {
    connection: Arc<Connection>,
    /// When the client was last seen connected, or its replacement last failed.
    checked_at: Instant,
}

impl Open for NatsTarget {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let Self { sink, options } = self;
        let url = Some(&sink.url).filter(|url| !url.is_empty()).or(context.node.nats_url.as_ref());
        let why = "no NATS server is configured; set the sink's url or PEAT_CDC_NATS_URL";
        let outbound = PeriodicCheck::new(context, self.hosts());
        let target = Target {
            url: url.ok_or_else(|| Invalid::new("url", why))?.clone(),
            org: context.org.clone(),
            prefix: sink.subject_prefix.clone(),
            replicas: context.node.nats_stream_replicas.max(1),
            ignores_discovered: outbound.is_some(),
            options: options.clone(),
        };
        // The sink may have been saved before the ingress was enabled.
        super::config::check_reserved(&sink.subject_prefix, context.node)?;
        Dialer::new(context.credentials)?;
        let credentials = context.credentials.clone();
        let cloudevents = sink.cloudevents;
        Ok(Arc::new(NatsDestination {
            tracker: Tracker::new(context, &subject::wildcard(&target)),
            domains: Domains::new(target.options.domain.clone()),
            pipeline: Pipeline::default(),
            target,
            credentials,
            cloudevents,
            outbound,
            connection: Mutex::default(),
            stream_warnings: Mutex::default(),
        }))
    }
}

impl NatsDestination {
    async fn connection(&self) -> Result<Arc<Connection>, Failure> {
        if let Some(check) = &self.outbound {
            Box::pin(check.run(std::future::ready(Ok(Vec::new())))).await?;
        }
        let mut slot = self.connection.lock().await;
        if let Some(Established { connection, checked_at }) = &mut *slot {
            if connection.is_connected() {
                *checked_at = Instant::now();
            }
            if checked_at.elapsed() < RECONNECT_TIMEOUT {
                return Ok(Arc::clone(connection));
            }
            // The old client stays until a new one connects, because it may know more of the cluster's servers.
            *checked_at = Instant::now();
        }
        // Boxed, so that the connect future doesn't add to the size of every event's future.
        let connection =
            Arc::new(Box::pin(Connection::open(&self.target, &self.credentials)).await?);
        *slot =
            Some(Established { connection: Arc::clone(&connection), checked_at: Instant::now() });
        Ok(connection)
    }

    async fn store(&self, delivery: &Delivery) -> Result<Receipt, Failure> {
        let receipt = self.publish(delivery, self.tracker.message_id(delivery)).await?;
        if receipt.duplicates > 0 && !self.tracker.is_active() && event_log::may_be_repair(delivery)
        {
            let id = format!("{}-{}", delivery.event_id, ulid::Ulid::generate());
            return Box::pin(self.publish(delivery, id)).await;
        }
        Ok(receipt)
    }

    async fn publish(&self, delivery: &Delivery, id: String) -> Result<Receipt, Failure> {
        self.tracker.floor()?;
        let connection = &*self.connection().await?;
        let lost = connection.lost();
        connection.prepare(&self.target, &self.tracker).await?;
        let floor = self.tracker.floor()?;
        let subject = subject::subject(&self.target, &delivery.app, &delivery.document);
        let mut headers = HeaderMap::new();
        headers.insert(NATS_MESSAGE_ID, id.as_str());
        if self.cloudevents {
            headers.insert("ce-datacontenttype", "application/json");
            for (name, value) in cloudevents::headers(&self.target.org, delivery) {
                headers.insert(name, value);
            }
        }
        let acknowledged = self.domains.publish(
            connection,
            &self.pipeline,
            subject,
            headers,
            delivery.body.clone(),
        );
        tokio::select! {
            ack = acknowledged => match ack {
                Ok(ack) => {
                    self.tracker.record(&floor, &ack, id)?;
                    let detail = format!("message {} in stream {}", ack.sequence, ack.stream);
                    Ok(Receipt::new(u64::from(ack.duplicate), detail))
                }
                Err(error) => Err(publish_failure(connection, &error)),
            },
            // An ack can't arrive over a lost connection, so don't wait for the timeout.
            () = lost => Err(Failure::down("the connection was lost before the ack arrived").ambiguous(true)),
        }
    }
}

impl Destination for NatsDestination {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: LANES,
            attempts_max: LANES,
            batch_events: 1,
            batch_bytes: usize::MAX,
            writes_objects: false,
        }
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let mut receipt = Receipt::default();
            for delivery in batch {
                let newest = self.store(delivery).await?;
                receipt = Receipt::new(receipt.duplicates + newest.duplicates, newest.detail);
            }
            Ok(receipt)
        })
    }

    fn checkpoint(&self) -> Option<String> {
        self.tracker.encode()
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(async move {
            self.tracker.floor()?;
            let connection = self.connection().await?;
            connection.require_connected(&self.target)?;
            let start = Instant::now();
            let mut warnings = self.stream_warnings.lock().await;
            match connection.check_streams(&self.tracker).await {
                Ok(found) => *warnings = found,
                // On a slow link, the requests wait behind the events, whose acknowledgments reveal a loss too.
                Err(failure)
                    if failure.loss.is_none()
                        && start.elapsed() >= ACK_TIMEOUT
                        && self.pipeline.has_advanced_since(start) => {}
                Err(failure) => return Err(failure),
            }
            Ok(warnings.iter().cloned().chain(self.domains.warning()).collect())
        })
    }

    fn read_back<'a>(
        &'a self,
        formations: &'a [AppId],
        found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        Some(Box::pin(async move {
            let connection = self.connection().await?;
            for app in formations {
                inspection::read_back(&connection, &self.target, app, &found).await?;
            }
            Ok(())
        }))
    }
}

fn publish_failure(connection: &Connection, error: &PublishError) -> Failure {
    let mut failure = connection.failure("publish", error);
    let response = error.source().and_then(|cause| cause.downcast_ref::<jetstream::Error>());
    let exceeds_stream_limit = response
        .is_some_and(|response| response.error_code() == ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM);
    let is_rate_limit = response.is_some_and(|response| response.code() == 429);
    let class = match error.kind() {
        _ if exceeds_stream_limit => FailureClass::Rejected,
        PublishErrorKind::MaxPayloadExceeded => FailureClass::Rejected,
        // The stream may have been deleted, so check it again before the next attempt.
        PublishErrorKind::StreamNotFound => {
            connection.invalidate_stream();
            failure.reason +=
                "; if the sink's user may not create streams, create one for its subjects";
            FailureClass::Down
        }
        PublishErrorKind::BrokenPipe => FailureClass::Down,
        _ if !connection.is_connected() => FailureClass::Down,
        _ => FailureClass::Transient,
    };
    Failure { class, is_rate_limit, ..failure }
}
