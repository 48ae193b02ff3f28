//! Joins a formation's inventory, which is kept by name, to its devices, which are known by their keys. (ADR 0079)

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::{DeviceRecord, NOT_ENROLLED, SelectorView};
use peat_gateway_documents::query::{Selector, Subject};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::{ListedDevice, PresenceState};
use peat_gateway_state::{ReadError, Reader, query};

use super::device::Device;
use super::names::Names;
use super::roster::{Inventory, Roster};

impl Roster {
    /// Gives each device its labels, and keeps the listed names that no device has.
    pub(super) fn add_inventory(
        &mut self,
        reader: &dyn Reader,
        mut inventory: Inventory,
        names: &Names,
    ) -> Result<(), ReadError> {
        let by_key = inventory.keys().filter_map(|name| Some((endpoint_id(name)?, name.clone())));
        let by_key: BTreeMap<PublicKey, MeshNodeId> = by_key.collect();
        for device in &mut self.devices {
            // A device may have been labeled before it got a node ID. The labels of the node ID take precedence.
            let own =
                [by_key.get(&device.key), device.derived_name.as_ref(), device.node_id.as_ref()];
            for listed in own.into_iter().flatten().filter_map(|name| inventory.remove(name)) {
                device.labels.extend(listed.labels);
                device.listed_as.push(listed.name);
            }
        }
        if !inventory.is_empty() {
            self.omit_departed(reader, &mut inventory, names)?;
        }
        self.not_enrolled = inventory.into_values().collect();
        Ok(())
    }

    /// Omits the names of replaced and revoked devices. They stay stored, in case those return.
    fn omit_departed(
        &self,
        reader: &dyn Reader,
        inventory: &mut Inventory,
        names: &Names,
    ) -> Result<(), ReadError> {
        let org = &self.formation.org_id;
        let app = &self.formation.app_id;
        let mut departed = BTreeMap::new();
        for former in self.devices.iter().flat_map(|device| &device.former.0) {
            let node = query::node_of_key(reader, org, app, &former.key)?;
            departed.insert(former.key, (node, former.changed_at));
        }
        for revoked in query::revocations(reader, org, app, None, usize::MAX)? {
            departed.insert(revoked.subject, (Some(revoked.node_id), revoked.revoked_at));
        }
        let mut omit = |name: &MeshNodeId, departed_at: u64| {
            if inventory.get(name).is_some_and(|listed| listed.listed_at <= departed_at) {
                inventory.remove(name);
            }
        };
        for (key, (node, departed_at)) in &departed {
            omit(&MeshNodeId::from_trusted(key.to_string()), *departed_at);
            node.iter().for_each(|node| omit(node, *departed_at));
        }
        for (name, keys) in &names.keys {
            keys.iter().filter_map(|key| departed.get(key)).for_each(|(_, at)| omit(name, *at));
        }
        Ok(())
    }

    /// Applies the formation's stored selectors, and counts their matches.
    pub(super) fn apply_selectors(&mut self) {
        let formation = self.formation.app_id.as_str();
        for (text, expectation) in &self.settings.selectors {
            let muted_until = expectation.muted_until.filter(|until| *until > self.now);
            let is_active = expectation.interval_ms.is_some() || muted_until.is_some();
            let Some(selector) = Selector::parse_standing(text).ok().filter(|_| is_active) else {
                continue;
            };
            let matches = |name: &str, labels| {
                selector.matches(Subject { name, formation, state: None, labels })
            };
            let mut view = SelectorView::default();
            view.selector.clone_from(text);
            view.interval_ms = expectation.interval_ms;
            view.muted_until = muted_until;
            let listed = self.not_enrolled.iter();
            view.devices =
                listed.filter(|one| matches(one.name.as_str(), &one.labels)).count() as u64;
            for device in &mut self.devices {
                let name = device.name();
                let labels = &device.labels;
                if selector.matches(Subject { name: &name, formation, state: None, labels }) {
                    let selected = &mut device.selected;
                    // The order in which selectors were set must not matter, and the shorter interval is the safer one.
                    selected.interval_ms =
                        selected.interval_ms.into_iter().chain(view.interval_ms).min();
                    selected.muted_until = selected.muted_until.max(muted_until);
                    view.devices += 1;
                }
            }
            self.selectors.push(view);
        }
    }

    /// Drops the devices that a selector doesn't match.
    pub(super) fn retain(&mut self, selector: &Selector) {
        let mut devices = std::mem::take(&mut self.devices);
        let formation = self.formation.app_id.as_str();
        devices.retain(|device| {
            let state = Some(self.state(device).word());
            selector.matches(Subject {
                name: &device.name(),
                formation,
                state,
                labels: &device.labels,
            })
        });
        self.devices = devices;
        self.not_enrolled.retain(|ListedDevice { name, labels, .. }| {
            selector.matches(Subject {
                name: name.as_str(),
                formation,
                state: Some(NOT_ENROLLED),
                labels,
            })
        });
    }

    /// Returns the IDs by which the key of a document can name any of the devices.
    pub(super) fn ids(&self) -> BTreeSet<String> {
        let listed = self.not_enrolled.iter().map(|device| device.name.to_string());
        self.devices.iter().flat_map(Device::ids).chain(listed).collect()
    }

    /// Describes every device, including those that have yet to enroll.
    pub fn records(&self) -> Vec<DeviceRecord> {
        let enrolled = self.devices.iter().map(|device| {
            let state = self.state(device);
            let is_reported = device.stored.state == Some(state);
            let last_contact =
                if is_reported { device.stored.last_contact } else { device.last_contact };
            DeviceRecord {
                name: device.name(),
                endpoint_id: Some(device.key.to_string()),
                ids: device.ids().collect(),
                state: state.word().to_owned(),
                since: self.since(device),
                last_contact: last_contact.filter(|_| state != PresenceState::Connected),
                labels: device.labels.clone(),
            }
        });
        let listed = self.not_enrolled.iter().map(|device| DeviceRecord {
            name: device.name.to_string(),
            ids: vec![device.name.to_string()],
            state: NOT_ENROLLED.to_owned(),
            labels: device.labels.clone(),
            ..DeviceRecord::default()
        });
        enrolled.chain(listed).collect()
    }
}

/// Returns the key of a device that is listed by its endpoint ID.
pub(super) fn endpoint_id(name: &MeshNodeId) -> Option<PublicKey> {
    PublicKey::from_hex(name.as_str())
}
