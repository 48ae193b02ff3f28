//! Translates between [`SinkSettings`] and the shape that the API and the replicated state have.

use peat_gateway_state::record::SinkKind;
use serde::Deserialize as _;
use serde_json::{Value, json};
use thiserror::Error;

use super::{
    EventOptions, FileOptions, FileTarget, HttpAccess, KafkaOptions, KafkaTarget, NatsOptions,
    NatsTarget, Partitioning, S3Encryption, S3Target, SinkOptions, SinkRoute, SinkSettings,
    SinkType, Target,
};
use crate::strict::Strict;

/// The key under which a sink's stored settings contain its options.
const OPTIONS_KEY: &str = "options";

/// An option doesn't apply to a sink's type, or has a value that this build doesn't know.
#[derive(Clone, Debug, Error)]
#[error("{field} {why}")]
pub struct InvalidOption {
    /// The option's path within `options`.
    pub field: &'static str,
    /// What is wrong, as the predicate of a sentence.
    pub why: &'static str,
}

/// Stored settings that this build doesn't understand.
#[derive(Debug, Error)]
#[error("could not read the sink's {part}: {reason}")]
pub struct UnreadableSettings {
    part: &'static str,
    reason: String,
}

impl UnreadableSettings {
    fn of(part: &'static str, reason: impl ToString) -> Self {
        Self { part, reason: reason.to_string() }
    }
}

impl SinkSettings {
    /// Gives each option to the target that owns it.
    ///
    /// # Errors
    /// See [`InvalidOption`].
    pub fn new(sink_type: SinkType, mut options: SinkOptions) -> Result<Self, InvalidOption> {
        options.normalize();
        options.check_values()?;
        options.check_owner(&sink_type)?;
        Ok(Self::combine(sink_type, options))
    }

    fn combine(sink_type: SinkType, options: SinkOptions) -> Self {
        let events = options.events();
        let SinkOptions { route, aws_node_identity, partition_by, kafka, nats, file, s3, .. } =
            options;
        let access = HttpAccess { route, aws_node_identity };
        let target = match (sink_type, s3) {
            (SinkType::Nats(sink), _) => {
                Target::Nats(NatsTarget { sink, options: nats.unwrap_or_default() })
            }
            (SinkType::Webhook(sink), _) => Target::Webhook(sink),
            (SinkType::File(sink), None) => {
                Target::File(FileTarget { sink, options: file.unwrap_or_default(), partition_by })
            }
            (SinkType::File(sink), Some(bucket)) => {
                Target::S3(S3Target { sink, bucket, partition_by, access })
            }
            (SinkType::Kafka(sink), _) => {
                Target::Kafka(KafkaTarget { sink, options: kafka.unwrap_or_default(), access })
            }
            (SinkType::Redis(sink), _) => Target::Redis(sink),
            (SinkType::Postgres(sink), _) => Target::Postgres(sink),
            (SinkType::Mqtt(sink), _) => Target::Mqtt(sink),
        };
        Self { target, events }
    }

    /// Parses a stored form. A Postgres URL is returned as it was saved, so delivery must use `peat_gateway_cdc`.
    ///
    /// # Errors
    /// See [`UnreadableSettings`].
    pub fn read(stored: &SinkKind) -> Result<Self, UnreadableSettings> {
        let options = SinkOptions::read(stored)?;
        let sink_type = serde_json::from_value(SinkType::json_of(stored));
        let sink_type = sink_type.map_err(|error| UnreadableSettings::of("settings", error))?;
        Ok(Self::combine(sink_type, options))
    }

    /// Returns the [kind](Target::kind) of a stored form, or its type in lower case if this build doesn't understand it.
    pub fn kind_of(stored: &SinkKind) -> String {
        Self::read(stored)
            .map_or_else(|_| stored.name().to_lowercase(), |one| one.target.kind().to_owned())
    }

    /// Returns the stored form for builds with this cluster version, with the type and the options as one JSON object.
    pub fn described(&self, version: u16) -> SinkKind {
        let sink_type = self.sink_type();
        let kind = sink_type.name().to_owned();
        let mut settings = json!(sink_type)[&kind].take();
        if self.has_options() {
            settings[OPTIONS_KEY] = json!(self.options());
        }
        SinkKind::Described { kind, settings: settings.to_string(), version }
    }

    /// Returns the API's `sink_type`.
    pub fn sink_type(&self) -> SinkType {
        match self.target.clone() {
            Target::Nats(target) => SinkType::Nats(target.sink),
            Target::Webhook(sink) => SinkType::Webhook(sink),
            Target::File(FileTarget { sink, .. }) | Target::S3(S3Target { sink, .. }) => {
                SinkType::File(sink)
            }
            Target::Kafka(target) => SinkType::Kafka(target.sink),
            Target::Redis(sink) => SinkType::Redis(sink),
            Target::Postgres(sink) => SinkType::Postgres(sink),
            Target::Mqtt(sink) => SinkType::Mqtt(sink),
        }
    }

