//! Reads of a formation's listed devices.

use super::{record, records};
use crate::ids::{AppId, MeshNodeId, OrgId};
use crate::keys;
use crate::record::ListedDevice;
use crate::space::{ReadError, Reader, Space};

/// Returns the device that is listed under a node ID or an endpoint ID.
pub fn listed_device(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    name: &MeshNodeId,
) -> Result<Option<ListedDevice>, ReadError> {
    record(reader, Space::Peer, &keys::listed_device(org, app, name))
}

/// Returns a formation's inventory, ordered by name.
pub fn listed_devices(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Vec<ListedDevice>, ReadError> {
    records(reader, Space::Peer, &keys::listed_device_range(org, app), usize::MAX)
}
