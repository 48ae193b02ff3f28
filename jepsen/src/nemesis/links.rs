//! Network faults.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::schedule::RADIO;
use super::{Attempt, NotInstalled, TARGET_TIMEOUT, World, installed, repeated};
use crate::harness::cluster::{LOG_ENTRIES_KEPT, Member, SNAPSHOT_ENTRIES};
use crate::harness::network::{HostIndex, between};
use crate::harness::retry::until;
use crate::random::Random;

/// How long a flapping link stays up, and how long it stays down.
const FLAP: Duration = Duration::from_millis(200);
/// Timeout for the log to be purged, and then for an isolated node to catch up.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between two looks at whether that has happened.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Cuts these links until the end of the fault.
fn cut(world: &World, detail: String, pairs: Vec<(HostIndex, HostIndex)>) -> Attempt {
    world.cluster.network.change(&pairs, |link| link.cut = true);
    installed(detail, move |world| {
        world.cluster.network.change(&pairs, |link| link.cut = false);
        Ok(())
    })
}

/// Returns all nodes except the given one.
fn others(world: &World, host: HostIndex) -> Vec<HostIndex> {
    (0..world.cluster.node_count()).filter(|other| *other != host).collect()
}

pub(super) fn partition(world: &World, random: &mut Random) -> Attempt {
    let nodes = world.nodes(random);
    let forms = ["leader", "one", "halves", "bridge", "ring"];
    let any = if nodes.len() < 4 { *random.one(&forms[..4]) } else { *random.one(&forms) };
    let form = world.variant.as_deref().unwrap_or(any);
    let half = nodes.len() / 2;
    match form {
        "leader" | "one" => {
            let alone = if form == "leader" { world.leader()? } else { nodes[0] };
            let detail = format!("{} isolated", world.names(&[alone]));
            cut(world, detail, between(&[alone], &others(world, alone)))
        }
        "halves" => {
            let (left, right) = nodes.split_at(half);
            let detail = format!("{} | {}", world.names(left), world.names(right));
            cut(world, detail, between(left, right))
        }
        "bridge" => {
            let bridge = nodes[0];
            let rest = &nodes[1..];
            let (left, right) = rest.split_at(rest.len() / 2);
            let detail = format!(
                "{} | {} bridged by {}",
                world.names(left),
                world.names(right),
                world.names(&[bridge])
            );
            cut(world, detail, between(left, right))
        }
        _ => {
            // Each node reaches its two neighbors, so every node sees a different majority.
            let count = nodes.len();
            let far = |a: usize, b: usize| {
                !matches!((a + count - b) % count, 0 | 1) && (b + count - a) % count != 1
            };
            let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
            let pairs = pairs.filter(|(a, b)| far(*a, *b)).map(|(a, b)| (nodes[a], nodes[b]));
            cut(world, "a ring of majorities".to_owned(), pairs.collect())
        }
    }
}

pub(super) fn one_way(world: &World, random: &mut Random) -> Attempt {
    let leader = world.leader()?;
    let deaf = random.percent(50);
    let pair = |other: HostIndex| if deaf { (other, leader) } else { (leader, other) };
    let pairs = others(world, leader).into_iter().map(pair).collect();
    let what = if deaf { "loses all incoming traffic" } else { "loses all outgoing traffic" };
    cut(world, format!("leader {} {what}", world.names(&[leader])), pairs)
}

pub(super) fn flapping(world: &World, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    let pairs = between(&[host], &others(world, host));
    let ended = pairs.clone();
    let mut down = false;
    repeated(
        format!("{} every {} ms", world.names(&[host]), FLAP.as_millis()),
        FLAP,
        move |world| {
            down = !down;
            world.cluster.network.change(&pairs, |link| link.cut = down);
            Ok(())
        },
        move |world| {
            world.cluster.network.change(&ended, |link| link.cut = false);
            Ok(())
        },
    )
}

/// Number of entries that the next leader applies before it is isolated, so that there are commits to lose.
const DIVERGENT_ENTRIES: u64 = 20;

