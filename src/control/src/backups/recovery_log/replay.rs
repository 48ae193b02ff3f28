//! Applies the records of the recovery log that a restored cluster's backup lacks.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use peat_gateway_state::internal::{
    ChangeRecovery, RecoveryFact, RecoveryLog as Content, lacks_record, recovery_destinations,
};
use peat_gateway_state::query;
use tokio::time::timeout;

use super::write::REWRITE_INTERVAL_MS;
use super::{RecoveryLog, file};
use crate::Error;

/// The name by which existing log filters select this module.
const LOG_TARGET: &str = "peat_gateway_control::recovery_log::replay";

/// Timeout for listing a destination, so that an unreachable one doesn't keep a node from starting.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// How much the clocks of two clusters may differ, in ms.
const CLOCK_SKEW_MS_MAX: u64 = 60_000;

/// What the destinations have.
#[derive(Default)]
struct Found {
    files: Vec<Content>,
    /// Each destination, with what to say about it if there is no file of the backup's cluster.
    destinations: Vec<String>,
    /// Why a file that may have later records can't be read.
    unreadable: Option<String>,
}

impl RecoveryLog {
    /// Replays the log in a held cluster, which may then be released.
    ///
    /// # Errors
    /// The log is missing, outdated or unreadable, or the cluster is unavailable. Another call continues.
    pub async fn replay(&self) -> Result<(), Error> {
        let store = &self.checkpoints.store;
        let origin = query::origin(store.read_local().await?.reader())?;
        let Some((origin, prefix)) = origin.zip(self.prefix().await?) else {
            return Err(file::unavailable("the backup is from a release that kept no log"));
        };
        let as_of = origin.as_of.unwrap_or(0);
        let Found { files, destinations, unreadable } = self.read_all(&prefix, as_of).await?;
        let of_backup = files.iter().filter(|file| file.cluster_id == origin.cluster_id);
        let Some((written_at, began_at)) =
            of_backup.map(|file| (file.written_at, file.restored_at)).max()
        else {
            return Err(file::unavailable(unreadable.unwrap_or_else(|| destinations.join("; "))));
        };
        let view = store.read_local().await?;
        let mut records = Vec::new();
        for file in lineage(files, origin.cluster_id) {
            for record in file.records {
                // An operator lifts the revocation of a node ID by certifying a key for it.
                if let RecoveryFact::RevokedNode(node) = &record.fact
                    && query::certificate(view.reader(), &record.org_id, &record.app_id, node)?
                        .is_some_and(|certificate| certificate.issued_at > file.written_at)
                {
                    continue;
                }
                // A predecessor from which an organization has moved also knows about other organizations.
                if file.restored_at >= began_at
                    || query::audit_head(view.reader(), Some(&record.org_id))?.number > 0
                {
                    records.push(record);
                }
            }
        }
        drop(view);
        records.sort_by_key(|record| record.fact.rank());
        for record in records {
            if lacks_record(store.read_local().await?.reader(), &record)? {
                self.propose(ChangeRecovery::Replay(Box::new(record))).await?;
            }
        }
        let is_outdated = written_at + 2 * REWRITE_INTERVAL_MS < as_of;
        match unreadable.or_else(|| {
            is_outdated.then(|| "it was last written long before the backup".to_owned())
        }) {
            Some(cause) => Err(file::unavailable(cause)),
            None => self.propose(ChangeRecovery::FinishReplay(written_at)).await,
        }
    }

    /// Reads the files at this node's destination and at those of the backup's cluster.
    async fn read_all(&self, prefix: &str, as_of: u64) -> Result<Found, Error> {
        let recorded = recovery_destinations(self.checkpoints.store.read_local().await?.reader())?;
        let mut destinations = Vec::from_iter(self.destination.clone());
        destinations.extend(
            recorded
                .into_iter()
                .map(PathBuf::from)
                .filter(|one| Some(one) != self.destination.as_ref()),
        );
        let key = self.checkpoints.signing_key().await?;
        let mut found = Found::default();
        for destination in destinations {
            let listed =
                timeout(LIST_TIMEOUT, file::access(&destination, |files| files.list())).await;
            let listed = listed.unwrap_or_else(|_| Err(file::unavailable("it doesn't respond")));
            let cause = listed.as_ref().map_or_else(ToString::to_string, |_| {
                "it has no log of the backup's cluster".to_owned()
            });
            found.destinations.push(format!("{}: {cause}", destination.display()));
            for (name, modified_at) in
                listed.into_iter().flatten().filter(|(name, _)| name.starts_with(prefix))
            {
                let wanted = name.clone();
                let content =
                    match file::access(&destination, move |files| files.read(&wanted)).await {
                        Ok(sealed) => {
                            file::open(&sealed, &self.checkpoints.keyring, key.as_ref()).await?
                        }
                        Err(error) => Err(file::Unreadable::Access(error)),
                    };
                match content {
                    Ok(content) => found.files.push(content),
                    // The file of a node that left long ago may need a key that has been retired since.
                    Err(_) if modified_at + 2 * REWRITE_INTERVAL_MS < as_of => {}
                    Err(cause) => {
                        found.unreadable =
                            Some(format!("{name} in {}: {cause}", destination.display()))
                    }
                }
            }
        }
        Ok(found)
    }
}

/// Keeps the files of a backup's cluster, and of the clusters that preceded or followed it. One that ran at the same time
/// as any of these is a released rehearsal or the target of a move, whose erasures aren't this cluster's.
fn lineage(mut files: Vec<Content>, cluster_id: [u8; 16]) -> Vec<Content> {
    let mut lifetimes = BTreeMap::new();
    for file in &files {
        let (_, end) = lifetimes.entry(file.cluster_id).or_insert((file.restored_at, 0));
        *end = file.written_at.max(*end);
    }
    let mut candidates = Vec::from_iter(lifetimes);
    candidates.sort_by_key(|(id, (start, _))| (*id != cluster_id, *start));
    let mut own: Vec<(u64, u64)> = Vec::new();
    for (id, (start, end)) in candidates {
        if own
            .iter()
            .all(|(from, to)| *to <= start + CLOCK_SKEW_MS_MAX || end <= from + CLOCK_SKEW_MS_MAX)
        {
            own.push((start, end));
        } else {
            tracing::warn!(
                target: LOG_TARGET,
                cluster = hex::encode(id),
                "skipping the recovery log of a cluster that ran beside the backup's"
            );
            files.retain(|file| file.cluster_id != id);
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lineage_has_predecessors_and_successors_but_no_cluster_that_ran_beside_them() {
        // The first cluster, a rehearsal during its life, its replacement, a second node of that, and another rehearsal.
        let files = [(1, 0, 100), (2, 50, 60), (3, 101, 200), (3, 101, 110), (4, 150, 300)].map(
            |(id, from, to)| Content {
                cluster_id: [id; 16],
                restored_at: from * REWRITE_INTERVAL_MS,
                written_at: to * REWRITE_INTERVAL_MS,
                records: Vec::new(),
            },
        );
        let of = |id| {
            Vec::from_iter(lineage(files.to_vec(), [id; 16]).iter().map(|file| file.cluster_id[0]))
        };
        assert_eq!([of(1), of(3), of(4)], [vec![1, 3, 3], vec![1, 3, 3], vec![1, 4]]);
    }
}
