//! Moves an organization's messages from the stream to the replicated queue.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull};
use async_nats::jetstream::context::ConsumerInfoErrorKind;
use async_nats::jetstream::stream::RetentionPolicy;
use async_nats::jetstream::{self, Message};
use futures_util::StreamExt;
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::query;
use peat_gateway_state::record::{IngressFailure, IngressMessage, StreamPosition};

use crate::ingress::error::Error;
use crate::ingress::relay::{Copies, header};
use crate::ingress::subject::{self, Address, REPLY_HEADER, printable};
use crate::ingress::worker::Worker;
use crate::ingress::{command, unreadable};

/// How long a pull request waits for a message.
const PULL_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of commands that the reader puts in an organization's queue. Further ones wait in the stream.
const QUEUED_MAX: usize = 8;
/// How far the NATS server's clock may be behind the cluster's, in ms, before commands for a new organization
/// appear to be meant for an earlier one with the same ID.
const CLOCK_TOLERANCE_MS: u64 = 5000;

/// Runs until an error requires the worker to restart.
pub(super) async fn run(worker: &Worker, copies: &Copies) -> Result<Infallible, Error> {
    let consumer = Box::pin(consumer(worker)).await?;
    let action = "read from the stream";
    loop {
        while queue_is_full(worker).await? {
            worker.status().behind_since.get_or_insert_with(Instant::now);
            worker.finished.notified().await;
        }
        let began = Instant::now();
        let batch = consumer.batch().max_messages(1).expires(PULL_TIMEOUT).messages().await;
        let message = batch.map_err(Error::nats(action))?.next().await;
        let pending = match message {
            Some(message) => {
                let message = message.map_err(Error::nats(action))?;
                Box::pin(accept(worker, copies, &message)).await?
            }
            // A deleted consumer, or one that waits to redeliver a message, is as silent as an idle one.
            None => {
                let info = consumer.get_info().await.map_err(Error::nats(action))?;
                if info.num_ack_pending > 0 {
                    return Err(Error::CommandHeld);
                }
                info.num_pending
            }
        };
        worker.status().outage = None;
        worker.set_pending(pending);
        if pending == 0 {
            Box::pin(copies.relay_unstored(worker, began)).await?;
        }
    }
}

async fn queue_is_full(worker: &Worker) -> Result<bool, Error> {
    let org = worker.org.clone();
    let queue = worker.leader.read(move |reader| query::ingress_queue(reader, &org, QUEUED_MAX));
    Ok(queue.await?.len() >= QUEUED_MAX)
}

/// Returns the organization's durable consumer, which delivers one unacknowledged message at a time.
async fn consumer(worker: &Worker) -> Result<PullConsumer, Error> {
    let settings = &worker.ingress.settings;
    let name = format!("{}-{}", settings.consumer_prefix, worker.org);
    let action = format!("set up the consumer {name}");
    let stream = worker.connection.jetstream().get_stream(&settings.stream_name).await;
    let stream: jetstream::stream::Stream = stream.map_err(Error::nats(&action))?;
    let mut config = pull::Config {
        durable_name: Some(name.clone()),
        filter_subject: subject::commands(&worker.org, "*"),
        ack_policy: AckPolicy::Explicit,
        ack_wait: Duration::from_secs(settings.ack_wait_secs),
        max_ack_pending: 1,
        // Attempts are counted in the replicated queue. NATS must never give up on a message.
        max_deliver: -1,
        ..pull::Config::default()
    };
    match stream.consumer_info(&name).await {
        Ok(info) => {
            let found = &info.config;
            let first = match found.deliver_policy {
                DeliverPolicy::ByStartSequence { start_sequence } => start_sequence,
                _ => 1,
            };
            let start_sequence = first.max(info.ack_floor.stream_sequence.saturating_add(1));
            if info.num_ack_pending > 0 || info.num_pending > 0 {
                unreadable::remove(worker, &stream, start_sequence).await?;
            }
            let fits = found.deliver_subject.is_none()
                && (&found.filter_subject, found.ack_wait)
                    == (&config.filter_subject, config.ack_wait)
                && (found.max_ack_pending, found.max_deliver) == (1, -1);
            if fits && info.num_ack_pending == 0 && info.num_waiting == 0 {
                return stream.get_consumer(&name).await.map_err(Error::nats(&action));
            }
            // Replacing the consumer redelivers the previous leader's message now instead of after `ack_wait`,
            // and cancels that leader's pull request. It also converts the single-node gateway's push consumer.
            if stream.cached_info().config.retention != RetentionPolicy::WorkQueue {
                config.deliver_policy = DeliverPolicy::ByStartSequence { start_sequence };
            }
            stream.delete_consumer(&name).await.map_err(Error::nats(&action))?;
        }
        Err(error) if error.kind() == ConsumerInfoErrorKind::NotFound => {}
        Err(error) => return Err(Error::Nats { action, cause: error.into() }),
    }
    stream.create_consumer(config).await.map_err(Error::nats(&action))
}

/// Queues and acknowledges a message, and returns the number of messages after it.
async fn accept(worker: &Worker, copies: &Copies, received: &Message) -> Result<u64, Error> {
    let info = received.info().map_err(Error::nats("read a message"))?;
    let stored_at_ns = u64::try_from(info.published.unix_timestamp_nanos()).unwrap_or_default();
    let position = StreamPosition { sequence: info.stream_sequence, stored_at_ns };
    let address = Address::of(&received.subject);
    let (payload, mut rejected) = match command::redact(address.kind(), &received.payload) {
        Ok(payload) => (payload, None),
        Err(failure) => (String::new(), Some(failure)),
    };
    if stored_at_ns / 1_000_000 + CLOCK_TOLERANCE_MS < worker.created_at {
        let detail =
            "the command is older than the organization; replay it if it is meant for this one";
        rejected.get_or_insert_with(|| IngressFailure {
            code: "stale_command".to_owned(),
            detail: detail.to_owned(),
        });
    }
    let original_reply = copies.take_reply(&received.message, position.sequence).await;
    let reply = header(received, REPLY_HEADER).map(str::to_owned).or(original_reply);
    let message = IngressMessage {
        subject: printable(&address.command(&worker.org)),
        payload,
        message_id: header(received, NATS_MESSAGE_ID).map(printable),
        reply: reply.filter(|reply| worker.may_reply(reply)),
        position,
    };
    worker.report(IngressUpdate::Accept { message, rejected }).await?;
    worker.queued.notify_one();
    let acknowledged = received.double_ack().await;
    acknowledged.map_err(Error::nats("acknowledge a command"))?;
    Ok(info.pending)
}
