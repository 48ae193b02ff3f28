//! What only a core subscription can see: reply subjects, and commands that the stream doesn't capture.
//!
//! JetStream sends its acknowledgment to a message's reply subject, and doesn't store that subject. A requester
//! that waits for one reply would get only the acknowledgment, so requests have subjects of their own, from
//! which the gateway stores them in the stream.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_nats::header::{IntoHeaderName, NATS_MESSAGE_ID};
use async_nats::{HeaderMap, Message, Subscriber};
use futures_util::StreamExt;
use peat_gateway_cdc::sinks::NatsConnection;
use peat_gateway_state::command::IngressUpdate;
use serde_json::json;

use crate::ingress::command::PAYLOAD_BYTES_MAX;
use crate::ingress::error::Error;
use crate::ingress::subject::{self, Address, REPLY_HEADER};
use crate::ingress::worker::Worker;

/// Maximum number of copies per organization. Beyond it, results go only to `Peat-Reply-To` and the result subject.
const COPIES_MAX: usize = 4096;
/// Maximum total size in bytes of an organization's copies, with the same consequence.
const COPIES_BYTES_MAX: usize = 4 << 20;
/// How long a replicated stream may take to store a message that subscribers have already received.
const STORE_DELAY_MAX: Duration = Duration::from_secs(1);
/// Maximum size in bytes of the subject or ID of a message that is stored for its publisher. The server closes
/// a connection that exceeds its own limits, which a longer copy could.
const TEXT_BYTES_MAX: usize = 512;

/// Returns the value of a header.
pub(super) fn header(message: &Message, name: impl IntoHeaderName) -> Option<&str> {
    message.headers.as_ref()?.get(name).map(|value| value.as_str().trim())
}

/// Commands as they were published, until the reader receives them from the stream.
pub(super) struct Copies {
    /// The stream's last sequence when the subscription began. Earlier messages have no copy.
    after: u64,
    waiting: Mutex<VecDeque<PublishedCopy>>,
}

struct PublishedCopy {
    message: Message,
    received_at: Instant,
    /// Whether the stream was known to capture the subject.
    was_captured: bool,
}

impl Copies {
    pub(super) fn after(sequence: u64) -> Self {
        Self { after: sequence, waiting: Mutex::default() }
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<PublishedCopy>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a copy of each command that is published.
    pub(super) async fn collect(
        &self,
        worker: &Worker,
        mut commands: Subscriber,
    ) -> Result<Infallible, Error> {
        while let Some(message) = commands.next().await {
            let app = message.subject.split('.').nth(1).unwrap_or_default();
            let was_captured = worker.is_captured(&subject::commands(&worker.org, app));
            let mut waiting = self.waiting();
            let bytes: usize = waiting.iter().map(|copy| copy.message.length).sum();
            if waiting.len() < COPIES_MAX && bytes + message.length <= COPIES_BYTES_MAX {
                waiting.push_back(PublishedCopy {
                    message,
                    received_at: Instant::now(),
                    was_captured,
                });
            }
        }
        Err(Error::SubscriptionClosed)
    }

    /// Removes the copy of a stored message, and returns its reply subject.
    pub(super) async fn take_reply(&self, stored: &Message, sequence: u64) -> Option<String> {
        // The copy arrives first on the same connection, but `collect` may not have been polled since.
        tokio::task::yield_now().await;
        let is_same = |copy: &PublishedCopy| {
            (&copy.message.subject, &copy.message.payload) == (&stored.subject, &stored.payload)
                && header(&copy.message, NATS_MESSAGE_ID) == header(stored, NATS_MESSAGE_ID)
        };
        let mut waiting = self.waiting();
        let position = waiting.iter().position(is_same)?;
        if sequence <= self.after {
            // The copy probably belongs to a later message, but if it is this one's, it must not be stored again.
            waiting[position].was_captured = true;
            return None;
        }
        waiting.remove(position)?.message.reply.map(|reply| reply.to_string())
    }

    /// Stores the commands for formations whose subjects the stream didn't capture, typically because they were
    /// published right after `formations.create`. The reader has seen all that was stored before `caught_up`.
    pub(super) async fn relay_unstored(
        &self,
        worker: &Worker,
        caught_up: Instant,
    ) -> Result<(), Error> {
        let is_overdue = |copy: &mut PublishedCopy| copy.received_at + STORE_DELAY_MAX < caught_up;
        loop {
            let Some(copy) = self.waiting().pop_front_if(is_overdue) else { return Ok(()) };
            // If the subject was captured, the stream dropped the message as a duplicate or rejected it.
            if !copy.was_captured && Address::of(&copy.message.subject).kind().is_some() {
                store(worker, &copy.message).await?;
            }
        }
    }
}

/// Stores each request in the stream, with its reply subject in a header.
pub(super) async fn requests(
    worker: &Worker,
    mut requests: Subscriber,
) -> Result<Infallible, Error> {
    while let Some(request) = requests.next().await {
        // With one token after `req`, this is a sink's event of a formation that is named `req`.
        if Address::of(&request.subject).name.contains('.') {
            Box::pin(store(worker, &request)).await?;
        }
    }
    Err(Error::SubscriptionClosed)
}

async fn store(worker: &Worker, message: &Message) -> Result<(), Error> {
    // A deposed leader that is still subscribed must not store a second copy. This update changes nothing, and
    // is rejected if another leader's epoch began before the message arrived.
    worker.report(IngressUpdate::Finish { id: 0 }).await?;
    let reply = header(message, REPLY_HEADER).or(message.reply.as_deref());
    let reply = reply.filter(|reply| worker.may_reply(reply));
    let mut headers = HeaderMap::new();
    if let Some(reply) = reply {
        headers.insert(REPLY_HEADER, reply);
    }
    let id = header(message, NATS_MESSAGE_ID).filter(|id| !id.contains(char::is_control));
    if let Some(id) = id {
        headers.insert(NATS_MESSAGE_ID, id);
    }
    let subject = Address::of(&message.subject).relayed(&worker.org);
    // One excess byte is enough for the reader to reject the payload.
    let payload = message.payload.slice(..message.payload.len().min(PAYLOAD_BYTES_MAX + 1));
    let jetstream = worker.connection.jetstream();
    let stored = async { jetstream.publish_with_headers(subject, headers, payload).await?.await };
    let is_too_long = message.subject.len().max(id.map_or(0, str::len)) > TEXT_BYTES_MAX;
    let stored = if is_too_long { None } else { Some(stored.await) };
    let response = match stored {
        None => {
            let detail = format!("the subject or the Nats-Msg-Id exceeds {TEXT_BYTES_MAX} bytes");
            json!({"status": "failed", "error": {"code": "too_large", "detail": detail}})
        }
        Some(Ok(ack)) if !ack.duplicate => return Ok(()),
        Some(Ok(ack)) => {
            json!({"status": "duplicate", "message_id": id, "stream_sequence": ack.sequence})
        }
        Some(Err(error)) => {
            let error = NatsConnection::summarize(&error);
            tracing::warn!(org = %worker.org, %error, "failed to store a command in the stream");
            let detail = format!(
                "the stream didn't confirm the command: {error}; send it again with the same Nats-Msg-Id"
            );
            json!({"status": "failed", "error": {"code": "unknown_outcome", "detail": detail}})
        }
    };
    let Some(reply) = reply else { return Ok(()) };
    let sent = worker.connection.client().publish(reply.to_owned(), response.to_string().into());
    sent.await.map_err(Error::nats("publish a reply"))
}
