//! Notices that two sinks write to one folder. A reader would take their lines for one stream, although they repeat
//! events, and may differ in their redaction. The longer retention also applies to both.

use peat_gateway_api_types::{FileTarget, Partitioning, S3Target};
use peat_gateway_state::record::Sink;

use super::{Settings, Target, s3, server_url};

/// Returns a warning if another of the organization's `sinks` shares the folder of `sink`. Rejecting such a sink would
/// break those that exist.
pub(crate) fn shared_folder_warning(sink: &Sink, sinks: &[Sink]) -> Option<String> {
    let own = folder(sink)?;
    let mut mixing = None;
    for other in sinks.iter().filter(|other| other.sink_id != sink.sink_id) {
        let Some(theirs) = folder(other).filter(|theirs| theirs.identity == own.identity) else {
            continue;
        };
        let is_apart = own.is_by_collection && theirs.is_by_collection && are_apart(sink, other);
        if theirs.retention_ms > own.retention_ms {
            let mix = if is_apart { "" } else { "their lines mix, and " };
            let effect = format!(
                "{mix}this sink's retention doesn't apply, because that one keeps files longer"
            );
            return Some(warning(other, &effect));
        }
        if !is_apart {
            mixing.get_or_insert(other);
        }
    }
    mixing.map(|other| warning(other, "their lines mix"))
}

fn warning(other: &Sink, effect: &str) -> String {
    let name = other.name.as_deref().unwrap_or(other.sink_id.as_str());
    format!(
        "the sink {name} writes to the same folder, so {effect}; give one of them another with `sink update --file NAME`"
    )
}

struct Folder {
    /// Equal for sinks that write to the same folder.
    identity: String,
    /// Whether each collection has its own subfolder.
    is_by_collection: bool,
    retention_ms: u64,
}

fn folder(sink: &Sink) -> Option<Folder> {
    let is_by_collection = |by: &Option<_>| *by != Some(Partitioning::Date);
    match &Settings::read(&sink.sink_type).ok()?.target {
        Target::File(FileTarget { sink, options, partition_by }) => Some(Folder {
            identity: sink.name.clone(),
            is_by_collection: options.partitioned && is_by_collection(partition_by),
            retention_ms: options.retention_ms.unwrap_or(u64::MAX),
        }),
        Target::S3(S3Target { sink, bucket, partition_by, .. }) => {
            // Amazon's bucket names are unique across regions.
            let server = bucket.endpoint.as_deref().map(server_url::origin);
            Some(Folder {
                identity: format!("{server:?} {:?} {}", s3::bucket(bucket).ok()?, sink.name),
                is_by_collection: is_by_collection(partition_by),
                retention_ms: u64::MAX,
            })
        }
        Target::Nats(_)
        | Target::Webhook(_)
        | Target::Kafka(_)
        | Target::Redis(_)
        | Target::Mqtt(_)
        | Target::Postgres(_) => None,
    }
}

/// Whether no collection can pass both sinks' filters.
fn are_apart(one: &Sink, other: &Sink) -> bool {
    let [one, other] = [one, other].map(|sink| &sink.filter.collections);
    let is_literal =
        |names: &Vec<String>| !names.is_empty() && !names.iter().any(|name| name.contains('*'));
    is_literal(one) && is_literal(other) && !one.iter().any(|name| other.contains(name))
}
