//! Reads of the keys that devices have had.

use std::collections::BTreeMap;

use super::{record, scan_records};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys::device_keys as keys;
use crate::record::device_keys::FormerKeys;
use crate::space::{ReadError, Reader, Space};

/// Returns the current key of the device that has or had this one.
pub fn current_key(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Result<PublicKey, ReadError> {
    Ok(record(reader, Space::Peer, &keys::current_key(org, app, key))?.unwrap_or(*key))
}

/// Returns the former keys of the device with this current key.
pub fn former_keys(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    current: &PublicKey,
) -> Result<FormerKeys, ReadError> {
    Ok(record(reader, Space::Peer, &keys::former_keys(org, app, current))?.unwrap_or_default())
}

/// Returns all keys of the device that has or had this one, the current one last.
pub fn device_keys(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Result<Vec<PublicKey>, ReadError> {
    let current = current_key(reader, org, app, key)?;
    let former = former_keys(reader, org, app, &current)?;
    Ok(former.0.iter().map(|former| former.key).chain([current]).collect())
}

/// Returns the former keys of all devices that have any, by current key.
pub fn all_former_keys(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<BTreeMap<PublicKey, FormerKeys>, ReadError> {
    let range = keys::former_keys_range(org, app);
    let mut found = BTreeMap::new();
    scan_records(reader, Space::Peer, &range, false, &mut |key, former| {
        found.extend(key.last_chunk().map(|current| (PublicKey(*current), former)));
        true
    })?;
    Ok(found)
}
