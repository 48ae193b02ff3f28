//! Infers which devices reach the gateway through others.
//!
//! The protocol doesn't say who wrote a change, only who delivered it. But devices name their own documents after
//! themselves, as in `platforms:truck-7` or `fleet/truck-7/position`.

use std::collections::BTreeMap;

use peat_gateway_api_types::RelayView;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query::current_key;
use peat_gateway_state::{ReadError, Reader, query};

use super::device::Device;
use super::roster::{Arrival, Evidence, Roster};

/// Returns the relay of each device without a connection.
pub(super) fn find(reader: &dyn Reader, roster: &Roster) -> Result<Vec<RelayView>, ReadError> {
    let formation = &roster.formation;
    let view = |(device, Arrival { observed_at, via }): (PublicKey, Arrival)| {
        let mut view = RelayView::default();
        view.endpoint_id = device.to_string();
        view.observed_at = observed_at;
        view.via = current_key(reader, &formation.org_id, &formation.app_id, &via)?.to_string();
        Ok(view)
    };
    let evidence = search(reader, roster, |device| device.connected_since.is_none())?;
    evidence.into_iter().map(view).collect()
}

/// Returns the evidence that counts as contact. A track that others report about a lost device would hide its silence,
/// so that is only the evidence about devices of which nothing better is known.
pub(super) fn contacts(reader: &dyn Reader, roster: &Roster) -> Result<Evidence, ReadError> {
    search(reader, roster, |device| roster.is_known_only_by_relays(device))
}

/// Returns the evidence about the selected devices since their last connections. Reads all of the formation's head
/// records, unless no device is selected.
pub(crate) fn search(
    reader: &dyn Reader,
    roster: &Roster,
    is_selected: impl Fn(&Device) -> bool,
) -> Result<Evidence, ReadError> {
    let by_name: BTreeMap<String, &Device> = (roster.devices.iter())
        .filter(|device| is_selected(device))
        .flat_map(|device| device.ids().map(move |id| (id, device)))
        .collect();
    let mut newest = Evidence::new();
    if !by_name.is_empty() {
        let formation = (&roster.formation.org_id, &roster.formation.app_id);
        query::scan_documents(reader, formation, "", None, &mut |key, head| {
            let Some(sender) = head.holder.filter(|_| !head.deleted) else { return true };
            for device in key.as_str().split([':', '/']).filter_map(|part| by_name.get(part)) {
                let last_seen = device.peer.as_ref().map_or(0, |peer| peer.last_seen);
                if head.last_modified > last_seen && device.keys().all(|own| own != sender) {
                    let arrival = Arrival { observed_at: head.last_modified, via: sender };
                    let known = newest.entry(device.key).or_insert(arrival);
                    *known = arrival.max(*known);
                }
            }
            true
        })?;
    }
    Ok(newest)
}
