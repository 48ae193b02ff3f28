//! Adds devices to a formation's inventory, labels them, and removes them. (ADR 0079)

use std::collections::BTreeMap;

use peat_gateway_api_types::{
    FormationPresence, INVENTORY_UPDATE_DEVICES_MAX, InventoryUpdate, labels,
};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangePresence, Command, PresenceChange};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{LABELS_MAX, LabelChanges, Labels};
use peat_gateway_state::{Reader, query};

use super::Devices;
use super::device::Device;
use super::labels::endpoint_id;
use super::roster::Roster;
use super::rosters::inventory_name;
use crate::access::{Operation, Resource, authorize};
use crate::enrollment::new_node_id;
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Kind, Reply};

impl Devices {
    /// Lists devices unless they are listed, and changes their labels.
    ///
    /// # Errors
    /// `invalid_node_id`, `invalid_settings`, `quota_exceeded`.
    pub async fn update_inventory(
        &self,
        call: &Call,
        formation: (&str, &str),
        update: InventoryUpdate,
    ) -> Result<Reply<FormationPresence>, Error> {
        let (org, app) = formation;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        if !(1..=INVENTORY_UPDATE_DEVICES_MAX).contains(&update.devices.len()) {
            let detail = format!("devices must have 1 to {INVENTORY_UPDATE_DEVICES_MAX} entries");
            return Err(Error::field(code::INVALID_SETTINGS, "/devices", detail));
        }
        let mut wanted = Vec::new();
        for (at, device) in update.devices.into_iter().enumerate() {
            let name = new_node_id(device.name.trim())?;
            let name = inventory_name(name.as_str()).map_err(Error::internal)?;
            wanted.push((name, parse_labels(device.labels, &format!("/devices/{at}/labels"))?));
        }
        let changes = self.label(call, org, app, wanted).await?;
        let index = self.propose_changes(call, org, app, changes).await?.index;
        self.with_roster(call, org, app, index, |_, roster| Ok(roster.summary())).await
    }

    /// Removes a device from the inventory, with its labels. It keeps its certificate.
    ///
    /// # Errors
    /// `not_found`, or `token_unused` if the device could still enroll.
    pub async fn remove(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: &str,
    ) -> Result<Reply<()>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let missing = || Error::not_found("listed device", device);
        let name = inventory_name(device.trim()).map_err(|_| missing())?;
        let find = move |reader: &dyn Reader, roster: Roster| {
            let org = &roster.formation.org_id;
            let app = &roster.formation.app_id;
            if let Some(device) = roster.by_name(&name) {
                return Ok(device.listed_as.clone());
            }
            let tokens = query::tokens(reader, org, app, None, usize::MAX)?;
            let mut own = tokens.iter().filter(|token| token.node_id.as_ref() == Some(&name));
            if let Some(token) = own.find(|token| token.is_usable_at(unix_ms())) {
                let detail = format!(
                    "{name} could still enroll with the token {}; delete or revoke that first",
                    token.token_id
                );
                return Err(Error::new(Kind::Conflict, "token_unused", detail));
            }
            Ok(Vec::from_iter(query::listed_device(reader, org, app, &name)?.map(|one| one.name)))
        };
        let names = self.with_roster(call, org, app, 0, find).await?.value;
        if names.is_empty() {
            return Err(missing());
        }
        let changes = names.into_iter().map(PresenceChange::Unlist).collect();
        self.propose_changes(call, org, app, changes).await
    }

    /// Returns the changes that label devices, each of which is given by any of its current names.
    pub(super) async fn label(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        wanted: Vec<(MeshNodeId, LabelChanges)>,
    ) -> Result<Vec<PresenceChange>, Error> {
        let resolve = move |_: &dyn Reader, roster: Roster| {
            let mut changes = Vec::new();
            for (name, labels) in wanted {
                match roster.by_name(&name) {
                    Some(device) => changes.extend(relabel(device, labels)),
                    None => changes.push(PresenceChange::List(name, labels)),
                }
            }
            Ok(changes)
        };
        Ok(self.with_roster(call, org, app, 0, resolve).await?.value)
    }

    /// Returns the changes that give a device the labels of its predecessor, except for those that it has itself.
    pub(super) async fn inherit_labels(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        old: PublicKey,
        new: PublicKey,
    ) -> Result<Vec<PresenceChange>, Error> {
        let inherit = move |reader: &dyn Reader, roster: Roster| {
            let labels = match roster.find(old) {
                Some(device) => (!device.listed_as.is_empty()).then(|| device.labels.clone()),
                None => labels_of_revoked(reader, &roster, &old)?,
            };
            let Some((labels, device)) = labels.zip(roster.find(new)) else {
                return Ok(Vec::new());
            };
            let inherited =
                labels.into_iter().filter(|(name, _)| !device.labels.contains_key(name));
            Ok(relabel(device, inherited.map(|(name, value)| (name, Some(value))).collect()))
        };
        Ok(self.with_roster(call, org, app, 0, inherit).await?.value)
    }

    pub(super) async fn propose_changes(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        changes: Vec<PresenceChange>,
    ) -> Result<Reply<()>, Error> {
        let scope = FormationRef::parse(org, app)?;
        let command = ChangePresence::new((scope.org, scope.app), None, changes);
        Ok(self.store.propose(call, Command::ChangePresence(command)).await?.map(drop))
    }
}

