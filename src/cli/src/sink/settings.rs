//! The options that select a kind of sink and specify its settings.

use clap::builder::TypedValueParser;
use clap::{ArgGroup, Args};
use peat_gateway_api_types::{
    FileSink, KafkaCompression, KafkaEnvelope, KafkaSink, NatsSink, PostgresSink, RedisSink,
    SaslMechanism, SinkType, WebhookFormat, WebhookSink,
};

use crate::input::{invalid, one_of};
use crate::{Exit, Failure, amount};

#[derive(Args, Debug, Default, PartialEq)]
#[command(group(ArgGroup::new("kind").args(["file", "webhook", "nats", "kafka", "redis", "postgres"])))]
pub(super) struct SinkSettings {
    /// Write NDJSON files to this subdirectory of the node's sink directory
    #[arg(long, value_name = "NAME")]
    file: Option<String>,
    /// POST events to this URL, signed according to Standard Webhooks
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// Publish to NATS JetStream under this subject prefix
    #[arg(long, value_name = "PREFIX")]
    nats: Option<String>,
    /// Produce to this Kafka topic; include {app_id} for one topic per formation
    #[arg(long, value_name = "TOPIC")]
    kafka: Option<String>,
    /// Append to a stream on this Redis server: redis://host:6379, rediss:// for TLS, or
    /// redis+sentinel://host:26379,host:26379/name
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// Write to tables in this database: postgres://user@host/database or key=value pairs, as psql accepts them
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,
    /// NATS: server URL; defaults to PEAT_CDC_NATS_URL
    #[arg(long, value_name = "URL", requires = "nats")]
    nats_url: Option<String>,
    /// File: rotate at this size, such as 64MiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    rotate_bytes: Option<u64>,
    /// File: rotate at this age, such as 1h
    #[arg(long = "rotate-after", value_name = "TIME", value_parser = amount::milliseconds)]
    rotate_ms: Option<u64>,
    /// Webhook: event format
    #[arg(long, value_parser = webhook_format())]
    format: Option<WebhookFormat>,
    /// Webhook: send arrays of at most this many events
    #[arg(long, value_name = "EVENTS")]
    batch_max: Option<u64>,
    /// Webhook: maximum number of in-flight requests
    #[arg(long, value_name = "REQUESTS")]
    requests_max: Option<u64>,
    /// NATS: add CloudEvents headers
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cloudevents: Option<bool>,
    /// Kafka: comma-separated host:port addresses; defaults to PEAT_CDC_KAFKA_BROKERS
    #[arg(long)]
    brokers: Option<String>,
    /// Kafka: connect to the brokers with TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    tls: Option<bool>,
    /// Kafka: SASL mechanism for the user in the credentials
    #[arg(long, value_parser = sasl_mechanism(), ignore_case = true)]
    sasl: Option<SaslMechanism>,
    /// Kafka: compression codec; defaults to lz4
    #[arg(long, value_parser = compression())]
    compression: Option<KafkaCompression>,
    /// Kafka: record format; debezium requires --payload state
    #[arg(long, value_parser = one_of([("plain", KafkaEnvelope::Plain), ("debezium", KafkaEnvelope::Debezium)]))]
    envelope: Option<KafkaEnvelope>,
    /// Redis: stream key
    #[arg(long, value_name = "KEY")]
    stream: Option<String>,
    /// Redis: the server is part of a Redis Cluster
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cluster: Option<bool>,
    /// Redis: approximate maximum number of entries in the stream
    #[arg(long, value_name = "ENTRIES")]
    maxlen: Option<u64>,
    /// Postgres: schema of the tables; defaults to peat
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
}

fn webhook_format() -> impl TypedValueParser<Value = WebhookFormat> {
    one_of([
        ("plain", WebhookFormat::Plain),
        ("cloudevents", WebhookFormat::Cloudevents),
        ("cloudevents_binary", WebhookFormat::CloudeventsBinary),
    ])
}

