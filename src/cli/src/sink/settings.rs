//! The options that select a kind of sink and specify its settings.

use clap::builder::TypedValueParser;
use clap::{ArgGroup, Args};
use peat_gateway_api_types::{
    FileSink, KafkaCompression, KafkaEnvelope, KafkaSink, MqttSink, NatsSink, PostgresSink,
    RedisSink, SaslMechanism, SinkOptions, SinkType, WebhookFormat, WebhookSink,
};

use super::options::DestinationOptions;
use crate::input::{invalid, one_of};
use crate::{Exit, Failure, amount, durations};

/// The folder in a bucket, if `--file` names none.
const BUCKET_FOLDER: &str = "events";

/// A Kafka compression codec. zstd is an option of its own, because the released list can't grow.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Codec {
    Released(KafkaCompression),
    Zstd,
}

#[derive(Args, Debug, Default, PartialEq)]
#[command(group(ArgGroup::new("kind").args(["file", "webhook", "nats", "kafka", "redis", "postgres", "mqtt"])))]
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
    /// Produce to this Kafka topic; include {app_id} or {collection} for one topic per formation or collection
    #[arg(long, value_name = "TOPIC")]
    kafka: Option<String>,
    /// Append to a stream on this Redis server: redis://host:6379, rediss:// for TLS, or
    /// redis+sentinel://host:26379,host:26379/name
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// Write to tables in this database: postgres://user@host/database or key=value pairs, as psql accepts them
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,
    /// Publish to this MQTT 5 broker: mqtt://host:1883, or mqtts:// for TLS
    #[arg(long, value_name = "URL")]
    mqtt: Option<String>,
    /// NATS: server URL; defaults to PEAT_CDC_NATS_URL
    #[arg(long, value_name = "URL", requires = "nats")]
    nats_url: Option<String>,
    /// File: rotate at this size, such as 64MiB. S3: upload once this much has accumulated
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    rotate_bytes: Option<u64>,
    /// File: rotate at this age, such as 1h
    #[arg(long = "rotate-after", value_name = "TIME", value_parser = durations::MILLISECONDS)]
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
    /// Kafka: connect to the brokers with TLS; --tls=false allows SASL PLAIN and OAuth without it
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    tls: Option<bool>,
    /// Kafka: SASL mechanism for the user in the credentials
    #[arg(long, value_parser = sasl_mechanism(), ignore_case = true)]
    sasl: Option<SaslMechanism>,
    /// Kafka: compression codec; defaults to lz4
    #[arg(long, value_parser = compression())]
    compression: Option<Codec>,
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
    /// MQTT: topic template; defaults to peat/{org_id}/{app_id}/{collection}/{document_id}
    #[arg(long, value_name = "TEMPLATE")]
    topic: Option<String>,
    /// MQTT: have the broker retain each document's current state; requires --payload state
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    retain: Option<bool>,
    #[command(flatten)]
    options: DestinationOptions,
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

fn compression() -> impl TypedValueParser<Value = Codec> {
    one_of([
        ("none", Codec::Released(KafkaCompression::None)),
        ("gzip", Codec::Released(KafkaCompression::Gzip)),
        ("snappy", Codec::Released(KafkaCompression::Snappy)),
        ("lz4", Codec::Released(KafkaCompression::Lz4)),
        ("zstd", Codec::Zstd),
    ])
}

