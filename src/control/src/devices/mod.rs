//! Which devices are in contact, and which have gone silent. A device is one, whatever keys it has had. (ADR 0067, 0072)
//!
//! ```text
//!   peers, certificates, heartbeats ──► Roster ──► monitor (leader) ──ReportPresence──► stored states, journal
//!   names derived from the shared key ──┘  └─────► API, metrics and problems on every node read the stored states
//! ```
//!
//! Only the leader decides a state, so all nodes agree, and a new leader starts from what the old one reported.

pub mod disconnections;
pub mod links;
pub(crate) mod monitor;
pub(crate) mod names;
pub(crate) mod passing;
pub mod presence;
pub mod reason;
pub(crate) mod relays;
pub mod roster;
pub mod rosters;
mod states;
mod view;

use std::sync::Arc;

use peat_gateway_api_types::{
    DeviceDetail, DevicePresenceView, FormationPresence, PresenceUpdate, RelayView,
};
use peat_gateway_state::command::{ChangePresence, Command, PresenceChange};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::{Reader, query};

use self::roster::Roster;
use self::rosters::{ActiveRosters, Rosters};
use self::view::Viewer;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, Snapshot};

/// Reports on the presence of devices, and changes what is expected of them.
#[derive(Clone)]
pub struct Devices {
    store: Store,
    rosters: Rosters,
}

impl Devices {
    pub(crate) fn new(store: Store, rosters: Rosters) -> Self {
        Self { store, rosters }
    }

    /// Returns the node ID of the gateway's own certificates, which a [`Roster`] leaves out.
    pub fn gateway(&self) -> Arc<str> {
        self.rosters.gateway.clone()
    }

