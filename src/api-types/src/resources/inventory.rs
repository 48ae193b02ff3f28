//! API types for a formation's listed devices.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of devices in an [`InventoryUpdate`], which is one entry of the audit log.
pub const INVENTORY_UPDATE_DEVICES_MAX: usize = 100;

/// Adds devices to a formation's inventory, and changes their labels. Other devices stay as they are.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InventoryUpdate {
    /// Up to 100 devices.
    pub devices: Vec<DeviceLabels>,
}

/// A device of an [`InventoryUpdate`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceLabels {
    /// Its node ID, or the endpoint ID of a device that has none.
    pub name: String,
    /// The labels to set. Null or an empty value removes one, and omitted ones stay.
    #[serde(default)]
    pub labels: BTreeMap<String, Option<String>>,
}

/// What a sink's table of devices says about one. It changes with the device's state, labels and keys, but not with each contact.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceRecord {
    /// Its node ID, or else its endpoint ID. It is unique in the formation.
    pub name: String,
    /// `None` until it has enrolled.
    pub endpoint_id: Option<String>,
    /// The IDs by which the key of a document can name it.
    pub ids: Vec<String>,
    /// As in [`crate::DevicePresenceView::state`].
    pub state: String,
    /// Unix time in ms at which it entered the state.
    pub since: Option<u64>,
    /// Unix time in ms of its last contact before that; `None` while it is connected.
    pub last_contact: Option<u64>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
}
