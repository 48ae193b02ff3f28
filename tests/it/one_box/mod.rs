//! A site that starts with one node, and later grows.

mod backups;
mod keys;
mod life;
mod machine;

use serde_json::Value;

use crate::support::api::Api;
use crate::support::site::TIMEOUT;
use crate::support::wait_for;

/// Waits until a kind of problem is listed, and returns the first one.
async fn wait_problem(api: &Api, kind: &str) -> Value {
    wait_for(kind, TIMEOUT, || async {
        let all = api.get_json("/problems").await?;
        find(&all, kind).ok_or_else(|| all.to_string())
    })
    .await
}

async fn wait_no_problem(api: &Api, kind: &str) {
    wait_for(&format!("the end of {kind}"), TIMEOUT, || async {
        let all = api.get_json("/problems").await?;
        find(&all, kind).map_or(Ok(()), |problem| Err(problem.to_string()))
    })
    .await;
}

fn find(problems: &Value, kind: &str) -> Option<Value> {
    problems.as_array().expect("a list").iter().find(|one| one["kind"] == kind).cloned()
}

async fn wait_voters(api: &Api, count: usize) {
    wait_for(&format!("{count} voters"), TIMEOUT, || async {
        let cluster = api.get_json("/cluster").await?;
        let nodes = cluster["nodes"].as_array().into_iter().flatten();
        let voters = nodes.filter(|node| node["voter"] == true).count();
        if voters == count { Ok(()) } else { Err(cluster.to_string()) }
    })
    .await;
}
