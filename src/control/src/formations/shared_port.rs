//! The UDP port that formations share: who may use it, the gateway's identity on it, and which formation a
//! device belongs to (ADR 0030).

use std::cmp::Reverse;

use peat_gateway_api_types::{Access, FormationSpec};
use peat_gateway_auth::service::expiry_time;
use peat_gateway_crypto::random;
use peat_gateway_keys::{Binding, SecretKind};
use peat_gateway_mesh::identity::SecretKey;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Formation, MeshAccess, SealedSecret};
use peat_gateway_state::{Reader, keys, query};
use zeroize::Zeroizing;

use super::{Formations, hosts};
use crate::formations::mesh_address::MeshAddresses;
use crate::{Error, seal_domain};

/// The error code for a formation that can't use the shared port.
const UNSUPPORTED: &str = "shared_port_unsupported";
/// The record version of the port's key, which never changes.
const KEY_VERSION: u64 = 1;
/// Length of the port's private key, in bytes.
const KEY_BYTES: usize = 32;

impl Formations {
    /// Configures this node's shared port at startup; see [`MeshAddresses::shared`]. Later calls have no effect.
    pub fn set_shared_port(&self, port: u16, advertise: &[String]) {
        self.shared_port.get_or_init(|| self.mesh_addresses.shared(port, advertise));
    }

    /// Returns the shared port's listen address and advertised addresses, if this node has a shared port.
    pub fn shared_port(&self) -> Option<&MeshAddresses> {
        self.shared_port.get()
    }

    /// Returns a formation's UDP port, dedicated or shared, or `None` if it is unknown.
    pub fn port_of(&self, formation: &Formation) -> Option<u16> {
        if formation.uses_shared_port() {
            self.shared_port().map(|shared| shared.bind.port())
        } else {
            self.ports.of(formation).or_else(|| self.mesh_addresses.port(formation.mesh_slot))
        }
    }

    /// Returns the addresses at which devices reach a formation, as `host:port`. Empty if unknown.
    pub fn addresses_of(&self, formation: &Formation) -> Vec<String> {
        let (configured, slot) = if formation.uses_shared_port() {
            (self.shared_port(), Some(0))
        } else {
            (Some(&*self.mesh_addresses), formation.mesh_slot)
        };
        let Some((configured, port)) = configured.zip(self.port_of(formation)) else {
            return Vec::new();
        };
        if !configured.advertise.is_empty() {
            return configured.of(slot);
        }
        let (own, others) = self.store.peer_addresses();
        let interfaces = || self.interfaces.addresses();
        let hosts = hosts::reachable(configured.bind.ip(), &own, &others, interfaces);
        hosts.into_iter().map(|host| format!("{host}:{port}")).collect()
    }

    /// Returns the gateway's private key on the shared port. It must never be exported: with it, a tenant could
    /// impersonate the gateway to the devices of all other tenants.
    ///
    /// # Errors
    /// `key_provider_unavailable`; `not_found` if no formation has ever used the port.
    pub async fn shared_port_identity(&self) -> Result<SecretKey, Error> {
        let snapshot = self.store.read_local().await?;
        let sealed = query::shared_port_key(snapshot.reader())?;
        let sealed = sealed.ok_or_else(|| Error::not_found("key", keys::SHARED_PORT_SECRET))?;
        let binding = key_binding(seal_domain(&snapshot)?);
        drop(snapshot);
        let seed = self.keyring.open(&binding, &sealed.envelope).await?;
        Ok(SecretKey::from_bytes(seed.as_slice().try_into().map_err(Error::internal)?))
    }

