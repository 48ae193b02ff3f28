//! Records where mesh nodes were last seen, so that the next leader can dial them immediately.

use super::work::{ApplyContext, Decided, reject};
use super::{contacts, device_keys, links, version};
use crate::command::{PEERS_PER_COMMAND_MAX, RecordPeers};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::outcome::Outcome;
use crate::record::{PEER_ADDRESS_BYTES_MAX, PEER_ADDRESSES_MAX, PEERS_PER_FORMATION_MAX, Peer};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::PRESENCE_FROM;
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

/// Evicts the oldest disconnected peers above the limit. Scans all peers, so it runs only when one is added.
fn evict_oldest(work: &mut ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<()> {
    let mut seen: Vec<(u64, String)> = Vec::new();
    let epoch = query::epoch(&work.rows)?.map(|current| current.epoch);
    let mut connected = 0;
    let range = keys::peer_range(org, app);
    query::scan_records(&work.rows, Space::Peer, &range, false, &mut |_, peer: Peer| {
        match peer.connected_since(epoch, work.entry.now) {
            Some(_) => connected += 1,
            None => seen.push((peer.last_seen, peer.peer_id)),
        }
        true
    })?;
    let surplus = (seen.len() + connected).saturating_sub(PEERS_PER_FORMATION_MAX);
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
