//! Continuously polls member status and sink cursors.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::Crew;
use crate::harness::api::Client;
use crate::harness::cluster::{ADMIN_TOKEN, Cluster, Member};
use crate::harness::recorder::Recorder;
use crate::history::{CursorSeen, MemberSeen, What};

/// Interval between polls of the members.
const MEMBERS_PAUSE: Duration = Duration::from_millis(200);
/// Interval between polls of the cursors.
const CURSORS_PAUSE: Duration = Duration::from_millis(60);
/// The request timeout. An unresponsive node must not delay polling of the others for long.
const PATIENCE: Duration = Duration::from_millis(1_500);

/// Adds watchers for the members and for the given sinks, which are pairs of name and ID.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(
    crew: &mut Crew,
    cluster: &Arc<Cluster>,
    org: &str,
    sinks: &[(String, String)],
    recorder: &Recorder,
) -> Result<()> {
    let places = cluster.places();
    let (watched, notes) = (Arc::clone(cluster), recorder.clone());
    let mut turn = 0;
    crew.add("members", move || {
        turn += 1;
        if let Ok(members) = watched.members_at(turn % places) {
            note(&members, &watched, &notes);
        }
        std::thread::sleep(MEMBERS_PAUSE);
    })?;
    let paths: Vec<_> = sinks
        .iter()
        .map(|(name, id)| (name.clone(), format!("/orgs/{org}/sinks/{id}/cursor")))
        .collect();
    let notes = recorder.clone();
    let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, PATIENCE);
    let mut turn = 0;
    crew.add("cursors", move || {
        turn += 1;
        client.turn_to(Cluster::address(turn % places));
        for (sink, path) in &paths {
            let Ok(answer) = client.get(path) else { continue };
            if let Some(seen) = cursor(sink, &answer.json(), answer.log()) {
                notes.saw("cursors", What::Cursor(seen));
            }
        }
        std::thread::sleep(CURSORS_PAUSE);
    })
}

/// Records each member's self-reported status.
pub fn note(members: &[Member], cluster: &Cluster, recorder: &Recorder) {
    for member in members.iter().filter(|member| member.role != "down") {
        let name = member.place.map_or("?", |place| cluster.network.name(place));
        let seen = MemberSeen {
            node: member.id.clone(),
            name: name.to_owned(),
            role: member.role.clone(),
            term: member.term,
            applied: member.applied,
            state: member.state.clone(),
        };
        recorder.saw("members", What::Member(seen));
    }
}

/// Parses a cursor from an API response.
fn cursor(sink: &str, shown: &Value, log: Option<u64>) -> Option<CursorSeen> {
    Some(CursorSeen {
        sink: sink.to_owned(),
        acknowledged: shown["acknowledged"].as_u64()?,
        ahead: serde_json::from_value(shown["ahead"].clone()).ok()?,
        epoch: shown["epoch"].as_u64()?,
        log: log?,
    })
}
