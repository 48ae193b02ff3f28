//! Keys of the rows about the presence of devices. They are in [`crate::Space::Peer`], and follow the links.

use super::{KeyRange, of_formation};
use crate::codec::Key;
use crate::ids::{AppId, OrgId, PublicKey};
use crate::record::CONTACT_HOURS;

/// Returns the key of a formation's [`crate::record::PresenceSettings`].
pub fn presence_settings(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_formation(org, app).text("presence-settings").into_bytes()
}

/// Returns the key of a [`crate::record::DevicePresence`].
pub fn device_presence(org: &OrgId, app: &AppId, device: &PublicKey) -> Vec<u8> {
    of_formation(org, app).text("presence").fixed(&device.0).into_bytes()
}

/// Returns the range of a formation's [`device_presence`] rows.
pub fn device_presence_range(org: &OrgId, app: &AppId) -> KeyRange {
    of_formation(org, app).text("presence").range()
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
    of_formation(org, app).text("presence-hours").fixed(&device.0)
}
