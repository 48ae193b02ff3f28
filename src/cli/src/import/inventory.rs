//! Decides which devices of a list are to be added to the formation's inventory or labeled, and does that.

use std::collections::HashMap;

use peat_gateway_api_types::{
    DeviceLabels, INVENTORY_UPDATE_DEVICES_MAX, InventoryUpdate, NOT_ENROLLED,
};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_state::record::Labels;

use super::devices::Device;
use super::labels;
use super::plan::Action;

/// The formation's devices at the start of the run.
pub(super) struct Inventory {
    /// By node ID and by endpoint ID.
    devices: HashMap<String, Known>,
}

#[derive(Clone)]
struct Known {
    has_key: bool,
    labels: Labels,
}

impl Inventory {
    /// # Errors
    /// The request failed.
    pub(super) async fn fetch(client: &Client, org: &str, formation: &str) -> Result<Self, Error> {
        let mut devices = HashMap::new();
        for device in client.list(requests::list_devices(org, formation)).await?.decode()? {
            let known = Known { has_key: device.state != NOT_ENROLLED, labels: device.labels };
            let names = device.node_id.into_iter().chain([device.endpoint_id]);
            devices.extend(names.map(|name| (name, known.clone())));
        }
        Ok(Self { devices })
    }

    /// Whether the formation has a device of this name.
    pub(super) fn has(&self, name: &str) -> bool {
        self.devices.contains_key(name)
    }

    /// Whether the formation has a device of this name that isn't only listed.
    pub(super) fn has_key(&self, name: &str) -> bool {
        self.devices.get(name).is_some_and(|known| known.has_key)
    }

    /// Returns the update that a row needs besides the action for its credential.
    pub(super) fn plan(&self, device: &Device, action: &Action<'_>) -> Option<DeviceLabels> {
        let cells = &device.request.as_ref().ok()?.labels;
        let known = self.devices.get(&device.name);
        let labels = labels::changes(cells, known.map_or(&Labels::new(), |known| &known.labels));
        let is_needed = match action {
            _ if known.is_some() => !labels.is_empty(),
            // A new credential lists its device, and takes a permission that more roles have.
            Action::CreateToken { .. } | Action::IssueCertificate(_) => !labels.is_empty(),
            // The device was revoked or replaced, or the row may be a mistake.
            Action::Skip("revoked" | "used" | "enrolled", _) | Action::Conflict(_) => false,
            _ => true,
        };
        is_needed.then(|| DeviceLabels { name: device.name.clone(), labels })
    }
}

/// Sends the updates.
///
/// # Errors
/// A request failed.
pub(super) async fn apply(
    client: &Client,
    org: &str,
    formation: &str,
    updates: &[DeviceLabels],
) -> Result<(), Error> {
    for devices in updates.chunks(INVENTORY_UPDATE_DEVICES_MAX) {
        let update = InventoryUpdate { devices: devices.to_vec() };
        client.send(requests::update_inventory(org, formation, &update)).await?;
    }
    Ok(())
}
