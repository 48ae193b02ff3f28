//! The options of sinks, which the API has beside their type.

use std::collections::BTreeMap;
use std::ops::Not;

use serde::{Deserialize, Serialize};
use utoipa::openapi::schema::AnyOfBuilder;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// Further settings of a sink. An update replaces all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SinkOptions {
    /// If not empty, the only fields that events contain, as dotted paths. `redact` applies within them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keep_fields: Vec<String>,
    /// Whether `before` is always null. Requires the payload `state`.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub omit_before: bool,
    /// Whether the sink waits for an operator's decision before it repairs a destination that has lost data.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub confirm_repairs: bool,
    /// Whether the sink also receives an event of the kind `presence` when a device changes its state. Of the filter,
    /// only the formations apply to these.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub presence: bool,
    /// Whether a `Postgres` sink also keeps the table `devices`, with each device's labels and state. Of the filter, only
    /// the formations apply to it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub devices: bool,
    /// Whether the tombstones of a deleted formation have a `reason` although the sink predates cluster version 9. Any
    /// other option implies this.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub deletion_reasons: bool,
    /// Whether a sink with `s3` or `kafka.msk_iam_region` signs its requests with the AWS identity of the nodes instead
    /// of its own credentials. Only a platform administrator can save such a sink.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub aws_node_identity: bool,
    /// How a sink with `s3` or `kafka.oauth_token_url` reaches that server. The default is `proxy`, or `direct` for a sink
    /// that predates cluster version 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<SinkRoute>,
    /// The folders of a sink with `s3` or `file.partitioned`: `collection` (the default) for `collection=…/date=…/`, or
    /// `date` for `date=…/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_by: Option<Partitioning>,
    /// For a `Kafka` sink.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<KafkaOptions>,
    /// For a `Nats` sink.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nats: Option<NatsOptions>,
    /// For a `File` sink that writes to the leader's disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileOptions>,
    /// Makes a `File` sink write to an S3-compatible bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Options>,
}

/// How a sink reaches an HTTP server that its options name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SinkRoute {
    /// Through the nodes' proxy, if they have one for that server.
    Proxy,
    /// Without a proxy.
    Direct,
    /// A value that a later release added. It is invalid in a request.
    #[serde(other)]
    Unknown,
}

/// The folders into which a sink divides its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Partitioning {
    /// `collection=…/date=…/`
    Collection,
    /// `date=…/`, which all collections share.
    Date,
    /// A value that a later release added. It is invalid in a request.
    #[serde(other)]
    Unknown,
}

/// The server-side encryption that an upload requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum S3Encryption {
    /// With keys that the server manages.
    #[serde(rename = "AES256")]
    Aes256,
    /// With a KMS key.
    #[serde(rename = "aws:kms")]
    Kms,
    /// In two layers, with a KMS key.
    #[serde(rename = "aws:kms:dsse")]
    KmsDsse,
    /// A value that a later release added. It is invalid in a request.
    #[serde(other)]
    Unknown,
}

/// Gives an enum a schema that lists its values, and allows those of later releases.
macro_rules! open_schema {
    ($name:ident: $($value:literal),+) => {
        impl ToSchema for $name {}

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                let text = || ObjectBuilder::new().schema_type(Type::String);
                let known = text().enum_values(Some([$($value),+]));
                Schema::AnyOf(AnyOfBuilder::new().item(known).item(text()).build()).into()
            }
        }
    };
}

open_schema!(SinkRoute: "proxy", "direct");
open_schema!(Partitioning: "collection", "date");
open_schema!(S3Encryption: "AES256", "aws:kms", "aws:kms:dsse");

/// Further settings of a Kafka sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct KafkaOptions {
    /// Enables SASL/OAUTHBEARER with tokens from this OAuth 2.0 endpoint. The credentials' `user` and `password` are
    /// the client ID and secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth_token_url: Option<String>,
    /// The scope to request from `oauth_token_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth_scope: Option<String>,
    /// The audience to request from `oauth_token_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth_audience: Option<String>,
    /// SASL extensions that accompany the token, such as Confluent Cloud's `logicalCluster` and `identityPoolId`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub oauth_extensions: BTreeMap<String, String>,
    /// Enables IAM authentication to Amazon MSK in this region, which implies TLS. The credentials' `user`, `password`
    /// and `token` are the access key ID, the secret access key and an optional session token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub msk_iam_region: Option<String>,
    /// Whether record batches are compressed with zstd. Excludes `compression`.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub zstd: bool,
    /// Maximum size in bytes of a produce request before compression (4 KiB to 64 MiB). A larger event becomes a dead
    /// letter. By default, only the topic's limit applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_bytes_max: Option<u64>,
    /// Whether Debezium's keys and values lack their inline schema, as `schemas.enable=false` expects.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub omit_schema: bool,
    /// librdkafka properties. Only those that can't affect order, durability or security are accepted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// Further settings of a NATS sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NatsOptions {
    /// The JetStream domain that has the stream, if the sink connects through a leaf node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// The maximum size in bytes of the stream, if the sink creates it (at least 1 MiB). A full stream drops its oldest
    /// messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
}

/// Further settings of a file sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FileOptions {
    /// Whether the sink writes compressed files in `collection=…/date=…/` folders, as it does in a bucket.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub partitioned: bool,
    /// Every node deletes the sink's files this many ms after their last write (at least 1 second).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_ms: Option<u64>,
}

/// The bucket of a file sink. Objects are named `<prefix>/<org>/<name>/collection=…/date=…/….ndjson.gz`. The
/// credentials' `user`, `password` and `token` are the access key ID, the secret access key and an optional session
/// token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct S3Options {
    /// `s3://bucket` or `s3://bucket/prefix`.
    pub url: String,
    /// The `http` or `https` URL of a server other than Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The bucket's region. Defaults to `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The server-side encryption to request. By default, the bucket's own setting applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sse: Option<S3Encryption>,
    /// The ID, alias or ARN of the KMS key for server-side encryption, which implies `aws:kms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kms_key_id: Option<String>,
}
