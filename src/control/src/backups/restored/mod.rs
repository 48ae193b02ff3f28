//! Warns about changes that a restored cluster may be missing, and releases the cluster.
//!
//! A backup doesn't include what was revoked, used up, closed or deleted after it was taken, and sinks have
//! received later events. A restored cluster therefore doesn't deliver events or observe meshes until an
//! operator releases it.

mod release;

use std::path::PathBuf;

use peat_gateway_api_types::ReleaseEffect;
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query::{
    all_formations, is_held, reopened_rotations, restore_state, unconfirmed_certificates,
};
use peat_gateway_state::record::{ClusterOrigin, EnrollmentPolicy, Formation, Sink};
use peat_gateway_state::{Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::audit::Checkpoints;
use crate::backups::recovery_log::{RecoveryLog, Replayer};
use crate::cluster::upgrade::Upgrades;
use crate::store::Store;
use crate::{Call, Error, Reply, Snapshot};

/// Maximum number of formations listed by name.
const NAMED_MAX: usize = 10;

/// What a backup lacks unless a recovery log has it.
const UNKNOWN_WITHOUT_LOG: [&str; 2] = [
    "whether a formation was rotated after the backup: its old credentials work again, and devices that have \
     moved can't connect; rotate it again with --shared-key-file",
    "which documents were erased after the backup: erase them again",
];

/// What any backup lacks. `docs/operations/lost-site.md` has the same list.
const ALWAYS_UNKNOWN: [&str; 5] = [
    "which roles and admission rules were withdrawn, and which identity providers were changed, after the backup",
    "whom SCIM has deactivated or removed from a group after the backup: issue a new SCIM token, and restart \
     provisioning at the provider",
    "which CRLs were imported: no backup contains them, so import them again",
    "the audit entries after the backup, which only a forwarded copy has",
    "which organizations, formations and settings were changed, moved or deleted after the backup",
];

/// The origin of a restored cluster, with warnings for the operator.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The record that the restore wrote into the state.
    pub origin: ClusterOrigin,
    /// Warnings about possible changes since the backup, one sentence each. Empty once the cluster is
    /// released.
    pub unknown: Vec<String>,
}

/// Inspects and releases a restored cluster.
#[derive(Clone)]
pub struct Restore {
    store: Store,
    upgrades: Upgrades,
    replayer: Replayer,
}

impl Restore {
    pub(crate) fn new(checkpoints: Checkpoints, upgrades: Upgrades) -> Self {
        Self { store: checkpoints.store.clone(), upgrades, replayer: Replayer::new(checkpoints) }
    }

    /// Opens the recovery log at this node's destination of backups. Without one, it only replays what others have written.
    pub fn open_recovery_log(&self, destination: Option<PathBuf>) -> RecoveryLog {
        RecoveryLog::open(self.replayer.clone(), destination)
    }

    /// Returns the origin of a restored cluster; `None` for any other cluster.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn get(&self, call: &Call) -> Result<Option<Restored>, Error> {
        authorize(&call.caller, Operation::ReadCluster, Resource::Platform)?;
        let snapshot = self.store.read_local().await?;
        let Some(origin) = query::origin(snapshot.reader())? else { return Ok(None) };
        let unknown = match origin.is_held {
            Some(true) => unknown(&snapshot)?,
            _ => Vec::new(),
        };
        Ok(Some(Restored { origin, unknown }))
    }

    /// Returns what a release does to each sink's destination. Empty unless the cluster is held.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn preview(&self, call: &Call) -> Result<Reply<Vec<ReleaseEffect>>, Error> {
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        let list = |reader: &dyn Reader, _: &_| {
            if is_held(reader)? {
                Ok(query::all_sinks(reader)?.into_iter().map(effect).collect())
            } else {
                Ok(Vec::new())
            }
        };
        self.store.read_blocking(call, list).await
    }
}