fn sasl_mechanism() -> impl TypedValueParser<Value = SaslMechanism> {
    one_of([
        ("PLAIN", SaslMechanism::Plain),
        ("SCRAM-SHA-256", SaslMechanism::ScramSha256),
        ("SCRAM-SHA-512", SaslMechanism::ScramSha512),
    ])
}

fn compression() -> impl TypedValueParser<Value = KafkaCompression> {
    one_of([
        ("none", KafkaCompression::None),
        ("gzip", KafkaCompression::Gzip),
        ("snappy", KafkaCompression::Snappy),
        ("lz4", KafkaCompression::Lz4),
    ])
}

impl SinkSettings {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the sink's type. If `stored` is of the same kind, it supplies the omitted settings.
    pub(super) fn sink_type(mut self, stored: Option<SinkType>) -> Result<SinkType, Failure> {
        let mut sink_type = self.take_destination(stored)?;
        match &mut sink_type {
            SinkType::File(file) => {
                file.rotate_bytes = self.rotate_bytes.take().or(file.rotate_bytes);
                file.rotate_ms = self.rotate_ms.take().or(file.rotate_ms);
            }
            SinkType::Webhook(webhook) => {
                webhook.format = self.format.take().or(webhook.format);
                webhook.batch_max = self.batch_max.take().or(webhook.batch_max);
                webhook.requests_max = self.requests_max.take().or(webhook.requests_max);
            }
            SinkType::Nats(nats) => apply(&mut self.cloudevents, &mut nats.cloudevents),
            SinkType::Kafka(kafka) => {
                apply(&mut self.brokers, &mut kafka.brokers);
                apply(&mut self.tls, &mut kafka.tls);
                kafka.sasl = self.sasl.take().or(kafka.sasl);
                kafka.compression = self.compression.take().or(kafka.compression);
                kafka.envelope = self.envelope.take().or(kafka.envelope);
            }
            SinkType::Redis(redis) => {
                apply(&mut self.stream, &mut redis.stream);
                apply(&mut self.cluster, &mut redis.cluster);
                redis.maxlen = self.maxlen.take().or(redis.maxlen);
            }
            SinkType::Postgres(postgres) => apply(&mut self.schema, &mut postgres.schema),
        }
        match self.first_unused() {
            Some(option) => Err(invalid(format!("{option} applies to another kind of sink"))),
            None => Ok(sink_type),
        }
    }

