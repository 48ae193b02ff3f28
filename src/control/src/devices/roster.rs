//! A formation's devices, and the state that each should have.

use std::collections::BTreeMap;

use peat_gateway_api_types::FormationPresence;
use peat_gateway_state::ids::{DocumentKey, MeshNodeId, PublicKey};
use peat_gateway_state::internal::{
    FormerKeys, KeyChange, all_former_keys, presence_after_removal,
};
use peat_gateway_state::record::{
    DevicePresence, Expectation, Formation, FormationStatus, LinkReport, Peer, PresenceSettings,
    PresenceState,
};
use peat_gateway_state::{ReadError, Reader, query};

/// How long a device still counts as connected after its last packet, so that a reconnect isn't two transitions.
const LINGER_MS: u64 = 10_000;
/// How long devices get to return to a new leader. Their old connections take up to 35 s to time out.
const RETURN_GRACE_MS: u64 = 60_000;

/// The devices that have been connected or have a valid certificate, except for the revoked ones.
#[non_exhaustive]
pub struct Roster {
    /// The formation.
    pub formation: Formation,
    /// Its settings.
    pub settings: PresenceSettings,
    /// Ordered by key.
    pub devices: Vec<Device>,
    /// The devices that no longer belong to the formation, until the leader has reported that.
    pub(super) departed: BTreeMap<PublicKey, DevicePresence>,
    /// Unix time in ms at which the roster was read.
    pub(super) now: u64,
}

/// What is known about one device.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Device {
    /// Its current key, which is also its endpoint ID.
    pub key: PublicKey,
    /// The node ID in its certificate.
    pub node_id: Option<MeshNodeId>,
    /// Unix time in ms of its last connection or heartbeat.
    pub last_contact: Option<u64>,
    pub(super) stored: DevicePresence,
    pub(super) former: FormerKeys,
    /// The latest record among those of its keys. A replaced key that is in use again isn't this device.
    pub(super) peer: Option<Peer>,
    pub(super) connected_since: Option<u64>,
    certified_at: Option<u64>,
    /// Unix time in ms until which its contacts are known, if that isn't now.
    known_until: Option<u64>,
    /// Unix time in ms at which its heartbeat document last changed, if it has ever had one.
    heartbeat_at: Option<u64>,
}

/// For each device, the newest document that names it and that another one delivered.
pub(crate) type Evidence = BTreeMap<PublicKey, Arrival>;

/// The arrival of a relayed document. A later one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Arrival {
    /// Unix time in ms.
    pub(crate) observed_at: u64,
    /// The key that delivered the document.
    pub(crate) via: PublicKey,
}

impl Device {
    fn new(key: PublicKey) -> Self {
        let (node_id, last_contact, peer, connected_since, certified_at) = Default::default();
        Self {
            key,
            node_id,
            last_contact,
            stored: DevicePresence::default(),
            former: FormerKeys::default(),
            peer,
            connected_since,
            certified_at,
            known_until: None,
            heartbeat_at: None,
        }
    }

    /// Takes over the contacts of a former key.
    fn absorb(&mut self, other: Self) {
        let path = self.former.path(other.key);
        let replaced_at =
            path.filter(|one| one.change == KeyChange::Replaced).map(|one| one.changed_at);
        if let Some(replaced_at) = replaced_at.min() {
            self.last_contact = self.last_contact.max(other.last_contact.min(Some(replaced_at)));
            return;
        }
        let recency =
            |one: &Self| (one.connected_since, one.peer.as_ref().map(|peer| peer.last_seen));
        self.last_contact = self.last_contact.max(other.last_contact);
        if recency(&other) > recency(self) {
            self.peer = other.peer;
            self.connected_since = other.connected_since;
        }
    }

    /// Returns its keys, the current one last.
    pub(super) fn keys(&self) -> impl Iterator<Item = PublicKey> {
        self.former.0.iter().map(|former| former.key).chain([self.key])
    }

    /// Returns its node ID, or else its endpoint ID.
    pub fn name(&self) -> String {
        self.node_id.as_ref().map_or_else(|| self.key.to_string(), ToString::to_string)
    }

    /// Whether a device has a connection, which a silent one can have too.
    ///
    /// Internal: not part of the API.
    #[doc(hidden)]
    pub fn is_connected(&self) -> bool {
        self.connected_since.is_some()
    }
}

