//! Writes the cluster's initial settings, and checks that this node has the cluster's key.

use std::future::Future;
use std::time::{Duration, Instant};

use peat_gateway_cluster::{Handle, ProposeError};
use peat_gateway_host::internal::Diagnosis;
use peat_gateway_host::problems::{ProblemKind, ProblemRegistry};
use peat_gateway_keys::check::{self, KEY_CHECK_TEXT, MissingKeys, key_check_binding};
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{FIRST_VERSION, Fence, InitializeCluster};
use peat_gateway_state::query::settings;
use peat_gateway_state::record::ClusterSettings;
use peat_gateway_state::{Command, Outcome, ReadError, Rejection};
use thiserror::Error;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::leadership_error::LeadershipError;

/// Retention of idempotency keys, which is longer than any client should keep retrying.
const IDEMPOTENCY_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Retention of delivered journal rows, which limits how far back `journal tail` can read.
const JOURNAL_RETENTION: Duration = Duration::from_secs(3600);
/// Timeout for the members of a new cluster to report which versions they support.
const VERSIONS_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before the members' versions are requested again.
const VERSIONS_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Delay before an unavailable key provider is retried.
const PROVIDER_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Why the initial settings were not written.
#[derive(Debug, Error)]
pub(super) enum InitializeError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the cluster has no ID yet")]
    NoClusterId,
    #[error("{0}")]
    Random(getrandom::Error),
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
    getrandom::fill(&mut seal_domain).map_err(InitializeError::Random)?;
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
            Outcome::Refused(rejection) => Err(InitializeError::Rejected(rejection)),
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
                warn!(%reason, "initializing the cluster at version {FIRST_VERSION}");
                return FIRST_VERSION;
            }
            Err(_) => tokio::time::sleep(VERSIONS_RETRY_DELAY).await,
        }
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("retention periods fit in u64 milliseconds")
}

/// Checks the key against the settings from an earlier run, if any, so that nothing is encrypted with the
/// wrong key. An unreachable provider doesn't block startup.
///
/// # Errors
/// The key is not the cluster's, or the state can't be read.
pub(super) async fn check_key_at_start(
    handle: &Handle,
    keyring: &Keyring,
) -> Result<(), LeadershipError> {
    let Some(settings) = settings(&handle.local_view())? else { return Ok(()) };
    match try_key(keyring, &settings).await {
        Ok(()) | Err(KeyError::Unavailable(_)) => check_secrets(handle, keyring).map(drop),
        Err(error) => Err(LeadershipError::WrongKey(error)),
    }
}

/// Checks that this node has the keys of all secrets, and returns those that it lacks.
///
/// # Errors
/// A rewrap is in progress, and this node lacks the old key that some secrets are still encrypted with.
fn check_secrets(
    handle: &Handle,
    keyring: &Keyring,
) -> Result<Option<MissingKeys>, LeadershipError> {
    match check::missing_keys(&handle.local_view(), keyring)? {
        Some(missing) if missing.is_moving => Err(LeadershipError::WrongKey(missing.first)),
        missing => Ok(missing),
    }
}

fn report_missing_keys(problems: &ProblemRegistry, missing: Option<MissingKeys>) {
    let problem = missing.map(|MissingKeys { first, secrets, .. }| {
        let cause = format!("{secrets} secrets can't be decrypted: {first}");
        Diagnosis::new(cause, "configure that key on this node too")
    });
    problems.diagnose(ProblemKind::KEYS, problem);
}

/// Decrypts the key check value, retrying until the key provider responds.
///
/// # Errors
/// The key is not the cluster's.
pub(super) async fn check_key(
    keyring: &Keyring,
    settings: &ClusterSettings,
) -> Result<(), LeadershipError> {
    loop {
        match try_key(keyring, settings).await {
            Err(KeyError::Unavailable(reason)) => {
                warn!(reason, "the key provider is unavailable; retrying")
            }
            result => return result.map_err(LeadershipError::WrongKey),
        }
        tokio::time::sleep(PROVIDER_RETRY_DELAY).await;
    }
}

async fn try_key(keyring: &Keyring, settings: &ClusterSettings) -> Result<(), KeyError> {
    check::pass(keyring, settings.seal_domain, &settings.key_check).await
}

/// Checks the key as soon as this node has the settings, and again whenever the cluster's active key
/// changes. Resolves only when a check fails.
pub(super) fn watch_key_check(
    handle: &Handle,
    keyring: &Keyring,
    problems: &ProblemRegistry,
) -> impl Future<Output = LeadershipError> + use<> {
    let handle = handle.clone();
    let keyring = keyring.clone();
    let problems = problems.clone();
    async move {
        let mut changes = handle.changes();
        let mut checked = None;
        let mut configuration = None;
        loop {
            // Mark the change as seen before reading the state, so that no change is missed.
            let newest = Some(changes.borrow_and_update().configuration);
            if newest != configuration {
                configuration = newest;
                match settings(&handle.local_view()) {
                    Ok(Some(settings)) if checked.as_ref() != Some(&settings.key_check) => {
                        if let Err(error) = check_key(&keyring, &settings).await {
                            return error;
                        }
                        info!(
                            key = keyring.sealing_key(),
                            "secrets are encrypted with the cluster's key"
                        );
                        match check_secrets(&handle, &keyring) {
                            Ok(missing) => report_missing_keys(&problems, missing),
                            Err(error) => return error,
                        }
                        checked = Some(settings.key_check);
                    }
                    Ok(_) => {}
                    Err(error) => return LeadershipError::Read(error),
                }
            }
            if changes.changed().await.is_err() {
                // The node has stopped, and reports the reason itself.
                std::future::pending().await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_keys::Kek;
    use peat_gateway_state::VERSION;

    use super::*;

    #[tokio::test]
    async fn only_the_clusters_own_key_passes_the_check() {
        let ring = |byte| Keyring::local(Kek::from_bytes(&[byte; 32]));
        let seal_domain = [7; 16];
        let binding = key_check_binding(seal_domain);
        let settings = ClusterSettings {
            cluster_id: [1; 16],
            seal_domain,
            version: VERSION,
            idempotency_retention_ms: 0,
            journal_retention_ms: 0,
            key_check: ring(1).seal(&binding, KEY_CHECK_TEXT).await.unwrap(),
            upgrade: None,
        };
        assert!(check_key(&ring(1), &settings).await.is_ok());
        assert!(matches!(
            check_key(&ring(2), &settings).await,
            Err(LeadershipError::WrongKey(KeyError::WrongKey { .. }))
        ));
        let restored_elsewhere = ClusterSettings { seal_domain: [8; 16], ..settings };
        assert!(check_key(&ring(1), &restored_elsewhere).await.is_err());
    }
}
