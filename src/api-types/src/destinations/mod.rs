//! Sink types, their destination settings, and the state of a sink.
//!
//! The replicated state stores these settings as JSON, so a change to how they serialize is a change to a stored
//! format (ADR 0034). The server validates them in `peat_gateway_cdc::sinks`.

mod codec;
mod file;
mod kafka;
mod mqtt;
mod nats;
mod options;
mod postgres;
mod redis;
mod settings;
mod state;
mod webhook;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use codec::{InvalidOption, UnreadableSettings};
pub use file::*;
pub use kafka::*;
pub use mqtt::*;
pub use nats::*;
pub use options::*;
pub use postgres::*;
pub use redis::*;
pub use settings::*;
pub use state::*;
pub use webhook::*;

/// The type of a sink and its destination settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "the settings of each variant are documented")]
pub enum SinkType {
    Nats(NatsSink),
    Webhook(WebhookSink),
    File(FileSink),
    Kafka(KafkaSink),
    Redis(RedisSink),
    Postgres(PostgresSink),
    Mqtt(MqttSink),
}
