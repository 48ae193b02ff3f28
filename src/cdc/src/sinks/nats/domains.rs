//! Waits for the acknowledgment of the sink's own JetStream domain.
//!
//! A message is published to a subject, not to a domain. If streams in two domains capture it, both store it and both
//! respond, and the client library returns the first response. That says nothing about the sink's stream, and its
//! sequence would look like a loss.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::publish::PublishAck;
use async_nats::jetstream::response::Response;
use async_nats::{HeaderMap, StatusCode};
use bytes::Bytes;
use futures_util::StreamExt;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use super::connection::Connection;
use super::pipeline::Pipeline;
use super::target::ACK_TIMEOUT;

/// Part of the subject of requests for the account's information.
const ACCOUNT_INFO: &str = "API.INFO";
/// Another domain is forgotten if it hasn't responded for this long, and doesn't respond to a message.
const FORGET_AFTER: Duration = Duration::from_secs(10);

/// What a sink knows about the domains that respond to it.
pub(super) struct Domains {
    configured: Option<String>,
    /// The domain that serves the sink's API requests; `None` if the user may not ask.
    serving: OnceCell<Option<String>>,
    /// Another domain that has responded, and when.
    other: Mutex<Option<(String, Instant)>>,
}

impl Domains {
    pub(super) fn new(configured: Option<String>) -> Self {
        Self { configured, serving: OnceCell::new(), other: Mutex::default() }
    }

    /// Publishes a message, and returns the acknowledgment of the sink's domain. It may be published twice, so it must
    /// have an ID.
    pub(super) async fn publish(
        &self,
        connection: &Connection,
        pipeline: &Pipeline,
        subject: String,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<PublishAck, PublishError> {
        if self.other().is_none() {
            let message = PublishMessage::build().payload(body.clone()).headers(headers.clone());
            let request =
                async { connection.publisher.send_publish(subject.clone(), message).await?.await };
            let ack = pipeline.timeout(request).await.ok_or(PublishErrorKind::TimedOut)??;
            if self.is_own(connection, &ack).await {
                return Ok(ack);
            }
        }
        Box::pin(self.publish_to_all(connection, subject, headers, body)).await
    }

    async fn publish_to_all(
        &self,
        connection: &Connection,
        subject: String,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<PublishAck, PublishError> {
        use PublishErrorKind::{BrokenPipe, MaxPayloadExceeded, Other, StreamNotFound, TimedOut};
        let client = &connection.client;
        let deadline = Instant::now() + ACK_TIMEOUT;
        let inbox = client.new_inbox();
        let responses = client.subscribe(inbox.clone()).await;
        let mut responses =
            responses.map_err(|error| PublishError::with_source(BrokenPipe, error))?;
        client.publish_with_reply_and_headers(subject, inbox, headers, body).await.map_err(
            |error| {
                let is_too_large =
                    error.kind() == async_nats::client::PublishErrorKind::MaxPayloadExceeded;
                PublishError::with_source(
                    if is_too_large { MaxPayloadExceeded } else { BrokenPipe },
                    error,
                )
            },
        )?;
        // An error doesn't name its domain, so it counts only if no acknowledgment follows.
        let mut failure = PublishError::new(TimedOut);
        while let Ok(Some(message)) = timeout_at(deadline, responses.next()).await {
            if message.status == Some(StatusCode::NO_RESPONDERS) {
                return Err(PublishError::new(StreamNotFound));
            }
            match serde_json::from_slice(&message.payload) {
                Ok(Response::Ok(ack)) if self.is_own(connection, &ack).await => {
                    self.other().take_if(|(_, at)| at.elapsed() >= FORGET_AFTER);
                    return Ok(ack);
                }
                Ok(Response::Ok(_)) => {}
                Ok(Response::Err { error }) => failure = PublishError::with_source(Other, error),
                Err(error) => failure = PublishError::with_source(Other, error),
            }
        }
        // The sink's own stream may have been deleted.
        connection.invalidate_stream();
        Err(failure)
    }

    /// Whether the sink's domain has sent an acknowledgment. Remembers any other.
    async fn is_own(&self, connection: &Connection, ack: &PublishAck) -> bool {
        let assumed = self.configured.clone().or_else(|| connection.client.server_info().domain);
        if ack.domain == assumed.unwrap_or_default() {
            return true;
        }
        // A server can map either API prefix to a domain with another name.
        let serving = self.serving.get_or_try_init(|| async {
            let account =
                Box::pin(connection.if_permitted(ACCOUNT_INFO, connection.context.query_account()));
            account
                .await
                .transpose()
                .map(|account| account.map(|one| one.domain.unwrap_or_default()))
        });
        let is_own = match serving.await {
            Ok(Some(serving)) => ack.domain == *serving,
            Ok(None) | Err(_) => self.configured.is_none(),
        };
        if !is_own {
            *self.other() = Some((ack.domain.clone(), Instant::now()));
        }
        is_own
    }

    /// Returns a warning if another domain has responded recently, or to the latest message.
    pub(super) fn warning(&self) -> Option<String> {
        let other = self.other().as_ref()?.0.clone();
        Some(format!(
            "a stream in another JetStream domain, {other:?}, also captures the sink's subjects, and stores a copy of each \
             event; delete that stream or change its subjects, or set the sink's nats.domain to that domain"
        ))
    }

    fn other(&self) -> MutexGuard<'_, Option<(String, Instant)>> {
        self.other.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
