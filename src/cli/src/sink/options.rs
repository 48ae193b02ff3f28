//! The flags that set a destination's options. Like all others, an omitted one keeps its stored value.

use std::collections::BTreeMap;

use clap::Args;
use peat_gateway_api_types::{KafkaOptions, SinkOptions, SinkType};
use peat_gateway_host::saved_text::trim;
use serde::de::DeserializeOwned;

use crate::input::invalid;
use crate::{Failure, amount, durations};

#[derive(Args, Debug, Default, PartialEq)]
pub(super) struct DestinationOptions {
    /// Write compressed NDJSON to this bucket: s3://bucket or s3://bucket/prefix. --file names the folder below the
    /// organization's; defaults to events
    #[arg(long, value_name = "URL")]
    pub(super) s3: Option<String>,
    /// S3: URL of a server other than Amazon S3
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// S3: the bucket's region; defaults to us-east-1
    #[arg(long, value_name = "REGION")]
    s3_region: Option<String>,
    /// S3: request server-side encryption: AES256, aws:kms or aws:kms:dsse
    #[arg(long, value_name = "KIND")]
    s3_sse: Option<String>,
    /// S3: encrypt objects with this KMS key: its ID, alias or ARN
    #[arg(long, value_name = "KEY")]
    s3_kms_key_id: Option<String>,
    /// S3 and partitioned files: `collection` for collection=…/date=…/ folders, or `date` for date=…/ only
    #[arg(long, value_name = "KEY")]
    partition_by: Option<String>,
    /// S3 and OAuth: reach that server through the nodes' `proxy`, or `direct`
    #[arg(long, value_name = "ROUTE")]
    route: Option<String>,
    /// S3 and MSK: sign requests with the AWS identity of the nodes. Requires a platform administrator
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    aws_node_identity: Option<bool>,
    /// File: write compressed files in collection=…/date=…/ folders
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    partitioned: Option<bool>,
    /// File: delete files this long after their last write, such as 30d; 0s keeps them
    #[arg(long = "retention", value_name = "TIME", value_parser = durations::MILLISECONDS)]
    retention_ms: Option<u64>,
    /// NATS: the JetStream domain that has the stream
    #[arg(long, value_name = "NAME")]
    domain: Option<String>,
    /// NATS: maximum size of the stream, such as 10GiB, if the sink creates it
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    max_bytes: Option<u64>,
    /// Kafka: authenticate with OAUTHBEARER and tokens from this endpoint. The credentials' user and password are the
    /// client ID and secret
    #[arg(long, value_name = "URL", conflicts_with_all = ["sasl", "msk_iam_region"])]
    oauth_token_url: Option<String>,
    /// Kafka: the scope to request from --oauth-token-url
    #[arg(long, value_name = "SCOPE")]
    oauth_scope: Option<String>,
    /// Kafka: the audience to request from --oauth-token-url
    #[arg(long, value_name = "AUDIENCE")]
    oauth_audience: Option<String>,
    /// Kafka: send a SASL extension with the token, such as logicalCluster=lkc-1; an empty value removes it. Can be
    /// repeated
    #[arg(long = "oauth-extension", value_name = "NAME=VALUE")]
    oauth_extensions: Vec<String>,
    /// Kafka: authenticate to Amazon MSK in this region with IAM
    #[arg(long, value_name = "REGION", conflicts_with = "sasl")]
    msk_iam_region: Option<String>,
    /// Kafka: maximum size of a produce request, such as 1MiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    request_bytes_max: Option<u64>,
    /// Kafka: leave the inline schema out of Debezium's records
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    omit_schema: Option<bool>,
    /// Kafka: set a client property, such as linger.ms=20; an empty value removes it. Can be repeated
    #[arg(long = "property", value_name = "NAME=VALUE")]
    properties: Vec<String>,
}

