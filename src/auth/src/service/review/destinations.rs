//! Finds what a sink does to the others that write to its destination, and formats destinations for an approver.
//!
//! Addresses are compared as they are written, so another name of the same server counts as another destination.

use peat_gateway_api_types::{EventOptions, S3Target, SinkSettings, Target};
use peat_gateway_state::description::quoted;
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::record::{Redaction, Sink, SinkFilter, SinkKind};
use peat_gateway_state::{Reader, query};
use serde_json::{Value, json};

use super::redaction::exposures;
use crate::service::Error;

/// The settings that decide what a sink writes, and where.
pub(super) struct Writer<'s> {
    pub(super) kind: &'s SinkKind,
    pub(super) filter: &'s SinkFilter,
    pub(super) redaction: &'s Redaction,
}

/// Where a destination's consumers read, and how much stays there.
struct Address {
    /// Empty for the nodes' own server or disk, which any other address may also be.
    server: String,
    /// The kind of destination, with the topic, stream, schema or folder.
    name: String,
    /// The number of entries that a write leaves in a Redis stream.
    entries_max: u64,
}

impl Address {
    /// Returns `None` for settings that this build can't read, and therefore doesn't deliver to.
    fn of(kind: &SinkKind) -> Option<Self> {
        let mut entries_max = u64::MAX;
        let (server, name) = match SinkSettings::read(kind).ok()?.target {
            Target::Nats(nats) => (nats.sink.url, nats.sink.subject_prefix),
            Target::Kafka(kafka) => (kafka.sink.brokers, kafka.sink.topic),
            Target::Postgres(postgres) => (postgres.url, postgres.schema),
            Target::Mqtt(mqtt) => (mqtt.url, mqtt.topic),
            Target::Webhook(webhook) => (webhook.url, String::new()),
            Target::Redis(redis) => {
                entries_max = redis.maxlen.unwrap_or(entries_max);
                (redis.url, redis.stream)
            }
            Target::File(file) => (String::new(), file.sink.name),
            Target::S3(S3Target { sink, bucket, .. }) => {
                (bucket.endpoint.unwrap_or_default(), format!("{}/{}", bucket.url, sink.name))
            }
        };
        Some(Self { server, name: format!("{} {name}", kind.name()), entries_max })
    }

    fn is_shared_with(&self, other: &Self) -> bool {
        let is_unnamed = self.server.is_empty() || other.server.is_empty();
        self.name == other.name && (is_unnamed || self.server == other.server)
    }
}

/// Describes how a sink, which has the ID `own` if it exists, undermines the others at its destination.
pub(super) fn effects_on_others(
    state: &dyn Reader,
    org: &OrgId,
    own: Option<&SinkId>,
    writer: &Writer<'_>,
) -> Result<Vec<String>, Error> {
    let mut risks = trimmed_sinks(state, org, own, writer.kind)?;
    let forwarding = query::forwarding(state, Some(org))?;
    if forwarding.is_some_and(|one| trims(writer.kind, &one.settings.sink_type)) {
        risks.push("trims the stream that the audit log is forwarded to".to_owned());
    }
    let options = EventOptions::of(writer.kind);
    for other in neighbors(state, org, own, writer.kind)? {
        let redaction = other.redaction.clone().unwrap_or_default();
        let other_options = EventOptions::of(&other.sink_type);
        if may_overlap(writer.filter, &other.filter) {
            let exposed = exposures(&redaction, &other_options, writer.redaction, &options);
            let sink = label(&other);
            let risk = |exposure| format!("{exposure} at the destination of the sink {sink}");
            risks.extend(exposed.into_iter().map(risk));
        }
    }
    Ok(risks)
}

/// Describes the sinks whose entries a writer with this destination deletes sooner than they do.
pub(super) fn trimmed_sinks(
    state: &dyn Reader,
    org: &OrgId,
    own: Option<&SinkId>,
    kind: &SinkKind,
) -> Result<Vec<String>, Error> {
    let others = neighbors(state, org, own, kind)?;
    let trimmed = others.iter().filter(|other| trims(kind, &other.sink_type));
    Ok(trimmed.map(|other| format!("trims the stream of the sink {}", label(other))).collect())
}

/// Whether writing to `new` deletes entries that writing to `old` keeps.
pub(super) fn trims(new: &SinkKind, old: &SinkKind) -> bool {
    let addresses = Address::of(new).zip(Address::of(old));
    addresses
        .is_some_and(|(new, old)| new.is_shared_with(&old) && new.entries_max < old.entries_max)
}

/// Returns the other sinks that write to a destination, including the paused ones.
fn neighbors(
    state: &dyn Reader,
    org: &OrgId,
    own: Option<&SinkId>,
    kind: &SinkKind,
) -> Result<Vec<Sink>, Error> {
    let Some(address) = Address::of(kind) else { return Ok(Vec::new()) };
    let mut sinks = query::sinks(state, org, None, usize::MAX)?;
    sinks.retain(|sink| Some(&sink.sink_id) != own);
    sinks.retain(|sink| {
        Address::of(&sink.sink_type).is_some_and(|one| one.is_shared_with(&address))
    });
    Ok(sinks)
}

/// Whether two filters may select the same document.
fn may_overlap(one: &SinkFilter, other: &SinkFilter) -> bool {
    fn intersect<T: PartialEq>(one: &[T], other: &[T]) -> bool {
        one.is_empty() || other.is_empty() || one.iter().any(|item| other.contains(item))
    }
    intersect(&one.app_ids, &other.app_ids) && intersect(&one.collections, &other.collections)
}

pub(super) fn label(sink: &Sink) -> String {
    match &sink.name {
        Some(name) => format!("{} ({})", quoted(name), sink.sink_id),
        None => sink.sink_id.to_string(),
    }
}

/// Returns a destination with all of its settings and options.
pub(super) fn destination(kind: &SinkKind) -> Value {
    match kind {
        SinkKind::Described { kind, settings, .. } => {
            json!({ kind: serde_json::from_str(settings).unwrap_or_else(|_| json!(settings)) })
        }
        other => json!(other),
    }
}

/// Formats a setting for an approver. A backtick is escaped, because error messages put the whole change between two.
pub(super) fn shown(value: &Value) -> String {
    value.to_string().replace('`', "\\u0060")
}