/// Isolates the leader, then its successor, and restarts the voters. Only their persisted votes keep them
/// from following the deposed leader again.
pub(super) fn majority_shift(world: &World, duration: Duration) -> Attempt {
    let network = &world.cluster.network;
    let deposed = world.leader()?;
    let first = between(&[deposed], &others(world, deposed));
    network.change(&first, |link| link.cut = true);
    let successor = match successor(world, deposed) {
        Ok(successor) => successor,
        Err(error) => {
            network.change(&first, |link| link.cut = false);
            return Err(error.into());
        }
    };
    let voters: Vec<_> = others(world, deposed)
        .into_iter()
        .filter(|host| *host != successor && world.cluster.node(*host).wanted)
        .collect();
    for host in &voters {
        // The supervisor restarts the killed node.
        world.cluster.expect_exits(*host, duration);
        world.cluster.node(*host).kill();
    }
    let then = between(&[successor], &others(world, successor));
    network.change(&then, |link| link.cut = true);
    let again: Vec<_> = first.into_iter().filter(|pair| !then.contains(pair)).collect();
    network.change(&again, |link| link.cut = false);
    let detail = format!(
        "{} isolated, then {}, and {} restarted",
        world.names(&[deposed]),
        world.names(&[successor]),
        world.names(&voters)
    );
    installed(detail, move |world| {
        world.cluster.network.change(&then, |link| link.cut = false);
        Ok(())
    })
}

/// Waits until the other nodes see a new leader that has committed entries.
fn successor(world: &World, deposed: HostIndex) -> Result<HostIndex> {
    let mut first = None;
    until(TARGET_TIMEOUT, Duration::from_millis(20), || {
        for host in others(world, deposed) {
            // An unresponsive node is queried again on the next attempt.
            let members = world.cluster.members_at(host).unwrap_or_default();
            let is_next = |member: &&Member| {
                member.role == "leader" && member.place.is_some_and(|host| host != deposed)
            };
            let Some(next) = members.iter().find(is_next) else { continue };
            if next.applied >= *first.get_or_insert(next.applied) + DIVERGENT_ENTRIES {
                return next.place.context("the new leader has no network namespace");
            }
        }
        bail!("no other node has become leader and committed entries")
    })
}

pub(super) fn snapshot_install(world: &World, random: &mut Random) -> Attempt {
    let leader = world.leader()?;
    let followers: Vec<_> =
        world.nodes(random).into_iter().filter(|node| *node != leader).collect();
    let Some(away) = followers.first().copied() else {
        return Err(NotInstalled::Skipped("there is no follower".to_owned()));
    };
    let pairs = between(&[away], &others(world, away));
    let received = snapshots_received(world, away)?;
    let purged_at = world.cluster.applied(leader)? + SNAPSHOT_ENTRIES + 2 * LOG_ENTRIES_KEPT;
    let passes = move |world: &World, host| {
        until(SNAPSHOT_TIMEOUT, POLL_INTERVAL, || {
            let applied = world.cluster.applied(host)?;
            ensure!(applied >= purged_at, "{} has applied too few entries", world.names(&[host]));
            Ok(())
        })
    };
    world.cluster.network.change(&pairs, |link| link.cut = true);
    let detail = format!("{} is isolated until the log is purged", world.names(&[away]));
    installed(detail, move |world| {
        // How fast the log grows depends on the machine and on the other faults.
        let purged = passes(world, leader);
        world.cluster.network.change(&pairs, |link| link.cut = false);
        purged.and_then(|()| passes(world, away))?;
        // A leader postpones the purge of entries that it is still trying to send.
        ensure!(snapshots_received(world, away)? > received, "the node needed no snapshot");
        Ok(())
    })
}

fn snapshots_received(world: &World, host: HostIndex) -> Result<usize> {
    let log = std::fs::read(&world.cluster.node(host).log).context("read the node's log")?;
    Ok(String::from_utf8_lossy(&log).matches("received a snapshot").count())
}

pub(super) fn sink_from_follower(world: &World) -> Attempt {
    let leader = world.leader()?;
    let pairs = between(&[leader], &[world.cluster.network.sinks()]);
    cut(world, format!("leader {} can't reach any sink", world.names(&[leader])), pairs)
}