    /// Applies the option that selects the kind, and returns the stored or default settings for that kind.
    fn take_destination(&mut self, stored: Option<SinkType>) -> Result<SinkType, Failure> {
        if let Some(name) = self.file.take() {
            return Ok(SinkType::File(match stored {
                Some(SinkType::File(stored)) => FileSink { name, ..stored },
                _ => FileSink { name, rotate_bytes: None, rotate_ms: None },
            }));
        }
        if let Some(url) = self.webhook.take() {
            return Ok(SinkType::Webhook(match stored {
                Some(SinkType::Webhook(stored)) => WebhookSink { url, ..stored },
                _ => WebhookSink { url, format: None, batch_max: None, requests_max: None },
            }));
        }
        if let Some(subject_prefix) = self.nats.take() {
            // Without --nats-url, the sink uses the nodes' default server, even if it had its own.
            let url = self.nats_url.take().unwrap_or_default();
            let cloudevents = matches!(stored, Some(SinkType::Nats(stored)) if stored.cloudevents);
            return Ok(SinkType::Nats(NatsSink { subject_prefix, url, cloudevents }));
        }
        if let Some(topic) = self.kafka.take() {
            return Ok(SinkType::Kafka(match stored {
                Some(SinkType::Kafka(stored)) => KafkaSink { topic, ..stored },
                _ => KafkaSink {
                    topic,
                    brokers: String::new(),
                    tls: false,
                    sasl: None,
                    compression: None,
                    envelope: None,
                },
            }));
        }
        if let Some(url) = self.redis.take() {
            return Ok(SinkType::Redis(match stored {
                Some(SinkType::Redis(stored)) => RedisSink { url, ..stored },
                _ => {
                    let stream =
                        self.stream.take().ok_or_else(|| invalid("--redis requires --stream"))?;
                    RedisSink { stream, url, cluster: false, maxlen: None }
                }
            }));
        }
        if let Some(url) = self.postgres.take() {
            return Ok(SinkType::Postgres(match stored {
                Some(SinkType::Postgres(stored)) => PostgresSink { url, ..stored },
                _ => PostgresSink { url, schema: PostgresSink::DEFAULT_SCHEMA.to_owned() },
            }));
        }
        stored.ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                "specify --file, --webhook, --nats, --kafka, --redis or --postgres",
            )
        })
    }

    /// Returns the first option that hasn't been applied.
    fn first_unused(&self) -> Option<&'static str> {
        let options = [
            ("--nats-url", self.nats_url.is_some()),
            ("--rotate-bytes", self.rotate_bytes.is_some()),
            ("--rotate-after", self.rotate_ms.is_some()),
            ("--format", self.format.is_some()),
            ("--batch-max", self.batch_max.is_some()),
            ("--requests-max", self.requests_max.is_some()),
            ("--cloudevents", self.cloudevents.is_some()),
            ("--brokers", self.brokers.is_some()),
            ("--tls", self.tls.is_some()),
            ("--sasl", self.sasl.is_some()),
            ("--compression", self.compression.is_some()),
            ("--envelope", self.envelope.is_some()),
            ("--stream", self.stream.is_some()),
            ("--cluster", self.cluster.is_some()),
            ("--maxlen", self.maxlen.is_some()),
            ("--schema", self.schema.is_some()),
        ];
        options.into_iter().find_map(|(option, is_unused)| is_unused.then_some(option))
    }
}

/// Moves an option's value into its setting, if the option was specified.
fn apply<T>(option: &mut Option<T>, setting: &mut T) {
    if let Some(value) = option.take() {
        *setting = value;
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{Value, json};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        settings: SinkSettings,
    }

    fn sink_type(options: &str, stored: &Value) -> Result<Value, Failure> {
        let line = Line::try_parse_from(["sink"].into_iter().chain(options.split(' ')));
        let stored = serde_json::from_value(stored.clone()).expect("the stored settings are valid");
        line.expect("the options are valid").settings.sink_type(stored).map(|sink| json!(sink))
    }

    #[test]
    fn update_keeps_the_omitted_settings_of_the_same_kind_only() {
        let stored = json!({"Kafka": {"topic": "a", "brokers": "b:1", "tls": true}});
        for (options, expected) in [
            ("--kafka c", json!({"Kafka": {"topic": "c", "brokers": "b:1", "tls": true}})),
            (
                "--tls=false --sasl plain",
                json!({"Kafka": {"topic": "a", "brokers": "b:1", "sasl": "PLAIN"}}),
            ),
            (
                "--tls=false --compression none --envelope debezium",
                json!({"Kafka": {"topic": "a", "brokers": "b:1", "compression": "none", "envelope": "debezium"}}),
            ),
            ("--file f --rotate-after 1s", json!({"File": {"name": "f", "rotate_ms": 1000}})),
        ] {
            assert_eq!(sink_type(options, &stored).unwrap(), expected, "{options}");
        }
    }

    #[test]
    fn missing_and_misplaced_options_are_named() {
        for (options, exit, named) in [
            ("--file f --batch-max 5", Exit::Refused, "--batch-max"),
            ("--redis redis://cache", Exit::Refused, "--stream"),
            ("--batch-max 5", Exit::Usage, "--webhook"),
        ] {
            let failure = sink_type(options, &Value::Null).unwrap_err();
            assert_eq!(failure.exit(), exit, "{options}");
            assert!(failure.message().contains(named), "{failure:?}");
        }
    }
}
