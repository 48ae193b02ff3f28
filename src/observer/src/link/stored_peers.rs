//! Persists the connected devices for the next leader.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_state::Command;
use peat_gateway_state::command::{IDENTITY_FROM, PEAT_NODE_FROM, RecordPeers};
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::{Peer, PeerDialect, PeerLink};

use super::access::Access;
use super::peers::ConnectedPeer;
use crate::journal::Journal;
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::proposer::Proposer;

/// Maximum number of peers per command, as enforced by the state machine.
const PEERS_PER_COMMAND_MAX: usize = 64;

/// The first cluster version that stores a peer's dialect and backlog.
const DETAILS_VERSION: u16 = 5;

/// Writes the connected devices to the state, so that a new leader can dial them immediately.
///
/// A failed write doesn't stop the formation and is retried in the next round. `linked` holds the devices that
/// the state shows as connected. Those that have disconnected are written once more, without a link.
pub(crate) async fn persist_peers<J: Journal>(
    proposer: &Proposer<J>,
    app: &AppId,
    access: &Access,
    connected: &[ConnectedPeer],
    linked: &mut BTreeMap<String, Peer>,
) {
    let ids = connected.iter().filter_map(|peer| peer.peer_id.parse().ok()).collect();
    let uncertified: BTreeSet<String> = match access.admission_statuses(ids, true).await {
        Ok(_) if proposer.journal.version() < PEAT_NODE_FROM => BTreeSet::new(),
        Ok(statuses) => statuses
            .into_iter()
            .filter(|(_, admission_status)| {
                *admission_status == AdmissionStatus::AdmittedUncertified
            })
            .map(|(id, _)| id.to_string())
            .collect(),
        Err(error) => {
            return tracing::debug!(error, %app, "failed to read the certificates of peers");
        }
    };
    let has_details = proposer.journal.version() >= DETAILS_VERSION;
    let epoch =
        proposer.journal.fence().epoch.filter(|_| proposer.journal.version() >= IDENTITY_FROM);
    let present: Vec<Peer> = connected
        .iter()
        .filter_map(|peer| {
            Some(Peer {
                peer_id: peer.peer_id.clone(),
                addresses: vec![peer.address.clone()?],
                last_seen: unix_ms(),
                dialect: has_details.then(|| to_record(peer.dialect)),
                documents_behind: has_details.then_some(peer.documents_behind),
                link: epoch.map(|epoch| PeerLink { since: peer.connected_since, epoch }),
                uncertified: uncertified.contains(&peer.peer_id).then_some(true),
            })
        })
        .collect();
    linked.values_mut().for_each(|peer| peer.link = None);
    linked.extend(present.into_iter().map(|peer| (peer.peer_id.clone(), peer)));
    let peers: Vec<Peer> = linked.values().cloned().collect();
    for peers in peers.chunks(PEERS_PER_COMMAND_MAX) {
        let command = Command::RememberPeers(RecordPeers {
            fence: proposer.journal.fence(),
            org_id: proposer.org.clone(),
            app_id: app.clone(),
            peers: peers.to_vec(),
        });
        if let Err(error) = proposer.propose(&command).await {
            tracing::debug!(%error, %app, "failed to persist peers");
            return;
        }
    }
    linked.retain(|_, peer| peer.link.is_some());
}

fn to_record(dialect: Dialect) -> PeerDialect {
    match dialect {
        Dialect::Versioned => PeerDialect::Versioned,
        Dialect::Unversioned => PeerDialect::Unversioned,
        Dialect::Named => PeerDialect::Named,
        Dialect::Keyless => PeerDialect::Keyless,
    }
}
