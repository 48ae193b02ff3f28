//! Delivery from a real device through a real cluster to real servers.

mod backfills;
#[cfg(feature = "s3")]
mod buckets;
mod catching_up;
mod consumer;
mod contract;
mod dead_letters;
mod erasures;
mod gaps;
mod isolation;
mod kafka_admin;
mod kafka_connect;
mod kafka_exit;
mod kafka_losses;
mod kafka_options;
mod kafka_tokens;
mod kafka_topics;
mod limits;
mod mqtt;
mod nats_domains;
mod nats_limits;
mod nats_losses;
#[cfg(feature = "s3")]
mod object_storage;
mod older_sinks;
mod outages;
mod postgres_cleanup;
mod postgres_connections;
mod postgres_copy;
mod postgres_devices;
mod postgres_failover;
mod postgres_locations;
mod postgres_plans;
mod postgres_repairs;
mod postgres_tables;
mod presence;
mod protected;
mod redaction;
mod redis_losses;
mod redis_servers;
mod schemas;
mod servers;
mod settings;
mod state;
mod throttling;
mod verify;
mod webhook_auth;
mod withheld;

use std::time::Duration;

use peat_gateway_mesh::node::Pacing;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::device_fleet::DeviceFleet;
use crate::support::webhook::Receiver;
use crate::support::{self, cli, wait_for};

/// Timeout for delivery.
const TIMEOUT: Duration = Duration::from_secs(120);
const SIGNING_SECRET: &str = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz";

/// A cluster with the organization acme and one device.
struct Fixture {
    cluster: Cluster,
    any: Api,
    field: DeviceFleet,
}

/// Runs a scenario with the given number of gateway nodes.
fn run_scenario(nodes: usize, scenario: impl AsyncFnOnce(Fixture)) {
    run_paced(nodes, Pacing::Stock, &[], scenario);
}

/// Runs a scenario that writes more than 100 documents per second. A stock device would drop the excess and
/// resend it 5 to 30 s later, and that delay is irrelevant to sinks.
fn run_in_bursts(nodes: usize, scenario: impl AsyncFnOnce(Fixture)) {
    run_paced(nodes, Pacing::Unlimited, &[], scenario);
}

fn run_paced(
    nodes: usize,
    pacing: Pacing,
    settings: &[(&str, &str)],
    scenario: impl AsyncFnOnce(Fixture),
) {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(nodes);
        settings.iter().for_each(|(name, value)| cluster.set(name, value));
        cluster.start_all();
        cluster.wait_ready().await;
        let any = cluster.any();
        let field = DeviceFleet::start_paced(&any, pacing).await;
        any.patch("/orgs/acme", &json!({ "quotas": { "max_cdc_sinks": 20 } })).await;
        Box::pin(scenario(Fixture { cluster, any, field })).await;
    });
}

impl Fixture {
    /// Creates a sink and returns its id.
    async fn create(&self, sink: Value) -> String {
        text(&self.any.create("/orgs/acme/sinks", &sink).await, "sink_id")
    }

    /// Creates a webhook sink for a receiver through the CLI, with additional options.
    fn webhook(&self, receiver: &Receiver, options: &str) -> String {
        receiver.trust(SIGNING_SECRET);
        // The receiver still has the secret that is being replaced.
        let secrets = json!({ "signing_secret": SIGNING_SECRET.replace('M', "N"), "previous_signing_secret": SIGNING_SECRET });
        let file = self.file("secrets", &secrets.to_string());
        text(
            &self
                .sink(&format!(
                    "create --webhook {} --credentials-file {file} {options}",
                    receiver.url
                ))
                .json(),
            "sink_id",
        )
    }

    /// Writes a file and returns its path.
    fn file(&self, name: &str, content: &str) -> String {
        let path = self.cluster.directory().join(name);
        std::fs::write(&path, content).expect("a file");
        cli::text(&path).to_owned()
    }

    /// Runs `peat-gateway sink …`.
    fn sink(&self, line: &str) -> cli::CommandOutput {
        let line = format!("sink {line} --org acme -o json --url {}", self.cluster.nodes[0].url());
        cli::run(&line.split_whitespace().collect::<Vec<_>>())
    }

    /// Runs `peat-gateway sink create …`, and returns the sink's ID.
    fn create_with(&self, options: &str) -> String {
        text(&self.sink(&format!("create {options}")).json(), "sink_id")
    }

    /// Polls a sink's subresource (`status`, `cursor`, `attempts`) until it satisfies `is_wanted`, and returns it.
    async fn until(&self, sink: &str, part: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        wait_for(&format!("the {part} of {sink}"), TIMEOUT, || async {
            let found = self.any.get_json(&format!("/orgs/acme/sinks/{sink}/{part}")).await?;
            if is_wanted(&found) {
                return Ok(found);
            }
            Err(format!(
                "{found}; {}",
                self.any.get_json(&format!("/orgs/acme/sinks/{sink}/status")).await?
            ))
        })
        .await
    }

    /// Waits until a sink is in a state, and returns its status.
    async fn wait_state(&self, sink: &str, state: &str) -> Value {
        self.until(sink, "status", |status| status["state"] == state).await
    }

    /// Pauses a sink, and waits until its worker has stopped. Until then, the worker still delivers events and checks
    /// the destination, although the status is already `paused`.
    async fn pause(&self, sink: &str) {
        self.sink(&format!("pause {sink}")).json();
        self.wait_worker_stopped(sink).await;
    }

    /// Waits until the leader no longer exports the cursor metric, which exists while a sink has a worker.
    async fn wait_worker_stopped(&self, sink: &str) {
        let leader = self.cluster.api(self.cluster.leader().await);
        wait_for(&format!("the worker of {sink} to stop"), TIMEOUT, || async {
            let metrics = leader.get("/metrics").await?.body;
            let is_cursor =
                |line: &&str| line.starts_with("peat_cdc_cursor{") && line.contains(sink);
            metrics.lines().find(is_cursor).map_or(Ok(()), |line| Err(line.to_owned()))
        })
        .await;
    }

    /// Waits until a sink has acknowledged up to `sequence` and has exactly `dead_letters` dead letters.
    async fn wait_cursor(&self, sink: &str, sequence: u64, dead_letters: u64) {
        self.until(sink, "cursor", |cursor| {
            cursor["acknowledged"] == sequence && cursor["dead_letters"] == dead_letters
        })
        .await;
    }

    /// Writes a value to each of the documents `sensors:0`, `sensors:1` and so on.
    fn write(&self, documents: u64, value: impl Into<Value> + Clone) {
        (0..documents)
            .for_each(|number| self.field.put(&format!("sensors:{number}"), value.clone()));
    }
}

/// Returns random text that compresses poorly.
fn random_text(bytes: usize) -> String {
    let mut random = vec![0; bytes / 2];
    getrandom::fill(&mut random).expect("randomness");
    hex::encode(random)
}
