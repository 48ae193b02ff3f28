//! One connection to a broker, with a clean session.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use rumqttc::{
    AsyncClient, Event, EventLoop, MqttOptions, Packet, PubAckReason, Publish, PublishNotice,
    PublishOptions, PublishProperties, PublishResult, QoS, SubscribeReasonCode,
};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::errors;
use crate::sinks::session::with_timeout;
use crate::sinks::{Failure, FailureClass};

/// Maximum number of unacknowledged messages. The library also keeps the broker's Receive Maximum.
const IN_FLIGHT_MAX: u16 = 256;
/// Maximum number of messages per write to the socket. The library reads no acknowledgments during a write.
const WRITE_MESSAGES_MAX: usize = 32;
/// An idle connection to a dead broker is noticed after twice this time.
const KEEP_ALIVE_SECONDS: u16 = 15;
/// The broker drops larger packets for this client, which receives only checkpoints.
const RECEIVED_BYTES_MAX: u32 = 16 << 10;
/// Number of received messages that wait to be read. Further ones are dropped.
const RECEIVED_MESSAGES_MAX: usize = 16;
/// How long a message may take to return to its publisher, once it is acknowledged.
const ECHO_TIMEOUT: Duration = Duration::from_secs(2);

/// A message to publish at QoS 1.
pub(super) struct Message {
    pub(super) topic: String,
    /// JSON, or nothing to clear the retained message.
    pub(super) payload: Bytes,
    pub(super) retain: bool,
}

/// Closes when it is dropped.
pub(super) struct Connection {
    client: AsyncClient,
    pub(super) can_retain: bool,
    received: mpsc::Receiver<Publish>,
    /// Why the connection has ended.
    closed: watch::Receiver<Option<Failure>>,
    _event_loop: AbortOnDropHandle<()>,
}

impl Connection {
    /// Completes the MQTT handshake on the transport in `options`.
    pub(super) async fn open(mut options: MqttOptions) -> Result<Self, Failure> {
        options
            .set_keep_alive(KEEP_ALIVE_SECONDS)
            .set_max_packet_size(Some(RECEIVED_BYTES_MAX))
            .set_outgoing_inflight_upper_limit(IN_FLIGHT_MAX)
            .set_max_request_batch(WRITE_MESSAGES_MAX);
        let (client, mut events) =
            AsyncClient::builder(options).capacity(IN_FLIGHT_MAX.into()).build();
        let limits = loop {
            let event = events.poll().await.map_err(|error| errors::of_handshake(&error))?;
            if let Event::Incoming(Packet::ConnAck(ack)) = event {
                break ack.properties;
            }
        };
        if limits.as_ref().is_some_and(|limits| limits.max_qos == Some(0)) {
            return Err(Failure::down(
                "the broker allows only QoS 0, which acknowledges nothing; allow QoS 1 (max_qos in Mosquitto)",
            ));
        }
        let (inbox, received) = mpsc::channel(RECEIVED_MESSAGES_MAX);
        let (cause, closed) = watch::channel(None);
        Ok(Self {
            client,
            can_retain: limits.is_none_or(|limits| limits.retain_available != Some(0)),
            received,
            closed,
            _event_loop: AbortOnDropHandle::new(tokio::spawn(drive(events, inbox, cause))),
        })
    }

    /// Fails if the connection has ended. No event can be the cause then.
    pub(super) fn require_open(&self) -> Result<(), Failure> {
        self.closed.borrow().clone().map_or(Ok(()), |failure| Err(failure.ambiguous(false)))
    }

    /// Publishes messages, and returns how many of them had no subscriber.
    ///
    /// A topic has one message in flight, so that none follows a rejected one. The timeout restarts with each
    /// acknowledgment, because a message waits for those before it on a slow link.
    pub(super) async fn publish(&self, messages: &[Message]) -> Result<usize, Failure> {
        let mut unsubscribed = 0;
        for round in rounds(messages) {
            let mut in_flight = VecDeque::new();
            let mut waiting = round.into_iter();
            loop {
                for message in waiting.by_ref().take(usize::from(IN_FLIGHT_MAX) - in_flight.len()) {
                    in_flight.push_back(self.send(message).await?);
                }
                let Some(oldest) = in_flight.pop_front() else { break };
                let reason = self.acknowledgment(oldest).await?;
                unsubscribed += usize::from(reason == PubAckReason::NoMatchingSubscribers);
            }
        }
        Ok(unsubscribed)
    }

