//! Reports which devices have moved to the credentials of a formation's latest rotation.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::{RotatingDevice, RotationView};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::query::{awaits_confirmation, current_key};
use peat_gateway_state::record::{AdmissionBasis, Peer, Rotation};
use peat_gateway_state::{Reader, query};

use super::Formations;
use super::rotation::is_named_after_key;
use crate::access::{Operation, Resource, authorize};
use crate::devices::device::Device;
use crate::devices::relays;
use crate::devices::roster::{Arrival, Roster};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply};

/// Maximum number of devices that are listed. The counts cover all.
const LISTED_MAX: usize = 5000;
/// How long after its move a relay may still deliver documents that it got with the old secret, in ms.
const RELAY_BACKLOG_MS: u64 = 15_000;

impl Formations {
    /// Returns a formation's latest rotation.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn rotation(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<RotationView>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        self.rotation_since(call, FormationRef::parse(org, app)?, 0).await
    }

    pub(super) async fn rotation_since(
        &self,
        call: &Call,
        scope: FormationRef,
        index: u64,
    ) -> Result<Reply<RotationView>, Error> {
        let formation = Resource::Formation(scope.org.as_str(), scope.app.as_str());
        let sees_devices = call.caller.may(Operation::ReadCertificate, formation);
        let snapshot = match index {
            0 => self.store.read(call).await?,
            _ => self.store.read_since(index).await?,
        };
        let formation = scope.formation(&snapshot)?;
        let gateway = self.mesh_node_name.clone();
        let read = move |reader: &dyn Reader| {
            let rotation = query::rotation(reader, &scope.org, &scope.app)?;
            let mut view = RotationView::default();
            view.generation = rotation.generation.max(1);
            if rotation.generation == 0 {
                return Ok(view);
            }
            let mut devices = certified(reader, &scope, &rotation)?;
            devices.retain(|device| device.node_id.as_deref() != Some(&*gateway));
            add_relayed(
                reader,
                Roster::read(reader, formation, &gateway, unix_ms())?,
                &rotation,
                &mut devices,
            )?;
            devices.extend(uncertified(reader, &scope, &rotation)?);
            devices.sort_by_key(|device| device.moved);
            view.waiting = devices.partition_point(|device| !device.moved) as u64;
            view.moved = devices.len() as u64 - view.waiting;
            view.unconfirmed = devices.iter().filter(|device| device.unconfirmed).count() as u64;
            devices.truncate(if sees_devices { LISTED_MAX } else { 0 });
            view.devices = devices;
            view.in_progress = rotation.is_in_progress();
            view.finished_at = rotation.finished_at;
            view.secret = rotation.rotates_secret();
            view.authority = rotation.previous_authority.is_some();
            view.started_at = Some(rotation.started_at);
            view.started_by = Some(rotation.started_by);
            Ok(view)
        };
        snapshot.read_long(read).await
    }
}

/// Whether a key has connected with the current secret, if that was ever replaced.
fn has_current_secret(
    reader: &dyn Reader,
    FormationRef { org, app, .. }: &FormationRef,
    rotation: &Rotation,
    key: &PublicKey,
) -> Result<bool, Error> {
    let used = query::link_report(reader, org, app, key)?.secret_generation;
    Ok(used.unwrap_or(0) == rotation.secret_generation)
}