    /// Returns the API's `options`.
    pub fn options(&self) -> SinkOptions {
        let EventOptions {
            keep_fields,
            omit_before,
            confirm_repairs,
            presence,
            devices,
            deletion_reasons,
        } = self.events.clone();
        let events = SinkOptions {
            keep_fields,
            omit_before,
            confirm_repairs,
            presence,
            devices,
            deletion_reasons,
            ..SinkOptions::default()
        };
        let mut options = match self.target.clone() {
            Target::Nats(target) => SinkOptions { nats: Some(target.options), ..events },
            Target::File(FileTarget { options, partition_by, .. }) => {
                SinkOptions { file: Some(options), partition_by, ..events }
            }
            Target::S3(S3Target { bucket, partition_by, access, .. }) => {
                let HttpAccess { route, aws_node_identity } = access;
                SinkOptions { s3: Some(bucket), partition_by, route, aws_node_identity, ..events }
            }
            Target::Kafka(KafkaTarget { options, access, .. }) => {
                let HttpAccess { route, aws_node_identity } = access;
                SinkOptions { kafka: Some(options), route, aws_node_identity, ..events }
            }
            Target::Webhook(_) | Target::Redis(_) | Target::Postgres(_) | Target::Mqtt(_) => events,
        };
        options.normalize();
        options
    }

    /// Whether any of the API's `options` is set.
    pub fn has_options(&self) -> bool {
        self.options() != SinkOptions::default()
    }
}

impl From<SinkType> for SinkSettings {
    fn from(sink_type: SinkType) -> Self {
        Self::combine(sink_type, SinkOptions::default())
    }
}

impl EventOptions {
    /// Returns those of a stored form.
    ///
    /// # Errors
    /// See [`UnreadableSettings`].
    pub fn read(stored: &SinkKind) -> Result<Self, UnreadableSettings> {
        SinkOptions::read(stored).map(|options| options.events())
    }

    /// Like [`EventOptions::read`], with the defaults for a sink that this build can't deliver to.
    pub fn of(stored: &SinkKind) -> Self {
        Self::read(stored).unwrap_or_default()
    }
}

impl SinkType {
    /// Returns the name in the API and in the stored form.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Nats(_) => "Nats",
            Self::Webhook(_) => "Webhook",
            Self::File(_) => "File",
            Self::Kafka(_) => "Kafka",
            Self::Redis(_) => "Redis",
            Self::Postgres(_) => "Postgres",
            Self::Mqtt(_) => "Mqtt",
        }
    }

    /// Returns the type in a stored form as JSON, even if this build doesn't understand it.
    pub fn json_of(stored: &SinkKind) -> Value {
        match stored {
            SinkKind::Described { kind, settings, .. } => {
                let mut settings = serde_json::from_str::<Value>(settings).unwrap_or_default();
                settings.as_object_mut().and_then(|fields| fields.remove(OPTIONS_KEY));
                json!({ kind: settings })
            }
            SinkKind::Nats { url, subject_prefix } if url.is_empty() => {
                json!({ "Nats": { "subject_prefix": subject_prefix } })
            }
            SinkKind::File { .. } | SinkKind::Webhook { .. } | SinkKind::Nats { .. } => {
                json!(stored)
            }
        }
    }
}

impl SinkOptions {
    /// Returns the options in a stored form.
    pub(crate) fn read(stored: &SinkKind) -> Result<Self, UnreadableSettings> {
        let unreadable = |error| UnreadableSettings::of("options", error);
        let SinkKind::Described { settings, .. } = stored else { return Ok(Self::default()) };
        let settings: Value = serde_json::from_str(settings).map_err(unreadable)?;
        let Some(options) = settings.get(OPTIONS_KEY) else { return Ok(Self::default()) };
        let Strict(options) = Strict::<Self>::deserialize(options).map_err(unreadable)?;
        options.check_values().map_err(|error| UnreadableSettings::of("options", error))?;
        Ok(options)
    }

    /// Removes the groups that set nothing, so that equivalent options are equal.
    pub fn normalize(&mut self) {
        self.kafka.take_if(|kafka| *kafka == KafkaOptions::default());
        self.nats.take_if(|nats| *nats == NatsOptions::default());
        self.file.take_if(|file| *file == FileOptions::default());
    }

    fn events(&self) -> EventOptions {
        let Self {
            keep_fields,
            omit_before,
            confirm_repairs,
            presence,
            devices,
            deletion_reasons,
            ..
        } = self.clone();
        EventOptions {
            keep_fields,
            omit_before,
            confirm_repairs,
            presence,
            devices,
            deletion_reasons,
        }
    }