    /// Returns the mesh IDs of the active formations on the shared port that have certified `key`, the most
    /// likely one first. Expired and revoked certificates count, so that the formation reports the rejection.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn shared_meshes_of(&self, key: PublicKey) -> Result<Vec<String>, Error> {
        let snapshot = self.store.read_local().await?;
        Ok(snapshot
            .read_long(move |reader| meshes_of(reader, &key, expiry_time(reader)?))
            .await?
            .value)
    }

    /// Returns whether a mesh belongs to a formation on the shared port.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn is_on_shared_port(&self, mesh_id: &str) -> Result<bool, Error> {
        let snapshot = self.store.read_local().await?;
        let Some(owner) = query::mesh_id_owner(snapshot.reader(), mesh_id)? else {
            return Ok(false);
        };
        let formation = query::formation(snapshot.reader(), &owner.org_id, &owner.app_id)?;
        Ok(formation.is_some_and(|formation| formation.uses_shared_port()))
    }

    /// Validates a new formation for the shared port, and applies the port's default mesh access. Does nothing
    /// for a dedicated port.
    pub(super) fn prepare_for_port(&self, new: &mut FormationSpec) -> Result<(), Error> {
        if new.shared_port != Some(true) {
            return Ok(());
        }
        if self.shared_port().is_none() {
            let detail = "the gateway has no shared port; set PEAT_MESH_SHARED_PORT on every node, or create \
                          the formation with a dedicated port";
            return Err(Error::field(UNSUPPORTED, "/shared_port", detail));
        }
        let settings = new.enrollment.get_or_insert_default();
        let access = *settings.mesh_access.get_or_insert(Access::Certified);
        check_settings(Some(access.into()), new.static_peers.as_deref().unwrap_or_default())
    }

    /// Generates and encrypts a key for the shared port, or returns `None` for a dedicated port. Every request
    /// carries one and `apply` keeps the first, so concurrent requests need no coordination.
    pub(super) async fn new_port_key(
        &self,
        new: &FormationSpec,
        seal_domain: [u8; 16],
    ) -> Result<Option<SealedSecret>, Error> {
        if new.shared_port != Some(true) {
            return Ok(None);
        }
        let mut seed = Zeroizing::new([0; KEY_BYTES]);
        random::fill(seed.as_mut_slice()).map_err(|error| Error::internal(error.to_string()))?;
        let envelope = self.keyring.seal(&key_binding(seal_domain), seed.as_slice()).await?;
        Ok(Some(SealedSecret { envelope, record_version: KEY_VERSION }))
    }
}

/// Rejects the settings that a formation on the shared port can't have.
pub(super) fn check_settings(
    access: Option<MeshAccess>,
    static_peers: &[String],
) -> Result<(), Error> {
    if access.is_some_and(|access| access != MeshAccess::Certified) {
        let detail = "the shared port identifies a device by its certificate, so mesh access must be `certified`; \
                      set it and enroll or certify every device, or create the formation with a dedicated port";
        return Err(Error::field(UNSUPPORTED, "/enrollment/mesh_access", detail));
    }
    // A tenant could list another tenant's device, which would then drop its real connection to the gateway.
    if !static_peers.is_empty() {
        let detail = "the gateway doesn't dial static peers from the shared port; let the devices dial the \
                      gateway, or create the formation with a dedicated port";
        return Err(Error::field(UNSUPPORTED, "/static_peers", detail));
    }
    Ok(())
}

fn key_binding(seal_domain: [u8; 16]) -> Binding<'static> {
    let kind = SecretKind::SharedPortKey;
    let record = keys::SHARED_PORT_SECRET;
    Binding { seal_domain, org: "", kind, record, version: KEY_VERSION }
}

/// An operator can certify any public key, but only the device itself can authenticate with it. A formation in
/// which the key has connected therefore precedes those that have merely certified it.
fn meshes_of(reader: &dyn Reader, key: &PublicKey, now_ms: u64) -> Result<Vec<String>, Error> {
    let mut found = Vec::new();
    let formations = query::active_formations(reader)?.into_iter();
    for Formation { org_id, app_id, mesh_id, .. } in formations.filter(Formation::uses_shared_port)
    {
        let certificate = match query::node_of_key(reader, &org_id, &app_id, key)? {
            Some(node) => query::certificate(reader, &org_id, &app_id, &node)?,
            None => None,
        };
        // A key that a rotation has replaced still has its node ID.
        let is_rotating = || {
            query::rotation(reader, &org_id, &app_id).is_ok_and(|one| one.accepts_previous_secret())
        };
        let certificate = certificate.filter(|found| found.subject == *key || is_rotating());
        let is_revoked = query::revocation(reader, &org_id, &app_id, key)?.is_some();
        if certificate.is_none() && !is_revoked {
            continue;
        }
        let peer = query::peer(reader, &org_id, &app_id, &key.to_string())?;
        let valid = certificate.filter(|found| !is_revoked && found.is_valid_at(now_ms));
        let last_seen = peer.map(|peer| peer.last_seen);
        let issued_at = valid.map(|certificate| certificate.issued_at);
        found.push((issued_at.is_none(), Reverse(last_seen), issued_at, mesh_id));
    }
    found.sort_unstable();
    Ok(found.into_iter().map(|(.., mesh_id)| mesh_id).collect())
}
