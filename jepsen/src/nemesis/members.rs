//! Membership changes and leadership transfers.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;

use super::{Attempt, World, installed, repeated};
use crate::harness::cluster::Cluster;
use crate::harness::network::HostIndex;
use crate::random::Random;

/// Timeout for a request, including retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a node to become a voter again.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two transfers.
const TRANSFER_PAUSE: Duration = Duration::from_millis(150);

/// Permanently removes a member, whose machine then rejoins as a new member. In clusters of more than three
/// members, the leader is killed during the change half of the time.
pub(super) fn membership(world: &World, duration: Duration, random: &mut Random) -> Attempt {
    let host = world.one(random)?;
    let members = world.cluster.members(REQUEST_TIMEOUT)?;
    let member = members.iter().find(|member| member.place == Some(host));
    let id = member.context("the node is not a member")?.id.clone();
    let interrupted = members.len() > 3 && random.percent(50);
    world.cluster.expect_exits(host, duration + REJOIN_TIMEOUT);
    let leader = world.leader()?;
    let path = format!("/cluster/members/{id}");
    let pending = {
        let world = world.clone();
        std::thread::spawn(move || world.cluster.request("DELETE", &path, None, REQUEST_TIMEOUT))
    };
    if interrupted && leader != host {
        std::thread::sleep(Duration::from_millis(random.between(1, 40)));
        world.cluster.expect_exits(leader, duration);
        world.cluster.node(leader).kill();
    }
    // After a lost response, the retry reports that the member is already gone. Either result is fine.
    let response = pending.join().map_err(|_| anyhow::anyhow!("the request thread panicked"))?;
    let how = if response.is_ok() { "removed" } else { "removed without confirmation" };
    let also = if interrupted { ", leader killed during the change" } else { "" };
    installed(format!("{} {how}{also}", world.names(&[host])), move |world| rejoin(world, host))
}

fn rejoin(world: &World, host: HostIndex) -> Result<()> {
    world.cluster.expect_exits(host, REJOIN_TIMEOUT);
    world.cluster.replace(host, REJOIN_TIMEOUT)
}

/// Transfers leadership repeatedly, either to the most up-to-date voter or to a named one.
pub(super) fn transfer_storm() -> Attempt {
    let mut turn = 0;
    repeated(
        format!("every {} ms", TRANSFER_PAUSE.as_millis()),
        TRANSFER_PAUSE,
        move |world| {
            turn += 1;
            let members = world.cluster.members(REQUEST_TIMEOUT)?;
            let voters: Vec<_> = members.iter().filter(|member| member.voter).collect();
            let to = voters.get(turn % voters.len().max(1)).filter(|_| turn % 2 == 0);
            let body = to.map_or_else(|| json!({}), |member| json!({ "to": member.id }));
            let request = crate::harness::api::Request {
                method: "POST",
                path: "/cluster/transfer",
                headers: &[],
                body: Some(&body),
            };
            // Rejected transfers are expected during the storm.
            Cluster::client(turn % world.cluster.node_count()).send(&request).ok();
            Ok(())
        },
        |_| Ok(()),
    )
}