    fn check_values(&self) -> Result<(), InvalidOption> {
        let sse = self.s3.as_ref().and_then(|s3| s3.sse);
        first_invalid([
            (self.route == Some(SinkRoute::Unknown), "route", "must be 'proxy' or 'direct'"),
            (
                self.partition_by == Some(Partitioning::Unknown),
                "partition_by",
                "must be 'collection' or 'date'",
            ),
            (
                sse == Some(S3Encryption::Unknown),
                "s3/sse",
                "must be 'AES256', 'aws:kms' or 'aws:kms:dsse'",
            ),
        ])
    }

    /// Rejects an option that the target wouldn't have, or wouldn't use.
    fn check_owner(&self, sink_type: &SinkType) -> Result<(), InvalidOption> {
        let Self { kafka, nats, file, s3, .. } = self;
        let is_not = |name| sink_type.name() != name;
        let has_issuer = kafka.as_ref().is_some_and(|own| own.oauth_token_url.is_some());
        let uses_msk = kafka.as_ref().is_some_and(|own| own.msk_iam_region.is_some());
        let is_partitioned = file.as_ref().is_some_and(|own| own.partitioned);
        first_invalid([
            (
                kafka.is_some() && is_not("Kafka"),
                "kafka",
                "applies only to a Kafka sink; remove it",
            ),
            (
                self.devices && is_not("Postgres"),
                "devices",
                "applies only to a Postgres sink; other sinks can receive presence events",
            ),
            (nats.is_some() && is_not("Nats"), "nats", "applies only to a Nats sink; remove it"),
            (file.is_some() && is_not("File"), "file", "applies only to a File sink; remove it"),
            (s3.is_some() && is_not("File"), "s3", "applies only to a File sink; remove it"),
            (
                self.aws_node_identity && s3.is_none() && !uses_msk,
                "aws_node_identity",
                "requires s3 or kafka.msk_iam_region",
            ),
            (
                self.route.is_some() && s3.is_none() && !has_issuer,
                "route",
                "requires s3 or kafka.oauth_token_url",
            ),
            (
                self.partition_by.is_some() && s3.is_none() && !is_partitioned,
                "partition_by",
                "requires s3 or file.partitioned",
            ),
            (
                file.is_some() && s3.is_some(),
                "file",
                "doesn't apply to a bucket; for a retention, give the bucket a lifecycle rule",
            ),
        ])
    }
}

/// Takes for each rule whether it is broken, the option, and why.
fn first_invalid<const N: usize>(
    rules: [(bool, &'static str, &'static str); N],
) -> Result<(), InvalidOption> {
    match rules.into_iter().find(|(is_broken, ..)| *is_broken) {
        Some((_, field, why)) => Err(InvalidOption { field, why }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every combination of a type and of options is rejected, or comes back unchanged from the model and from storage.
    #[test]
    fn no_accepted_option_is_lost() {
        let types = json!([
            { "Nats": { "subject_prefix": "a" } },
            { "Webhook": { "url": "https://a.example/" } },
            { "File": { "name": "a" } },
            { "Kafka": { "topic": "a" } },
            { "Redis": { "url": "redis://a", "stream": "a" } },
            { "Postgres": { "url": "postgres://a/b" } },
            { "Mqtt": { "url": "mqtt://a", "retain": true } },
        ]);
        let all = json!({
            "keep_fields": ["a"], "omit_before": true, "confirm_repairs": true, "presence": true, "deletion_reasons": true,
            "devices": true, "aws_node_identity": true, "route": "direct", "partition_by": "date",
            "kafka": { "oauth_token_url": "https://a.example/", "msk_iam_region": "a" },
            "nats": { "domain": "a" }, "file": { "partitioned": true }, "s3": { "url": "s3://abc" },
        });
        let all = all.as_object().unwrap();
        let mut kinds = std::collections::BTreeSet::new();
        for sink_type in Vec::<SinkType>::deserialize(types).unwrap() {
            for subset in 0..1 << all.len() {
                let chosen =
                    all.clone().into_iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
                let options = Value::from_iter(chosen.map(|(_, field)| field));
                let options = SinkOptions::deserialize(options).unwrap();
                let Ok(settings) = SinkSettings::new(sink_type.clone(), options.clone()) else {
                    continue;
                };
                assert_eq!(
                    (settings.sink_type(), settings.options()),
                    (sink_type.clone(), options)
                );
                assert_eq!(SinkSettings::read(&settings.described(10)).unwrap(), settings);
                kinds.insert(settings.target.kind());
            }
        }
        assert_eq!(kinds.len(), 8);
    }
}
