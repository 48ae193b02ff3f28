//! The audit log, document history and jobs, through the CLI and the API.

mod documents;
mod forwarding;
mod jobs;
mod offline;
mod reads;
mod trail;

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::deliveries::text;
use crate::support::{self, wait_for};

/// Timeout for background work.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A running cluster and its clients.
struct Fixture {
    cluster: Cluster,
    any: Api,
}

/// Runs a scenario on a prepared cluster.
fn run_scenario(mut cluster: Cluster, scenario: impl AsyncFnOnce(Fixture)) {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        cluster.start_all();
        cluster.wait_ready().await;
        Box::pin(scenario(Fixture { any: cluster.any(), cluster })).await;
    });
}

impl Fixture {
    /// Runs a CLI command with a token.
    fn run_as(&self, token: &str, line: &str) -> CommandOutput {
        let urls: Vec<_> = self.cluster.nodes.iter().map(|node| node.url()).collect();
        let line = format!("{line} --token {token} --url {}", urls.join(","));
        cli::run(&line.split_whitespace().collect::<Vec<_>>())
    }

    /// Runs a CLI command as the administrator.
    fn run(&self, line: &str) -> CommandOutput {
        self.run_as(ADMIN_TOKEN, line)
    }

    /// Runs a CLI command that must succeed, and returns its JSON output.
    fn json(&self, line: &str) -> Value {
        self.run(&format!("{line} -o json")).json()
    }

    /// Creates an API token in acme, named after its role, and returns the secret.
    async fn token(&self, role: &str) -> String {
        let new = json!({ "name": role, "role": role, "org_id": "acme" });
        text(&self.any.create("/access/tokens", &new).await, "secret")
    }

    /// Polls a path until the response satisfies `is_wanted`, and returns the response.
    async fn until(&self, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        wait_for(path, TIMEOUT, || async {
            let found = self.any.get_json(path).await?;
            if is_wanted(&found) { Ok(found) } else { Err(found.to_string()) }
        })
        .await
    }

    /// Waits for an acme audit entry that matches the query, and returns the newest match.
    async fn entry(&self, query: &str) -> Value {
        self.until(&format!("/orgs/acme/audit?{query}"), |found| found[0].is_object()).await[0]
            .take()
    }

    /// Kills the leader and restarts it.
    async fn crash_leader(&mut self) {
        let leader = self.cluster.leader().await;
        self.cluster.nodes[leader].kill();
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }
}

/// Returns one field of each item of a list.
fn column(list: &Value, field: &str) -> Vec<Value> {
    list.as_array().expect("a list").iter().map(|item| item[field].clone()).collect()
}

/// Returns the first list item whose `field` equals `value`.
fn item<'l>(list: &'l Value, field: &str, value: impl Into<Value>) -> &'l Value {
    let value = value.into();
    let found = list.as_array().into_iter().flatten().find(|item| item[field] == value);
    found.unwrap_or_else(|| panic!("no {field} is {value} in {list}"))
}

fn detail(entry: &Value, name: &str) -> String {
    text(item(&entry["details"], "name", name), "value")
}

/// Runs `audit verify` on a file with this content, without a gateway.
fn verify(export: impl AsRef<[u8]>, options: &[&str]) -> CommandOutput {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, export).expect("the export is written");
    cli::run(&[&["audit", "verify", cli::text(file.path()), "-o", "json"], options].concat())
}
