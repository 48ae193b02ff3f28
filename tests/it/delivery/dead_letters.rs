//! Events that a receiver rejects don't block other events, and are eventually delivered.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::deliveries::{check_sink, create_file_and_webhook, text};
use crate::support::device_fleet::DeviceFleet;
use crate::support::runbook::run_page_in;
use crate::support::webhook::Receiver;
use crate::support::{self, cli, wait_for};

/// Number of changes that the device writes, and of documents that they apply to.
const CHANGES: usize = 15_000;
const DOCUMENTS: usize = 100;
/// Timeout for delivery.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The journal fits only some of the changes, so a stalled sink would block the mesh.
const JOURNAL_BYTES: u64 = 1 << 20;

async fn dead_letters(any: &Api, sink: &str) -> Vec<Value> {
    let path = format!("/orgs/acme/sinks/{sink}/dead-letters?limit=1000");
    any.read(&path).await.as_array().expect("a list").clone()
}

#[test]
fn rejected_events_block_nothing_else_and_arrive_in_order_when_redriven() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let receiver = Receiver::start().await;
        receiver.reject(Some("sensors:unit-0-7\""));
        let cluster = Cluster::start(3).await;
        let any = cluster.any();
        let mut field = DeviceFleet::start(&any, 1, CHANGES, DOCUMENTS).await;
        any.patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": JOURNAL_BYTES } })).await;
        any.patch("/cluster/settings", &json!({ "journal_retention_ms": 0 })).await;
        let sinks = create_file_and_webhook(&any, &receiver).await;
        let webhook = &sinks["webhook"];
        field.begin_writing();
        let expected_changes = field.finish_writing().await;
        let at_the_end = async |what: &str, rejected: usize| {
            wait_for(what, TIMEOUT, || async {
                let cursor = any.get_json(&format!("/orgs/acme/sinks/{webhook}/cursor")).await?;
                let expected = (json!(CHANGES), json!(rejected));
                let found = (cursor["acknowledged"].clone(), cursor["dead_letters"].clone());
                if found == expected {
                    Ok(())
                } else {
                    Err(format!("{cursor}; {}", field.status()))
                }
            })
            .await;
        };
        let rejected = CHANGES / DOCUMENTS;
        at_the_end("all but one document is delivered", rejected).await;
        let first = dead_letters(&any, webhook).await.remove(0);
        assert_eq!(first["state"], "refused");
        assert!(first["attempts"].as_u64() >= Some(3), "one rejection proves nothing: {first}");
        assert!(text(&first, "answer").contains("422"), "{first}");
        let opened = format!("/orgs/acme/sinks/{webhook}/dead-letters/{}", first["sequence"]);
        assert_eq!(any.read(&opened).await["event"]["event_id"], first["event_id"]);
        let headers = any.read(&opened).await["answer_headers"].take();
        let length = json!({ "name": "content-length", "value": "0" });
        assert!(headers.as_array().expect("a list").contains(&length), "{headers}");

        // Dead letters are replicated, so the next leader can deliver them.
        let path = format!("/orgs/acme/sinks/{webhook}/dead-letters/redrive");
        let all = json!({ "which": { "all": true } });
        assert_eq!(any.create(&path, &all).await, json!({ "letters": 1 }));
        wait_for("it is rejected again", TIMEOUT, || async {
            let again = any.get_json(&opened).await?;
            let was_attempted = again["attempts"].as_u64() > first["attempts"].as_u64();
            if was_attempted && again["state"] == "refused" {
                Ok(())
            } else {
                Err(again.to_string())
            }
        })
        .await;
        receiver.reject(None);
        assert_eq!(any.create(&path, &all).await, json!({ "letters": 1 }));
        let leader = cluster.leader().await;
        cluster.nodes[leader].freeze();
        at_the_end("the rejected document is delivered", 0).await;
        cluster.nodes[leader].thaw();

        let deliveries: Vec<Vec<u8>> =
            receiver.accepted().into_iter().map(|(_, body)| body).collect();
        let expected: BTreeMap<String, String> = deliveries
            .iter()
            .map(|body| serde_json::from_slice::<Value>(body).expect("JSON"))
            .map(|event| (text(&event, "event_id"), text(&event, "document_id")))
            .collect();
        assert_eq!(expected.len(), expected_changes.changes());
        check_sink("webhook", &deliveries, &expected, &mut BTreeMap::new());
    });
}

#[test]
fn dead_letters_are_listed_filtered_and_discarded_from_the_command_line() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let receiver = Receiver::start().await;
        receiver.reject(Some("sensors:unit-0-"));
        let cluster = Cluster::start(1).await;
        let any = cluster.any();
        let mut field = DeviceFleet::start(&any, 1, 6, 3).await;
        let sinks = create_file_and_webhook(&any, &receiver).await;
        let webhook = &sinks["webhook"];
        // Without a limit, a receiver that rejects everything counts as down.
        any.patch(&format!("/orgs/acme/sinks/{webhook}"), &json!({ "attempts_max": 1 })).await;
        field.begin_writing();
        wait_for("everything is rejected", TIMEOUT, || async {
            let found = any.get_json(&format!("/orgs/acme/sinks/{webhook}/cursor")).await?;
            if found["dead_letters"] == 6 { Ok(()) } else { Err(found.to_string()) }
        })
        .await;
        let url = cluster.nodes[0].url();
        let run = |line: &str| {
            let line = line.replace("SINK", webhook);
            let mut arguments: Vec<&str> = line.split_whitespace().collect();
            arguments.extend(["--org", "acme", "--url", &url]);
            cli::run(&arguments)
        };
        let counted = |line: &str| run(&format!("{line} -o json")).json()["letters"].clone();
        let listed = run("sink dead-letters list SINK --document sensors:unit-0-1 -o json").json();
        assert_eq!(listed.as_array().map(Vec::len), Some(2), "{listed}");
        let sequence = &listed[0]["sequence"];
        assert!(run(&format!("sink dead-letters show SINK {sequence}")).stdout.contains("reading"));
        assert_eq!(
            counted("sink dead-letters redrive SINK --response 422 --within 1h --dry-run"),
            3
        );
        assert_eq!(
            counted("sink dead-letters redrive SINK --response 422 --within 1h --dry-run"),
            3
        );
        assert!(run("sink dead-letters discard SINK --reason gone").failed(2).contains("--all"));
        assert!(
            run("sink dead-letters redrive SINK --all --response 422").failed(2).contains("--all")
        );
        assert_eq!(counted(&format!("sink dead-letters discard SINK {sequence} --reason gone")), 1);
        // The event queued after the discarded one is attempted next, and is also rejected.
        wait_for("the next one is rejected", TIMEOUT, || async {
            let found = dead_letters(&any, webhook).await;
            let rejected =
                found.iter().filter(|dead_letter| dead_letter["state"] == "refused").count();
            if (found.len(), rejected) == (5, 3) { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
        assert_eq!(counted("sink dead-letters discard SINK --all --reason over"), 5);
        let log = run("audit list").stdout;
        assert!(log.contains("discard_letters") && log.contains(": over"), "{log}");
    });
}

#[test]
fn page_on_sinks_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in("sinks.md", directory.path(), &[]);
}
