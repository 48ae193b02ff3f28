//! Mesh slots: each formation's dedicated offset in a node's port range.

use std::collections::BTreeSet;

use super::overlay::Overlay;
use super::version;
use crate::keys;
use crate::query;
use crate::record::{Formation, MESH_SLOTS_MAX, MeshIdOwner};
use crate::space::{ReadError, Reader, Space};

/// The first cluster version in which formations have slots.
pub(super) const SLOTS_FROM: u16 = 5;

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

/// Assigns slots to existing formations, oldest first. Only for a cluster that has no slots yet.
pub(super) fn assign_all(rows: &mut Overlay<'_>) -> Result<(), ReadError> {
    let mut oldest = BTreeSet::new();
    let range = keys::full_range();
    query::scan_records(rows, Space::Formation, &range, false, &mut |_, formation: Formation| {
        oldest.insert((formation.created_at, formation.org_id, formation.app_id));
        if oldest.len() > usize::from(MESH_SLOTS_MAX) {
            oldest.pop_last();
        }
        true
    })?;
    for (slot, (_, org_id, app_id)) in (0..).zip(oldest) {
        let Some(mut formation) = query::formation(rows, &org_id, &app_id)? else { continue };
        // Keep the revision, because `If-Match` only covers writes by clients.
        formation.mesh_slot = Some(slot);
        rows.put_record(Space::Formation, keys::formation(&org_id, &app_id), &formation)?;
        let owner = MeshIdOwner { org_id, app_id };
        rows.put_record(Space::MeshSlot, keys::mesh_slot(slot), &owner)?;
    }
    Ok(())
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
