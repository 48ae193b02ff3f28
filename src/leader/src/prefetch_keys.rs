//! Background tasks that each node runs for its key providers.
//!
//! * Stay logged in.
//! * Periodically verify that the cluster's key can still decrypt, to detect an outage before a request needs
//!   the provider.
//! * Prefetch the data keys that a new leader needs first, those of observed formations and enabled sinks. A
//!   failover during an outage can then proceed without the provider.

use std::time::Duration;

use peat_gateway_cluster::Handle;
use peat_gateway_host::causes::chain;
use peat_gateway_keys::check::key_check_binding;
use peat_gateway_keys::{Binding, DATA_KEYS_MAX, KeyError, Keyring, SecretKind};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{ClusterSettings, SealedSecret};
use peat_gateway_state::{ReadError, Reader, Space, keys, query};
use tokio::time::MissedTickBehavior;
use tracing::debug;

/// The interval between rounds if nothing changes.
const ROUND_INTERVAL: Duration = Duration::from_secs(20);
/// The delay between a change and the next round, so that a burst of changes triggers only one round.
const CHANGE_PAUSE: Duration = Duration::from_secs(1);

/// Why a round didn't fetch every data key.
#[derive(Debug, thiserror::Error)]
enum PrefetchError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// A secret that a new leader decrypts immediately.
struct PrefetchItem {
    kind: SecretKind,
    org: String,
    record: String,
    version: u64,
    envelope: Vec<u8>,
}

/// Keeps logins and data keys fresh until dropped; does nothing on a node with only local keys.
pub async fn run(handle: Handle, keyring: Keyring) {
    if !keyring.has_remote_provider() {
        return std::future::pending().await;
    }
    let mut changes = handle.changes();
    let mut rounds = tokio::time::interval(ROUND_INTERVAL);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut seen = 0;
    loop {
        tokio::select! {
            _ = rounds.tick() => {}
            changed = changes.changed() => {
                if changed.is_err() {
                    return;
                }
                let configuration = changes.borrow_and_update().configuration;
                if configuration == seen {
                    continue;
                }
                seen = configuration;
                tokio::time::sleep(CHANGE_PAUSE).await;
            }
        }
        if let Err(error) = round(&handle, &keyring).await {
            debug!(reason = chain(&error), "failed to prefetch some data keys");
        }
    }
}

async fn round(handle: &Handle, keyring: &Keyring) -> Result<(), PrefetchError> {
    keyring.stay_logged_in().await;
    let (settings, needed) = {
        let view = handle.local_view();
        let Some(settings) = query::settings(&view)? else { return Ok(()) };
        (settings, needed(&view)?)
    };
    let ClusterSettings { seal_domain, key_check, .. } = settings;
    keyring.probe(&key_check_binding(seal_domain), &key_check).await?;
    let mut last = Ok(());
    for PrefetchItem { kind, org, record, version, envelope } in &needed {
        let binding = Binding { seal_domain, org, kind: *kind, record, version: *version };
        // A secret that can't be decrypted doesn't stop the others from being fetched.
        if let Err(error) = keyring.keep_warm(&binding, envelope).await {
            last = Err(error.into());
        }
    }
    last
}

/// Returns the secrets of active formations and enabled sinks, up to half the cache's capacity.
fn needed(reader: &dyn Reader) -> Result<Vec<PrefetchItem>, ReadError> {
    let mut rows = Vec::new();
    let formations = query::active_formations(reader)?;
    if formations.iter().any(|formation| formation.uses_shared_port()) {
        let owner = OrgId::from_trusted("");
        let record = keys::SHARED_PORT_SECRET.to_owned();
        rows.push((Space::SharedPortKey, keys::shared_port_key(), owner, record));
    }
    for formation in formations {
        let key = keys::formation(&formation.org_id, &formation.app_id);
        rows.push((Space::Genesis, key, formation.org_id, formation.app_id.as_str().to_owned()));
    }
    for sink in query::all_sinks(reader)?.into_iter().filter(|sink| sink.enabled) {
        let key = keys::sink(&sink.org_id, &sink.sink_id);
        rows.push((Space::SinkCredentials, key, sink.org_id, sink.sink_id.as_str().to_owned()));
    }
    let mut needed = Vec::new();
    for (space, key, org, record) in rows.into_iter().take(DATA_KEYS_MAX / 2) {
        let secret: Option<SealedSecret> = query::record(reader, space, &key)?;
        if let Some(secret) = secret
            && let Some(kind) = SecretKind::of(space)
        {
            let version = secret.record_version;
            let envelope = secret.envelope;
            needed.push(PrefetchItem {
                kind,
                org: org.as_str().to_owned(),
                record,
                version,
                envelope,
            });
        }
    }
    Ok(needed)
}
