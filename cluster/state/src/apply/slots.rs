//! Mesh slots: each formation's dedicated offset in a node's port range.

use std::collections::BTreeSet;

use super::overlay::Overlay;
use super::version;
use crate::ids::{AppId, OrgId};
use crate::record::{Formation, MESH_SLOTS_MAX, MeshIdOwner};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::{ADOPTION_FROM, SLOTS_FROM};
use crate::{keys, query};

/// Assigns the lowest free slot to a new formation; `None` if none is free or the cluster version has no slots.
pub(super) fn take(rows: &mut Overlay<'_>, owner: &MeshIdOwner) -> Result<Option<u16>, ReadError> {
    if version::current(rows)? < SLOTS_FROM {
        return Ok(None);
    }
    let slot = lowest_free(rows)?;
    if let Some(slot) = slot {
        rows.put_record(Space::MeshSlot, keys::mesh_slot(slot), owner)?;
    }
    Ok(slot)
}

/// Frees the slot of a formation that is deleted.
pub(super) fn free(rows: &mut Overlay<'_>, formation: &Formation) -> Result<(), ReadError> {
    match formation.mesh_slot {
        Some(slot) => rows.delete(Space::MeshSlot, keys::mesh_slot(slot)),
        None => Ok(()),
    }
}

/// Assigns slots to the existing formations of a cluster that has none yet, and is upgraded to `version`.
pub(super) fn assign_all(rows: &mut Overlay<'_>, version: u16) -> Result<(), ReadError> {
    let order = match version {
        ..ADOPTION_FROM => oldest_first(rows)?,
        _ => query::formations_in_slot_order(rows)?,
    };
    for (slot, (org_id, app_id)) in (0..MESH_SLOTS_MAX).zip(order) {
        let Some(mut formation) = query::formation(rows, &org_id, &app_id)? else { continue };
        // Keep the revision, because `If-Match` only covers writes by clients.
        formation.mesh_slot = Some(slot);
        rows.put_record(Space::Formation, keys::formation(&org_id, &app_id), &formation)?;
        let owner = MeshIdOwner { org_id, app_id };
        rows.put_record(Space::MeshSlot, keys::mesh_slot(slot), &owner)?;
    }
    Ok(())
}

/// Returns the order that upgrades to versions 5 to 7 use. Their log entries must replay to the same state.
fn oldest_first(rows: &Overlay<'_>) -> Result<Vec<(OrgId, AppId)>, ReadError> {
    let mut oldest = BTreeSet::new();
    let range = keys::full_range();
    query::scan_records(rows, Space::Formation, &range, false, &mut |_, formation: Formation| {
        oldest.insert((formation.created_at, formation.org_id, formation.app_id));
        if oldest.len() > usize::from(MESH_SLOTS_MAX) {
            oldest.pop_last();
        }
        true
    })?;
    Ok(oldest.into_iter().map(|(_, org, app)| (org, app)).collect())
}

/// Scans the slots from 0 and returns the first gap.
fn lowest_free(rows: &Overlay<'_>) -> Result<Option<u16>, ReadError> {
    let mut slot = 0;
    let (start, end) = keys::full_range();
    rows.scan(Space::MeshSlot, &start, &end, false, &mut |key, _| {
        let taken = keys::slot_of(key) == Some(slot);
        slot += u16::from(taken);
        taken
    })?;
    Ok((slot < MESH_SLOTS_MAX).then_some(slot))
}
