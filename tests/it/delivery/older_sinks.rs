//! A sink from an earlier release gets only events that the schemas of that release accept.

use serde_json::{Value, json};

use super::TIMEOUT;
use super::consumer::parsed;
use crate::compat::unpack;
use crate::support::cluster::Cluster;
use crate::support::deliveries::file_lines;
use crate::support::{self, cli, wait_for};

/// Waits until a file sink has a matching tombstone of the deleted formation, and returns the first.
async fn tombstone(cluster: &Cluster, folder: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait_for(&format!("a tombstone in {folder}"), TIMEOUT, || async {
        let events = parsed(&file_lines(&cluster.sinks.join("acme").join(folder)));
        let found = events.iter().find(|event| {
            event["actor_id"] == "peat-gateway:formation_deleted" && is_wanted(event)
        });
        found.cloned().ok_or(events.len())
    })
    .await
}

/// The schemas of cluster version 8 forbid `reason`, which creating a formation again once added for every sink.
#[test]
fn tombstones_have_a_reason_only_in_newer_sinks_or_on_request() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        unpack(&support::root().join("tests/fixtures/compat/v8"), &mut cluster);
        cluster.start_all();
        cluster.wait_ready().await;
        let run = |line: &str| {
            let line = format!("{line} -o json --url {}", cluster.nodes[0].url());
            cli::run(&line.split_whitespace().collect::<Vec<_>>())
        };
        let opt_in = "sink update state --org acme --deletion-reasons";
        run("cluster upgrade").json();
        run("sink create --org acme --file newer").json();
        assert_eq!(run("formation delete field --org acme --yes").code, 0);
        cluster.any().create("/orgs/acme/formations", &json!({ "app_id": "field" })).await;

        assert_eq!(tombstone(&cluster, "newer", |_| true).await["reason"], "formation_deleted");
        assert_eq!(tombstone(&cluster, "out", |_| true).await.get("reason"), None);
        let without = tombstone(&cluster, "state", |_| true).await;
        assert_eq!(without.get("reason"), None);

        run(opt_in).json();
        run(&format!("sink seek state --org acme --sequence {}", without["sequence"])).json();
        let with =
            tombstone(&cluster, "state", |event| event["reason"] == "formation_deleted").await;
        assert_eq!(with["sequence"], without["sequence"]);
        assert_ne!(with["event_id"], without["event_id"], "an ID always means the same bytes");
    });
}
