//! `cluster verify`: waits until a cluster is complete and healthy.

use std::time::Duration;

use clap::Args;
use peat_gateway_api_types::{HealthStatus, MemberHealth};
use peat_gateway_client::{Client, requests};
use peat_gateway_config::duration::seconds_within;

use crate::{Failure, wait};

/// Arguments of `cluster verify`.
#[derive(Args, Debug)]
pub(super) struct Arguments {
    /// Number of voters that the cluster must have
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    voters: u16,
    /// How long to wait, such as 30s or 10m
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = seconds_within(0..=wait::SECS_MAX))]
    wait: u64,
}

/// Waits until the cluster has the expected voters, every member is healthy, and every URL leads to it.
pub(super) async fn run(client: &Client, arguments: &Arguments) -> Result<(), Failure> {
    let voters = usize::from(arguments.voters);
    wait::until(Duration::from_secs(arguments.wait), async || find_fault(client, voters).await)
        .await
}

/// Returns the first reason why the cluster isn't as expected.
async fn find_fault(client: &Client, voters: usize) -> Result<Option<String>, Failure> {
    let cluster = client.call(requests::get_cluster()).await?;
    // A client skips URLs that don't respond, which would hide a closed port or a wrong certificate.
    for node in client.per_node() {
        let url = &node.urls()[0];
        if let Err(error) = node.send(requests::readyz()).await {
            return Ok(Some(format!("{url} isn't ready: {error}")));
        }
        if node.call(requests::get_cluster()).await?.cluster_id != cluster.cluster_id {
            return Ok(Some(format!("{url} doesn't belong to the same cluster as the other URLs")));
        }
    }
    if cluster.leader.is_none() {
        return Ok(Some("the cluster has no leader".to_owned()));
    }
    let found = cluster.nodes.iter().filter(|node| node.voter).count();
    if found != voters {
        return Ok(Some(format!("the number of voters is {found}, not {voters}")));
    }
    Ok(client.call(requests::list_member_health()).await?.iter().find_map(describe_unhealthy))
}

fn describe_unhealthy(one: &MemberHealth) -> Option<String> {
    let name = &one.member.name;
    let Some(health) = &one.health else {
        let problem = one.member.problem.as_deref().unwrap_or_default();
        return Some(format!("{name} doesn't respond: {problem}"));
    };
    let alarms = health.alarms.iter().map(|alarm| &alarm.detail);
    let reasons: Vec<_> =
        health.reason.iter().chain(alarms).chain(&health.problems).cloned().collect();
    let is_healthy = health.status == HealthStatus::Ok && reasons.is_empty();
    (!is_healthy).then(|| format!("{name} is degraded: {}", reasons.join("; ")))
}