/// Picks either all links of one node, or all links between gateway nodes.
fn some_links(world: &World, random: &mut Random) -> Result<(Vec<(HostIndex, HostIndex)>, String)> {
    if random.percent(50) {
        let nodes: Vec<_> = (0..world.cluster.node_count()).collect();
        let mut pairs = between(&nodes, &nodes);
        pairs.sort_unstable();
        pairs.dedup();
        return Ok((pairs, "all links between nodes".to_owned()));
    }
    let host = world.one(random)?;
    let everybody: Vec<_> = (0..=world.cluster.network.sinks()).collect();
    Ok((between(&[host], &everybody), format!("all links of {}", world.names(&[host]))))
}

/// The capacities of field links, in bits per second.
const RADIO_RATES: [u64; 4] = [9_600, 64_000, 256_000, 1_000_000];

/// Puts all devices behind one radio or satellite link, which may also come and go.
fn radio(world: &World, random: &mut Random) -> Attempt {
    let nodes: Vec<_> = (0..world.cluster.node_count()).collect();
    let pairs = between(&nodes, &[world.cluster.network.mesh()]);
    let bits = *random.one(&RADIO_RATES);
    let delay_ms = random.between(20, 300);
    let loss = random.between(0, 50);
    let ended = pairs.clone();
    let period = Duration::from_millis(random.between(1_000, 8_000));
    world.cluster.network.change(&pairs, |link| {
        link.rate = bits / 8;
        link.delay_us = delay_ms * 1_000;
        link.loss = loss;
    });
    let detail = format!(
        "devices: {bits} bit/s, {delay_ms} ms delay, {} % lost, up and down every {} ms",
        loss as f64 / 10.0,
        period.as_millis()
    );
    let mut is_down = true;
    repeated(
        detail,
        period,
        move |world| {
            is_down = !is_down;
            world.cluster.network.change(&pairs, |link| link.cut = is_down);
            Ok(())
        },
        move |world| {
            world.cluster.network.change(&ended, |link| {
                link.rate = 0;
                link.delay_us = 0;
                link.loss = 0;
                link.cut = false;
            });
            Ok(())
        },
    )
}

pub(super) fn slow(world: &World, random: &mut Random) -> Attempt {
    if world.variant.as_deref() == Some(RADIO) {
        return radio(world, random);
    }
    let (pairs, links) = some_links(world, random)?;
    let (delay, jitter, rate) = match random.below(3) {
        0 => (random.between(5, 60), 0, 0),
        1 => (random.between(5, 100), random.between(10, 150), 0),
        _ => (0, 0, random.between(100, 1_000) * 1_000),
    };
    world.cluster.network.change(&pairs, |link| {
        link.delay_us = delay * 1_000;
        link.jitter_us = jitter * 1_000;
        link.rate = rate;
    });
    let detail = match rate {
        0 => format!("{links}: {delay} ms delay and up to {jitter} ms jitter"),
        rate => format!("{links}: {} kB/s", rate / 1_000),
    };
    installed(detail, move |world| {
        world.cluster.network.change(&pairs, |link| {
            link.delay_us = 0;
            link.jitter_us = 0;
            link.rate = 0;
        });
        Ok(())
    })
}

pub(super) fn bad(world: &World, random: &mut Random) -> Attempt {
    let (pairs, links) = some_links(world, random)?;
    let (loss, duplicate, corrupt, shuffle) = match random.below(5) {
        0 => (random.between(10, 300), 0, 0, 0),
        1 => (0, random.between(10, 500), 0, 0),
        2 => (0, 0, random.between(5, 50), 0),
        3 => (0, 0, 0, random.between(1, 8)),
        _ => (random.between(5, 50), random.between(5, 50), random.between(1, 10), 2),
    };
    world.cluster.network.change(&pairs, |link| {
        link.loss = loss;
        link.duplicate = duplicate;
        link.corrupt = corrupt;
        // Random delays reorder the frames.
        link.jitter_us = link.jitter_us.max(shuffle * 1_000);
    });
    let percent = |thousandths: u64| thousandths as f64 / 10.0;
    let detail = format!(
        "{links}: {} % lost, {} % duplicated, {} % corrupted, reordered by up to {shuffle} ms",
        percent(loss),
        percent(duplicate),
        percent(corrupt)
    );
    installed(detail, move |world| {
        world.cluster.network.change(&pairs, |link| {
            link.loss = 0;
            link.duplicate = 0;
            link.corrupt = 0;
            link.jitter_us = 0;
        });
        Ok(())
    })
}