impl Roster {
    /// Reads a formation's devices at a Unix time in ms. `gateway` is the node ID of the gateway's own certificate.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn read(
        reader: &dyn Reader,
        formation: Formation,
        gateway: &str,
        now: u64,
    ) -> Result<Self, ReadError> {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let settings = query::presence_settings(reader, org, app)?;
        let mut departed = query::device_presences(reader, org, app)?;
        let epoch = query::epoch(reader)?.filter(|_| formation.status == FormationStatus::Active);
        let mut devices = BTreeMap::new();
        for peer in query::peers(reader, org, app)? {
            let Some(key) = PublicKey::from_hex(&peer.peer_id) else { continue };
            let connected_since =
                peer.connected_since(epoch.as_ref().map(|current| current.epoch), now);
            let last_contact = Some(peer.last_seen);
            devices.insert(
                key,
                Device { peer: Some(peer), connected_since, last_contact, ..Device::new(key) },
            );
        }
        for certificate in query::certificates(reader, org, app, None, usize::MAX)? {
            let key = certificate.subject;
            // A device whose certificate expires while it is silent must stay silent.
            let was_seen = departed.get(&key).is_some_and(|stored| stored.last_contact.is_some());
            if certificate.revoked_at.is_some() || certificate.node_id.as_str() == gateway {
                devices.remove(&key);
            } else if certificate.is_valid_at(now) || was_seen || devices.contains_key(&key) {
                let device = devices.entry(key).or_insert_with(|| Device::new(key));
                device.node_id = Some(certificate.node_id);
                device.certified_at = Some(certificate.issued_at);
            }
        }
        for (key, former) in all_former_keys(reader, org, app)? {
            let mut others: Vec<_> =
                former.0.iter().filter_map(|one| devices.remove(&one.key)).collect();
            // Revoking the current key ends the device, but an earlier key that is still valid must stay visible.
            if query::revocation(reader, org, app, &key)?.is_some() {
                others.retain(|other| {
                    other.node_id.is_some() || !former.has_kept_documents(other.key)
                });
                devices.extend(others.into_iter().map(|other| (other.key, other)));
            } else if !others.is_empty() || devices.contains_key(&key) {
                let device = devices.entry(key).or_insert_with(|| Device::new(key));
                if device.node_id.is_none() {
                    device.node_id = query::node_of_key(reader, org, app, &key)?;
                }
                device.former = former;
                others.into_iter().for_each(|other| device.absorb(other));
            }
        }
        let mut listed = Vec::with_capacity(devices.len());
        for (key, mut device) in devices {
            if device.node_id.is_none() && query::revocation(reader, org, app, &key)?.is_some() {
                continue;
            }
            device.stored = departed.remove(&key).unwrap_or_default();
            device.last_contact = device.last_contact.max(device.stored.last_contact);
            if let Some(collection) = &settings.heartbeat_collection {
                let heartbeat =
                    DocumentKey::from_trusted(format!("{collection}:{}", device.name()));
                let head = query::document(reader, org, app, &heartbeat)?;
                // A deletion stands in for the heartbeat before it, whose time is gone, but it doesn't end a silence.
                let is_silent = device.stored.state == Some(PresenceState::Silent);
                device.heartbeat_at = head
                    .as_ref()
                    .map(|head| if head.deleted && is_silent { 0 } else { head.last_modified });
                let head = head.filter(|head| !head.deleted);
                device.last_contact = device.last_contact.max(head.map(|head| head.last_modified));
            }
            listed.push(device);
        }
        let mut unreported = BTreeMap::new();
        for (key, stored) in departed {
            if presence_after_removal(reader, org, app, &key, stored)? != Some(stored) {
                unreported.insert(key, stored);
            }
        }
        Ok(Self { formation, settings, devices: listed, departed: unreported, now })
    }

    /// Returns a device's state as the leader has reported it.
    pub fn state(&self, device: &Device) -> PresenceState {
        let is_observed = self.formation.status == FormationStatus::Active;
        match device.stored.state {
            Some(PresenceState::Connected) if is_observed => PresenceState::Connected,
            Some(PresenceState::Silent) if is_observed && self.misses_heartbeat(device, 0) => {
                PresenceState::Silent
            }
            // The leader's report follows within seconds.
            _ if device.connected_since.is_some() => PresenceState::Connected,
            _ if device.stored.is_retired => PresenceState::Retired,
            Some(PresenceState::Silent) if is_observed => PresenceState::Silent,
            _ if device.last_contact.is_some() => PresenceState::Disconnected,
            _ => PresenceState::NeverSeen,
        }
    }

    /// Whether a device's heartbeat is overdue, if it can have been sent only since a Unix time in ms.
    fn misses_heartbeat(&self, device: &Device, since: u64) -> bool {
        let due = device.heartbeat_at.zip(self.expectation(device).interval_ms);
        !device.stored.is_retired
            && due.is_some_and(|(at, ms)| self.now > at.max(since).saturating_add(ms))
    }

    /// Returns the state that a device should have. The leader has observed the formation since `observed_since`.
    pub(super) fn next_state(&self, device: &Device, observed_since: u64) -> PresenceState {
        let stored = &device.stored;
        let now = self.now;
        let last_seen = device.peer.as_ref().map(|peer| peer.last_seen);
        // A connection shows that the mesh library runs, but not that the application does.
        let expected_since = match stored.state {
            Some(PresenceState::Silent) => Some(0),
            _ => device.connected_since.map(|since| since.max(observed_since)),
        };
        if expected_since.is_some_and(|since| self.misses_heartbeat(device, since)) {
            return PresenceState::Silent;
        }
        if device.connected_since.is_some() || last_seen.is_some_and(|at| now < at + LINGER_MS) {
            return PresenceState::Connected;
        }
        // The device may have tried to make contact while nobody was listening.
        let is_awaited = now < observed_since + RETURN_GRACE_MS
            && last_seen
                .or_else(|| device.known_until.and(device.last_contact))
                .is_some_and(|at| at < observed_since);
        if is_awaited && stored.state == Some(PresenceState::Connected) {
            return PresenceState::Connected;
        }
        let has_returned = stored.state == Some(PresenceState::Retired)
            && device.last_contact > Some(stored.since);
        if stored.is_retired && !has_returned {
            return PresenceState::Retired;
        }
        // A spare in storage isn't silent, unless an operator expects this very device.
        let certified_at = stored.expectation.interval_ms.and(device.certified_at);
        let expected_since = device.last_contact.or(certified_at);
        let deadline = expected_since
            .zip(self.expectation(device).interval_ms)
            .map(|(at, ms)| at.saturating_add(ms));
        let is_excused = is_awaited && stored.state != Some(PresenceState::Silent);
        match deadline {
            Some(deadline) if device.known_until.unwrap_or(now) > deadline && !is_excused => {
                PresenceState::Silent
            }
            _ if device.last_contact.is_some() => PresenceState::Disconnected,
            _ => PresenceState::NeverSeen,
        }
    }

    /// Returns what applies to a device. It isn't muted unless that lasts beyond now.
    pub fn expectation(&self, device: &Device) -> Expectation {
        let mut expectation = device.stored.expectation.within(self.settings.expectation);
        expectation.muted_until.take_if(|until| *until <= self.now);
        expectation
    }

    /// Returns the devices whose silence is a problem.
    pub fn silent(&self) -> impl Iterator<Item = &Device> {
        let is_muted = |device: &Device| self.expectation(device).muted_until.is_some();
        self.devices
            .iter()
            .filter(move |device| self.state(device) == PresenceState::Silent && !is_muted(device))
    }

    /// Returns the formation's settings, and the number of devices in each state.
    pub fn summary(&self) -> FormationPresence {
        let mut summary = FormationPresence::default();
        let mut is_missed = false;
        summary.interval_ms = self.settings.expectation.interval_ms;
        summary.muted_until =
            self.settings.expectation.muted_until.filter(|until| *until > self.now);
        summary.heartbeat_collection.clone_from(&self.settings.heartbeat_collection);
        for device in &self.devices {
            let state = self.state(device);
            let expectation = self.expectation(device);
            is_missed |=
                state == PresenceState::Disconnected && expectation == Expectation::default();
            *match state {
                PresenceState::Connected => &mut summary.connected,
                PresenceState::Silent if expectation.muted_until.is_some() => &mut summary.muted,
                PresenceState::Silent => &mut summary.silent,
                PresenceState::Retired => &mut summary.retired,
                PresenceState::NeverSeen => &mut summary.never_seen,
                _ => &mut summary.disconnected,
            } += 1;
        }
        let is_lost =
            is_missed && summary.connected == 0 && self.formation.status == FormationStatus::Active;
        summary.lost_since =
            self.devices.iter().filter_map(|device| device.last_contact).max().filter(|_| is_lost);
        summary
    }

    /// Whether a device has never connected, and the formation has no heartbeats.
    pub(super) fn is_known_only_by_relays(&self, device: &Device) -> bool {
        device.peer.is_none() && self.settings.heartbeat_collection.is_none()
    }

    /// Adds the result of [`super::relays::contacts`], which was read at a Unix time in ms.
    pub(super) fn add_relayed_contacts(&mut self, evidence: &Evidence, read_at: u64) {
        for device in self.devices.iter_mut().filter(|device| device.peer.is_none()) {
            if let Some(arrival) = evidence.get(&device.key) {
                device.last_contact = device.last_contact.max(Some(arrival.observed_at));
                device.known_until = Some(read_at);
            }
        }
    }

    /// Returns the device that has or had a key.
    pub(super) fn find(&self, key: PublicKey) -> Option<&Device> {
        self.devices.iter().find(|device| device.keys().any(|one| one == key))
    }

    /// Returns the leader's report on a device's latest link.
    ///
    /// # Errors
    /// The state can't be read.
    ///
    /// Internal: not part of the API.
    #[doc(hidden)]
    pub fn link_report(
        &self,
        reader: &dyn Reader,
        device: &Device,
    ) -> Result<LinkReport, ReadError> {
        let key = device.peer.as_ref().and_then(|peer| PublicKey::from_hex(&peer.peer_id));
        let org = &self.formation.org_id;
        let app = &self.formation.app_id;
        query::link_report(reader, org, app, &key.unwrap_or(device.key))
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::{AppId, OrgId};
    use peat_gateway_state::record::EnrollmentPolicy;

    use super::PresenceState::{Connected, Disconnected, Silent};
    use super::*;

    /// The second at which the new leader takes over.
    const FAILOVER: u64 = 10_000;

    /// Returns each second at which the new leader reports another state, for a device with an interval of 10 s.
    fn transitions(
        before: PresenceState,
        last_seen: u64,
        returns_at: u64,
    ) -> Vec<(u64, PresenceState)> {
        let formation = Formation {
            org_id: OrgId::from_trusted("acme"),
            app_id: AppId::from_trusted("field"),
            mesh_id: String::new(),
            enrollment_policy: EnrollmentPolicy::Open,
            status: FormationStatus::Active,
            created_at: 0,
            revision: 0,
            static_peers: Vec::new(),
            documents: 0,
            enrollment: None,
            mesh_slot: None,
            changed: None,
            shared_port: None,
        };
        let (settings, devices, departed) = Default::default();
        let mut roster = Roster { formation, settings, devices, departed, now: 0 };
        roster.settings.expectation.interval_ms = Some(10_000);
        let (peer_id, addresses, dialect, documents_behind, link, uncertified) = Default::default();
        let last_seen = last_seen * 1000;
        let peer =
            Peer { peer_id, addresses, last_seen, dialect, documents_behind, link, uncertified };
        let mut device = Device {
            peer: Some(peer),
            last_contact: Some(last_seen),
            ..Device::new(PublicKey([0; 32]))
        };
        device.stored.state = Some(before);
        let mut reported = Vec::new();
        for second in FAILOVER..FAILOVER + 200 {
            roster.now = second * 1000;
            device.connected_since = (second >= returns_at).then_some(0);
            let state = roster.next_state(&device, FAILOVER * 1000);
            reported.extend(
                (device.stored.state.replace(state) != Some(state)).then_some((second, state)),
            );
        }
        reported
    }

    /// However long the cluster was down, and however old its last record of the device is.
    #[test]
    fn no_state_gets_worse_before_a_device_has_had_time_to_return() {
        for last_seen in [0, FAILOVER - 3600, FAILOVER - 60, FAILOVER - 11] {
            for returns_at in FAILOVER..=FAILOVER + 60 {
                assert_eq!(transitions(Connected, last_seen, returns_at), []);
                for before in [Disconnected, Silent] {
                    assert_eq!(
                        transitions(before, last_seen, returns_at),
                        [(returns_at, Connected)]
                    );
                }
            }
            for before in [Connected, Disconnected] {
                assert_eq!(transitions(before, last_seen, u64::MAX), [(FAILOVER + 60, Silent)]);
            }
            assert_eq!(transitions(Silent, last_seen, u64::MAX), []);
        }
    }
}
