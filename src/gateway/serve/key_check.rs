//! Checks that this node has the cluster's keys.
//!
//! Only the cluster's current state can prove a key wrong. A node that replays the log, or was down during a rotation, passes
//! through states that name retired keys. After a failed check it therefore catches up, and checks again.

use std::future::Future;
use std::time::{Duration, Instant};

use peat_gateway_cluster::{Consistency, Handle};
use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};
use peat_gateway_keys::check::{self, MissingKeys};
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_state::query::settings;
use peat_gateway_state::record::ClusterSettings;
use tracing::{info, warn};

use super::leadership_error::LeadershipError;

/// Delay before an unavailable key provider is retried.
const PROVIDER_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Timeout for one attempt to read the current state.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before the next attempt.
const READ_RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a starting node whose key fails the check waits for a leader. After that, it exits.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks the key against the settings from an earlier run, if any, so that a node with the wrong key never becomes
/// ready. An unreachable provider doesn't block startup.
///
/// # Errors
/// The key is not the cluster's, or the state can't be read.
pub(super) async fn check_key_at_start(
    handle: &Handle,
    keyring: &Keyring,
) -> Result<(), LeadershipError> {
    let check = async || {
        let Some(settings) = settings(&handle.local_view())? else { return Ok(()) };
        match try_key(keyring, &settings).await {
            Ok(()) | Err(KeyError::Unavailable(_)) => check_secrets(handle, keyring).map(drop),
            Err(error) => Err(LeadershipError::WrongKey(error)),
        }
    };
    match check().await {
        Err(LeadershipError::WrongKey(failure)) => {
            catch_up(handle, &failure, LEADER_TIMEOUT).await;
            check().await
        }
        checked => checked,
    }
}

/// Waits until this node's state is current, or until it has heard from no leader for `leader_timeout`.
async fn catch_up(handle: &Handle, failure: &KeyError, leader_timeout: Duration) {
    info!(%failure, "this node's state needs a key that it lacks; catching up in case that key was retired");
    let started = Instant::now();
    while handle.read(Consistency::default(), READ_TIMEOUT).await.is_err() {
        let without_leader = handle.leader_age().unwrap_or(Duration::MAX).min(started.elapsed());
        if without_leader > leader_timeout {
            return;
        }
        tokio::time::sleep(READ_RETRY_DELAY).await;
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
/// changes. Resolves only when a check of the current state fails.
pub(super) fn watch_key_check(
    handle: &Handle,
    keyring: &Keyring,
    problems: &ProblemRegistry,
) -> impl Future<Output = LeadershipError> + use<> {
    let mut watcher = Watcher {
        handle: handle.clone(),
        keyring: keyring.clone(),
        problems: problems.clone(),
        checked: None,
    };
    async move {
        let mut changes = watcher.handle.changes();
        let mut configuration = None;
        loop {
            // Mark the change as seen before reading the state, so that no change is missed.
            let newest = Some(changes.borrow_and_update().configuration);
            if newest != configuration {
                configuration = newest;
                if let Err(error) = watcher.check_current().await {
                    return error;
                }
            }
            if changes.changed().await.is_err() {
                // The node has stopped, and reports the reason itself.
                std::future::pending().await
            }
        }
    }
}

struct Watcher {
    handle: Handle,
    keyring: Keyring,
    problems: ProblemRegistry,
    /// The last key check that this node has passed.
    checked: Option<Vec<u8>>,
}

impl Watcher {
    async fn check_current(&mut self) -> Result<(), LeadershipError> {
        match self.check_local().await {
            Err(LeadershipError::WrongKey(failure)) => {
                // Without a leader, the node isn't ready anyway.
                catch_up(&self.handle, &failure, Duration::MAX).await;
                self.check_local().await
            }
            checked => checked,
        }
    }

    async fn check_local(&mut self) -> Result<(), LeadershipError> {
        let Some(settings) = settings(&self.handle.local_view())? else { return Ok(()) };
        if self.checked.as_ref() == Some(&settings.key_check) {
            return Ok(());
        }
        check_key(&self.keyring, &settings).await?;
        info!(key = self.keyring.sealing_key(), "secrets are encrypted with the cluster's key");
        report_missing_keys(&self.problems, check_secrets(&self.handle, &self.keyring)?);
        self.checked = Some(settings.key_check);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_keys::Kek;
    use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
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

        // Nothing is encrypted with a key that has failed the check.
        let behind = ring(2);
        assert!(check_key(&behind, &settings).await.is_err());
        assert!(matches!(behind.seal(&binding, b"secret").await, Err(KeyError::Unavailable(_))));
        let key_check = ring(2).seal(&binding, KEY_CHECK_TEXT).await.unwrap();
        let rotated = ClusterSettings { key_check, ..settings.clone() };
        assert!(check_key(&behind, &rotated).await.is_ok());
        assert!(behind.seal(&binding, b"secret").await.is_ok());

        let restored_elsewhere = ClusterSettings { seal_domain: [8; 16], ..settings };
        assert!(check_key(&ring(1), &restored_elsewhere).await.is_err());
    }
}
