//! Reads rosters together with the names that only the shared key reveals.

use std::sync::Arc;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};

use super::names::{NameCache, NamesByMesh};
use super::roster::Roster;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Reply, Snapshot};

/// Reads the rosters of formations. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rosters {
    store: Store,
    /// The node ID of the gateway's own certificates.
    pub(super) gateway: Arc<str>,
    names: NameCache,
}

/// Reads the rosters of the active formations, with the names that they had a moment ago.
pub struct ActiveRosters {
    gateway: Arc<str>,
    names: NamesByMesh,
}

impl ActiveRosters {
    /// Reads a formation's devices at a Unix time in ms.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn read(
        &self,
        reader: &dyn Reader,
        formation: Formation,
        now: u64,
    ) -> Result<Roster, ReadError> {
        let names = self.names.get(&formation.mesh_id).cloned().unwrap_or_default();
        Roster::read_named(reader, formation, &self.gateway, &names, now)
    }
}

impl Rosters {
    pub(crate) fn new(store: Store, gateway: Arc<str>, names: NameCache) -> Self {
        Self { store, gateway, names }
    }

    pub(super) async fn active(&self) -> Result<ActiveRosters, Error> {
        let names = self.names.of_active_formations().await?;
        Ok(ActiveRosters { gateway: self.gateway.clone(), names })
    }

    /// Passes a formation's roster to `describe`, on a blocking thread.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        snapshot: Snapshot,
        formation: Formation,
        describe: impl FnOnce(&dyn Reader, Roster) -> Result<T, Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        let names = self.names.of(formation.clone()).await?;
        let gateway = self.gateway.clone();
        let read = move |reader: &dyn Reader| {
            describe(reader, Roster::read_named(reader, formation, &gateway, &names, unix_ms())?)
        };
        snapshot.read_long(read).await
    }

    /// Returns the node IDs without certificates from which any of these keys is derived, for the audit log. Returns
    /// `None` if there are none.
    pub(super) async fn derived_names(
        &self,
        scope: &FormationRef,
        keys: &[PublicKey],
    ) -> Result<Option<Vec<MeshNodeId>>, Error> {
        if keys.is_empty() {
            return Ok(None);
        }
        let snapshot = self.store.read_linearizable(0).await?;
        let formation = query::formation(snapshot.reader(), &scope.org, &scope.app)?;
        drop(snapshot);
        let Some(formation) = formation else { return Ok(None) };
        let names = self.names.of(formation).await?;
        let found = names.keys.iter().filter(|(_, own)| own.iter().any(|key| keys.contains(key)));
        let found: Vec<_> = found.map(|(name, _)| name.clone()).collect();
        Ok((!found.is_empty()).then_some(found))
    }

    /// Returns the key of the device with this node ID or endpoint ID.
    pub(super) async fn key_of(
        &self,
        call: &Call,
        scope: &FormationRef,
        device: &str,
    ) -> Result<PublicKey, Error> {
        let device = device.trim();
        if let Some(key) = PublicKey::from_hex(&device.to_ascii_lowercase()) {
            return Ok(key);
        }
        let FormationRef { org, app, .. } = scope;
        let resource = Resource::Formation(org.as_str(), app.as_str());
        authorize(&call.caller, Operation::ReadCertificate, resource)?;
        let snapshot = self.store.read(call).await?;
        let formation = scope.formation(&snapshot)?;
        let missing = || Error::not_found("device with the node ID or endpoint ID", device);
        let node_id = MeshNodeId::parse(device).map_err(|_| missing())?;
        if let Some(certificate) = query::certificate(snapshot.reader(), org, app, &node_id)? {
            return Ok(certificate.subject);
        }
        let find = move |_: &dyn Reader, roster: Roster| {
            let mut devices = roster.devices.iter();
            Ok(devices.find(|one| one.derived_name.as_ref() == Some(&node_id)).map(|one| one.key))
        };
        self.read(snapshot, formation, find).await?.value.ok_or_else(missing)
    }
}
