//! Reports on the links to a formation's devices, and passes operators' requests about them to the leader.

use std::collections::BTreeMap;

use peat_gateway_api_types::{LinkBudget, LinkView};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangeLinks, LinkChange};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{LinkReport, LinkSettings};
use peat_gateway_state::{Command, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::devices::device::Device;
use crate::devices::presence::{KnownPeer, known_peers};
use crate::devices::reason::Reason;
use crate::devices::roster::Roster;
use crate::devices::rosters::Rosters;
use crate::devices::selectors;
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Page, Reply};

/// The reason of a link that belongs to no listed device, because its key is revoked.
const REVOKED: &str = "revoked";

/// Reports on the links to devices, and changes how the gateway uses them.
#[derive(Clone)]
pub struct Links {
    store: Store,
    rosters: Rosters,
}

impl Links {
    pub(crate) fn new(store: Store, rosters: Rosters) -> Self {
        Self { store, rosters }
    }

    /// Lists the links to a formation's devices, or to those that a selector matches, ordered by endpoint ID, starting after `after`.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list(
        &self,
        call: &Call,
        ids: (&str, &str),
        selector: Option<&str>,
        after: Option<String>,
        limit: usize,
    ) -> Result<Reply<Page<LinkView>>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let sees_names = call.caller.may(Operation::ReadCertificate, Resource::Formation(org, app));
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        let formation = scope.formation(&snapshot)?;
        let selector = selectors::of_listing(call, org, app, selector)?;
        let list = move |reader: &dyn Reader, mut roster: Roster| {
            selector.iter().for_each(|selector| roster.retain(selector));
            let FormationRef { org, app, .. } = &scope;
            let settings = query::link_settings(reader, org, app)?;
            let by_link: BTreeMap<&str, &Device> = (roster.devices.iter())
                .filter_map(|device| Some((device.peer.as_ref()?.peer_id.as_str(), device)))
                .collect();
            let mut found = Vec::new();
            let read_max = if selector.is_some() { usize::MAX } else { limit + 1 };
            let mut peers = known_peers(reader, &scope, after, read_max, sees_names)?;
            peers.retain(|known| {
                selector.is_none() || by_link.contains_key(known.peer.peer_id.as_str())
            });
            for known in peers.into_iter().take(limit + 1) {
                let key = PublicKey::from_hex(&known.peer.peer_id);
                let report = key.map(|key| query::link_report(reader, org, app, &key));
                let mut link = view(known, report.transpose()?.unwrap_or_default(), &settings);
                if let Some(device) = by_link.get(link.endpoint_id.as_str()) {
                    add_presence(&mut link, &roster, device, sees_names);
                } else if let Some(key) = key {
                    let is_revoked = query::revocation(reader, org, app, &key)?.is_some();
                    let reason = if is_revoked { REVOKED } else { Reason::FormerKey.word() };
                    link.reason = Some(reason.to_owned());
                }
                found.push(link);
            }
            Ok(Page::cut(found, limit))
        };
        self.rosters.read(snapshot, formation, list).await
    }

    /// Returns the budget of the devices that have none of their own.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn budget(&self, call: &Call, ids: (&str, &str)) -> Result<Reply<LinkBudget>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let settings = query::link_settings(snapshot.reader(), &scope.org, &scope.app)?;
        let mut budget = LinkBudget::default();
        budget.hourly_bytes = settings.formation.hourly_budget_bytes;
        Ok(Reply { value: budget, index: snapshot.index() })
    }

    /// Applies a change to the link to `device`, which is a node ID or an endpoint ID, or else to all links.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`.
    pub async fn change(
        &self,
        call: &Call,
        ids: (&str, &str),
        device: Option<&str>,
        change: LinkChange,
    ) -> Result<Reply<()>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let device = match device {
            Some(device) => Some(self.rosters.key_of(call, &scope, device).await?),
            None => None,
        };
        let derived_names = self.rosters.derived_names(&scope, device.as_slice()).await?;
        let mut command = ChangeLinks::new((scope.org, scope.app), device, change);
        command.derived_names = derived_names;
        let command = Command::ChangeLinks(command);
        Ok(self.store.propose(call, command).await?.map(drop))
    }
}

/// Adds the name, state and reason of the device whose latest link this is.
pub(super) fn add_presence(
    link: &mut LinkView,
    roster: &Roster,
    device: &Device,
    sees_names: bool,
) {
    link.node_id = device.known_node_id().filter(|_| sees_names).map(ToString::to_string);
    link.state = Some(roster.state(device).word().to_owned());
    link.reason = roster.reason(device).map(|reason| reason.word().to_owned());
}

pub(crate) fn view(known: KnownPeer, report: LinkReport, settings: &LinkSettings) -> LinkView {
    let KnownPeer { peer, connected_since, node_id } = known;
    let key = PublicKey::from_hex(&peer.peer_id);
    let own = key.and_then(|key| settings.devices.get(&key)?.hourly_budget_bytes);
    let requested_at = key.and_then(|key| settings.of(&key).check_requested_at);
    let mut link = LinkView::default();
    link.endpoint_id = peer.peer_id;
    link.node_id = node_id.map(|node| node.to_string());
    link.addresses = peer.addresses;
    link.connected = connected_since.is_some();
    link.connected_since = connected_since;
    link.last_seen = peer.last_seen;
    link.outstanding = peer.documents_behind.unwrap_or(0);
    link.checking = link.connected && (report.is_checking || requested_at > report.checked_at);
    link.checked_at = report.checked_at;
    link.received_bytes = report.received_bytes;
    link.sent_bytes = report.sent_bytes;
    link.round_trip_ms = report.round_trip_ms;
    link.loss = (report.sent_packets > 0)
        .then(|| (report.lost_packets as f64 / report.sent_packets as f64).min(1.0));
    link.reconnects = report.connections.saturating_sub(1);
    link.capacity_bytes_per_second = report.capacity_bytes_per_second;
    link.hourly_budget_bytes = own.or(settings.formation.hourly_budget_bytes);
    link.has_own_budget = own.is_some();
    link.undelivered = report.undelivered.unwrap_or(0);
    link.budget_spent_bytes = report.spent_bytes_at(unix_ms());
    link
}
