//! Tells passing clients from devices. A tool such as peat-node's `peat` has a new key at each run, and never returns.
//!
//! Contact is expected of a key that is certified, named by a heartbeat, configured, or has stayed or returned. Presence
//! and redialing both follow this rule.

use peat_gateway_state::ids::{DocumentKey, MeshNodeId, PublicKey};
use peat_gateway_state::query::device_keys;
use peat_gateway_state::record::{Formation, Peer};
use peat_gateway_state::{ReadError, Reader, query};

use super::names::static_peer_ids;

/// A key has stayed once it was connected during this many clock minutes. That takes between one and two minutes.
const STAY_MINUTES_MIN: u32 = 3;

/// Whether a key without a [derived name](super::names) is a passing client. `peer` is its record, if it has one.
pub(crate) fn is_passing(
    reader: &dyn Reader,
    formation: &Formation,
    key: &PublicKey,
    peer: Option<&Peer>,
) -> Result<bool, ReadError> {
    let org = &formation.org_id;
    let app = &formation.app_id;
    let has_returned = query::link_report(reader, org, app, key)?.connections > 1;
    if has_returned || query::node_of_key(reader, org, app, key)?.is_some() {
        return Ok(false);
    }
    if peer.is_some() && has_stayed(reader, formation, key)? {
        return Ok(false);
    }
    Ok(!has_heartbeat(reader, formation, key)? && !is_configured(reader, formation, key)?)
}

/// Returns how many documents a peer is known to hold that the gateway lacks.
///
/// A count of 1 that names no document means only that the peer left before it was checked, as most tools do.
pub(crate) fn known_outstanding(
    reader: &dyn Reader,
    formation: &Formation,
    key: &PublicKey,
    peer: Option<&Peer>,
) -> Result<u64, ReadError> {
    let count = peer.and_then(|peer| peer.documents_behind).unwrap_or(0);
    if count != 1 {
        return Ok(count);
    }
    let report = query::link_report(reader, &formation.org_id, &formation.app_id, key)?;
    Ok(report.outstanding_sample.is_some_and(|sample| !sample.is_empty()).into())
}

fn has_stayed(
    reader: &dyn Reader,
    formation: &Formation,
    key: &PublicKey,
) -> Result<bool, ReadError> {
    // The time 0 includes the hours that are over a week old, so that a long absence doesn't end a silence.
    let hours = query::contact_hours(reader, (&formation.org_id, &formation.app_id), key, 0)?;
    let minutes: u32 = hours.iter().map(|hour| hour.minutes.count_ones()).sum();
    // Before cluster version 9, contacts weren't recorded.
    Ok(hours.is_empty() || minutes >= STAY_MINUTES_MIN)
}

/// Whether a heartbeat document is named after the endpoint ID.
fn has_heartbeat(
    reader: &dyn Reader,
    formation: &Formation,
    key: &PublicKey,
) -> Result<bool, ReadError> {
    let org = &formation.org_id;
    let app = &formation.app_id;
    let Some(collection) = query::presence_settings(reader, org, app)?.heartbeat_collection else {
        return Ok(false);
    };
    let heartbeat = DocumentKey::from_trusted(format!("{collection}:{key}"));
    Ok(query::document(reader, org, app, &heartbeat)?.is_some())
}

/// Whether an operator has listed a key, made it a static peer, given it an interval, or linked it to another key.
fn is_configured(
    reader: &dyn Reader,
    formation: &Formation,
    key: &PublicKey,
) -> Result<bool, ReadError> {
    let org = &formation.org_id;
    let app = &formation.app_id;
    let endpoint_id = key.to_string();
    Ok(static_peer_ids(formation).any(|id| id.eq_ignore_ascii_case(&endpoint_id))
        || query::listed_device(reader, org, app, &MeshNodeId::from_trusted(&endpoint_id))?
            .is_some()
        || query::device_presence(reader, (org, app), key)?.expectation.interval_ms.is_some()
        || device_keys(reader, org, app, key)?.len() > 1)
}
