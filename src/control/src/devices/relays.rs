//! Infers which devices reach the gateway through others.
//!
//! The protocol doesn't say who wrote a change, only who delivered it. But devices name their own documents after
//! themselves, as in `platforms:truck-7` or `fleet/truck-7/position`.

use std::collections::BTreeMap;

use peat_gateway_api_types::RelayView;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::{ReadError, Reader, query};

use super::roster::{Device, Roster};

/// Returns the newest evidence for each device without a connection. Reads all of the formation's head records.
pub(super) fn find(reader: &dyn Reader, roster: &Roster) -> Result<Vec<RelayView>, ReadError> {
    let absent = roster.devices.iter().filter(|device| device.connected_since.is_none());
    let by_name: BTreeMap<String, &Device> = absent
        .flat_map(|device| [(device.name(), device), (device.key.to_string(), device)])
        .collect();
    let mut newest = BTreeMap::<PublicKey, (u64, PublicKey)>::new();
    if !by_name.is_empty() {
        let formation = (&roster.formation.org_id, &roster.formation.app_id);
        query::scan_documents(reader, formation, "", None, &mut |key, head| {
            let Some(sender) = head.holder.filter(|_| !head.deleted) else { return true };
            for device in key.as_str().split([':', '/']).filter_map(|part| by_name.get(part)) {
                let last_seen = device.peer.as_ref().map_or(0, |peer| peer.last_seen);
                if sender != device.key && head.last_modified > last_seen {
                    let known = newest.entry(device.key).or_insert((0, sender));
                    *known = (head.last_modified, sender).max(*known);
                }
            }
            true
        })?;
    }
    let view = |(device, (observed_at, via)): (PublicKey, (u64, PublicKey))| {
        let mut view = RelayView::default();
        (view.endpoint_id, view.via, view.observed_at) =
            (device.to_string(), via.to_string(), observed_at);
        view
    };
    Ok(newest.into_iter().map(view).collect())
}