fn effect(sink: Sink) -> ReleaseEffect {
    let mut effect = ReleaseEffect::default();
    sink.sink_type.name().clone_into(&mut effect.kind);
    let text = match effect.kind.as_str() {
        _ if !sink.enabled => "Nothing, because the sink is paused.",
        "Postgres" => {
            "Rows that are newer than the backup are kept until a device sends their documents. Only \
             `sink verify --repair` rolls them back."
        }
        "Kafka" => {
            "Records that are newer than the backup are kept; only `sink verify --repair` rolls them back. If the \
             backup has undelivered events, the sink waits for your decision."
        }
        _ => {
            "Nothing is removed. Delivery resumes from the backup's position, so consumers get later changes \
             again, with new event IDs."
        }
    };
    text.clone_into(&mut effect.effect);
    effect.destination =
        Settings::read(&sink.sink_type).map(|one| one.kind().request()).unwrap_or_default();
    effect.org_id = sink.org_id.to_string();
    effect.sink_id = sink.sink_id.to_string();
    effect.name = sink.name;
    effect
}

/// Lists the admission and delivery settings that may have changed after the backup was taken.
fn unknown(snapshot: &Snapshot) -> Result<Vec<String>, Error> {
    let reader = snapshot.reader();
    let sinks = query::all_sinks(reader)?.iter().filter(|sink| sink.enabled).count();
    let mut certificates = 0_u64;
    let mut open = Vec::new();
    let mut unconfirmed = Vec::new();
    for Formation { org_id: org, app_id: app, enrollment_policy, .. } in all_formations(reader)? {
        certificates += u64::from(query::enrollment_counters(reader, &org, &app)?.certificates);
        if !unconfirmed_certificates(reader, &org, &app)?.is_empty() {
            unconfirmed.push((org.clone(), app.clone()));
        }
        open.extend((enrollment_policy == EnrollmentPolicy::Open).then_some((org, app)));
    }
    let state = restore_state(reader)?;
    let mut unknown = Vec::new();
    if state.awaits_log {
        unknown.push(
            "what the recovery log has: it hasn't been replayed, and `problems` says why"
                .to_owned(),
        );
    }
    if let Some(names) = named(&reopened_rotations(reader, &state)?) {
        unknown.push(format!(
            "whether these rotations, which the backup has in progress, were finished: {names}; their old credentials work \
             again until `formation rotate --finish`"
        ));
    }
    if state.replayed_to.is_some() {
        unknown.push(
            "what was revoked, rotated or erased in the old cluster's last seconds, or while it couldn't reach its backups: the \
             recovery log had the rest, and the audit log lists it"
                .to_owned(),
        );
    } else {
        unknown.extend((certificates > 0).then(|| format!(
            "which certificates (of {certificates}) were revoked after the backup: revocations are relearned from \
             the devices that hold them, so revoke those that you know of again now"
        )));
        unknown.extend(UNKNOWN_WITHOUT_LOG.map(str::to_owned));
    }
    if let Some(names) = named(&unconfirmed) {
        unknown.push(format!(
            "whether any device of these formations was lost: {names}; none gets the rotated secret until `certificate confirm`"
        ));
    }
    if let Some(names) = named(&open) {
        unknown.push(format!("whether these formations, which have open enrollment, were closed after the backup: {names}"));
    }
    if sinks > 0 {
        unknown.push(format!(
            "which enabled sinks (of {sinks}) were changed or deleted after the backup, and what they received: \
             later events may be redelivered"
        ));
    }
    unknown.extend(ALWAYS_UNKNOWN.map(str::to_owned));
    Ok(unknown)
}

/// Returns the names of the first formations; `None` if there are none.
fn named(formations: &[(OrgId, AppId)]) -> Option<String> {
    let names = formations
        .iter()
        .take(NAMED_MAX)
        .map(|(org, app)| format!("{org}/{app}"))
        .collect::<Vec<_>>()
        .join(", ");
    match formations.len().saturating_sub(NAMED_MAX) {
        0 => (!names.is_empty()).then_some(names),
        more => Some(format!("{names} and {more} more")),
    }
}
