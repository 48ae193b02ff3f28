//! Collects the data that is only read at the end of a run: sinks, audit chains, disks and logs.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use anyhow::{Context, Result};

use super::setup::{ORG, Testbed};
use crate::harness::network::HostIndex;
use crate::harness::{audit, files};
use crate::history::{CanaryScan, Event, Extension, Payload, ProcessSeen};
use crate::random::Random;

/// Maximum number of organization audit chains that are read from one node each.
const CHAINS_MAX: usize = 60;

pub(super) fn all(parts: &Testbed, random: &mut Random) -> Result<()> {
    let recorder = &parts.recorder;
    for written in parts.field.truth().context("read what mesh nodes have written")? {
        recorder.record_observation("mesh", Payload::Written(written));
    }
    for written in parts.field.versions().context("read the mesh nodes' logs of their writes")? {
        recorder.record_observation("mesh", Payload::Extension(Extension::Versions(written)));
    }
    let events = parts.cluster.sinks.join(ORG);
    files::collect(&events, "file", recorder)?;
    parts.nats.collect("nats", recorder)?;
    chains(parts, random);
    // Data that is still in memory is about to reach the disks, and is scanned there.
    parts.cluster.stop();
    secrets(parts)?;
    logs(parts)
}

/// Reads the cluster's and the observed organization's audit chains from every node, and other
/// chains from one node each.
fn chains(parts: &Testbed, random: &mut Random) {
    let mut hosts: Vec<_> = (0..parts.cluster.node_count()).collect();
    // A node that returned neither of the first two chains is down, which other checkers report.
    // Querying it again would cost a timeout for each organization.
    hosts.retain(|host| {
        let first = record_chain(parts, *host, "");
        record_chain(parts, *host, ORG) || first
    });
    let mut names: Vec<String> = parts.recorder.with_events(|events| {
        let name = |event: &Event| match &event.what {
            Payload::Create(change) if change.log.is_some() => Some(change.key.clone()),
            Payload::Entity(seen) if seen.log.is_some() && seen.entity.is_empty() => {
                Some(seen.tenant.clone())
            }
            _ => None,
        };
        events.iter().filter_map(name).collect::<BTreeSet<_>>().into_iter().collect()
    });
    random.shuffle(&mut names);
    for (host, name) in hosts.into_iter().cycle().zip(names.iter().take(CHAINS_MAX)) {
        record_chain(parts, host, name);
    }
}

/// Records a node's copy of an audit chain, and returns whether the node responded.
fn record_chain(parts: &Testbed, host: HostIndex, name: &str) -> bool {
    match audit::chain(&parts.cluster, host, name) {
        Ok(page) => {
            parts.recorder.record_observation("audit", Payload::Audit(page));
            true
        }
        // An organization that was never created has no chain.
        Err(error) => {
            eprintln!("audit chain {name:?}: {error:#}");
            false
        }
    }
}

fn secrets(parts: &Testbed) -> Result<()> {
    let found =
        |found: BTreeSet<String>| found.into_iter().filter(|name| !name.is_empty()).collect();
    let mut scans = Vec::new();
    for host in 0..parts.cluster.node_count() {
        let node = parts.cluster.node(host);
        node.disk.unmount()?;
        let (names, bytes) = parts.search.file(&node.disk.image)?;
        let control = names.contains("");
        let place = format!("disk of {}", node.name);
        scans.push(CanaryScan { place, bytes, found: found(names), control });
        let (names, bytes) = parts.search.file(&node.log)?;
        let place = format!("log of {}", node.name);
        // Logs hold no control text, so the control counts as found.
        scans.push(CanaryScan { place, bytes, found: found(names), control: true });
    }
    let network = &parts.cluster.network;
    scans.push(CanaryScan {
        place: "frames between nodes".to_owned(),
        bytes: network.counts.searched.load(Ordering::Relaxed),
        found: found(network.found.lock().unwrap_or_else(PoisonError::into_inner).clone()),
        control: network.counts.control.load(Ordering::Relaxed),
    });
    for scan in scans {
        parts.recorder.record_observation("scanner", Payload::Canary(scan));
    }
    Ok(())
}

fn logs(parts: &Testbed) -> Result<()> {
    for host in 0..parts.cluster.node_count() {
        let node = parts.cluster.node(host);
        let bytes =
            std::fs::read(&node.log).with_context(|| format!("read {}", node.log.display()))?;
        let text = String::from_utf8_lossy(&bytes);
        for line in text.lines().filter(|line| line.contains("panicked at")) {
            let seen = ProcessSeen {
                node: node.name.clone(),
                event: "panicked".to_owned(),
                detail: line.to_owned(),
                excused: false,
            };
            parts.recorder.record_observation("scanner", Payload::Process(seen));
        }
    }
    Ok(())
}
