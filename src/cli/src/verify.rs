//! `cluster verify`: waits until a cluster is complete and its nodes are healthy.

use std::time::Duration;

use clap::Args;
use peat_gateway_api_types::MemberHealth;
use peat_gateway_client::{Client, requests};
use peat_gateway_config::duration::seconds_within;
use peat_gateway_host::problems::{Concern, ProblemKind};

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
    let is_of_nodes =
        |entry: &&String| ProblemKind::of_health_entry(entry).guide.concern == Concern::Nodes;
    let problems = health.problems.iter().filter(is_of_nodes);
    let reasons: Vec<_> = health.reason.iter().chain(alarms).chain(problems).cloned().collect();
    (!reasons.is_empty()).then(|| format!("{name} is degraded: {}", reasons.join("; ")))
}

#[cfg(test)]
mod tests {
    use peat_gateway_host::problems::Problem;
    use serde_json::json;

    use super::*;

    fn fails_for(entry: &str) -> bool {
        let health = json!({"status": "degraded", "version": "0", "problems": [entry]});
        let member = json!({"node_id": "1", "name": "gw-1", "health": health});
        describe_unhealthy(&serde_json::from_value(member).unwrap()).is_some()
    }

    #[test]
    fn neither_a_tenants_problem_nor_the_callers_token_fails_a_node() {
        let fails = |kind| fails_for(&Problem::new(kind, "sinks: a cause".into()).to_string());
        for kind in ProblemKind::ALL.iter().copied() {
            let is_tenants = kind.is_summary() || kind.guide.permission != "cluster:read";
            assert!(!is_tenants || !fails(kind), "{}", kind.name);
        }
        assert!(!fails(ProblemKind::ADMIN_TOKEN_USED) && !fails(ProblemKind::IDENTITY_PROVIDERS));
        // A revoked device that keeps calling raises this.
        assert!(!fails(ProblemKind::DEVICE_CONNECTIONS));
        assert!(fails(ProblemKind::KEYS) && fails(ProblemKind::OTHER_CLUSTER));
        assert!(fails_for("of_a_later_release: a cause"));
    }
}
