//! Warns about patches in compacted topics, which keep only the last record of each key.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, OwnedResourceSpecifier, ResourceSpecifier};
use tokio::time::Instant;

use super::errors::Listener;
use super::handle::Handle;
use super::settings::Connection;
use super::topic::Topic;
use crate::sinks::destination::CONNECT_TIMEOUT;

/// How long topics' cleanup policies are remembered.
const EXPIRY: Duration = Duration::from_secs(30);

/// The cleanup policies of a sink's topics.
pub(super) struct Compaction {
    settings: Connection,
    is_compacted: BTreeMap<String, bool>,
    described_at: Instant,
}

impl Compaction {
    /// Builds the cache without connecting.
    pub(super) fn new(connection: &Connection) -> Self {
        let settings = connection.clone();
        let described_at = Instant::now();
        Self { settings, is_compacted: BTreeMap::new(), described_at }
    }

    /// Returns a warning if any of these existing topics is compacted, as far as the user may describe them.
    pub(super) async fn warning(&mut self, topics: &[Topic]) -> Option<String> {
        let is_known = |topic: &Topic| self.is_compacted.contains_key(&topic.name);
        if !topics.is_empty()
            && (self.described_at.elapsed() >= EXPIRY || !topics.iter().all(is_known))
        {
            for topic in topics {
                self.is_compacted.entry(topic.name.clone()).or_default();
            }
            self.described_at = Instant::now();
            let described = describe(&self.settings, topics).await;
            self.is_compacted.extend(described.unwrap_or_default());
        }
        let mut compacted =
            topics.iter().filter(|topic| self.is_compacted.get(&topic.name) == Some(&true));
        let subject = match (compacted.next()?, compacted.count()) {
            (first, 0) => format!("topic {first} is"),
            (first, others) => format!("topic {first} and {others} more are"),
        };
        Some(format!(
            "{subject} compacted, so Kafka discards patches that consumers need; set the sink's payload to state, or the topic's cleanup.policy to delete"
        ))
    }
}

/// Returns whether each topic is compacted. A topic that the user may not describe has no settings.
pub(super) async fn describe(
    settings: &Connection,
    topics: &[Topic],
) -> Option<Vec<(String, bool)>> {
    // An admin client never empties its queue of log lines, so it isn't kept.
    let admin = Handle::<AdminClient<Listener>>::start(settings).ok()?;
    let resources: Vec<_> =
        topics.iter().map(|topic| ResourceSpecifier::Topic(&topic.name)).collect();
    let options = AdminOptions::new().request_timeout(Some(CONNECT_TIMEOUT));
    let described = admin.describe_configs(&resources, &options).await.ok()?;
    let policies = described.into_iter().flatten().filter_map(|resource| {
        let is_compacted = resource.get("cleanup.policy")?.value.as_ref()?.contains("compact");
        match resource.specifier {
            OwnedResourceSpecifier::Topic(name) => Some((name, is_compacted)),
            _ => None,
        }
    });
    Some(policies.collect())
}
