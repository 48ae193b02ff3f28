//! Leader task that re-wraps all encrypted secrets under the active key.
//!
//! ```text
//!   keys rotate ─► key check under the new key (all nodes then encrypt with it)
//!                      │
//!                      ▼   in small batches, rate-limited
//!        read ─► unwrap with the old key ─► wrap with the new one ─► unwrap again, compare ─► command
//!                                                                                               │
//!        replace each secret only if unchanged since it was read, and record the progress ◄─────┘
//! ```
//!
//! A new leader resumes after the previous leader's last command. Secrets stay readable throughout: each is
//! encrypted with either the old key or the new one, and every node has both.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_cluster::ProposeError;
use peat_gateway_crypto::sha256;
use peat_gateway_keys::{Binding, KeyError, Keyring, SecretKind};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Fence, REWRAP_LATE_WRITES_MS, RewrapSecrets, RewrappedRow};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::query::{self, SealedRow};
use peat_gateway_state::record::{ClusterSettings, KeyRewrap};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, keys};
use tracing::{info, warn};

/// Maximum number of secrets per command.
const STEP_SECRETS_MAX: usize = 32;
/// Total envelope size in bytes at which no more secrets are added to a command.
const STEP_BYTES: usize = 256 << 10;
/// Delay before retrying a failed step, for example after an unresponsive provider or a lost proposal.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The leader operations that a re-wrap needs. Tests use an in-memory implementation.
trait Leader {
    /// Returns the fence that every command of this leader carries.
    fn fence(&self) -> Fence;

    /// Returns the keyring that decrypts and re-wraps the secrets.
    fn keyring(&self) -> &Keyring;

    /// Reads from this node's applied state.
    fn read<T>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError>,
    ) -> Result<T, ReadError>;

    /// Proposes a command on behalf of the leader task.
    fn commit(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<Outcome, ProposeError>> + Send;
}

impl Leader for LeaderWork {
    fn fence(&self) -> Fence {
        self.fence
    }

    fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    fn read<T>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        read(&self.handle.local_view())
    }

    async fn commit(&self, command: Command) -> Result<Outcome, ProposeError> {
        self.propose(command).await.map(|committed| committed.outcome)
    }
}

/// Runs pending re-wraps until this node loses leadership.
pub async fn run(work: LeaderWork) {
    let shutdown = work.shutdown.clone();
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = follow(work) => {}
    }
}

