//! Lists what this leader serves, and what it fails to serve.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use peat_gateway_api_types::GapReason;
use peat_gateway_observer::{Gaps, Peers};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};

use super::probe::recent_devices;
use super::rule::Target;
use super::search::{Duty, Status};

/// How long a device still counts as connected after its connection has closed, or after the election if it was
/// connected to the previous leader. A device behind NAT must get the time to dial again.
const RECONNECT_GRACE: Duration = Duration::from_secs(30);

/// What one leader has seen since its election.
pub(super) struct Survey {
    peers: Peers,
    gaps: Gaps,
    /// Each sink's count of delivered events at the election; `None` before the first look.
    delivered_before: Option<BTreeMap<Target, u64>>,
    /// When each device was last seen connected.
    connected_at: BTreeMap<Target, Instant>,
}

/// A duty, and the Unix time in ms since which it fails.
type Dated = (u64, Duty);

impl Survey {
    pub(super) fn new(peers: Peers, gaps: Gaps) -> Self {
        Self { peers, gaps, delivered_before: None, connected_at: BTreeMap::new() }
    }

    /// Returns all duties, with the most recent failures first. Blocks.
    pub(super) fn duties(
        &mut self,
        view: &dyn Reader,
        now: Instant,
    ) -> Result<Vec<Duty>, ReadError> {
        let formations = query::active_formations(view)?;
        if self.delivered_before.is_none() {
            self.expect_devices(view, &formations, now)?;
        }
        let mut duties = self.sinks(view)?;
        duties.extend(self.formations(view, &formations, now)?);
        duties.sort_by_key(|(since, _)| Reverse(*since));
        Ok(duties.into_iter().map(|(_, duty)| duty).collect())
    }

    /// Starts the grace period of the previous leader's devices.
    fn expect_devices(
        &mut self,
        view: &dyn Reader,
        formations: &[Formation],
        now: Instant,
    ) -> Result<(), ReadError> {
        for formation in formations {
            let stored = query::peers(view, &formation.org_id, &formation.app_id)?;
            for peer in stored.into_iter().filter(|peer| peer.link.is_some()) {
                self.connected_at.insert(device(formation, peer.peer_id), now);
            }
        }
        Ok(())
    }

    fn sinks(&mut self, view: &dyn Reader) -> Result<Vec<Dated>, ReadError> {
        let mut cursors = Vec::new();
        for sink in query::all_sinks(view)?.into_iter().filter(|sink| sink.enabled) {
            let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
            let target =
                Target::Sink { org: sink.org_id.to_string(), id: sink.sink_id.to_string() };
            cursors.push((target, cursor));
        }
        let before = self.delivered_before.get_or_insert_with(|| {
            let counts = cursors.iter();
            counts.map(|(target, cursor)| (target.clone(), cursor.delivered.unwrap_or(0))).collect()
        });
        let mut duties = Vec::new();
        for (target, cursor) in cursors {
            let has_delivered = cursor.delivered.unwrap_or(0) > *before.get(&target).unwrap_or(&0);
            duties.push(match cursor.last_failure {
                Some(failure) => (failure.since, Duty { target, status: Status::Failing }),
                None if has_delivered => (0, Duty { target, status: Status::Serving }),
                None => (0, Duty { target, status: Status::Idle }),
            });
        }
        Ok(duties)
    }

    fn formations(
        &mut self,
        view: &dyn Reader,
        formations: &[Formation],
        now: Instant,
    ) -> Result<Vec<Dated>, ReadError> {
        let unavailable = self.unavailable();
        let mut duties = Vec::new();
        for formation in formations {
            let org = formation.org_id.to_string();
            let app = formation.app_id.to_string();
            let target = Target::Endpoint { org: org.clone(), app: app.clone() };
            if unavailable.contains(&target) {
                duties.push((u64::MAX, Duty { target, status: Status::Failing }));
                continue;
            }
            // This includes a formation that is restarting, whose port is still held by its previous endpoint.
            duties.push((0, Duty { target, status: Status::Serving }));
            let connected = self.peers.connected(&formation.org_id, &formation.app_id);
            if connected.is_empty()
                && let Some(newest) =
                    recent_devices(view, &formation.org_id, &formation.app_id)?.first()
            {
                let target = Target::Fleet { org, app };
                duties.push((newest.last_seen, Duty { target, status: Status::Failing }));
            }
            for peer in connected {
                self.connected_at.insert(device(formation, peer.peer_id), now);
            }
        }
        self.connected_at.retain(|target, at| {
            let Target::Device { org, app, .. } = target else { return false };
            let endpoint = Target::Endpoint { org: org.clone(), app: app.clone() };
            now.duration_since(*at) < RECONNECT_GRACE && !unavailable.contains(&endpoint)
        });
        for target in self.connected_at.keys().cloned() {
            duties.push((0, Duty { target, status: Status::Serving }));
        }
        Ok(duties)
    }

    /// Returns the endpoints that the observer has failed to open, or holds back.
    fn unavailable(&self) -> BTreeSet<Target> {
        let reasons = [GapReason::FormationUnavailable, GapReason::OpenFileLimit];
        let mut report = self.gaps.report(&self.peers);
        report.retain(|one| reasons.iter().any(|reason| one.gaps_by_reason.contains_key(reason)));
        report
            .into_iter()
            .map(|one| Target::Endpoint { org: one.org_id, app: one.app_id })
            .collect()
    }
}

fn device(formation: &Formation, id: String) -> Target {
    Target::Device { org: formation.org_id.to_string(), app: formation.app_id.to_string(), id }
}
