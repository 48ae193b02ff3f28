//! Lists known peers with their certificates, and certified devices with their connection status.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::codec::after_prefix;
use peat_gateway_state::ids::{Epoch, MeshNodeId, PublicKey};
use peat_gateway_state::record::{Certificate, Formation, FormationStatus, Peer};
use peat_gateway_state::{Reader, Space, keys, query};

use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::requests::scope::{PageCursor, Scope};
use crate::store::Store;
use crate::{Call, Error, Page, Reply};

/// A peer that the gateway has seen.
#[derive(Debug)]
pub struct KnownPeer {
    /// The leader's latest record of the peer.
    pub peer: Peer,
    /// Unix time in ms at which the peer connected. `None` if it is disconnected.
    pub connected_since: Option<u64>,
    /// The node ID in the certificate for the peer's key.
    pub node_id: Option<MeshNodeId>,
}

/// A certified device.
#[derive(Debug)]
pub struct Device {
    /// The device's newest certificate.
    pub certificate: Certificate,
    /// Unix time in ms at which the device connected. `None` if it is disconnected.
    pub connected_since: Option<u64>,
    /// Unix time in ms at which the leader last reported the device as connected.
    pub last_seen: Option<u64>,
}

/// Selects the devices to list.
#[derive(Debug)]
pub struct DeviceFilter {
    /// A prefix of the node ID.
    pub name: String,
    /// Only valid certificates that expire within this time.
    pub expiring_within_ms: Option<u64>,
}

/// Determines which of a formation's reported links are still up.
pub(crate) struct Links {
    /// The epoch of the leader that observes the formation; `None` while it is suspended.
    epoch: Option<Epoch>,
    now: u64,
}

impl Links {
    pub(crate) fn of(reader: &dyn Reader, formation: &Formation) -> Result<Self, Error> {
        let current = query::epoch(reader)?.filter(|_| formation.status == FormationStatus::Active);
        Ok(Self { epoch: current.map(|current| current.epoch), now: unix_ms() })
    }

    pub(crate) fn since(&self, peer: &Peer) -> Option<u64> {
        peer.connected_since(self.epoch, self.now)
    }
}

/// Lists peers and devices with their connection status.
#[derive(Clone)]
pub struct Presence {
    store: Store,
}

impl Presence {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Lists the peers that the gateway has seen in a formation, ordered by endpoint ID, starting after `after`.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list_peers(
        &self,
        call: &Call,
        ids: (&str, &str),
        after: Option<String>,
        limit: usize,
    ) -> Result<Reply<Page<KnownPeer>>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let sees_names = call.caller.may(Operation::ReadCertificate, Resource::Formation(org, app));
        let scope = FormationRef::parse(org, app)?;
        let list = move |reader: &dyn Reader, _: &_| {
            Ok(Page::cut(known_peers(reader, &scope, after, limit + 1, sees_names)?, limit))
        };
        self.store.read_blocking(call, list).await
    }

    /// Lists certified devices, ordered by organization, formation and node ID, starting after `after`.
    ///
    /// # Errors
    /// The caller isn't allowed to read any certificate in the requested scope.
    pub async fn list_devices(
        &self,
        call: &Call,
        scope: Scope,
        filter: DeviceFilter,
        after: PageCursor,
        limit: usize,
    ) -> Result<Reply<Page<Device>>, Error> {
        scope.authorize(&call.caller, Operation::ReadCertificate)?;
        self.store
            .read_blocking(call, move |reader, caller| {
                let last =
                    keys::certificate(&after.org, &after.app, &MeshNodeId::from_trusted(after.id));
                let mut found = Vec::new();
                for formation in scope.formations(reader, caller, Operation::ReadCertificate)? {
                    let links = Links::of(reader, &formation)?;
                    for certificate in
                        filter.find(reader, &formation, &last, limit + 1 - found.len())?
                    {
                        let peer = query::peer(
                            reader,
                            &formation.org_id,
                            &formation.app_id,
                            &certificate.subject.to_string(),
                        )?;
                        let connected_since = peer.as_ref().and_then(|peer| links.since(peer));
                        found.push(Device {
                            certificate,
                            connected_since,
                            last_seen: peer.map(|peer| peer.last_seen),
                        });
                    }
                    if found.len() > limit {
                        break;
                    }
                }
                Ok(Page::cut(found, limit))
            })
            .await
    }
}

/// Returns up to `limit` of a formation's peers whose endpoint IDs sort after `after`.
pub(crate) fn known_peers(
    reader: &dyn Reader,
    FormationRef { org, app, .. }: &FormationRef,
    after: Option<String>,
    limit: usize,
    with_names: bool,
) -> Result<Vec<KnownPeer>, Error> {
    let formation = query::formation(reader, org, app)?
        .ok_or_else(|| Error::not_found("formation", app.as_str()))?;
    let links = Links::of(reader, &formation)?;
    let last = keys::peer(org, app, &after.unwrap_or_default());
    let range = keys::after(keys::peer_range(org, app), &last);
    let mut found = Vec::new();
    query::scan_records(reader, Space::Peer, &range, false, &mut |_, peer: Peer| {
        found.push(KnownPeer { connected_since: links.since(&peer), peer, node_id: None });
        found.len() < limit
    })?;
    for known in &mut found {
        if let Some(key) = PublicKey::from_hex(&known.peer.peer_id).filter(|_| with_names) {
            known.node_id = query::node_of_key(reader, org, app, &key)?;
        }
    }
    Ok(found)
}

impl DeviceFilter {
    /// Returns up to `limit` matching certificates of a formation whose storage keys sort after `last`.
    fn find(
        &self,
        reader: &dyn Reader,
        formation: &Formation,
        last: &[u8],
        limit: usize,
    ) -> Result<Vec<Certificate>, Error> {
        let Formation { org_id, app_id, .. } = formation;
        let prefix = [keys::formation(org_id, app_id).as_slice(), self.name.as_bytes()].concat();
        let end = after_prefix(&prefix);
        let range = keys::after((prefix, end), last);
        let mut found = Vec::new();
        if range.0 >= range.1 {
            return Ok(found);
        }
        if let Some(within_ms) = self.expiring_within_ms {
            let now = unix_ms();
            found = query::certificates_expiring(
                reader,
                org_id,
                app_id,
                now,
                now.saturating_add(within_ms),
                usize::MAX,
            )?;
            let range = range.0..range.1;
            found.retain(|one| range.contains(&keys::certificate(org_id, app_id, &one.node_id)));
            found.sort_by(|one, other| one.node_id.cmp(&other.node_id));
            found.truncate(limit);
        } else {
            query::scan_records(
                reader,
                Space::Certificate,
                &range,
                false,
                &mut |_, certificate| {
                    found.push(certificate);
                    found.len() < limit
                },
            )?;
        }
        Ok(found)
    }
}
