//! Records where mesh nodes were last seen, so that the next leader can dial them immediately.

use super::work::{ApplyContext, Decided, reject};
use super::{contacts, device_keys, inventory, links, version};
use crate::command::{PEERS_PER_COMMAND_MAX, RecordPeers};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::outcome::Outcome;
use crate::record::{PEER_ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX, PEERS_PER_FORMATION_MAX, Peer};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{PRESENCE_FROM, SAFE_DEFAULTS_FROM};
use crate::{keys, query};

/// Length of an endpoint ID, in hex characters.
const PEER_ID_BYTES: usize = 64;

/// Stores peers, evicting the least recently seen ones above the limit.
pub(super) fn remember(work: &mut ApplyContext<'_>, command: RecordPeers) -> Decided {
    let RecordPeers { org_id, app_id, peers, .. } = command;
    if peers.len() > PEERS_PER_COMMAND_MAX {
        return reject(Message::TooManyPeers { count: peers.len() });
    }
    work.parent_formation(&org_id, &app_id)?;
    let mut met_new = false;
    let has_contacts = version::current(&work.rows)? >= PRESENCE_FROM;
    for mut peer in peers {
        check(&peer)?;
        // A timestamp in the future would exempt the peer from eviction indefinitely.
        peer.last_seen = peer.last_seen.min(work.entry.now);
        let before = query::peer(&work.rows, &org_id, &app_id, &peer.peer_id)?;
        met_new |= before.is_none();
        if let Some(device) = PublicKey::from_hex(&peer.peer_id).filter(|_| has_contacts) {
            contacts::record_connection(work, &org_id, &app_id, &device, before.as_ref(), &peer)?;
        }
        let key = keys::peer(&org_id, &app_id, &peer.peer_id);
        work.rows.put_record(Space::Peer, key, &peer)?;
    }
    if met_new {
        evict_oldest(work, &org_id, &app_id)?;
    }
    Ok(Outcome::Done)
}

/// Evicts the oldest disconnected peers above the limit, toward which listed and certified devices don't count. Scans all
/// peers, so it runs only when one is added.
fn evict_oldest(work: &mut ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<()> {
    let mut seen = Vec::new();
    let mut connected = Vec::new();
    let epoch = query::epoch(&work.rows)?.map(|current| current.epoch);
    let range = keys::peer_range(org, app);
    query::scan_records(&work.rows, Space::Peer, &range, false, &mut |_, peer: Peer| {
        let is_connected = peer.connected_since(epoch, work.entry.now).is_some();
        let peers = if is_connected { &mut connected } else { &mut seen };
        peers.push((peer.last_seen, peer.peer_id));
        true
    })?;
    let is_over = seen.len() + connected.len() > PEERS_PER_FORMATION_MAX;
    if is_over && work.has_version(SAFE_DEFAULTS_FROM)? {
        seen = strangers(work, org, app, seen)?;
        if seen.is_empty() {
            return Ok(());
        }
        connected = strangers(work, org, app, connected)?;
    }
    let surplus = (seen.len() + connected.len()).saturating_sub(PEERS_PER_FORMATION_MAX);
    seen.sort_unstable();
    for (_, peer_id) in seen.iter().take(surplus) {
        work.rows.delete(Space::Peer, keys::peer(org, app, peer_id))?;
        if let Some(device) = PublicKey::from_hex(peer_id) {
            links::forget(work, org, app, &device)?;
            device_keys::forget(work, org, app, &device)?;
        }
    }
    Ok(())
}

/// Keeps the peers that are neither listed nor certified. Each is given as its last contact and its ID.
fn strangers(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    peers: Vec<(u64, String)>,
) -> Decided<Vec<(u64, String)>> {
    let mut kept = Vec::new();
    for (last_seen, peer_id) in peers {
        match PublicKey::from_hex(&peer_id) {
            Some(key) if inventory::is_accounted_for(work, org, app, &key)? => {}
            _ => kept.push((last_seen, peer_id)),
        }
    }
    Ok(kept)
}

fn check(peer: &Peer) -> Decided<()> {
    let lower_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let fits = |address: &String| (1..=PEER_ADDRESS_BYTES_MAX).contains(&address.len());
    if peer.peer_id.len() == PEER_ID_BYTES
        && peer.peer_id.bytes().all(lower_hex)
        && peer.addresses.len() <= PEER_ADDRESSES_MAX
        && peer.addresses.iter().all(fits)
    {
        return Ok(());
    }
    reject(Message::InvalidPeer { id_length: PEER_ID_BYTES })
}
