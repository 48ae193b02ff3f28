//! Continuously polls member status, sink cursors and repairs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::WorkerGroup;
use super::repairs::RepairWatcher;
use crate::harness::api::Client;
use crate::harness::cluster::{ADMIN_TOKEN, Cluster, Member};
use crate::harness::recorder::Recorder;
use crate::history::{CursorSeen, MemberSeen, Payload};

/// Interval between polls of the members.
const MEMBERS_PAUSE: Duration = Duration::from_millis(200);
/// Interval between polls of the cursors.
const CURSORS_PAUSE: Duration = Duration::from_millis(60);
/// The request timeout. An unresponsive node must not delay polling of the others for long.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Adds watchers for the members and for the given sinks, which are pairs of name and ID.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(
    workers: &mut WorkerGroup,
    cluster: &Arc<Cluster>,
    org: &str,
    sinks: &[(String, String)],
    recorder: &Recorder,
) -> Result<()> {
    let node_count = cluster.node_count();
    let watched = Arc::clone(cluster);
    let notes = recorder.clone();
    let mut turn = 0;
    workers.add("members", move || {
        turn += 1;
        if let Ok(members) = watched.members_at(turn % node_count) {
            note(&members, &watched, &notes);
        }
        std::thread::sleep(MEMBERS_PAUSE);
    })?;
    let paths: Vec<_> = sinks
        .iter()
        .map(|(name, id)| (name.clone(), format!("/orgs/{org}/sinks/{id}/cursor")))
        .collect();
    let mut repairs: Vec<_> =
        sinks.iter().map(|(name, id)| RepairWatcher::new(org, name, id)).collect();
    let notes = recorder.clone();
    let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT);
    let mut turn = 0;
    workers.add("cursors", move || {
        turn += 1;
        client.switch_to(Cluster::address(turn % node_count));
        for ((sink, path), repairs) in paths.iter().zip(&mut repairs) {
            let Ok(response) = client.get(path) else { continue };
            if let Some(seen) = cursor(sink, &response.json(), response.log()) {
                notes.record_observation("cursors", Payload::Cursor(seen));
                // This comes second, so that the history never ends between a rewind and its repair.
                repairs.poll(&mut client, &notes);
            }
        }
        std::thread::sleep(CURSORS_PAUSE);
    })
}

/// Records each member's self-reported status.
pub fn note(members: &[Member], cluster: &Cluster, recorder: &Recorder) {
    for member in members.iter().filter(|member| member.role != "down") {
        let name = member.place.map_or("?", |host| cluster.network.name(host));
        let seen = MemberSeen {
            node: member.id.clone(),
            name: name.to_owned(),
            role: member.role.clone(),
            term: member.term,
            applied: member.applied,
            state: member.state.clone(),
        };
        recorder.record_observation("members", Payload::Member(seen));
    }
}

/// Parses a cursor from an API response.
fn cursor(sink: &str, body: &Value, log: Option<u64>) -> Option<CursorSeen> {
    Some(CursorSeen {
        sink: sink.to_owned(),
        acknowledged: body["acknowledged"].as_u64()?,
        ahead: serde_json::from_value(body["ahead"].clone()).ok()?,
        epoch: body["epoch"].as_u64()?,
        log: log?,
    })
}
