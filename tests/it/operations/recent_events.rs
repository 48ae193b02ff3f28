//! What a sink has recently delivered is read back from the journal, and equals what its destination received.

use serde_json::{Value, json};

use super::units::{get_as, write};
use super::webhooks::{received, site};
use crate::support::api::Api;
use crate::support::site::{TIMEOUT, run};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

/// Creates a webhook for the collection `units`, and returns its path and its receiver.
async fn webhook(api: &Api, mut spec: Value) -> (String, Receiver) {
    let receiver = Receiver::start().await;
    spec["sink_type"] = json!({"Webhook": {"url": receiver.url}});
    spec["filter"] = json!({"collections": ["units"]});
    let sink = api.create("/orgs/acme/sinks", &spec).await;
    receiver.trust(sink["signing_secret"].as_str().expect("a generated secret"));
    (format!("/orgs/acme/sinks/{}", sink["sink_id"].as_str().expect("an ID")), receiver)
}

/// Waits until a sink's cursor has reached the end of the journal.
async fn caught_up(api: &Api, sink: &str) {
    wait_for("the cursor", TIMEOUT, || async {
        let cursor = api.read(&format!("{sink}/cursor")).await;
        if cursor["lag"] == 0 { Ok(()) } else { Err(cursor) }
    })
    .await;
}

async fn listed(api: &Api, sink: &str, field: &str) -> Vec<Value> {
    let recent = api.read(&format!("{sink}/recent-events")).await;
    recent["events"].as_array().expect("a list").iter().map(|one| one[field].clone()).collect()
}

#[test]
fn a_sink_lists_exactly_the_events_that_it_delivered_with_its_redaction() {
    run(async || {
        let site = site(1).await;
        let api = site.cluster.any();
        let mut device = site.join("truck", "");
        let unit = |name: &str| json!({"name": name, "owner": "Mara", "pin": "secret-pin"});
        write(&site, &mut device, "units:early", unit("early")).await;
        let redact = json!({"drop": ["pin"], "hash": ["owner"]});
        let spec = json!({"start": "now", "payload": "state", "redact": redact, "attempts_max": 1});
        let (sink, receiver) = webhook(&api, spec).await;
        receiver.reject(Some("rejected"));
        for key in ["units:a", "notes:filtered", "units:rejected", "units:b"] {
            write(&site, &mut device, key, unit(key)).await;
        }
        let mut events = received(&receiver, "two events", |all| all.len() == 2).await;
        caught_up(&api, &sink).await;
        api.create(&format!("{sink}/pause"), &json!({})).await;
        write(&site, &mut device, "units:pending", unit("pending")).await;

        events.sort_by_key(|event| std::cmp::Reverse(event["sequence"].as_u64()));
        assert_eq!(listed(&api, &sink, "document_id").await, ["units:b", "units:a"]);
        assert_eq!(listed(&api, &sink, "body").await, events);
        let path = format!("{sink}/recent-events");
        let shown = get_as(&api, "integrator", &path).await.body;
        assert!(shown.contains("units:a") && shown.contains("owner"), "{shown}");
        assert!(!shown.contains("secret-pin") && !shown.contains("Mara"), "{shown}");
        assert_eq!(get_as(&api, "org-viewer", &path).await.status, 403);
        let target = sink.replace("/orgs/acme/sinks/", "journal/acme: sink ");
        site.until("audit list --action read_document", |all| all.to_string().contains(&target))
            .await;

        // Neither a discarded dead letter nor an event that a seek has skipped was delivered.
        let discard = json!({"which": {"all": true}, "reason": "unwanted"});
        api.create(&format!("{sink}/dead-letters/discard"), &discard).await;
        let discards = api.read(&format!("{sink}/coverage")).await["discards"].to_string();
        assert!(discards.contains("units:rejected"), "{discards}");
        api.create(&format!("{sink}/seek"), &json!({"to": "end"})).await;
        assert_eq!(listed(&api, &sink, "document_id").await, ["units:b", "units:a"]);

        site.json("document erase field units:a --yes");
        let bodies = Value::from(listed(&api, &sink, "body").await);
        assert_eq!(bodies[0]["after"]["name"], "units:b");
        assert!(bodies[1]["after"].get("name").is_none(), "{bodies:#}");

        receiver.reject(None);
        api.create(&format!("{sink}/resume"), &json!({})).await;
        let id = sink.rsplit('/').next().unwrap();
        site.cli(&format!("sink backfill {id} --org acme")).failed(0);
        let documents = listed(&api, &sink, "document_id").await;
        for never_sent in ["units:early", "units:rejected", "units:pending"] {
            assert!(!documents.contains(&never_sent.into()), "{documents:?}");
        }
    });
}

