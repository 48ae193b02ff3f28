//! Writes the cluster's initial settings.

use std::time::{Duration, Instant};

use peat_gateway_cluster::{Handle, ProposeError};
use peat_gateway_crypto::random;
use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Fence, InitializeCluster};
use peat_gateway_state::query::settings;
use peat_gateway_state::record::ClusterSettings;
use peat_gateway_state::version_gates::FLOOR_VERSION;
use peat_gateway_state::{Command, Outcome, ReadError, Rejection};
use thiserror::Error;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Retention of idempotency keys, which is longer than any client should keep retrying.
const IDEMPOTENCY_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Retention of delivered journal rows, which limits how far back `journal tail` can read.
const JOURNAL_RETENTION: Duration = Duration::from_secs(3600);
/// Timeout for the members of a new cluster to report which versions they support.
const VERSIONS_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before the members' versions are requested again.
const VERSIONS_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Why the initial settings were not written.
#[derive(Debug, Error)]
pub(super) enum InitializeError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the cluster has no ID yet")]
    NoClusterId,
    #[error("{0}")]
    Random(random::Error),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("this node is no longer the leader")]
    Deposed,
    #[error(transparent)]
    Propose(ProposeError),
    #[error("{}", .0.detail)]
    Rejected(Rejection),
}

/// Writes the initial settings if there are none. A leader calls this before it starts its leader tasks.
///
/// # Errors
/// The proposal was not committed. The caller retries unless it has lost leadership.
pub(super) async fn initialize(
    handle: &Handle,
    keyring: &Keyring,
    term: u64,
) -> Result<(), InitializeError> {
    if settings(&handle.local_view())?.is_some() {
        return Ok(());
    }
    let cluster_id = handle.cluster_id().ok_or(InitializeError::NoClusterId)?;
    let mut seal_domain = [0; 16];
    random::fill(&mut seal_domain).map_err(InitializeError::Random)?;
    let key_check = keyring.seal(&key_check_binding(seal_domain), KEY_CHECK_TEXT).await?;
    let settings = ClusterSettings {
        cluster_id,
        seal_domain,
        version: first_version(handle).await,
        idempotency_retention_ms: milliseconds(IDEMPOTENCY_RETENTION),
        journal_retention_ms: milliseconds(JOURNAL_RETENTION),
        key_check,
        upgrade: None,
    };
    let work = LeaderWork {
        handle: handle.clone(),
        fence: Fence { term, epoch: None },
        keyring: keyring.clone(),
        shutdown: CancellationToken::new(),
    };
    let command = Command::InitializeCluster(InitializeCluster { term, settings });
    match work.propose(command).await {
        Ok(committed) => match committed.outcome {
            Outcome::Rejected(rejection) => Err(InitializeError::Rejected(rejection)),
            _ => {
                info!("initialized the cluster");
                Ok(())
            }
        },
        Err(ProposeError::NotLeader) => Err(InitializeError::Deposed),
        Err(error) => Err(InitializeError::Propose(error)),
    }
}

/// Returns the version for a new cluster: the newest that all members support.
///
/// A member that doesn't respond in time is assumed to support only the oldest version, because the version
/// can be raised at any time but never lowered.
async fn first_version(handle: &Handle) -> u16 {
    let started = Instant::now();
    loop {
        match handle.max_common_version(VERSIONS_TIMEOUT).await {
            Ok(version) => return version,
            Err(reason) if started.elapsed() >= VERSIONS_TIMEOUT => {
                warn!(%reason, "initializing the cluster at version {FLOOR_VERSION}");
                return FLOOR_VERSION;
            }
            Err(_) => tokio::time::sleep(VERSIONS_RETRY_DELAY).await,
        }
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("retention periods fit in u64 milliseconds")
}
