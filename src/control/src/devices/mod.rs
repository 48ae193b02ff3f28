//! Which devices are in contact, and which have gone silent. A device is one, whatever keys it has had. (ADR 0067, 0072)
//!
//! ```text
//!   inventory, peers, certificates  ──► Roster ──► monitor (leader) ──ReportPresence──► stored states, journal
//!   names derived from the shared key ──┘  └─────► API, metrics and problems on every node read the stored states
//! ```
//!
//! Only the leader decides a state, so all nodes agree, and a new leader starts from what the old one reported.

mod changes;
pub mod device;
pub mod disconnections;
mod for_sinks;
mod inventory;
mod labels;
pub mod links;
pub(crate) mod monitor;
pub(crate) mod names;
mod naming;
pub(crate) mod passing;
pub mod presence;
pub mod reason;
pub(crate) mod relays;
pub mod roster;
pub mod rosters;
pub(crate) mod selectors;
mod states;
mod view;

use std::sync::Arc;

use peat_gateway_api_types::{DeviceDetail, DevicePresenceView, FormationPresence, RelayView};
use peat_gateway_state::Reader;

use self::roster::Roster;
use self::rosters::{ActiveRosters, Rosters, Target};
use self::view::Viewer;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Page, Reply, Snapshot};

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

    /// Lists a formation's devices, or those that a selector matches.
    pub async fn list(
        &self,
        call: &Call,
        ids: (&str, &str),
        selector: Option<&str>,
    ) -> Result<Reply<Page<DevicePresenceView>>, Error> {
        let (org, app) = ids;
        let sees_names = call.caller.may(Operation::ReadCertificate, Resource::Formation(org, app));
        let selector = selectors::of_listing(call, org, app, selector)?;
        let list = move |reader: &dyn Reader, mut roster: Roster| {
            roster.add_relayed_contacts(&relays::contacts(reader, &roster)?, roster.now);
            selector.iter().for_each(|selector| roster.retain(selector));
            let viewer = Viewer::new(reader, &roster, sees_names)?;
            let enrolled = roster.devices.iter().map(|device| viewer.presence(device));
            let mut items = enrolled.collect::<Result<Vec<_>, _>>()?;
            // Such a device has nothing but its name and its labels.
            if sees_names {
                items.extend(roster.not_enrolled.into_iter().map(view::not_enrolled));
            }
            Ok(Page { items, more: false })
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
        let target = self.rosters.find(call, &FormationRef::parse(org, app)?, device).await?;
        self.detail(call, org, app, target, 0).await
    }

    async fn detail(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        target: Target,
        index: u64,
    ) -> Result<Reply<DeviceDetail>, Error> {
        let may = |operation| call.caller.may(operation, Resource::Formation(org, app));
        let sees_names = may(Operation::ReadCertificate);
        let sees_documents = may(Operation::ReadDocument);
        let describe = move |reader: &dyn Reader, mut roster: Roster| {
            let key = match target {
                Target::Key(key) => key,
                Target::NotEnrolled(name) => {
                    let listed = roster.not_enrolled.into_iter().find(|one| one.name == name);
                    let listed =
                        listed.ok_or_else(|| Error::not_found("listed device", name.as_str()))?;
                    let mut detail = DeviceDetail::default();
                    detail.presence = view::not_enrolled(listed);
                    return Ok(detail);
                }
            };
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