impl DestinationOptions {
    /// Applies the flags. The gateway rejects the options of another kind of sink.
    pub(super) fn apply(
        self,
        sink_type: &mut SinkType,
        options: &mut SinkOptions,
    ) -> Result<(), Failure> {
        let of_bucket =
            [&self.s3, &self.s3_endpoint, &self.s3_region, &self.s3_sse, &self.s3_kms_key_id];
        if of_bucket.into_iter().any(Option::is_some) {
            let s3 = match self.s3 {
                Some(url) => {
                    let s3 = options.s3.get_or_insert_default();
                    s3.url = trim(&url).to_owned();
                    s3
                }
                None => options
                    .s3
                    .as_mut()
                    .ok_or_else(|| invalid("the flags that start with --s3- require --s3"))?,
            };
            set_text(&mut s3.endpoint, self.s3_endpoint);
            set_text(&mut s3.region, self.s3_region);
            set_choice(
                &mut s3.sse,
                "--s3-sse",
                self.s3_sse,
                &["AES256", "aws:kms", "aws:kms:dsse"],
            )?;
            set_text(&mut s3.kms_key_id, self.s3_kms_key_id);
        }
        set_choice(
            &mut options.partition_by,
            "--partition-by",
            self.partition_by,
            &["collection", "date"],
        )?;
        set_choice(&mut options.route, "--route", self.route, &["proxy", "direct"])?;
        options.aws_node_identity = self.aws_node_identity.unwrap_or(options.aws_node_identity);

        let file = options.file.get_or_insert_default();
        file.partitioned = self.partitioned.unwrap_or(file.partitioned);
        set_amount(&mut file.retention_ms, self.retention_ms);

        let nats = options.nats.get_or_insert_default();
        set_text(&mut nats.domain, self.domain);
        set_amount(&mut nats.max_bytes, self.max_bytes);

        let kafka = options.kafka.get_or_insert_default();
        if self.oauth_token_url.is_some() || self.msk_iam_region.is_some() {
            // A sink has one way to authenticate.
            if let SinkType::Kafka(sink) = sink_type {
                sink.sasl = None;
            }
            kafka.oauth_token_url = None;
            kafka.msk_iam_region = None;
            set_text(&mut kafka.oauth_token_url, self.oauth_token_url);
            set_text(&mut kafka.msk_iam_region, self.msk_iam_region);
            if kafka.oauth_token_url.is_none() {
                remove_oauth(kafka);
            }
        }
        set_text(&mut kafka.oauth_scope, self.oauth_scope);
        set_text(&mut kafka.oauth_audience, self.oauth_audience);
        set_pairs(&mut kafka.oauth_extensions, "--oauth-extension", &self.oauth_extensions)?;
        set_amount(&mut kafka.request_bytes_max, self.request_bytes_max);
        kafka.omit_schema = self.omit_schema.unwrap_or(kafka.omit_schema);
        set_pairs(&mut kafka.properties, "--property", &self.properties)?;
        options.normalize();
        Ok(())
    }
}

/// Removes the options of OAUTHBEARER, for a sink that now authenticates in another way.
pub(super) fn remove_oauth(kafka: &mut KafkaOptions) {
    kafka.oauth_token_url = None;
    kafka.oauth_scope = None;
    kafka.oauth_audience = None;
    kafka.oauth_extensions.clear();
}

/// Sets the entries that a repeated flag names. An empty value removes one.
fn set_pairs(
    map: &mut BTreeMap<String, String>,
    flag: &str,
    pairs: &[String],
) -> Result<(), Failure> {
    for pair in pairs {
        let parts =
            pair.split_once('=').ok_or_else(|| invalid(format!("{flag} must be NAME=VALUE")))?;
        match (trim(parts.0), trim(parts.1)) {
            (name, "") => map.remove(name),
            (name, value) => map.insert(name.to_owned(), value.to_owned()),
        };
    }
    Ok(())
}

/// Sets an option to the choice that its flag names, in any letter case. An empty text removes it.
fn set_choice<T: DeserializeOwned>(
    option: &mut Option<T>,
    flag: &str,
    text: Option<String>,
    choices: &[&str],
) -> Result<(), Failure> {
    let Some(text) = text.as_deref().map(trim) else { return Ok(()) };
    let choice = choices.iter().find(|choice| choice.eq_ignore_ascii_case(text));
    *option = choice.and_then(|choice| serde_json::from_value((*choice).into()).ok());
    if option.is_some() || text.is_empty() {
        Ok(())
    } else {
        Err(invalid(format!("{flag} must be one of: {}", choices.join(", "))))
    }
}

/// Sets an option if its flag was given. An empty text removes it.
fn set_text(option: &mut Option<String>, flag: Option<String>) {
    if let Some(text) = flag {
        *option = Some(trim(&text).to_owned()).filter(|text| !text.is_empty());
    }
}

/// Sets an option if its flag was given. 0 removes it.
fn set_amount(option: &mut Option<u64>, flag: Option<u64>) {
    *option = flag.or(*option).filter(|amount| *amount > 0);
}
