//! Reads of cluster-wide state.

use super::record;
use crate::ids::OrgId;
use crate::keys::{self, OwnedRow};
use crate::record::{
    ClusterClock, ClusterEpoch, ClusterKey, ClusterOrigin, ClusterSettings, IdempotencyRecord,
    RELEARNING_MS,
};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::RECOVERY_FROM;

/// Returns the cluster's settings, `None` before it is initialized.
pub fn settings(reader: &dyn Reader) -> Result<Option<ClusterSettings>, ReadError> {
    record(reader, Space::Cluster, &keys::cluster(ClusterKey::Settings))
}

/// Whether the cluster has its settings, which every request needs.
pub fn is_initialized(reader: &dyn Reader) -> Result<bool, ReadError> {
    reader.has(Space::Cluster, &keys::cluster(ClusterKey::Settings))
}

/// Returns the newest epoch, `None` before the first.
pub fn epoch(reader: &dyn Reader) -> Result<Option<ClusterEpoch>, ReadError> {
    record(reader, Space::Cluster, &keys::cluster(ClusterKey::Epoch))
}

/// Returns the cluster's clock; zero before the first entry.
pub fn clock(reader: &dyn Reader) -> Result<ClusterClock, ReadError> {
    Ok(record(reader, Space::Cluster, &keys::cluster(ClusterKey::Clock))?.unwrap_or_default())
}

/// Returns the origin of the state, or `None` if the cluster was bootstrapped empty.
pub fn origin(reader: &dyn Reader) -> Result<Option<ClusterOrigin>, ReadError> {
    record(reader, Space::Cluster, &keys::cluster(ClusterKey::Origin))
}

/// Returns the Unix time in ms after which the state may lack certificates and revocations, if the cluster still
/// relearns them at the time `now`.
pub fn relearning_since(reader: &dyn Reader, now: u64) -> Result<Option<u64>, ReadError> {
    let is_recent = |origin: &ClusterOrigin| now < origin.restored_at.saturating_add(RELEARNING_MS);
    let Some(origin) = origin(reader)?.filter(is_recent) else { return Ok(None) };
    if settings(reader)?.is_none_or(|settings| settings.version < RECOVERY_FROM) {
        return Ok(None);
    }
    // An earlier restore may not have been followed by contact with every device.
    Ok(origin.as_of.map(|as_of| match origin.generation {
        1 => as_of,
        _ => as_of.saturating_sub(RELEARNING_MS),
    }))
}

/// Returns an organization's last sequence in the state that this cluster was restored from.
pub fn restored_head(reader: &dyn Reader, org: &OrgId) -> Result<Option<u64>, ReadError> {
    record(reader, Space::Cluster, &OwnedRow::RestoredHead.key(Some(org)))
}

/// Returns the stored result for a principal's idempotency key.
pub fn idempotency_record(
    reader: &dyn Reader,
    principal: &str,
    key: &str,
) -> Result<Option<IdempotencyRecord>, ReadError> {
    record(reader, Space::Idempotency, &keys::idempotency(principal, key))
}
