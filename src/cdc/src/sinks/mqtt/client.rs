//! Publishes batches, each followed by a checkpoint.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_api_types::MqttSink;
use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::EventKind;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::connection::{Connection, Message};
use super::connector::Connector;
use super::topic::{Subject, Template};
use super::tracker::Tracker;
use crate::sinks::session::Server;
use crate::sinks::{
    AUDIT_KIND, Delivery, Destination, Failure, FailureClass, Invalid, Open, OpenContext,
    PRESENCE_KIND, Receipt, Stored, TEST_KIND,
};

/// Number of hash bytes in a client ID. Every broker must accept 23 letters and digits. (MQTT 5.0, 3.1.3.1)
const CLIENT_ID_BYTES: usize = 9;
/// Interval between attempts to use a checkpoint topic that was denied. Each delays delivery by a few seconds.
const DENIED_RETRY_INTERVAL: Duration = Duration::from_secs(30);

struct Publisher {
    org: OrgId,
    template: Template,
    retains: bool,
    connector: Connector,
    tracker: Option<Tracker>,
    /// Set while the broker doesn't let the sink keep its checkpoint.
    denial: Mutex<Option<Denial>>,
}

struct Denial {
    warning: String,
    at: Instant,
}

impl Denial {
    fn new(topic: &str, failure: &Failure) -> Self {
        let warning = format!(
            "the sink can't notice if the broker loses messages; allow it to subscribe to {topic} and to publish \
             retained messages there ({failure})"
        );
        Self { warning, at: Instant::now() }
    }

    fn has_expired(&self) -> bool {
        self.at.elapsed() >= DENIED_RETRY_INTERVAL
    }
}

impl Open for MqttSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let client_id = client_id(context);
        let publisher = Publisher {
            org: context.org.clone(),
            template: Template::parse(&self.topic)?,
            retains: self.retain,
            tracker: Tracker::new(context, &client_id, self.retain),
            denial: Mutex::default(),
            connector: Connector::new(self, context, client_id)?,
        };
        Ok(publisher.into_destination())
    }
}

/// A sink's worker has the same ID under every leader and in every round. Anything else, such as a test event, must not
/// displace it.
fn client_id(context: &OpenContext<'_>) -> String {
    let name = match context.writer.split_once('/').filter(|_| context.lineage.is_some()) {
        Some((sink, _round)) => format!("{}/{sink}", context.org),
        None => ulid::Ulid::generate().to_string(),
    };
    format!("peat{}", hex::encode(&sha256::digest(name)[..CLIENT_ID_BYTES]))
}

impl Server for Publisher {
    /// Each batch waits for its last acknowledgment, and then for its checkpoint's.
    const BATCH_EVENTS_MAX: usize = 1024;

    type Connection = Connection;

    /// Claims the checkpoint. Delivery continues without one if the broker denies that.
    async fn connect(&self) -> Result<Connection, Failure> {
        self.tracker.iter().try_for_each(Tracker::require_active)?;
        let mut connection = self.connector.connect().await?;
        if self.retains && !connection.can_retain {
            return Err(Failure::down(
                "the broker retains no messages; enable that (retain_available in Mosquitto), or turn off retain",
            ));
        }
        let may_claim = self.denial().as_ref().is_none_or(Denial::has_expired);
        let Some(tracker) = self.tracker.as_ref().filter(|_| may_claim) else {
            return Ok(connection);
        };
        let Err(failure) = tracker.claim(&mut connection).await else {
            *self.denial() = None;
            return Ok(connection);
        };
        if failure.class != FailureClass::Rejected {
            return Err(failure);
        }
        *self.denial() = Some(Denial::new(&tracker.topic, &failure));
        // A broker may close the connection after a denial.
        self.connector.connect().await
    }

    async fn write(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        self.require_intact(connection)?;
        let mut messages = Vec::with_capacity(batch.len());
        batch.iter().for_each(|event| self.push_messages(event, &mut messages));
        let unsubscribed = connection.publish(&messages).await?;
        if let Some(tracker) = self.tracker.as_ref().filter(|_| self.denial().is_none()) {
            tracker.advance(connection, batch).await?;
        }
        // The topics would name documents.
        let detail = format!("messages: {}, without a subscriber: {unsubscribed}", messages.len());
        Ok(Receipt::new(0, detail))
    }

    fn checkpoint(&self) -> Option<String> {
        self.tracker.as_ref()?.encode()
    }

    async fn check(&self, connection: &mut Connection) -> Result<Vec<String>, Failure> {
        self.require_intact(connection)?;
        if self.denial().as_ref().is_some_and(Denial::has_expired) {
            *connection = Box::pin(self.connect()).await?;
        }
        Ok(Vec::from_iter(self.denial().as_ref().map(|denial| denial.warning.clone())))
    }

    /// A broker may drop retained messages on their way to a subscriber, and never says that it has sent them all.
    async fn read_back(
        &self,
        _: &mut Connection,
        _: &[AppId],
        _: mpsc::Sender<Stored>,
    ) -> Result<(), Failure> {
        Err(Failure::down("an MQTT broker can't be read back"))
    }
}

impl Publisher {
    fn denial(&self) -> MutexGuard<'_, Option<Denial>> {
        self.denial.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if the connection has ended, or if someone has cleared the checkpoint, as `mosquitto_sub --remove-retained` does.
    fn require_intact(&self, connection: &mut Connection) -> Result<(), Failure> {
        if connection.was_cleared() {
            self.tracker.iter().try_for_each(|tracker| tracker.compare(None))?;
        }
        connection.require_open()
    }

    /// A deletion isn't retained, so that nothing remains of its document. An empty message follows it, and clears the topic.
    fn push_messages(&self, event: &Delivery, messages: &mut Vec<Message>) {
        let is_document = ![PRESENCE_KIND, TEST_KIND, AUDIT_KIND].contains(&event.kind);
        let is_deletion = event.kind == EventKind::Tombstone.word();
        let subject =
            Subject { org: &self.org, app: &event.app, key: &event.document, is_document };
        let topic = self.template.topic(subject);
        let clearing = (self.retains && is_deletion).then(|| Message {
            topic: topic.clone(),
            payload: Bytes::new(),
            retain: true,
        });
        let retain = self.retains && is_document && !is_deletion;
        messages.push(Message { topic, payload: event.body.clone(), retain });
        messages.extend(clearing);
    }
}
