//! The options that describe a sink, for `sink create` and `sink update`.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use peat_gateway_cluster::saved_text::trim;
use peat_gateway_config::{Environment, path_argument};
use serde::Serialize;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use crate::{Exit, Failure, amount};

/// What a .creds file of NATS begins with.
const CREDS_FILE: &str = "-----BEGIN NATS USER JWT-----";

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("kind").args(["file", "webhook", "nats", "kafka", "redis", "postgres"])))]
pub(crate) struct Destination {
    /// NDJSON files in the directory of this name below the node's sink directory
    #[arg(long, value_name = "NAME")]
    file: Option<String>,
    /// HTTP POST to this URL, signed as Standard Webhooks says
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// NATS JetStream under this subject prefix
    #[arg(long, value_name = "PREFIX")]
    nats: Option<String>,
    /// This Kafka topic; {app_id} in it gives each formation its own
    #[arg(long, value_name = "TOPIC")]
    kafka: Option<String>,
    /// A stream at this Redis server: redis://host:6379, or rediss:// for TLS
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// Tables in this database: postgres://user@host/database, with ?sslmode=verify-full for TLS
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,
    /// NATS: the server; without it the one of PEAT_CDC_NATS_URL
    #[arg(long, value_name = "URL", requires = "nats")]
    nats_url: Option<String>,
    #[command(flatten)]
    settings: KindSettings,
    /// Only events of these formations, separated by commas; may be given several times
    #[arg(long = "formation", value_name = "APP", value_delimiter = ',')]
    formations: Vec<String>,
    /// Only documents of these collections, separated by commas; may be given several times
    #[arg(long = "collection", value_name = "NAME", value_delimiter = ',')]
    collections: Vec<String>,
    /// Only events of these kinds (change, snapshot, tombstone), separated by commas
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',')]
    kinds: Vec<String>,
    /// Only documents whose key begins with one of these, separated by commas
    #[arg(long = "key-prefix", value_name = "TEXT", value_delimiter = ',')]
    key_prefixes: Vec<String>,
    /// After a refused event, later events of the document wait (strict, the default) or go on
    /// (relaxed)
    #[arg(long, value_parser = ["strict", "relaxed"])]
    order: Option<String>,
    /// An event becomes a dead letter after this many failed tries; 0 is the default: after 16, if others got through
    #[arg(long, value_name = "TRIES")]
    attempts_max: Option<u32>,
    /// Whether events show the JSON inside peat-node's {"value": "…"} wrapper. New sinks do
    #[arg(long, value_name = "BOOL")]
    unwrap_value: Option<bool>,
    /// What people call the sink; '' removes the name
    #[arg(long)]
    name: Option<String>,
    /// File with the sink's credentials, as JSON; or a .creds file of NATS. With the next three it replaces all that are stored
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    credentials_file: Option<PathBuf>,
    /// PEM file of the authority that signed the certificate of the sink's server
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    server_ca: Option<PathBuf>,
    /// PEM file of the certificate that the gateway shows to the sink's server
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_key")]
    client_certificate: Option<PathBuf>,
    /// PEM file of that certificate's key
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires = "client_certificate")]
    client_key: Option<PathBuf>,
}

// Each option is the API's field of the same name. The gateway refuses options that belong to
// another kind.
#[derive(Args, Debug, Serialize)]
struct KindSettings {
    /// File: begin a new one at this size, as 64MiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    rotate_bytes: Option<u64>,
    /// File: begin a new one at this age, as 1h
    #[arg(long = "rotate-after", value_name = "TIME", value_parser = amount::milliseconds)]
    rotate_ms: Option<u64>,
    /// Webhook: how events are written
    #[arg(long, value_parser = ["plain", "cloudevents", "cloudevents_binary"])]
    format: Option<String>,
    /// Webhook: send arrays of at most this many events
    #[arg(long, value_name = "EVENTS")]
    batch_max: Option<u64>,
    /// Webhook: most requests under way
    #[arg(long, value_name = "REQUESTS")]
    requests_max: Option<u64>,
    /// NATS: add the headers of CloudEvents
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cloudevents: Option<bool>,
    /// Kafka: host:port, separated by commas; by default PEAT_CDC_KAFKA_BROKERS
    #[arg(long)]
    brokers: Option<String>,
    /// Kafka: the brokers speak TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    tls: Option<bool>,
    /// Kafka: how the credentials' user signs in
    #[arg(long, value_parser = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"], ignore_case = true)]
    sasl: Option<String>,
    /// Redis: the stream's key
    #[arg(long, value_name = "KEY")]
    stream: Option<String>,
    /// Redis: the server is a node of a cluster
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    cluster: Option<bool>,
    /// Redis: the stream keeps about this many entries
    #[arg(long, value_name = "ENTRIES")]
    maxlen: Option<u64>,
    /// Postgres: the schema of the tables; by default peat
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
}

impl Destination {
    /// Returns the body of the request. In an update, `stored` is the sink's `sink_type`, and supplies omitted settings.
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
                "say --file, --webhook, --nats, --kafka, --redis or --postgres",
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
                    .map_err(|_| unusable(path, "it is not JSON, or no object"))?,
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
