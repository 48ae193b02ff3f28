//! Reads of the presence of devices.

use std::collections::BTreeMap;

use super::device_keys::current_key;
use super::{record, records, scan_records};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys;
use crate::record::{CONTACT_HOURS, ContactHour, DevicePresence, Expectation, PresenceSettings};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::DEVICE_KEYS_FROM;

/// Returns a formation's presence settings.
pub fn presence_settings(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<PresenceSettings, ReadError> {
    Ok(record(reader, Space::Peer, &keys::presence_settings(org, app))?.unwrap_or_default())
}

/// Returns a device's presence, which is empty before its first report.
pub fn device_presence(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    device: &PublicKey,
) -> Result<DevicePresence, ReadError> {
    let (org, app) = formation;
    Ok(record(reader, Space::Peer, &keys::device_presence(org, app, device))?.unwrap_or_default())
}

/// Returns the presence of all devices of a formation that have one.
pub fn device_presences(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<BTreeMap<PublicKey, DevicePresence>, ReadError> {
    let range = keys::device_presence_range(org, app);
    let mut found = BTreeMap::new();
    scan_records(reader, Space::Peer, &range, false, &mut |key, presence| {
        found.extend(key.last_chunk().map(|device| (PublicKey(*device), presence)));
        true
    })?;
    Ok(found)
}

/// Returns what stays stored once a device is reported as removed, for example after its revocation. Its own
/// expectation waits for a successor, because an operator usually revokes a lost device long before replacing it.
pub fn presence_after_removal(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
    stored: DevicePresence,
) -> Result<Option<DevicePresence>, ReadError> {
    let is_kept = stored.expectation != Expectation::default()
        && super::settings(reader)?.is_some_and(|cluster| cluster.version >= DEVICE_KEYS_FROM)
        && current_key(reader, org, app, device)? == *device
        && (super::revocation(reader, org, app, device)?.is_some()
            || super::node_of_key(reader, org, app, device)?.is_some());
    Ok(is_kept.then_some(DevicePresence { state: None, ..stored }))
}

/// Returns the hours of the week before `now` (Unix ms) in which a device was connected, oldest first.
pub fn contact_hours(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    device: &PublicKey,
    now: u64,
) -> Result<Vec<ContactHour>, ReadError> {
    let (org, app) = formation;
    let range = keys::contact_range(org, app, device);
    let mut hours: Vec<ContactHour> = records(reader, Space::Peer, &range, usize::MAX)?;
    hours.retain(|one| one.hour + CONTACT_HOURS > now / 3_600_000);
    hours.sort_by_key(|one| one.hour);
    Ok(hours)
}
