//! The destination: delivers batches, and checks the topics that they went to.
//!
//! It isn't a [`Server`](crate::sinks::session::Server), because its clients must outlive a batch that is rejected
//! without being produced, and its checks must not delay deliveries.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use peat_gateway_api_types::KafkaTarget;
use peat_gateway_state::ids::{AppId, OrgId};
use tokio::sync::{Mutex, mpsc};

use super::availability::Availability;
use super::compaction::Compaction;
use super::inspector::{self, Inspector};
use super::monitor::Monitor;
use super::producer::{ProduceError, Producer};
use super::quota::Quota;
use super::reader::StaleRecords;
use super::record::{Format, Record};
use super::settings::Connection;
use super::topic::{Template, Topic};
use super::{errors, reader, settings};
use crate::sinks::outbound::PeriodicCheck;
use crate::sinks::{
    Delivery, DeliveryLimits, Destination, Failure, Invalid, Kind, Open, OpenContext, Receipt,
    Stored, TEST_KIND,
};

const LIMITS: DeliveryLimits = DeliveryLimits {
    lanes: 1,
    attempts_max: 1,
    batch_events: 2048,
    batch_bytes: 4 << 20,
    writes_objects: false,
};
/// Maximum number of unavailable topics that a check names. Further ones appear as these are fixed.
const TOPIC_WARNINGS_MAX: usize = 3;

struct Brokers {
    org: OrgId,
    template: Template,
    format: Format,
    connection: Connection,
    /// What the latest read found of documents under earlier keys, or in partitions that their keys no longer map to.
    stale: Mutex<StaleRecords>,
    writer: Mutex<(Availability, Producer)>,
    quota: Quota,
    monitor: Monitor,
    compaction: Mutex<Compaction>,
    outbound: Option<(PeriodicCheck, Inspector)>,
}

impl Open for KafkaTarget {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let Self { sink, options: kafka, .. } = self;
        let connection = settings::connection(self, context)?;
        let template = Template(sink.topic.clone());
        let format = Format::of(sink, kafka.omit_schema, context.payload);
        // A late duplicate is harmful only if the records form a table. It may be from an earlier round of the sink.
        let sink_id = context.writer.split('/').next().filter(|_| format != Format::Patches);
        let producer =
            Producer::new(&connection, sink.compression.unwrap_or_default(), kafka, sink_id);
        Ok(Arc::new(Brokers {
            org: context.org.clone(),
            format,
            quota: producer.quota(),
            writer: Mutex::new((Availability::default(), producer)),
            monitor: Monitor::new(&connection, &template, context, sink_id),
            compaction: Mutex::new(Compaction::new(&connection)),
            outbound: PeriodicCheck::new(context, self.hosts())
                .map(|check| (check, Inspector::new(&connection))),
            stale: Mutex::default(),
            template,
            connection,
        }))
    }
}

impl Destination for Brokers {
    fn limits(&self) -> DeliveryLimits {
        LIMITS
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(self.write(batch))
    }

    fn is_throttled(&self) -> bool {
        self.quota.is_exceeded()
    }

    fn checkpoint(&self) -> Option<String> {
        self.monitor.checkpoint()
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(self.check_topics())
    }

    fn read_back<'a>(
        &'a self,
        formations: &'a [AppId],
        found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        let Self { connection, org, template, .. } = self;
        Some(Box::pin(async move {
            self.prepare().await?;
            let is_table = self.format != Format::Patches;
            let stale =
                reader::read_back(connection, org, formations, template, is_table, found).await?;
            *self.stale.lock().await = stale;
            Ok(())
        }))
    }
}

impl Brokers {
    /// Gets a token, and checks the outbound policy. Brokers refer clients to each other, so it must also allow those
    /// that they advertise.
    async fn prepare(&self) -> Result<(), Failure> {
        self.connection.authenticate().await?;
        let Some((check, inspector)) = &self.outbound else { return Ok(()) };
        check.run(inspector.run("list the brokers", inspector::brokers)).await
    }

    async fn write(&self, batch: &[Delivery]) -> Result<Receipt, Failure> {
        self.prepare().await?;
        let mut writer = self.writer.lock().await;
        let (availability, producer) = &mut *writer;
        self.monitor.check()?;
        let records = self.format.encode(&self.org, &self.template, batch)?;
        let records = self.with_stale_removed(records).await;
        self.monitor.announce(&records);
        availability.admit(&self.monitor, &records).await?;
        let stored = producer.produce(&records).await.map_err(|error| match error {
            ProduceError::Rejected { record, is_alone, code } => {
                availability.record_rejection(&records[record], is_alone, code);
                errors::rejection(&records[record].topic, code)
            }
            ProduceError::Unavailable(failure) => {
                availability.record_outage();
                failure
            }
        })?;
        self.monitor.record(&records, &stored).await?;
        let Some((record, stored)) = records.last().zip(stored.last()) else {
            return Ok(Receipt::default());
        };
        let mut detail = format!(
            "offset {} in partition {} of {}",
            stored.offset, stored.partition, record.topic
        );
        if record.delivery.kind == TEST_KIND
            && let Some(warning) =
                self.compaction_warning(std::slice::from_ref(&record.topic)).await
        {
            detail = format!("{detail}; warning: {warning}");
        }
        Ok(Receipt::new(0, detail))
    }

    /// Precedes each record with tombstones for the stale records of its document.
    async fn with_stale_removed<'d>(&self, records: Vec<Record<'d>>) -> Vec<Record<'d>> {
        let stale = self.stale.lock().await;
        if stale.is_empty() {
            return records;
        }
        let mut all = Vec::new();
        for record in records {
            let Record { delivery, topic, .. } = &record;
            let slots = stale.get(&(delivery.app.clone(), delivery.document.clone()));
            all.extend(slots.into_iter().flatten().map(|slot| Record {
                delivery,
                topic: topic.clone(),
                key: String::from_utf8_lossy(&slot.key).into_owned(),
                value: None,
                partition: Some(slot.partition),
            }));
            all.push(record);
        }
        all
    }

    async fn check_topics(&self) -> Result<Vec<String>, Failure> {
        self.prepare().await?;
        let topics = self.monitor.marked_topics().await?;
        let mut warnings = Vec::new();
        let mut existing = Vec::new();
        if topics.is_empty() {
            // Nothing was written yet, so the topic need not exist.
            existing.extend(self.template.shared());
        }
        let found = self.monitor.survey(topics).await?;
        let unread = self.monitor.read_tails(&found).await?;
        for (topic, partitions) in found {
            match partitions {
                Ok(_) => existing.push(topic),
                Err(code) if errors::is_missing(code) => warnings.push(format!(
                    "topic {topic} no longer exists; create it, and the sink will deliver its events again"
                )),
                Err(code) => warnings.push(errors::rejection(&topic, code).reason),
            }
        }
        warnings.truncate(TOPIC_WARNINGS_MAX);
        warnings.extend(unread);
        warnings.extend(self.compaction_warning(&existing).await);
        Ok(warnings)
    }

    async fn compaction_warning(&self, topics: &[Topic]) -> Option<String> {
        match self.format {
            Format::Patches => self.compaction.lock().await.warning(topics).await,
            Format::State | Format::Debezium { .. } => None,
        }
    }
}