    /// Prepares to read the rosters of the active formations.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn active_rosters(&self) -> Result<ActiveRosters, Error> {
        self.rosters.active().await
    }

    /// Returns what is expected of a formation's devices, and how many are in each state.
    ///
    /// # Errors
    /// `not_found` and `version_not_enabled`, as for all other methods.
    pub async fn summary(
        &self,
        call: &Call,
        formation: (&str, &str),
    ) -> Result<Reply<FormationPresence>, Error> {
        let (org, app) = formation;
        self.with_roster(call, org, app, 0, |_, roster| Ok(roster.summary())).await
    }

    /// Lists a formation's devices, ordered by endpoint ID.
    pub async fn list(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<Page<DevicePresenceView>>, Error> {
        let (org, app) = ids;
        let sees_names = call.caller.may(Operation::ReadCertificate, Resource::Formation(org, app));
        let list = move |reader: &dyn Reader, mut roster: Roster| {
            roster.add_relayed_contacts(&relays::contacts(reader, &roster)?, roster.now);
            let viewer = Viewer::new(reader, &roster, sees_names)?;
            let items = roster.devices.iter().map(|device| viewer.presence(device));
            Ok(Page { items: items.collect::<Result<_, _>>()?, more: false })
        };
        self.with_roster(call, org, app, 0, list).await
    }

    /// Lists the devices that reach the gateway through others, as far as their documents show.
    pub async fn relays(
        &self,
        call: &Call,
        formation: (&str, &str),
    ) -> Result<Reply<Vec<RelayView>>, Error> {
        let (org, app) = formation;
        self.with_roster(call, org, app, 0, |reader, roster| Ok(relays::find(reader, &roster)?))
            .await
    }

    /// Returns a device, by any of its node IDs or endpoint IDs, with its link and a week of contacts.
    pub async fn get(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: &str,
    ) -> Result<Reply<DeviceDetail>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let key = self.rosters.key_of(call, &FormationRef::parse(org, app)?, device).await?;
        self.detail(call, org, app, key, 0).await
    }

    /// Changes what is expected of all of a formation's devices.
    pub async fn update_formation(
        &self,
        call: &Call,
        formation: (&str, &str),
        update: PresenceUpdate,
    ) -> Result<Reply<FormationPresence>, Error> {
        let (org, app) = formation;
        let index = self.propose(call, org, app, None, update).await?;
        self.with_roster(call, org, app, index, |_, roster| Ok(roster.summary())).await
    }

    /// Changes what is expected of one device.
    pub async fn update_device(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: &str,
        update: PresenceUpdate,
    ) -> Result<Reply<DeviceDetail>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let key = self.rosters.key_of(call, &FormationRef::parse(org, app)?, device).await?;
        match self.propose(call, org, app, Some(key), update).await {
            Ok(index) => self.detail(call, org, app, key, index).await,
            Err(mut error) => {
                let is_heartbeat_only = move |_: &dyn Reader, roster: Roster| {
                    Ok(roster
                        .find(key)
                        .is_some_and(|one| one.peer.is_none() && one.node_id.is_none()))
                };
                if error.kind == Kind::NotFound
                    && self.with_roster(call, org, app, 0, is_heartbeat_only).await?.value
                {
                    error.detail = format!(
                        "{device} is known only by its heartbeat, so it can't have settings of its own; \
                         certify it first (`certificate certify`)"
                    );
                }
                Err(error)
            }
        }
    }

    async fn propose(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        device: Option<PublicKey>,
        update: PresenceUpdate,
    ) -> Result<u64, Error> {
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let unless_zero = |ms: u64| (ms > 0).then_some(ms);
        let collection = update.heartbeat_collection.map(|name| name.trim().to_owned());
        let replaced = self.predecessor(call, &scope, update.replaces, device).await?;
        let unlinked = self.predecessor(call, &scope, update.unlink, device).await?;
        let succeed = match update.kept_documents {
            Some(true) => PresenceChange::Rekey,
            Some(false) | None => PresenceChange::Replace,
        };
        let changes = [
            replaced.map(succeed),
            unlinked.map(PresenceChange::Unlink),
            update.interval_ms.map(|ms| PresenceChange::Interval(unless_zero(ms))),
            update.mute_ms.map(|ms| PresenceChange::Mute(unless_zero(ms))),
            update.retired.map(PresenceChange::Retire),
            collection.map(|name| {
                PresenceChange::HeartbeatCollection(Some(name).filter(|name| !name.is_empty()))
            }),
        ];
        let keys: Vec<_> = [device, replaced, unlinked].into_iter().flatten().collect();
        let derived_names = self.rosters.derived_names(&scope, &keys).await?;
        let mut command = ChangePresence::new(
            (scope.org, scope.app),
            device,
            changes.into_iter().flatten().collect(),
        );
        command.derived_names = derived_names;
        Ok(self.store.propose(call, Command::ChangePresence(command)).await?.index)
    }

    /// Returns the key of a device's predecessor. One with the device's own node ID is the revoked holder of that ID.
    async fn predecessor(
        &self,
        call: &Call,
        scope: &FormationRef,
        name: Option<String>,
        device: Option<PublicKey>,
    ) -> Result<Option<PublicKey>, Error> {
        let Some(name) = name else { return Ok(None) };
        let key = self.rosters.key_of(call, scope, &name).await?;
        let Some(node) = MeshNodeId::parse(name.trim()).ok().filter(|_| Some(key) == device) else {
            return Ok(Some(key));
        };
        let snapshot = self.store.read(call).await?;
        Ok(query::revoked_key(snapshot.reader(), &scope.org, &scope.app, &node)?.or(Some(key)))
    }

    async fn detail(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: PublicKey,
        index: u64,
    ) -> Result<Reply<DeviceDetail>, Error> {
        let may = |operation| call.caller.may(operation, Resource::Formation(org, app));
        let sees_names = may(Operation::ReadCertificate);
        let sees_documents = may(Operation::ReadDocument);
        let describe = move |reader: &dyn Reader, mut roster: Roster| {
            if roster.find(key).is_some_and(|device| roster.is_known_only_by_relays(device)) {
                roster.add_relayed_contacts(&relays::contacts(reader, &roster)?, roster.now);
            }
            let device = roster.find(key).ok_or_else(|| {
                Error::not_found("unrevoked device with the endpoint ID", &key.to_string())
            })?;
            Ok(Viewer::new(reader, &roster, sees_names)?.detail(device, sees_documents)?)
        };
        self.with_roster(call, org, app, index, describe).await
    }

    /// Reads a formation's roster, from a state that includes the log index `index` unless that is 0.
    async fn with_roster<T: Send + 'static>(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        index: u64,
        describe: impl FnOnce(&dyn Reader, Roster) -> Result<T, Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot: Snapshot = match index {
            0 => self.store.read(call).await?,
            _ => self.store.read_since(index).await?,
        };
        let formation = scope.formation(&snapshot)?;
        self.rosters.read(snapshot, formation, describe).await
    }
}
