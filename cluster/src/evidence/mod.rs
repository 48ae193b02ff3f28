//! What a node has seen of other clusters where its own should be. (ADR 0006)
//!
//! ```text
//!  configured peers and members ──┐               minus its own cluster,
//!  calls for another cluster ─────┼─► Evidence ─► its predecessors, and   ─► findings
//!  backups at its destination ────┘               those that are ignored
//! ```
//!
//! `node::other_clusters` acts on the findings.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a node with data remembers a peer or a caller that it no longer sees.
pub(crate) const SEEN_RETENTION: Duration = Duration::from_secs(25);
/// Maximum number of peers and callers that are remembered. A further one replaces the oldest.
const SEEN_MAX: usize = 64;

/// The first eight hexadecimal digits of a cluster's ID, which is all that a backup's name has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShortClusterId([u8; 4]);

impl ShortClusterId {
    pub(crate) fn of(cluster_id: [u8; 16]) -> Self {
        let [a, b, c, d, ..] = cluster_id;
        Self([a, b, c, d])
    }

    /// Parses a short or a complete ID.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let bytes = hex::decode(text).ok().filter(|bytes| matches!(bytes.len(), 4 | 16))?;
        bytes.first_chunk().copied().map(Self)
    }

    /// Parses a comma-separated list, and skips what isn't an ID.
    pub(crate) fn parse_list(text: &str) -> BTreeSet<Self> {
        text.split(',').filter_map(|one| Self::parse(one.trim())).collect()
    }

    /// Formats a comma-separated list.
    pub(crate) fn list(clusters: &BTreeSet<Self>) -> String {
        clusters.iter().map(Self::to_string).collect::<Vec<_>>().join(",")
    }
}

impl fmt::Display for ShortClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&hex::encode(self.0))
    }
}

/// Where a cluster was seen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// One of its members responds at this address.
    Peer(String),
    /// Its members call this node.
    Calls,
    /// It has backups at this node's destination.
    Backups,
}

/// One piece of evidence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    pub(crate) cluster: ShortClusterId,
    pub(crate) source: Source,
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = self.cluster;
        match &self.source {
            Source::Peer(address) => {
                write!(formatter, "the peer {address} belongs to cluster {cluster}")
            }
            Source::Calls => write!(formatter, "members of cluster {cluster} call this node"),
            Source::Backups => {
                write!(formatter, "PEAT_BACKUP_DIR has backups of cluster {cluster}")
            }
        }
    }
}

/// The clusters that a node has seen, including its own.
#[derive(Default)]
pub(crate) struct Evidence(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// When each peer and caller was last seen.
    seen: BTreeMap<Finding, Instant>,
    /// The clusters in the last listing of the destination; `None` before the first.
    backups: Option<BTreeSet<ShortClusterId>>,
    ignored: BTreeSet<ShortClusterId>,
}

impl Evidence {
    /// Records a caller, or the cluster that a peer now belongs to.
    pub(crate) fn record(&self, cluster: ShortClusterId, source: Source, now: Instant) {
        let seen = &mut self.lock().seen;
        if source != Source::Calls {
            seen.retain(|finding, _| finding.source != source);
        }
        seen.insert(Finding { cluster, source }, now);
        if seen.len() > SEEN_MAX
            && let Some((oldest, _)) = seen.iter().min_by_key(|(_, at)| **at)
        {
            seen.remove(&oldest.clone());
        }
    }

    /// Replaces the clusters that have backups at the destination.
    pub(crate) fn set_backups(&self, clusters: BTreeSet<ShortClusterId>) {
        self.lock().backups = Some(clusters);
    }

    /// Whether the destination has been listed since startup.
    pub(crate) fn has_listed_backups(&self) -> bool {
        self.lock().backups.is_some()
    }

    /// Returns the clusters that an operator has declared to be separate from this node's.
    pub(crate) fn ignored(&self) -> BTreeSet<ShortClusterId> {
        self.lock().ignored.clone()
    }

    pub(crate) fn set_ignored(&self, clusters: BTreeSet<ShortClusterId>) {
        self.lock().ignored = clusters;
    }

    /// Returns the evidence of clusters that are neither in `lineage` nor ignored.
    ///
    /// An empty node forgets no peer or caller, because a cluster that is switched off still exists. Backups count for as
    /// long as they are there, because moving them away is an operator's decision.
    pub(crate) fn findings(
        &self,
        lineage: &[ShortClusterId],
        is_empty: bool,
        now: Instant,
    ) -> Vec<Finding> {
        let entries = self.lock();
        let is_current = |at: Instant| is_empty || now.duration_since(at) < SEEN_RETENTION;
        let seen = entries.seen.iter().filter(|(_, at)| is_current(**at));
        let seen = seen.map(|(finding, _)| finding.clone());
        let backups = entries.backups.iter().flatten();
        let backups = backups.map(|&cluster| Finding { cluster, source: Source::Backups });
        let is_other = |cluster| !lineage.contains(&cluster) && !entries.ignored.contains(&cluster);
        seen.chain(backups).filter(|finding| is_other(finding.cluster)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
