//! Reads rosters together with the names that only the shared key reveals.

use std::collections::BTreeSet;
use std::sync::Arc;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{InvalidId, MeshNodeId, PublicKey};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};

use super::names::{NameCache, NamesByMesh};
use super::roster::Roster;
use super::selectors;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, Snapshot};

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

/// The device that a request names.
#[derive(Clone, Debug)]
pub(super) enum Target {
    /// One of its keys.
    Key(PublicKey),
    /// The name of a listed device that has no key yet.
    NotEnrolled(MeshNodeId),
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
        match self.find(call, scope, device).await? {
            Target::Key(key) => Ok(key),
            Target::NotEnrolled(name) => Err(not_enrolled(&name)),
        }
    }

    /// Returns the device with this node ID or endpoint ID.
    pub(super) async fn find(
        &self,
        call: &Call,
        scope: &FormationRef,
        device: &str,
    ) -> Result<Target, Error> {
        let device = device.trim();
        let key = PublicKey::from_hex(&device.to_ascii_lowercase());
        let FormationRef { org, app, .. } = scope;
        let resource = Resource::Formation(org.as_str(), app.as_str());
        if let Some(key) = key.filter(|_| !call.caller.may(Operation::ReadCertificate, resource)) {
            return Ok(Target::Key(key));
        }
        authorize(&call.caller, Operation::ReadCertificate, resource)?;
        let snapshot = self.store.read(call).await?;
        let formation = scope.formation(&snapshot)?;
        let missing = || Error::not_found("device with the node ID or endpoint ID", device);
        let name = inventory_name(device).map_err(|_| missing())?;
        let certificate = query::certificate(snapshot.reader(), org, app, &name)?;
        let certificate = certificate.filter(|_| key.is_none());
        let known = key.or_else(|| certificate.as_ref().map(|one| one.subject)).map(Target::Key);
        let is_certified = certificate.is_some_and(|one| one.revoked_at.is_none());
        let is_listed = query::listed_device(snapshot.reader(), org, app, &name)?.is_some();
        if let Some(known) = known.clone().filter(|_| is_certified || !is_listed) {
            return Ok(known);
        }
        let find = move |_: &dyn Reader, roster: Roster| {
            if roster.not_enrolled.iter().any(|one| one.name == name) {
                return Ok(Some(Target::NotEnrolled(name)));
            }
            let named = roster.devices.iter().find(|one| one.derived_name.as_ref() == Some(&name));
            Ok(named.map(|one| Target::Key(one.key)))
        };
        self.read(snapshot, formation, find).await?.value.or(known).ok_or_else(missing)
    }

    /// Returns the IDs by which the key of a document can name the devices that a selector matches; `None` without one.
    pub(crate) async fn selected_ids(
        &self,
        call: &Call,
        scope: &FormationRef,
        selector: Option<&str>,
    ) -> Result<Option<BTreeSet<String>>, Error> {
        let selector =
            selectors::of_listing(call, scope.org.as_str(), scope.app.as_str(), selector)?;
        let Some(selector) = selector else { return Ok(None) };
        let snapshot = self.store.read(call).await?;
        let formation = scope.formation(&snapshot)?;
        let select = move |_: &dyn Reader, mut roster: Roster| {
            roster.retain(&selector);
            Ok(Some(roster.ids()))
        };
        Ok(self.read(snapshot, formation, select).await?.value)
    }
}

/// Returns the name under which the inventory has a node ID or an endpoint ID.
pub(super) fn inventory_name(text: &str) -> Result<MeshNodeId, InvalidId> {
    let lowercase = text.to_ascii_lowercase();
    MeshNodeId::parse(if PublicKey::from_hex(&lowercase).is_some() { &lowercase } else { text })
}

/// Returns the error for a request that needs a device's key.
pub(super) fn not_enrolled(name: &MeshNodeId) -> Error {
    let detail = format!(
        "{name} is listed, but hasn't enrolled yet; until then, it can only be labeled, or get an interval or be \
         muted through a selector"
    );
    Error::new(Kind::NotFound, "not_found", detail)
}
