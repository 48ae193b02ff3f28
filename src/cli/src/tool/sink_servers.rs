//! Servers that are already running, for `dev` or `bench` to deliver to.

use clap::Args;
use serde_json::{Value, json};

/// The options that specify a server for each kind of sink.
#[derive(Args, Clone, Debug)]
pub struct SinkServers {
    /// Deliver to these Kafka brokers, host:port
    #[arg(long, value_name = "BROKERS")]
    pub kafka: Option<String>,
    /// Deliver to this NATS server, nats://host:port
    #[arg(long, value_name = "URL")]
    nats: Option<String>,
    /// Deliver to this Redis server, redis://host:port
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// Deliver to this database, postgres://user@host:port/database
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,
}

impl SinkServers {
    /// Returns each kind with its `sink_type`, if a server was specified. `name` is the topic, stream or schema.
    pub fn sink_types(&self, name: &str) -> [(&'static str, Option<Value>); 4] {
        [
            ("Kafka", "brokers", &self.kafka, "topic"),
            ("Nats", "url", &self.nats, "subject_prefix"),
            ("Redis", "url", &self.redis, "stream"),
            ("Postgres", "url", &self.postgres, "schema"),
        ]
        .map(|(kind, address, server, place)| {
            (kind, server.as_ref().map(|server| json!({ kind: { address: server, place: name } })))
        })
    }
}