impl Roster {
    /// Returns the device that has a node ID, or that has or had an endpoint ID.
    fn by_name(&self, name: &MeshNodeId) -> Option<&Device> {
        match endpoint_id(name) {
            Some(key) => self.find(key),
            None => self.devices.iter().find(|one| {
                one.node_id.as_ref() == Some(name) || one.derived_name.as_ref() == Some(name)
            }),
        }
    }
}

/// Validates and normalizes the labels of a request, which are at `pointer` in its body.
pub(super) fn parse_labels(
    given: BTreeMap<String, Option<String>>,
    pointer: &str,
) -> Result<LabelChanges, Error> {
    let invalid = |why: String| Error::field(code::INVALID_SETTINGS, pointer, why);
    // A request may remove all labels, and set as many.
    if given.len() > 2 * LABELS_MAX {
        return Err(invalid(format!("a device can have at most {LABELS_MAX} labels")));
    }
    let mut changes = LabelChanges::new();
    for (name, value) in given {
        let name = labels::parse_name(&name).map_err(|why| invalid(why.to_string()))?;
        let value = labels::parse_value(&name, value.as_deref().unwrap_or_default());
        if changes.insert(name.clone(), value.map_err(|why| invalid(why.to_string()))?).is_some() {
            return Err(invalid(format!("the label `{name}` is given twice")));
        }
    }
    Ok(changes)
}

/// Changes a device's labels, and moves all of them to its current name.
fn relabel(device: &Device, changes: LabelChanges) -> Vec<PresenceChange> {
    let name = MeshNodeId::from_trusted(device.name());
    let others = device.listed_as.iter().filter(|other| **other != name);
    let mut all: Vec<_> = others.cloned().map(PresenceChange::Unlist).collect();
    let moved = device.labels.iter().filter(|_| !all.is_empty());
    let moved = moved.map(|(label, value)| (label.clone(), Some(value.clone())));
    let labels = moved.chain(changes).collect();
    all.push(PresenceChange::List(name, labels));
    all
}

/// Returns the labels of a revoked key; `None` unless it was listed.
fn labels_of_revoked(
    reader: &dyn Reader,
    roster: &Roster,
    key: &PublicKey,
) -> Result<Option<Labels>, Error> {
    let org = &roster.formation.org_id;
    let app = &roster.formation.app_id;
    let node = query::revocation(reader, org, app, key)?.map(|revoked| revoked.node_id);
    let mut labels: Option<Labels> = None;
    for name in [MeshNodeId::from_trusted(key.to_string())].into_iter().chain(node) {
        if let Some(listed) = query::listed_device(reader, org, app, &name)? {
            labels.get_or_insert_default().extend(listed.labels);
        }
    }
    Ok(labels)
}
