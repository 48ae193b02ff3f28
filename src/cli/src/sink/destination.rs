//! The options that describe a sink, for `sink create` and `sink update`.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use peat_gateway_cluster::saved_text::trim;
use peat_gateway_config::{Environment, path_argument};
use serde::Serialize;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use crate::{Exit, Failure, amount};

/// The first line of a NATS .creds file.
const CREDS_FILE: &str = "-----BEGIN NATS USER JWT-----";

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("kind").args(["file", "webhook", "nats", "kafka", "redis", "postgres"])))]
pub(crate) struct Destination {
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
    /// Append to a stream on this Redis server: redis://host:6379, or rediss:// for TLS
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// Write to tables in this database: postgres://user@host/database, with ?sslmode=verify-full for TLS
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,
    /// NATS: server URL; defaults to PEAT_CDC_NATS_URL
    #[arg(long, value_name = "URL", requires = "nats")]
    nats_url: Option<String>,
    #[command(flatten)]
    settings: KindSettings,
    /// Only events from these comma-separated formations; can be repeated
    #[arg(long = "formation", value_name = "APP", value_delimiter = ',')]
    formations: Vec<String>,
    /// Only documents in these comma-separated collections; can be repeated
    #[arg(long = "collection", value_name = "NAME", value_delimiter = ',')]
    collections: Vec<String>,
    /// Only events of these comma-separated kinds (change, snapshot, tombstone)
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',')]
    kinds: Vec<String>,
    /// Only documents whose key has one of these comma-separated prefixes
    #[arg(long = "key-prefix", value_name = "TEXT", value_delimiter = ',')]
    key_prefixes: Vec<String>,
    /// Whether a rejected event blocks later events for the same document (strict, the default) or not
    /// (relaxed)
    #[arg(long, value_parser = ["strict", "relaxed"])]
    order: Option<String>,
    /// Dead-letter an event after this many failed attempts; 0, the default, means after 16 if other events
    /// were delivered
    #[arg(long, value_name = "TRIES")]
    attempts_max: Option<u32>,
    /// Whether events contain the JSON inside peat-node's {"value": "…"} wrapper. Defaults to true for new sinks
    #[arg(long, value_name = "BOOL")]
    unwrap_value: Option<bool>,
    /// Display name of the sink; '' removes it
    #[arg(long)]
    name: Option<String>,
    /// JSON file with the sink's credentials, or a NATS .creds file. Together with the next three options,
    /// replaces all stored credentials
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    credentials_file: Option<PathBuf>,
    /// PEM file with the CA that signed the sink server's certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    server_ca: Option<PathBuf>,
    /// PEM file with the client certificate that the gateway presents to the sink server
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_key")]
    client_certificate: Option<PathBuf>,
    /// PEM file with the private key for --client-certificate
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_certificate")]
    client_key: Option<PathBuf>,
}

// Each option is the API field of the same name. The gateway rejects options that belong to another kind
// of sink.
#[derive(Args, Debug, Serialize)]
struct KindSettings {
    /// File: rotate at this size, such as 64MiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    rotate_bytes: Option<u64>,
    /// File: rotate at this age, such as 1h
    #[arg(long = "rotate-after", value_name = "TIME", value_parser = amount::milliseconds)]
    rotate_ms: Option<u64>,
    /// Webhook: event format
    #[arg(long, value_parser = ["plain", "cloudevents", "cloudevents_binary"])]
    format: Option<String>,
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
    #[arg(long, value_parser = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"], ignore_case = true)]
    sasl: Option<String>,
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

impl Destination {
    /// Returns the request body. For an update, `stored` is the sink's `sink_type`, which supplies omitted settings.
    pub(crate) fn body(
        &self,
        stored: Option<&Value>,
        environment: &dyn Environment,
    ) -> Result<Value, Failure> {
        let body = json!({
            "sink_type": self.sink_type(stored)?,
            "filter": self.filter(),
            "order": self.order,
            "attempts_max": self.attempts_max,
            "unwrap_value": self.unwrap_value,
            "name": self.name,
            "credentials": self.credentials(environment)?,
        });
        Ok(given(&body).into())
    }

    fn sink_type(&self, stored: Option<&Value>) -> Result<Option<Value>, Failure> {
        let mut settings = given(&json!(self.settings));
        let mut kind =
            stored.and_then(|stored| stored.as_object()?.keys().next()).map(String::as_str);
        for (name, field, value) in [
            ("File", "name", &self.file),
            ("Webhook", "url", &self.webhook),
            ("Nats", "subject_prefix", &self.nats),
            ("Nats", "url", &self.nats_url),
            ("Kafka", "topic", &self.kafka),
            ("Redis", "url", &self.redis),
            ("Postgres", "url", &self.postgres),
        ] {
            if let Some(value) = value {
                kind = Some(name);
                settings.insert(field.to_owned(), value.as_str().into());
            }
        }
        if self.nats.is_some() {
            settings.entry("url").or_insert_with(|| "".into());
        }
        let kind = kind.ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                "specify --file, --webhook, --nats, --kafka, --redis or --postgres",
            )
        })?;
        if settings.is_empty() {
            return Ok(None);
        }
        let mut all = stored.map(|stored| given(&stored[kind])).unwrap_or_default();
        all.extend(settings);
        Ok(Some(json!({ kind: all })))
    }

    fn filter(&self) -> Option<Map<String, Value>> {
        let kinds = self.kinds.iter().map(|kind| kind.to_lowercase()).collect();
        let lists = [
            ("app_ids", &self.formations),
            ("collections", &self.collections),
            ("kinds", &kinds),
            ("key_prefixes", &self.key_prefixes),
        ];
        let named = lists.into_iter().filter(|(_, list)| !list.is_empty());
        let filter: Map<_, _> = named
            .map(|(field, list)| (field.to_owned(), list.iter().map(|entry| trim(entry)).collect()))
            .collect();
        Some(filter).filter(|filter| !filter.is_empty())
    }

    fn credentials(
        &self,
        environment: &dyn Environment,
    ) -> Result<Option<Map<String, Value>>, Failure> {
        let unusable = |path: &Path, reason: &str| {
            Failure::new(Exit::Usage, format!("could not use {}: {reason}", path.display()))
        };
        let read = |path: &Path| {
            environment
                .read_file(path)
                .map(Zeroizing::new)
                .map_err(|error| unusable(path, &error.to_string()))
        };
        let mut credentials = None;
        if let Some(path) = &self.credentials_file {
            credentials = Some(match trim(&read(path)?) {
                creds if creds.starts_with(CREDS_FILE) => given(&json!({ "creds": creds })),
                // The parser's own message might show a part of the secret.
                text => serde_json::from_str(text)
                    .map_err(|_| unusable(path, "it is not a JSON object"))?,
            });
        }
        for (field, path) in [
            ("ca", &self.server_ca),
            ("client_certificate", &self.client_certificate),
            ("client_key", &self.client_key),
        ] {
            if let Some(path) = path {
                credentials
                    .get_or_insert_default()
                    .insert(field.to_owned(), read(path)?.as_str().into());
            }
        }
        Ok(credentials)
    }
}

/// Returns the fields of an object that aren't null.
fn given(object: &Value) -> Map<String, Value> {
    let mut fields = object.as_object().cloned().unwrap_or_default();
    fields.retain(|_, value| !value.is_null());
    fields
}
