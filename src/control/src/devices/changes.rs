//! Changes what is expected of a device or of a formation's devices.

use peat_gateway_api_types::{DeviceDetail, FormationPresence, PresenceUpdate};
use peat_gateway_state::command::{ChangePresence, Command, PresenceChange};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::{Reader, query};

use super::inventory::parse_labels;
use super::roster::Roster;
use super::rosters::{Target, not_enrolled};
use super::selectors::unless_zero;
use super::{Devices, selectors};
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Kind, Reply};

impl Devices {
    /// Changes what is expected of all of a formation's devices, or of those that a selector matches.
    pub async fn update_formation(
        &self,
        call: &Call,
        formation: (&str, &str),
        mut update: PresenceUpdate,
    ) -> Result<Reply<FormationPresence>, Error> {
        let (org, app) = formation;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        if update.labels.is_some() {
            return Err(Error::field(
                code::INVALID_SETTINGS,
                "/labels",
                "only a device has labels",
            ));
        }
        let scope = FormationRef::parse(org, app)?;
        let settings = query::presence_settings(
            self.store.read(call).await?.reader(),
            &scope.org,
            &scope.app,
        )?;
        let mut changes = Vec::new();
        if let Some(intervals) = &update.selector_intervals_ms {
            changes = selectors::replace_intervals(&settings.selectors, intervals)?;
        }
        if let Some(selector) = &update.selector {
            let interval_ms = update.interval_ms.take();
            let mute_ms = update.mute_ms.take();
            changes.extend(selectors::change(&settings.selectors, selector, interval_ms, mute_ms)?);
        }
        let index = self.propose(call, scope, None, update, changes).await?;
        self.with_roster(call, org, app, index, |_, roster| Ok(roster.summary())).await
    }

    /// Changes a device's labels, and what is expected of it.
    pub async fn update_device(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: &str,
        mut update: PresenceUpdate,
    ) -> Result<Reply<DeviceDetail>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        if update.selector.is_some() || update.selector_intervals_ms.is_some() {
            let detail = "only a formation has selectors";
            return Err(Error::field(code::INVALID_SETTINGS, "/selector", detail));
        }
        let scope = FormationRef::parse(org, app)?;
        let target = self.rosters.find(call, &scope, device).await?;
        let mut changes = Vec::new();
        if let Some(labels) = update.labels.take() {
            let labels = parse_labels(labels, "/labels")?;
            // Only the inventory's own route adds a device, so that a mistyped ID doesn't.
            self.detail(call, org, app, target.clone(), 0).await?;
            let name = match &target {
                Target::Key(key) => MeshNodeId::from_trusted(key.to_string()),
                Target::NotEnrolled(name) => name.clone(),
            };
            changes = self.label(call, org, app, vec![(name, labels)]).await?;
        }
        let index = match &target {
            _ if update == PresenceUpdate::default() && !changes.is_empty() => {
                self.propose_changes(call, org, app, changes).await?.index
            }
            Target::NotEnrolled(name) => return Err(not_enrolled(name)),
            Target::Key(key) => {
                match self.propose(call, scope, Some(*key), update, changes).await {
                    Ok(index) => index,
                    Err(error) => return Err(self.explain(call, ids, device, *key, error).await?),
                }
            }
        };
        self.detail(call, org, app, target, index).await
    }

    /// Says why a device that is listed wasn't found.
    async fn explain(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: &str,
        key: PublicKey,
        mut error: Error,
    ) -> Result<Error, Error> {
        let (org, app) = ids;
        let is_heartbeat_only = move |_: &dyn Reader, roster: Roster| {
            Ok(roster.find(key).is_some_and(|one| one.peer.is_none() && one.node_id.is_none()))
        };
        if error.kind == Kind::NotFound
            && self.with_roster(call, org, app, 0, is_heartbeat_only).await?.value
        {
            error.detail = format!(
                "{device} is known only by its heartbeat, so it can't have settings of its own; \
                 certify it first (`certificate certify`)"
            );
        }
        Ok(error)
    }

    /// Proposes an update, followed by further changes.
    async fn propose(
        &self,
        call: &Call,
        scope: FormationRef,
        device: Option<PublicKey>,
        update: PresenceUpdate,
        further: Vec<PresenceChange>,
    ) -> Result<u64, Error> {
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
        let mut changes: Vec<_> = changes.into_iter().flatten().collect();
        if let Some((old, new)) = replaced.zip(device) {
            changes.extend(
                self.inherit_labels(call, scope.org.as_str(), scope.app.as_str(), old, new).await?,
            );
        }
        changes.extend(further);
        let keys: Vec<_> = [device, replaced, unlinked].into_iter().flatten().collect();
        let derived_names = self.rosters.derived_names(&scope, &keys).await?;
        let mut command = ChangePresence::new((scope.org, scope.app), device, changes);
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
}