async fn follow(work: LeaderWork) {
    let mut changes = work.handle.changes();
    let mut configuration = None;
    loop {
        let newest = Some(changes.borrow_and_update().configuration);
        if newest != configuration {
            match step(&work).await {
                Ok(true) => continue,
                Ok(false) => configuration = newest,
                Err(StepError::LeadershipLost) => return std::future::pending().await,
                Err(StepError::Retry(reason)) => {
                    warn!(reason, "failed to re-wrap secrets; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
            }
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Why a step failed.
#[derive(Debug)]
enum StepError {
    /// This node lost leadership. The next leader resumes the re-wrap.
    LeadershipLost,
    /// The step may succeed on retry.
    Retry(String),
}

impl From<ReadError> for StepError {
    fn from(error: ReadError) -> Self {
        StepError::Retry(error.to_string())
    }
}

/// The secrets and settings that one step works on.
struct RewrapBatch {
    rewrap: KeyRewrap,
    settings: ClusterSettings,
    rows: Vec<SealedRow>,
    /// Whether these secrets are the last of the pass.
    last: bool,
}

/// Re-wraps the next batch of secrets. Returns `false` if there is nothing to do.
async fn step(leader: &impl Leader) -> Result<bool, StepError> {
    let Some(RewrapBatch { rewrap, settings, rows, last }) = leader.read(next_batch)? else {
        return Ok(false);
    };
    // Each node activates the new key on its own, and the leader must have done so before
    // re-wrapping.
    if !leader.keyring().activate(&settings.key_check) {
        return Err(StepError::Retry(format!("this node doesn't have the key {}", rewrap.key)));
    }
    let began = tokio::time::Instant::now();
    let mut done = RewrapSecrets {
        fence: leader.fence(),
        rewrap: rewrap.index,
        rows: Vec::new(),
        after: rewrap.after.clone(),
        looked_at: 0,
        failed: 0,
        failure: None,
    };
    let mut waits_for = None;
    for row in &rows {
        match rewrapped(leader.keyring(), settings.seal_domain, row).await {
            Ok(envelope) => done.rows.extend(envelope.map(|envelope| replacement(row, envelope))),
            Err(KeyError::Unavailable(reason)) => {
                waits_for = Some(reason);
                break;
            }
            // The secret isn't corrupt, and another node may have its key.
            Err(error @ KeyError::WrongKey { .. }) => {
                waits_for = Some(error.to_string());
                break;
            }
            Err(error) => {
                done.failed += 1;
                done.failure.get_or_insert_with(|| error.to_string());
            }
        }
        done.looked_at += 1;
        done.after = row.position();
    }
    if last && waits_for.is_none() {
        done.after = Vec::new();
        // The next pass may be the last, so it must begin after all late writes.
        tokio::time::sleep(late_writes_left(&rewrap)).await;
    }
    let looked_at = done.looked_at;
    if looked_at > 0 || waits_for.is_none() {
        commit(leader, done).await?;
    }
    if let Some(reason) = waits_for {
        return Err(StepError::Retry(reason));
    }
    let pace = Duration::from_secs(1) * looked_at / rewrap.rows_per_second.max(1);
    tokio::time::sleep_until(began + pace).await;
    Ok(true)
}

/// Reads the secrets for the next step. Returns `None` if no re-wrap is in progress.
fn next_batch(view: &dyn Reader) -> Result<Option<RewrapBatch>, ReadError> {
    let in_progress = query::key_rewrap(view)?.filter(|rewrap| rewrap.finished_at.is_none());
    let Some(settings) = query::settings(view)? else { return Ok(None) };
    let Some(rewrap) = in_progress else { return Ok(None) };
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut last = true;
    query::scan_sealed(view, &rewrap.after, &mut |row| {
        if rows.len() == STEP_SECRETS_MAX || bytes >= STEP_BYTES {
            last = false;
            return false;
        }
        bytes += row.secret.envelope.len();
        rows.push(row);
        true
    })?;
    Ok(Some(RewrapBatch { rewrap, settings, rows, last }))
}

/// Returns a secret's envelope under the new key, or `None` if the secret already uses that key.
async fn rewrapped(
    keyring: &Keyring,
    seal_domain: [u8; 16],
    row: &SealedRow,
) -> Result<Option<Vec<u8>>, KeyError> {
    let Some((kind, (org, record))) = SecretKind::of(row.space).zip(keys::sealed_record(&row.key))
    else {
        return Err(KeyError::Rejected {
            kind: row.space.name(),
            record: row.key.escape_ascii().to_string(),
            reason: "its key names no record".to_owned(),
        });
    };
    let version = row.secret.record_version;
    let binding = Binding { seal_domain, org: &org, kind, record: &record, version };
    keyring.rewrap(&binding, &row.secret.envelope).await
}

fn replacement(row: &SealedRow, envelope: Vec<u8>) -> RewrappedRow {
    RewrappedRow {
        space: row.space.byte(),
        key: row.key.clone(),
        before: Hash32(sha256::digest(&row.secret.envelope)),
        envelope,
    }
}

async fn commit(leader: &impl Leader, step: RewrapSecrets) -> Result<(), StepError> {
    let ended = step.after.is_empty();
    let key_found = step.rows.len();
    match leader.commit(Command::RewrapSecrets(step)).await {
        // Another re-wrap has started. The next read picks it up.
        Ok(Outcome::Rejected(rejection)) => Err(StepError::Retry(rejection.detail)),
        Ok(_) => {
            if ended {
                info!(rewrapped = key_found, "finished a re-wrap pass over all secrets");
            }
            Ok(())
        }
        Err(ProposeError::NotLeader) => Err(StepError::LeadershipLost),
        // The next read shows whether the step was applied, and steps are idempotent.
        Err(error) => Err(StepError::Retry(error.to_string())),
    }
}

/// Returns how much longer writes encrypted with the old key may still arrive.
fn late_writes_left(rewrap: &KeyRewrap) -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let over_at = Duration::from_millis(rewrap.began_at + REWRAP_LATE_WRITES_MS);
    // Cap the wait in case the clock jumped backward.
    over_at.saturating_sub(now).min(Duration::from_millis(REWRAP_LATE_WRITES_MS))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use futures_util::FutureExt;
    use peat_gateway_cluster::Consistency;
    use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
    use peat_gateway_keys::{Kek, KeySource};
    use peat_gateway_state::command::{QuotaChanges, ReportKeys};
    use peat_gateway_state::record::EnrollmentPolicy;
    use tokio::time::Instant;

    use super::*;
    use crate::memory::Memory;
    use crate::tests::new_formation;
    use crate::{Call, Caller, Cluster, Service, Settings};

    const SECRETS: u32 = 2 * STEP_SECRETS_MAX as u32 + 6;
    const SECRETS_PER_SECOND: u32 = 10;

    /// The leader of an in-memory cluster. Records the time of each commit and how many secrets it covered.
    struct RecordingLeader {
        cluster: Arc<Memory>,
        keyring: Keyring,
        commits: Mutex<Vec<(Instant, u32)>>,
    }

    impl Leader for RecordingLeader {
        fn fence(&self) -> Fence {
            self.cluster.fence()
        }

        fn keyring(&self) -> &Keyring {
            &self.keyring
        }

        fn read<T>(
            &self,
            read: impl FnOnce(&dyn Reader) -> Result<T, ReadError>,
        ) -> Result<T, ReadError> {
            let snapshot = self.cluster.read(Consistency::default(), Duration::ZERO);
            read(snapshot.now_or_never().unwrap().unwrap().reader())
        }

        async fn commit(&self, command: Command) -> Result<Outcome, ProposeError> {
            let Command::RewrapSecrets(step) = &command else { panic!("{command:?}") };
            self.commits.lock().unwrap().push((Instant::now(), step.looked_at));
            Ok(self.cluster.lead(command))
        }
    }

    fn call() -> Call {
        Call {
            caller: Caller::Admin,
            source: String::new(),
            request_id: String::new(),
            idempotency: None,
            reason: None,
            consistency: Consistency::default(),
        }
    }

    /// Creates a cluster with two keys and starts rotating from one to the other.
    async fn rotating() -> RecordingLeader {
        let key = |byte| KeySource::Local(Kek::from_bytes(&[byte; 32]));
        let keyring = Keyring::new(vec![key(2), key(1)]);
        let keys = keyring.key_names();
        let domain = key_check_binding([2; 16]);
        let old = keys.last().unwrap();
        let key_check = keyring.seal_with(old, &domain, KEY_CHECK_TEXT).await.unwrap();
        keyring.activate(&key_check);
        let cluster = Arc::new(Memory::start_with(key_check));
        let node = cluster.node_id();
        cluster.lead(Command::ReportKeys(ReportKeys { node, keys }));
        let service = Service::over(cluster.clone(), keyring.clone(), Settings::default());
        let quotas = QuotaChanges { max_formations: Some(SECRETS), ..QuotaChanges::default() };
        service.organizations.create(&call(), "acme", "Acme".to_owned(), quotas).await.unwrap();
        for number in 0..SECRETS {
            let new = new_formation(&format!("f{number}"), EnrollmentPolicy::Open);
            service.formations.create(&call(), "acme", new).await.unwrap();
        }
        service.keys.rotate(&call(), SECRETS_PER_SECOND).await.unwrap();
        RecordingLeader { cluster, keyring, commits: Mutex::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn rewrap_does_not_exceed_the_requested_rate() {
        let leader = rotating().await;
        let began = Instant::now();
        let looked_at =
            || leader.commits.lock().unwrap().iter().map(|(_, count)| count).sum::<u32>();
        while looked_at() < SECRETS {
            assert!(step(&leader).await.unwrap(), "the re-wrap finished early");
        }
        let mut before = 0;
        for (at, count) in leader.commits.lock().unwrap().iter() {
            let least = Duration::from_secs(1) * before / SECRETS_PER_SECOND;
            assert!(*at - began >= least, "{before} secrets within {:?}", *at - began);
            before += count;
        }
        assert_eq!(before, SECRETS);
    }
}
