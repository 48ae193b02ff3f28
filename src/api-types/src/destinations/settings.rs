//! The one model of a sink's settings, in which each kind of target owns its options.
//!
//! The API and the replicated state have an older shape: a [`SinkType`](super::SinkType) and
//! [`SinkOptions`](super::SinkOptions) for all kinds, with a bucket as an option of files. Only `codec` translates it.

use peat_gateway_state::record::Sink;

use super::{
    FileOptions, FileSink, KafkaOptions, KafkaSink, MqttSink, NatsOptions, NatsSink, Partitioning,
    PostgresSink, RedisSink, S3Options, SinkRoute, WebhookSink,
};

/// Everything that describes a sink's destination, apart from its credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkSettings {
    /// Where the events go.
    pub target: Target,
    /// The options that every kind of target has.
    pub events: EventOptions,
}

/// What a sink's events contain, and how its repairs start. [`SinkOptions`](super::SinkOptions) describes the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the API's type documents them")]
pub struct EventOptions {
    pub keep_fields: Vec<String>,
    pub omit_before: bool,
    pub confirm_repairs: bool,
    pub presence: bool,
    pub devices: bool,
    pub deletion_reasons: bool,
}

/// Where a sink's events go.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the settings of each variant are documented")]
pub enum Target {
    Nats(NatsTarget),
    Webhook(WebhookSink),
    File(FileTarget),
    S3(S3Target),
    Kafka(KafkaTarget),
    Redis(RedisSink),
    Postgres(PostgresSink),
    Mqtt(MqttSink),
}

/// A JetStream stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NatsTarget {
    /// The server and the subjects.
    pub sink: NatsSink,
    /// The stream's domain and size.
    pub options: NatsOptions,
}

/// A folder on the leader's disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileTarget {
    /// The folder, and when a new file begins.
    pub sink: FileSink,
    /// The layout and the retention.
    pub options: FileOptions,
    /// The subfolders, if the layout has any.
    pub partition_by: Option<Partitioning>,
}

/// A folder in a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Target {
    /// The folder, and when a new object begins.
    pub sink: FileSink,
    /// The bucket and its server.
    pub bucket: S3Options,
    /// The subfolders.
    pub partition_by: Option<Partitioning>,
    /// How the server is reached.
    pub access: HttpAccess,
}

/// Kafka topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaTarget {
    /// The brokers and the topic.
    pub sink: KafkaSink,
    /// Authentication with tokens, and the producer's settings.
    pub options: KafkaOptions,
    /// How the issuer of tokens is reached.
    pub access: HttpAccess,
}

/// How a sink reaches a bucket's server, or an issuer of tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HttpAccess {
    /// Whether requests go through the nodes' proxy.
    pub route: Option<SinkRoute>,
    /// Whether requests are signed with the nodes' AWS identity instead of the sink's credentials.
    pub aws_node_identity: bool,
}

impl SinkSettings {
    /// Whether the sink with these settings stores the position of each event, for which it needs the whole document.
    pub fn writes_locations(&self, sink: &Sink) -> bool {
        matches!(self.target, Target::Postgres(_)) && sink.device_time == Some(true)
    }
}

impl Target {
    /// Returns the kind in lower case, as metrics label it.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Nats(_) => "nats",
            Self::Webhook(_) => "webhook",
            Self::File(_) => "file",
            Self::S3(_) => "s3",
            Self::Kafka(_) => "kafka",
            Self::Redis(_) => "redis",
            Self::Postgres(_) => "postgres",
            Self::Mqtt(_) => "mqtt",
        }
    }
}
