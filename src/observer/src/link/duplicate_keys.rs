//! Detects a device key that is in use at two addresses concurrently, which indicates that it was copied.
//!
//! A device that moves or restarts also has two links for a while, but its older link goes idle once the
//! newer one is established.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use peat_gateway_mesh::identity::EndpointId;
use tokio::time::Instant;

/// A frame on the older link counts only if it arrives at least this long after the newer link opened. An
/// earlier frame may already have been in flight.
const MARGIN: Duration = Duration::from_secs(3);
/// How long a copied key is still reported after its last detection.
const REPORT_TTL: Duration = Duration::from_secs(600);

/// The key, address and timestamps of one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyUsage {
    pub(crate) key: EndpointId,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) started: Instant,
    /// When the link last received anything.
    pub(crate) last_received: Option<Instant>,
}

/// Detects and tracks a formation's duplicate keys.
#[derive(Debug, Default)]
pub(crate) struct DuplicateKeyDetector(BTreeMap<EndpointId, Instant>);

impl DuplicateKeyDetector {
    /// Checks all links. Returns the set of duplicate keys if it has changed.
    pub(crate) fn check(
        &mut self,
        usages: &[KeyUsage],
        now: Instant,
    ) -> Option<BTreeSet<EndpointId>> {
        let before: BTreeSet<EndpointId> = self.0.keys().copied().collect();
        self.0.extend(find_duplicates(usages).into_iter().map(|key| (key, now)));
        self.0.retain(|_, seen| now.saturating_duration_since(*seen) < REPORT_TTL);
        let known: BTreeSet<EndpointId> = self.0.keys().copied().collect();
        (known != before).then_some(known)
    }

    /// Whether a later check of the same links can have another result: a key has two links, or a report can expire.
    pub(crate) fn is_watching(&self, usages: &[KeyUsage]) -> bool {
        let keys: BTreeSet<EndpointId> = usages.iter().map(|link| link.key).collect();
        keys.len() < usages.len() || !self.0.is_empty()
    }
}

fn find_duplicates(usages: &[KeyUsage]) -> BTreeSet<EndpointId> {
    let mut by_key: BTreeMap<EndpointId, Vec<&KeyUsage>> = BTreeMap::new();
    for link in usages {
        by_key.entry(link.key).or_default().push(link);
    }
    by_key.retain(|_, links| {
        let newest = links.iter().map(|link| link.started).max();
        let alive = links.iter().filter(|link| {
            link.address.is_some()
                && link
                    .last_received
                    .zip(newest)
                    .is_some_and(|(last_received, newest)| last_received >= newest + MARGIN)
        });
        alive.map(|link| link.address).collect::<BTreeSet<_>>().len() > 1
    });
    by_key.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use peat_gateway_mesh::identity::endpoint_id;

    use super::*;

    fn link(name: &str, port: u16, started: u64, last_received: u64, start: Instant) -> KeyUsage {
        let at = |seconds| start + Duration::from_secs(seconds);
        KeyUsage {
            key: endpoint_id(&[7; 32], name),
            address: Some(([192, 0, 2, 1], port).into()),
            started: at(started),
            last_received: Some(at(last_received)),
        }
    }

    #[test]
    fn key_active_at_two_addresses_is_reported_until_the_report_expires() {
        let start = Instant::now();
        let mut detector = DuplicateKeyDetector::default();
        let moved = [link("a", 1, 0, 11, start), link("a", 2, 10, 20, start)];
        assert_eq!(detector.check(&moved, start), None, "the older link is idle");
        let doubled = [link("b", 1, 0, 20, start), link("b", 1, 10, 20, start)];
        assert_eq!(detector.check(&doubled, start), None, "one socket is one device");
        let copied = [link("c", 1, 0, 19, start), link("c", 2, 10, 20, start)];
        assert_eq!(detector.check(&copied, start), Some([copied[0].key].into()));
        assert_eq!(detector.check(&copied, start), None, "already reported");
        assert_eq!(detector.check(&[], start + REPORT_TTL), Some(BTreeSet::new()));
    }
}
