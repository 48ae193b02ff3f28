//! Keys of the rows about the presence of devices. They are in [`crate::Space::Peer`], and follow the links.

use super::{KeyRange, kinds};
use crate::codec::Key;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::record::CONTACT_HOURS;

/// Returns the key of a formation's [`crate::record::PresenceSettings`].
pub fn presence_settings(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::PRESENCE_SETTINGS.in_formation(org, app).into_bytes()
}

/// Returns the key of a [`crate::record::DevicePresence`].
pub fn device_presence(org: &OrgId, app: &AppId, device: &PublicKey) -> Vec<u8> {
    kinds::DEVICE_PRESENCE.in_formation(org, app).fixed(&device.0).into_bytes()
}

/// Returns the range of a formation's [`device_presence`] rows.
pub fn device_presence_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::DEVICE_PRESENCE.in_formation(org, app).range()
}

/// Returns the key of a [`crate::record::ListedDevice`].
pub fn listed_device(org: &OrgId, app: &AppId, name: &MeshNodeId) -> Vec<u8> {
    kinds::LISTED_DEVICE.in_formation(org, app).text(name.as_str()).into_bytes()
}

/// Returns the range of a formation's [`listed_device`] rows.
pub fn listed_device_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::LISTED_DEVICE.in_formation(org, app).range()
}

/// Returns the key of a [`crate::record::ContactHour`]. Each hour overwrites the one a week earlier.
pub fn contact_hour(org: &OrgId, app: &AppId, device: &PublicKey, hour: u64) -> Vec<u8> {
    of_contacts(org, app, device).fixed(&[(hour % CONTACT_HOURS) as u8]).into_bytes()
}

/// Returns the range of a device's [`contact_hour`] rows.
pub fn contact_range(org: &OrgId, app: &AppId, device: &PublicKey) -> KeyRange {
    of_contacts(org, app, device).range()
}

fn of_contacts(org: &OrgId, app: &AppId, device: &PublicKey) -> Key {
    kinds::CONTACT_HOUR.in_formation(org, app).fixed(&device.0)
}
