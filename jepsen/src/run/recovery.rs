//! Waits, with timeouts, for the cluster to recover after healing and for all events to be delivered.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::setup::Testbed;
use super::{Settings, content, destinations, phase};
use crate::harness::retry::until;
use crate::history::{Event, Kind, Payload};
use crate::load::{WorkerGroup, watch};
use crate::nemesis::World;

/// Timeout for all nodes to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);
/// Timeout for writers to finish and for sinks to catch up.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long clients keep running after healing.
const LOAD_AFTER_HEALING: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);

pub(super) fn wait(
    parts: &Testbed,
    clients: WorkerGroup,
    world: &World,
    settings: &Settings,
) -> Result<()> {
    let all_voters = until(RECOVERY_TIMEOUT, PAUSE, || all_voters(parts, settings));
    std::thread::sleep(LOAD_AFTER_HEALING);
    let last_changes = parts.recorder.with_events(changes_since_healing);
    clients.stop()?;
    all_voters.context("members")?;
    if last_changes == 0 {
        bail!("no change was acknowledged after the faults were healed");
    }
    parts.recorder.record_observation("harness", Payload::Phase(phase::DRAIN.to_owned()));
    let expected = u64::from(settings.mesh_rate)
        * (settings.warm_up_s + settings.chaos_s)
        * settings.mesh_nodes as u64;
    until(DRAIN_TIMEOUT, PAUSE, || {
        let written = parts.field.written();
        if written < expected {
            bail!("mesh nodes have written {written} of {expected} changes");
        }
        Ok(())
    })?;
    // The mesh nodes' last changes are saved a moment later.
    std::thread::sleep(Duration::from_millis(600));
    let converged = until(DRAIN_TIMEOUT, PAUSE, || converged(parts));
    for seen in content::read(parts)? {
        parts.recorder.record_observation("mesh", Payload::Content(seen));
    }
    converged?;
    until(DRAIN_TIMEOUT, PAUSE, || delivered(parts))?;
    destinations::drain(parts)?;
    // All writes have stopped, so all nodes must converge on the same state.
    until(RECOVERY_TIMEOUT, PAUSE, || equal(parts, world))
}

fn changes_since_healing(events: &[Event]) -> usize {
    let is_change = |event: &&Event| {
        let what = &event.what;
        event.kind == Kind::Ok
            && matches!(what, Payload::Write(_) | Payload::Create(_) | Payload::Cas(_))
    };
    let is_healed = |event: &&Event| event.what != Payload::Phase(phase::HEALED.to_owned());
    events.iter().rev().take_while(is_healed).filter(is_change).count()
}

/// Checks that every node is a responsive voter, and that one of them is the leader.
fn all_voters(parts: &Testbed, settings: &Settings) -> Result<()> {
    let members = parts.cluster.members(PAUSE)?;
    let mut hosts: Vec<_> = members
        .iter()
        .filter(|member| member.voter && member.role != "down")
        .filter_map(|member| member.place)
        .collect();
    hosts.sort_unstable();
    hosts.dedup();
    if hosts.len() != settings.nodes || members.len() != settings.nodes {
        let seen: Vec<_> = members
            .iter()
            .map(|member| {
                let name = member.place.map_or("?", |host| parts.cluster.network.name(host));
                format!(
                    "{name} {} {}",
                    member.role,
                    if member.voter { "(voter)" } else { "(non-voter)" }
                )
            })
            .collect();
        bail!("{}", seen.join(", "));
    }
    Ok(())
}

/// Checks that the API has the latest version of every latest-only document.
fn converged(parts: &Testbed) -> Result<()> {
    match content::read(parts)?.into_iter().find(|seen| seen.shown != seen.held) {
        Some(seen) => bail!("the API doesn't have the latest version of {}", seen.document),
        None => Ok(()),
    }
}

/// Checks that the webhook has received every change of every document, and that no sink is lagging.
fn delivered(parts: &Testbed) -> Result<()> {
    let truth = parts.field.truth()?;
    let arrived: HashSet<String> = parts.recorder.with_events(|events| {
        let change = |event: &Event| match &event.what {
            Payload::Delivery(delivery) if delivery.acknowledged => Some(delivery.change.clone()),
            _ => None,
        };
        events.iter().filter_map(change).collect()
    });
    let missing = truth.iter().flat_map(|written| &written.changes);
    let missing = missing.filter(|change| !arrived.contains(*change)).count();
    if missing > 0 {
        bail!("{missing} changes have not reached the webhook");
    }
    destinations::idle_head(parts).map(drop)
}

fn equal(parts: &Testbed, world: &World) -> Result<()> {
    let members = world.cluster.members(PAUSE)?;
    watch::note(&members, &parts.cluster, &parts.recorder);
    let first = members.first().context("no members")?;
    let same = |member: &crate::harness::cluster::Member| {
        (member.applied, &member.state) == (first.applied, &first.state)
    };
    if first.state.is_none() || !members.iter().all(same) {
        let seen: Vec<_> = members.iter().map(|member| member.applied).collect();
        bail!("nodes don't have the same state; applied indexes: {seen:?}");
    }
    Ok(())
}