#[test]
fn a_backfill_adds_no_events_that_were_never_sent_and_an_unknown_form_is_not_shown() {
    run(async || {
        let site = site(1).await;
        let api = site.cluster.any();
        let mut device = site.join("truck", "");
        write(&site, &mut device, "units:early", json!({"pin": 1})).await;
        let (sink, receiver) = webhook(&api, json!({"start": "now", "payload": "state"})).await;
        write(&site, &mut device, "units:late", json!({"pin": 2})).await;
        caught_up(&api, &sink).await;
        let id = sink.rsplit('/').next().unwrap();
        site.cli(&format!("sink backfill {id} --org acme")).failed(0);
        received(&receiver, "the snapshot", |all| all.len() == 2).await;
        assert_eq!(listed(&api, &sink, "document_id").await, ["units:late"]);
        assert_eq!(listed(&api, &sink, "reformatted").await, [false]);

        api.create(&format!("{sink}/pause"), &json!({})).await;
        api.patch(&sink, &json!({"redact": {"drop": ["pin"]}})).await;
        assert_eq!(listed(&api, &sink, "body").await, [Value::Null]);
        api.create(&format!("{sink}/resume"), &json!({})).await;
        write(&site, &mut device, "units:latest", json!({"pin": 3})).await;
        let events = received(&receiver, "the new form", |all| all.len() == 3).await;
        caught_up(&api, &sink).await;
        assert_eq!(listed(&api, &sink, "document_id").await, ["units:latest", "units:late"]);
        assert_eq!(listed(&api, &sink, "reformatted").await[1], true);
        let bodies = listed(&api, &sink, "body").await;
        assert!(
            bodies[1].is_null() && (bodies[0].is_null() || bodies[0] == events[2]),
            "{bodies:?}"
        );
    });
}

#[test]
fn the_newest_events_are_found_among_many_and_large_ones() {
    run(async || {
        let site = site(1).await;
        let api = site.cluster.any();
        let mut device = site.join("truck", "");
        let (sink, _receiver) = webhook(&api, json!({"start": "earliest"})).await;
        for (collection, count) in [("units", 60), ("notes", 150)] {
            for number in 0..count {
                device.send(&json!({"key": format!("{collection}:{number}"), "json": {"n": 1}}));
            }
            let line = format!("document count field --collection {collection}");
            site.until(&line, |counts| counts["documents"] == count).await;
        }
        // Together, these exceed the size of one read of the journal.
        for number in 0..8 {
            let key = format!("units:large-{number}");
            write(&site, &mut device, &key, json!({"text": "x".repeat(700_000)})).await;
        }
        caught_up(&api, &sink).await;

        let journal = api.journal("acme").await;
        let is_unit = |event: &&Value| event["document_id"].as_str().unwrap().starts_with("units:");
        let newest = journal.iter().rev().filter(is_unit).take(50);
        let expected = Vec::from_iter(newest.map(|event| event["sequence"].clone()));
        assert_eq!(listed(&api, &sink, "sequence").await, expected);
        let bodies = listed(&api, &sink, "body").await;
        assert!(bodies[0].is_null() && bodies[49].is_object());
    });
}
