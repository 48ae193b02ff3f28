//! Keeps a formation's listed devices and their labels. (ADR 0079)

use super::work::{ApplyContext, Decided, reject};
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::record::{LABELS_BYTES_MAX, LABELS_MAX, LISTED_DEVICES_MAX, LabelChanges, ListedDevice};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Lists a device unless it is listed, and changes its labels.
pub(super) fn label(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    name: MeshNodeId,
    changes: LabelChanges,
) -> Decided<()> {
    let mut device = existing_or_new(work, org, app, name)?;
    for (label, value) in changes {
        match value {
            Some(value) => device.labels.insert(label, value),
            None => device.labels.remove(&label),
        };
    }
    let bytes: usize = device.labels.iter().map(|(label, value)| label.len() + value.len()).sum();
    if device.labels.len() > LABELS_MAX || bytes > LABELS_BYTES_MAX {
        return reject(Message::TooManyLabels { node: device.name });
    }
    write(work, org, app, &device)
}

/// Lists a device that has got a token of its own, even if it was revoked before.
pub(super) fn invite(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    name: MeshNodeId,
) -> Decided<()> {
    let mut device = existing_or_new(work, org, app, name)?;
    device.listed_at = work.entry.now;
    write(work, org, app, &device)
}

/// Removes a device from the inventory, if it is there.
pub(super) fn remove(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    name: &MeshNodeId,
) -> Decided<()> {
    if query::listed_device(&work.rows, org, app, name)?.is_none() {
        return Ok(());
    }
    let mut counters = query::enrollment_counters(&work.rows, org, app)?;
    counters.listed = counters.listed.saturating_sub(1);
    work.rows.put_record(Space::EnrollmentCounters, keys::formation(org, app), &counters)?;
    Ok(work.rows.delete(Space::Peer, keys::listed_device(org, app, name))?)
}

/// Whether a key is that of a listed device, or has a valid certificate. The inventory's limit and the quota bound these.
pub(super) fn is_accounted_for(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Decided<bool> {
    let is_listed =
        |name| query::listed_device(&work.rows, org, app, name).map(|one| one.is_some());
    let node = query::node_of_key(&work.rows, org, app, key)?;
    if let Some(node) = &node
        && let Some(certificate) = query::certificate(&work.rows, org, app, node)?
        && certificate.subject == *key
        && (certificate.is_valid_at(work.entry.now) || is_listed(node)?)
    {
        return Ok(true);
    }
    Ok(is_listed(&MeshNodeId::from_trusted(key.to_string()))?)
}

/// Returns a listed device, or counts a new one.
fn existing_or_new(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    name: MeshNodeId,
) -> Decided<ListedDevice> {
    if let Err(error) = MeshNodeId::check(name.as_str()) {
        return reject(Message::InvalidNodeId { error });
    }
    if let Some(device) = query::listed_device(&work.rows, org, app, &name)? {
        return Ok(device);
    }
    let mut counters = query::enrollment_counters(&work.rows, org, app)?;
    if counters.listed >= LISTED_DEVICES_MAX {
        return reject(Message::InventoryFull);
    }
    counters.listed += 1;
    work.rows.put_record(Space::EnrollmentCounters, keys::formation(org, app), &counters)?;
    Ok(ListedDevice::new(name, work.entry.now))
}

fn write(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    device: &ListedDevice,
) -> Decided<()> {
    Ok(work.rows.put_record(Space::Peer, keys::listed_device(org, app, &device.name), device)?)
}