fn certified(
    reader: &dyn Reader,
    scope: &FormationRef,
    rotation: &Rotation,
) -> Result<Vec<RotatingDevice>, Error> {
    let FormationRef { org, app, .. } = scope;
    let mut devices = Vec::new();
    let formation = query::formation(reader, org, app)?;
    let renewal_suffices = !rotation.rotates_secret()
        || formation.is_some_and(|formation| formation.enrollment_settings().shares_secret);
    for certificate in query::certificates(reader, org, app, None, usize::MAX)? {
        let is_replaced =
            current_key(reader, org, app, &certificate.subject)? != certificate.subject;
        if certificate.revoked_at.is_some() || is_replaced {
            continue;
        }
        let mut device = RotatingDevice::default();
        let is_renewed = !rotation.outdates(&certificate);
        let was_issued =
            certificate.grounds == AdmissionBasis::Operator || certificate.serial == rotation.index;
        device.renews =
            renewal_suffices && !(is_named_after_key(&certificate) || (was_issued && is_renewed));
        // Only a connection shows that the device has the secret: the response to its renewal may have been lost.
        device.moved =
            is_renewed && has_current_secret(reader, scope, rotation, &certificate.subject)?;
        device.unconfirmed = awaits_confirmation(reader, org, app, &certificate.subject)?;
        device.endpoint_id = certificate.subject.to_string();
        device.last_seen =
            query::peer(reader, org, app, &device.endpoint_id)?.map(|peer| peer.last_seen);
        device.node_id = Some(certificate.node_id.to_string());
        devices.push(device);
    }
    Ok(devices)
}

/// Counts a device as moved if a document that names it has come through a relay with the new secret. Devices with
/// different secrets don't sync with each other.
fn add_relayed(
    reader: &dyn Reader,
    roster: Roster,
    rotation: &Rotation,
    devices: &mut [RotatingDevice],
) -> Result<(), Error> {
    let org = &roster.formation.org_id;
    let app = &roster.formation.app_id;
    let mut waiting = BTreeMap::new();
    for device in devices.iter_mut().filter(|device| !device.moved && rotation.rotates_secret()) {
        let node = MeshNodeId::from_trusted(device.node_id.clone().unwrap_or_default());
        if let Some(certificate) = query::certificate(reader, org, app, &node)?
            && !rotation.outdates(&certificate)
        {
            waiting.insert(certificate.subject, device);
        }
    }
    let is_selected = |one: &Device| waiting.contains_key(&one.key);
    for (key, Arrival { observed_at, via: relay }) in relays::search(reader, &roster, is_selected)?
    {
        let report = query::link_report(reader, org, app, &relay)?;
        let has_moved = report.secret_generation == Some(rotation.secret_generation)
            && report.moved_at.is_some_and(|at| observed_at > at + RELAY_BACKLOG_MS);
        if let Some(device) = waiting.get_mut(&key).filter(|_| has_moved) {
            device.moved = true;
            device.via = Some(relay.to_string());
        }
    }
    Ok(())
}

fn uncertified(
    reader: &dyn Reader,
    scope: &FormationRef,
    rotation: &Rotation,
) -> Result<Vec<RotatingDevice>, Error> {
    let FormationRef { org, app, .. } = scope;
    let mut peers = Vec::<(Peer, bool)>::new();
    let mut moved_addresses = BTreeSet::new();
    for peer in query::peers(reader, org, app)? {
        let Some(key) = PublicKey::from_hex(&peer.peer_id) else { continue };
        let has_moved = has_current_secret(reader, scope, rotation, &key)?;
        moved_addresses.extend(peer.addresses.iter().filter(|_| has_moved).cloned());
        if query::node_of_key(reader, org, app, &key)?.is_none()
            && query::revocation(reader, org, app, &key)?.is_none()
            && current_key(reader, org, app, &key)? == key
        {
            peers.push((peer, has_moved));
        }
    }
    // A device's endpoint ID changes with the secret, so only its address shows that it is the same device.
    peers.retain(|(peer, has_moved)| {
        *has_moved || !peer.addresses.iter().any(|address| moved_addresses.contains(address))
    });
    let describe = |(peer, has_moved): (Peer, bool)| {
        let mut device = RotatingDevice::default();
        device.endpoint_id = peer.peer_id;
        device.last_seen = Some(peer.last_seen);
        device.moved = has_moved;
        device
    };
    Ok(peers.into_iter().map(describe).collect())
}
