//! Reports the problem `other_cluster`, and gives the node the evidence from its backup destination. (ADR 0006)

use std::path::PathBuf;
use std::time::Duration;

use peat_gateway_backup::{SeparateDisk, clusters_at};
use peat_gateway_cluster::Handle;
use peat_gateway_config::{BucketUrl, Config};
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::{Problem, ProblemKind, ProblemRegistry};

/// Delay between two listings while the node has no cluster, and so may be waiting for one.
const NEW_NODE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay between two listings of a directory, after a failure, and while there is a problem.
const INTERVAL: Duration = Duration::from_secs(5);
/// Delay between two other listings of a bucket, where requests cost money.
const BUCKET_INTERVAL: Duration = Duration::from_secs(60);
/// How long a new node waits for its backup destination. After that it creates the cluster, so that a site without an
/// uplink can be installed, and the rule applies as soon as the destination can be read.
const DESTINATION_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns how long a new node waits for a listing of its backups. A disk is part of the site, so the wait for it has no end.
pub(super) fn listing_timeout(config: &Config) -> Duration {
    match (&config.backup.dir, SeparateDisk::of(config)) {
        (None, _) => Duration::ZERO,
        (Some(_), None) => DESTINATION_TIMEOUT,
        (Some(_), Some(_)) => Duration::MAX,
    }
}

/// Registers the problem's source.
pub(super) fn report(handle: &Handle, problems: &ProblemRegistry) {
    let handle = handle.clone();
    problems.set_source(ProblemKind::OTHER_CLUSTER, move || {
        let diagnosis = handle.other_cluster();
        Vec::from_iter(diagnosis.map(|one| Problem::diagnosed(ProblemKind::OTHER_CLUSTER, one)))
    });
}

/// Lists the destination, if there is one, for as long as it is polled.
pub(super) async fn watch_destination(
    handle: Handle,
    destination: Option<PathBuf>,
    disk: Option<SeparateDisk>,
) {
    let Some(destination) = destination else { return };
    let is_bucket = matches!(BucketUrl::parse(&destination), Ok(Some(_)));
    let mut has_failed = false;
    loop {
        let listed = destination.clone();
        let disk = disk.clone();
        let listing = spawn_blocking(move || {
            disk.iter().try_for_each(SeparateDisk::check).map_err(std::io::Error::other)?;
            clusters_at(&listed)
        })
        .await;
        let listing = listing.map_err(std::io::Error::other).flatten();
        match &listing {
            Ok(clusters) => handle.set_clusters_with_backups(clusters),
            // The last listing stays valid. Backups fail for the same reason, which is a problem of its own.
            Err(error) if !has_failed => {
                let error = chain(error);
                tracing::warn!(error, "failed to look for other clusters' backups; retrying");
            }
            Err(_) => {}
        }
        has_failed = listing.is_err();
        let interval = if handle.cluster_id().is_none() {
            NEW_NODE_INTERVAL
        } else if is_bucket && !has_failed && handle.other_cluster().is_none() {
            BUCKET_INTERVAL
        } else {
            INTERVAL
        };
        tokio::time::sleep(interval).await;
    }
}
