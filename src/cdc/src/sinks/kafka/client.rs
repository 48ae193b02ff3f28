//! Produces batches and waits for the brokers' acknowledgments.

use std::sync::Arc;

use rdkafka::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{DeliveryFuture, FutureRecord};

use super::config::{FORMATION, KafkaSink};
use super::producer::{self, Producer};
use crate::sinks::destination::RESPONSE_TIMEOUT;
use crate::sinks::session::Server;
use crate::sinks::{
    Delivery, Destination, Failure, FailureClass, Invalid, Open, OpenContext, Receipt,
};

struct Brokers {
    topic: String,
    settings: ClientConfig,
}

impl Open for KafkaSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        Ok(Brokers { topic: self.topic.clone(), settings: producer::settings(self, context)? }
            .into_destination())
    }
}

impl Server for Brokers {
    const BATCH_EVENTS_MAX: usize = 2048;

    type Connection = Producer;

    async fn connect(&self) -> Result<Producer, Failure> {
        Producer::start(&self.settings)
    }

    async fn write(&self, producer: &mut Producer, batch: &[Delivery]) -> Result<Receipt, Failure> {
        tokio::select! {
            produced = self.produce(producer, batch) => produced,
            _ = tokio::time::timeout(RESPONSE_TIMEOUT, producer.all_brokers_down()) => Err(producer.failure()),
        }
    }
}

impl Brokers {
    async fn produce(&self, producer: &Producer, batch: &[Delivery]) -> Result<Receipt, Failure> {
        let (mut reports, mut failure, mut last) = (Vec::with_capacity(batch.len()), None, None);
        for delivery in batch {
            match self.enqueue(producer, delivery) {
                Ok(report) => reports.push(report),
                Err(error) => {
                    failure = Some(self.failure(delivery, &error));
                    break;
                }
            }
        }
        for (delivery, report) in batch.iter().zip(reports) {
            match report.await.map_err(|_| producer.failure())? {
                Ok(stored) => last = Some((delivery, stored)),
                // One rejection is fatal to the producer and fails all queued records. Only the rejected
                // records report the cause.
                Err((error, _)) if is_purged(&error) => {
                    failure.get_or_insert_with(|| producer.failure());
                }
                Err((error, _)) => return Err(self.failure(delivery, &error)),
            }
        }
        let detail = last.map(|(delivery, stored)| {
            format!(
                "offset {} in partition {} of {}",
                stored.offset,
                stored.partition,
                self.topic(delivery)
            )
        });
        failure.map_or_else(|| Ok(Receipt::new(0, detail.unwrap_or_default())), Err)
    }

    fn enqueue(
        &self,
        producer: &Producer,
        delivery: &Delivery,
    ) -> Result<DeliveryFuture, KafkaError> {
        let headers = OwnedHeaders::new_with_capacity(3)
            .insert(Header { key: "event_id", value: Some(&delivery.event_id.to_string()) })
            .insert(Header { key: "sequence", value: Some(&delivery.sequence.to_string()) })
            .insert(Header { key: "content-type", value: Some("application/json") });
        let topic = self.topic(delivery);
        let record = FutureRecord::to(&topic)
            .key(delivery.document.as_str())
            .payload(&delivery.body[..])
            .headers(headers);
        producer.send_result(record).map_err(|(error, _)| error)
    }

    fn topic(&self, delivery: &Delivery) -> String {
        self.topic.replace(FORMATION, delivery.app.as_str())
    }

    fn failure(&self, delivery: &Delivery, error: &KafkaError) -> Failure {
        use RDKafkaErrorCode as Code;
        let (class, advice) = match error.rdkafka_error_code() {
            Some(Code::MessageSizeTooLarge | Code::MessageBatchTooLarge) => {
                (FailureClass::Rejected, "; raise the topic's max.message.bytes")
            }
            Some(Code::InvalidRecord) => (FailureClass::Rejected, ""),
            Some(Code::UnknownTopic | Code::UnknownTopicOrPartition) => {
                (FailureClass::Down, "; create the topic")
            }
            Some(Code::TopicAuthorizationFailed) => {
                (FailureClass::Down, "; allow the user to write to the topic")
            }
            _ => (FailureClass::Down, ""),
        };
        Failure::new(
            class,
            format!("could not produce to {}: {error}{advice}", self.topic(delivery)),
        )
    }
}

fn is_purged(error: &KafkaError) -> bool {
    matches!(
        error.rdkafka_error_code(),
        Some(RDKafkaErrorCode::PurgeQueue | RDKafkaErrorCode::PurgeInflight)
    )
}
