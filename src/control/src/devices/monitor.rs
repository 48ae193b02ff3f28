//! The leader's task that reports each device's change of state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peat_gateway_api_types::EventOptions;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::{Activation, Periodic};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Command, PEERS_PER_COMMAND_MAX, ReportPresence, Transition};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::PresenceState;
use peat_gateway_state::{ReadError, Reader, query};
use serde_json::json;

use super::roster::{Evidence, Roster};
use super::rosters::ActiveRosters;
use super::{Devices, relays};

/// Interval between two looks at all devices.
const INTERVAL: Duration = Duration::from_secs(1);
/// With many devices, the pause is this multiple of the time that a look takes, up to the maximum.
const IDLE_FACTOR: u32 = 100;
const INTERVAL_MAX: Duration = Duration::from_secs(20);

/// Minimum time between two searches for documents of relayed devices.
const SEARCH_INTERVAL_MS_MIN: u64 = 5000;
/// The time between two searches per document of the formation, if that exceeds the minimum.
const SEARCH_INTERVAL_PER_DOCUMENT_MS: u64 = 2;

/// What this leader has observed of an active formation. Times are Unix ms.
#[derive(Clone)]
pub(crate) struct Watch {
    since: u64,
    relayed: Evidence,
    searched_at: u64,
}

pub(crate) type Observed = BTreeMap<(OrgId, AppId), Watch>;
type Reports = Vec<((OrgId, AppId), Vec<Transition>)>;

impl Devices {
    /// Reports changes of state until the future is dropped.
    pub async fn monitor(self, work: LeaderWork) {
        let mut observed = Observed::new();
        let schedule = Periodic::new("report the presence of devices", INTERVAL);
        let activate = async move || self.report(&work, &mut observed).await;
        schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(activate).await;
    }

    async fn report(&self, work: &LeaderWork, observed: &mut Observed) -> Activation {
        let rosters = self.active_rosters().await?;
        let before = observed.clone();
        let reports;
        (*observed, reports) = work.read(move |view| look(view, &rosters, &before)).await?;
        for (formation, transitions) in reports {
            for chunk in transitions.chunks(PEERS_PER_COMMAND_MAX) {
                let command = ReportPresence::new(work.fence, formation.clone(), chunk.to_vec());
                work.propose(Command::ReportPresence(command)).await?;
            }
        }
        Ok(())
    }
}

/// Returns what has been observed by now, and the changes of state to report.
pub(crate) fn look(
    view: &dyn Reader,
    rosters: &ActiveRosters,
    before: &Observed,
) -> Result<(Observed, Reports), ReadError> {
    let mut observed = Observed::new();
    let mut reports = Reports::new();
    let now = unix_ms();
    for formation in query::active_formations(view)? {
        let id = (formation.org_id.clone(), formation.app_id.clone());
        let new = || Watch { since: now, relayed: Evidence::new(), searched_at: 0 };
        let mut watch = before.get(&id).cloned().unwrap_or_else(new);
        let mut roster = rosters.read(view, formation, now)?;
        let documents = u64::from(roster.formation.documents);
        let interval = SEARCH_INTERVAL_MS_MIN.max(SEARCH_INTERVAL_PER_DOCUMENT_MS * documents);
        if now.abs_diff(watch.searched_at) >= interval {
            // A document may expire before its device is overdue.
            watch.relayed.extend(relays::contacts(view, &roster)?);
            let unconnected =
                roster.devices.iter().filter(|one| roster.is_known_only_by_relays(one));
            let unconnected: BTreeSet<_> = unconnected.map(|device| device.key).collect();
            watch.relayed.retain(|key, _| unconnected.contains(key));
            watch.searched_at = now;
        }
        roster.add_relayed_contacts(&watch.relayed, watch.searched_at);
        let mut transitions = transitions(&roster, watch.since);
        if !transitions.is_empty() {
            let (org, app) = &id;
            let sinks = query::sinks(view, org, None, usize::MAX)?;
            if !sinks.iter().any(|sink| {
                sink.filter.has_formation(app) && EventOptions::of(&sink.sink_type).presence
            }) {
                transitions.iter_mut().for_each(|transition| transition.event = None);
            }
            reports.push((id.clone(), transitions));
        }
        observed.insert(id, watch);
    }
    Ok((observed, reports))
}

/// Returns the devices whose stored state is out of date, each with its event.
fn transitions(roster: &Roster, observed_since: u64) -> Vec<Transition> {
    let present = roster.devices.iter().filter_map(|device| {
        let state = roster.next_state(device, observed_since);
        // A certificate alone isn't worth a row.
        let is_new = state != device.stored.state.unwrap_or(PresenceState::NeverSeen);
        let is_muted = roster.expectation(device).muted_until.is_some();
        let transition = Transition::new(device.key, Some(state), device.last_contact);
        is_new.then_some((transition, device.known_node_id(), device.stored.state, is_muted))
    });
    let departed = (roster.departed.iter()).map(|(key, stored)| {
        (Transition::new(*key, None, stored.last_contact), None, stored.state, false)
    });
    // A key that has got a successor is removed before the device appears under its new one.
    let with_event =
        departed.chain(present).map(|(mut transition, node_id, previous, is_muted)| {
            let event = json!({
                "endpoint_id": transition.device.to_string(),
                "node_id": node_id.map(ToString::to_string),
                "state": transition.state.map_or("removed", PresenceState::word),
                "previous_state": previous.map(PresenceState::word),
                "last_contact": transition.last_contact,
                "muted": is_muted,
            });
            transition.event = Some(event.to_string());
            transition
        });
    with_event.collect()
}
