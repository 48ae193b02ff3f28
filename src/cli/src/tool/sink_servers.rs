//! Servers that are already running, for `dev` or `bench` to deliver to.

use clap::Args;
use peat_gateway_api_types::{KafkaSink, MqttSink, NatsSink, PostgresSink, RedisSink, SinkType};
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
    pub postgres: Option<String>,
    /// Deliver to this MQTT broker, mqtt://host:port
    #[arg(long, value_name = "URL")]
    pub mqtt: Option<String>,
}

impl SinkServers {
    /// Returns each kind with its `sink_type`, if a server was specified. `name` is the topic, stream or schema.
    pub fn sinks(&self, name: &str) -> [(&'static str, Option<SinkType>); 5] {
        let kafka = |brokers| {
            SinkType::Kafka(KafkaSink {
                topic: name.into(),
                brokers,
                tls: None,
                sasl: None,
                compression: None,
                envelope: None,
            })
        };
        let nats =
            |url| SinkType::Nats(NatsSink { subject_prefix: name.into(), url, cloudevents: false });
        let redis = |url| {
            SinkType::Redis(RedisSink { stream: name.into(), url, cluster: false, maxlen: None })
        };
        let postgres = |url| SinkType::Postgres(PostgresSink { url, schema: name.into() });
        let topic = format!("{name}/{{app_id}}/{{collection}}/{{document_id}}");
        let mqtt = |url| SinkType::Mqtt(MqttSink { url, topic, retain: false });
        [
            ("Kafka", self.kafka.clone().map(kafka)),
            ("Nats", self.nats.clone().map(nats)),
            ("Redis", self.redis.clone().map(redis)),
            ("Postgres", self.postgres.clone().map(postgres)),
            ("Mqtt", self.mqtt.clone().map(mqtt)),
        ]
    }

    /// Like [`SinkServers::sinks`], as JSON.
    pub fn sink_types(&self, name: &str) -> [(&'static str, Option<Value>); 5] {
        self.sinks(name)
            .map(|(kind, sink_type)| (kind, sink_type.map(|sink_type| json!(sink_type))))
    }
}