impl SinkSettings {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the sink's type, and updates its options. If `stored` is of the same kind, it supplies the omitted
    /// settings.
    pub(super) fn sink_type(
        mut self,
        stored: Option<SinkType>,
        options: &mut SinkOptions,
    ) -> Result<SinkType, Failure> {
        if self.options.s3.is_some() && stored.is_none() {
            let others =
                [&self.webhook, &self.nats, &self.kafka, &self.redis, &self.postgres, &self.mqtt];
            if others.into_iter().any(Option::is_some) {
                return Err(invalid("--s3 applies to another kind of sink"));
            }
            self.file.get_or_insert_with(|| BUCKET_FOLDER.to_owned());
        }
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
                kafka.tls = self.tls.take().or(kafka.tls);
                let own = options.kafka.get_or_insert_default();
                if let Some(mechanism) = self.sasl.take() {
                    kafka.sasl = Some(mechanism);
                    own.msk_iam_region = None;
                    super::options::remove_oauth(own);
                }
                match self.compression.take() {
                    Some(Codec::Released(codec)) => {
                        kafka.compression = Some(codec);
                        own.zstd = false;
                    }
                    Some(Codec::Zstd) => {
                        kafka.compression = None;
                        own.zstd = true;
                    }
                    None => {}
                }
                kafka.envelope = self.envelope.take().or(kafka.envelope);
            }
            SinkType::Redis(redis) => {
                apply(&mut self.stream, &mut redis.stream);
                apply(&mut self.cluster, &mut redis.cluster);
                redis.maxlen = self.maxlen.take().or(redis.maxlen);
            }
            SinkType::Postgres(postgres) => apply(&mut self.schema, &mut postgres.schema),
            SinkType::Mqtt(mqtt) => {
                apply(&mut self.topic, &mut mqtt.topic);
                apply(&mut self.retain, &mut mqtt.retain);
            }
        }
        match self.first_unused() {
            Some(option) => Err(invalid(format!("{option} applies to another kind of sink"))),
            None => self.options.apply(&mut sink_type, options).map(|()| sink_type),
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
                    tls: None,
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
        if let Some(url) = self.mqtt.take() {
            return Ok(SinkType::Mqtt(match stored {
                Some(SinkType::Mqtt(stored)) => MqttSink { url, ..stored },
                _ => MqttSink { url, topic: MqttSink::DEFAULT_TOPIC.to_owned(), retain: false },
            }));
        }
        stored.ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                "specify --file, --s3, --webhook, --nats, --kafka, --redis, --postgres or --mqtt",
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
            ("--topic", self.topic.is_some()),
            ("--retain", self.retain.is_some()),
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
        let settings = line.expect("the options are valid").settings;
        settings.sink_type(stored, &mut SinkOptions::default()).map(|sink| json!(sink))
    }

    #[test]
    fn a_codec_or_a_way_to_authenticate_replaces_the_stored_one() {
        let mut sink = json!({"Kafka": {"topic": "a", "sasl": "PLAIN", "compression": "gzip"}});
        let mut options = SinkOptions::default();
        for (flags, expected) in [
            (
                "--compression zstd --oauth-token-url https://i/t --oauth-scope s --property linger.ms=5",
                json!([{"topic": "a"}, {"zstd": true, "oauth_token_url": "https://i/t", "oauth_scope": "s", "properties": {"linger.ms": "5"}}]),
            ),
            (
                "--msk-iam-region eu-west-1 --property linger.ms=",
                json!([{"topic": "a"}, {"zstd": true, "msk_iam_region": "eu-west-1"}]),
            ),
            (
                "--sasl plain --compression lz4",
                json!([{"topic": "a", "sasl": "PLAIN", "compression": "lz4"}, null]),
            ),
        ] {
            let line = Line::try_parse_from(["sink"].into_iter().chain(flags.split(' '))).unwrap();
            sink = json!(
                line.settings
                    .sink_type(serde_json::from_value(sink).unwrap(), &mut options)
                    .unwrap()
            );
            assert_eq!(json!([sink["Kafka"], options.kafka]), expected, "{flags}");
        }
    }

    #[test]
    fn update_keeps_the_omitted_settings_of_the_same_kind_only() {
        let stored = json!({"Kafka": {"topic": "a", "brokers": "b:1", "tls": true}});
        for (options, expected) in [
            ("--kafka c", json!({"Kafka": {"topic": "c", "brokers": "b:1", "tls": true}})),
            (
                "--tls=false --sasl plain",
                json!({"Kafka": {"topic": "a", "brokers": "b:1", "tls": false, "sasl": "PLAIN"}}),
            ),
            (
                "--tls=false --compression none --envelope debezium",
                json!({"Kafka": {"topic": "a", "brokers": "b:1", "tls": false, "compression": "none", "envelope": "debezium"}}),
            ),
            ("--file f --rotate-after 1s", json!({"File": {"name": "f", "rotate_ms": 1000}})),
        ] {
            assert_eq!(sink_type(options, &stored).unwrap(), expected, "{options}");
        }
    }

    #[test]
    fn missing_and_misplaced_options_are_named() {
        for (options, exit, named) in [
            ("--file f --batch-max 5", Exit::Rejected, "--batch-max"),
            ("--redis redis://cache", Exit::Rejected, "--stream"),
            ("--batch-max 5", Exit::Usage, "--webhook"),
        ] {
            let failure = sink_type(options, &Value::Null).unwrap_err();
            assert_eq!(failure.exit(), exit, "{options}");
            assert!(failure.message().contains(named), "{failure:?}");
        }
    }
}