    async fn send(&self, message: &Message) -> Result<PublishNotice, Failure> {
        let Message { topic, payload, retain } = message;
        let content_type = (!payload.is_empty()).then(|| "application/json".to_owned());
        let properties = PublishProperties { content_type, ..PublishProperties::default() };
        let options = PublishOptions::new(QoS::AtLeastOnce).retain(*retain).properties(properties);
        self.or_cause(self.client.publish_tracked(topic, payload.clone(), options)).await
    }

    async fn acknowledgment(&self, notice: PublishNotice) -> Result<PubAckReason, Failure> {
        match self.or_cause(notice.wait_async()).await? {
            PublishResult::Qos1(ack) => errors::check_acknowledgment(ack),
            _ => Err(Failure::down("the broker did not acknowledge a message at QoS 1")),
        }
    }

    /// Subscribes to a topic, and returns its retained message.
    ///
    /// MQTT doesn't report that there is none, and some brokers silently withhold what a client may not read. The return
    /// of a message that is published afterward settles both.
    ///
    /// # Errors
    /// The class is [`FailureClass::Rejected`] if the client may not use the topic.
    pub(super) async fn subscribe(&mut self, topic: &str) -> Result<Option<Bytes>, Failure> {
        let denied = |why: &str| Failure::new(FailureClass::Rejected, why);
        let notice = self.or_cause(self.client.subscribe_tracked(topic, QoS::AtMostOnce)).await?;
        let ack = self.or_cause(notice.wait_async()).await?;
        if !matches!(ack.return_codes[..], [SubscribeReasonCode::Success(_)]) {
            return Err(denied("the broker rejected the subscription"));
        }
        let probe = Bytes::from(format!(r#"{{"probe":"{}"}}"#, ulid::Ulid::generate()));
        let message = Message { topic: topic.to_owned(), payload: probe.clone(), retain: false };
        self.publish(&[message]).await?;
        let mut retained = None;
        while let Ok(Some(message)) = timeout(ECHO_TIMEOUT, self.received.recv()).await {
            if message.payload == probe {
                return Ok(retained);
            }
            if message.retain {
                retained = Some(message.payload);
            }
        }
        self.require_open()?;
        Err(denied("the broker did not return the sink's own message"))
    }

    /// Reads the received messages, and returns whether one of them has cleared its topic.
    pub(super) fn was_cleared(&mut self) -> bool {
        let received = std::iter::from_fn(|| self.received.try_recv().ok());
        received.filter(|message| message.payload.is_empty()).count() > 0
    }

    /// Waits for a request. Its own error says only that the connection has ended, so this returns why.
    async fn or_cause<T, E>(
        &self,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        with_timeout(async {
            if let Ok(response) = request.await {
                return Ok(response);
            }
            let mut closed = self.closed.clone();
            let cause = closed.wait_for(Option::is_some).await.ok().and_then(|cause| cause.clone());
            Err(cause.unwrap_or_else(|| Failure::down("the MQTT client exited unexpectedly")))
        })
        .await
    }
}

/// Runs the client until its first error.
async fn drive(
    mut events: EventLoop,
    inbox: mpsc::Sender<Publish>,
    cause: watch::Sender<Option<Failure>>,
) {
    let error = loop {
        match events.poll().await {
            Ok(Event::Incoming(Packet::Publish(message))) => drop(inbox.try_send(message)),
            Ok(_) => {}
            Err(error) => break error,
        }
    };
    cause.send_replace(Some(errors::of_connection(&error)));
}

/// Divides messages into rounds that have at most one message per topic, and keeps each topic's order.
fn rounds(messages: &[Message]) -> Vec<Vec<&Message>> {
    let mut rounds: Vec<Vec<&Message>> = Vec::new();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for message in messages {
        let count = counts.entry(&message.topic).or_default();
        match rounds.get_mut(*count) {
            Some(round) => round.push(message),
            None => rounds.push(vec![message]),
        }
        *count += 1;
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_one_message_per_topic_in_their_order() {
        let message = |text: &'static str| Message {
            topic: text.chars().take(1).collect(),
            payload: text.into(),
            retain: false,
        };
        let messages = ["a1", "a2", "b1", "a3", "c1", "b2"].map(message);
        let payloads =
            |round: Vec<&Message>| Vec::from_iter(round.iter().map(|one| one.payload.clone()));
        let found = Vec::from_iter(rounds(&messages).into_iter().map(payloads));
        assert_eq!(found, [vec!["a1", "b1", "c1"], vec!["a2", "b2"], vec!["a3"]]);
    }
}
