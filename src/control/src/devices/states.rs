//! The state that each device of a roster has, and the one that it should have.

use peat_gateway_api_types::FormationPresence;
use peat_gateway_state::record::{Expectation, FormationStatus, PresenceState};

use super::device::Device;
use super::roster::Roster;

/// How long a device still counts as connected after its last packet, so that a reconnect isn't two transitions.
const LINGER_MS: u64 = 10_000;
/// How long devices get to return to a new leader. Their old connections take up to 35 s to time out.
const RETURN_GRACE_MS: u64 = 60_000;

impl Roster {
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

    /// Returns the Unix time in ms at which a device entered its state, unless it was never seen.
    pub(super) fn since(&self, device: &Device) -> Option<u64> {
        match self.state(device) {
            PresenceState::NeverSeen => None,
            state if device.stored.state == Some(state) => Some(device.stored.since),
            _ => device.connected_since.or(device.last_contact),
        }
    }

    /// Whether a device's heartbeat is overdue, if it can have been sent only since a Unix time in ms.
    pub(super) fn misses_heartbeat(&self, device: &Device, since: u64) -> bool {
        let Some(interval_ms) = self.expectation(device).interval_ms else { return false };
        let is_overdue = |at: u64| self.now > at.max(since).saturating_add(interval_ms);
        // A heartbeat that can't be found without the shared key doesn't end a silence.
        let stays_silent = self.may_have_unknown_heartbeat(device)
            && device.stored.state == Some(PresenceState::Silent);
        !device.stored.is_retired && device.heartbeat_at.map_or(stays_silent, is_overdue)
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

    /// Returns what applies to a device. It isn't muted unless that lasts beyond now, and has no interval unless
    /// contact is expected of it.
    pub fn expectation(&self, device: &Device) -> Expectation {
        let mut expectation =
            device.stored.expectation.within(device.selected).within(self.settings.expectation);
        expectation.muted_until.take_if(|until| *until <= self.now);
        expectation.interval_ms.take_if(|_| !self.expects_contact(device));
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
        summary.not_enrolled = self.not_enrolled.len() as u64;
        summary.selectors.clone_from(&self.selectors);
        let intervals =
            self.selectors.iter().filter_map(|one| Some((one.selector.clone(), one.interval_ms?)));
        summary.selector_intervals_ms = intervals.collect();
        for device in &self.devices {
            let state = self.state(device);
            let expectation = self.expectation(device);
            is_missed |= state == PresenceState::Disconnected
                && expectation == Expectation::default()
                && self.expects_contact(device);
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
        let expected = self.devices.iter().filter(|device| self.expects_contact(device));
        summary.lost_since =
            expected.filter_map(|device| device.last_contact).max().filter(|_| is_lost);
        summary
    }
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
    use peat_gateway_state::record::{EnrollmentPolicy, Formation, Peer};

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
        let (settings, devices, not_enrolled, selectors, departed) = Default::default();
        let mut roster = Roster {
            formation,
            settings,
            devices,
            not_enrolled,
            selectors,
            departed,
            has_all_names: true,
            now: 0,
        };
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
