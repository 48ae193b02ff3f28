//! Measures a sink's maximum throughput by feeding its client from memory, with the same settings and server.
//! No journal, cursor or document is read.

use std::path::Path;
use std::time::Instant;

use futures_util::future::try_join_all;
use peat_gateway_api_types::SinkType;
use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_cdc::sinks::{
    Delivery, Failure, NodeSettings, OpenContext, Settings, generate_signing_secret,
};
use peat_gateway_cdc::test_event;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::Payload;
use serde_json::Value;

use super::Error;
use super::names::{FORMATION, producer};

/// In-memory events for measuring the maximum throughput of any sink.
pub struct Ceiling {
    events: Vec<Delivery>,
}

impl Ceiling {
    /// Reads the events that a file sink wrote.
    ///
    /// # Errors
    /// The file can't be read, or a line isn't a valid event.
    pub fn read(file: &Path) -> Result<Self, Error> {
        let event = |line: &str| {
            let fields: Value = serde_json::from_str(line)?;
            Ok(Delivery {
                sequence: fields["sequence"].as_u64().ok_or("an event has no sequence")?,
                document: DocumentKey::from_trusted(
                    fields["document_id"].as_str().unwrap_or_default(),
                ),
                body: line.to_owned().into(),
                is_dead_letter: false,
                ..test_event(&producer(0), AppId::from_trusted(FORMATION), Payload::Patches)
            })
        };
        let events =
            std::fs::read_to_string(file)?.lines().map(event).collect::<Result<_, Error>>()?;
        Ok(Self { events })
    }

    /// Returns the throughput in events per second, with full batches and the sink's maximum concurrency.
    ///
    /// # Errors
    /// The settings are invalid, or a delivery fails.
    pub async fn measure(&self, sink_type: Value, directory: &Path) -> Result<f64, Error> {
        let mut settings = Settings::from(serde_json::from_value::<SinkType>(sink_type)?);
        let mut credentials = Some(SinkCredentials {
            signing_secrets: vec![generate_signing_secret()?],
            ..SinkCredentials::default()
        });
        settings.kind_mut().normalize(&mut credentials);
        let node = NodeSettings {
            file_sink_root: directory.join("sinks"),
            webhook_allow_private: true,
            ..NodeSettings::default()
        };
        let destination = settings.open(&OpenContext::standalone(
            &producer(0),
            &credentials.unwrap_or_default(),
            &node,
        ))?;
        let shape = destination.limits();
        // As in a worker, the first attempt runs alone and establishes the connection.
        let (first, rest) = self.events.split_at(1);
        destination.deliver(first).await?;
        let began = Instant::now();
        try_join_all(rest.chunks(rest.len().div_ceil(shape.attempts_max)).map(async |lane| {
            for batch in lane.chunks(shape.batch_events) {
                destination.deliver(batch).await?;
            }
            Ok::<(), Failure>(())
        }))
        .await?;
        Ok(self.events.len() as f64 / began.elapsed().as_secs_f64())
    }
}
