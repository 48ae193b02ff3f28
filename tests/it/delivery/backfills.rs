//! A sink knows what it lacks, says so, and is sent it. An event ID always means the same bytes.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::consumer::{fail_over, last_afters, start_devices, wait_content, wait_delivered, write};
use super::postgres_tables::wait_journal;
use super::{Fixture, run_in_bursts};
use crate::support::cli;
use crate::support::deliveries::text;
use crate::support::webhook::Receiver;

/// Returns the state of a document's delivery, and the reason if it was skipped.
pub(super) fn explain(fixture: &Fixture, sink: &str, document: &str) -> String {
    let found = fixture.sink(&format!("explain {sink} {document}")).json()[0].take();
    format!("{} {}", text(&found, "state"), found["reason"].as_str().unwrap_or_default())
        .trim()
        .to_owned()
}

fn backfill(fixture: &Fixture, sink: &str, options: &str) {
    assert!(fixture.sink(&format!("backfill {sink} {options}")).failed(0).contains("has finished"));
}

fn documents(receiver: &Receiver) -> Vec<String> {
    let mut keys: Vec<String> =
        receiver.events().iter().map(|event| text(event, "document_id")).collect();
    keys.sort();
    keys
}

fn assert_ids_mean_the_same_bytes(receiver: &Receiver) {
    let mut bodies = BTreeMap::new();
    for (id, body) in receiver.accepted() {
        let body = String::from_utf8(body).expect("text");
        assert_eq!(*bodies.entry(id).or_insert_with(|| body.clone()), body);
    }
}

#[test]
fn each_reason_for_a_missing_document_is_explained_and_backfilled() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        let put = |key: &str| fixture.field.put(key, 1);
        let clock = fixture.create_with("--file clock");
        ["units:old", "units:older", "sites:old"].into_iter().for_each(put);
        wait_journal(&fixture, &clock, 3).await;
        let sink = &fixture
            .webhook(&receiver, "--payload state --collection units --attempts-max 1 --from-now");
        ["units:new", "sites:new"].into_iter().for_each(put);
        fixture.wait_cursor(sink, 5, 0).await;
        let states =
            ["units:new", "units:old", "sites:new"].map(|key| explain(&fixture, sink, key));
        assert_eq!(states, ["delivered", "missing started_later", "excluded"]);
        fixture.sink(&format!("explain {sink} units:none")).failed(3);

        backfill(&fixture, sink, "--document units:old");
        assert_eq!(documents(&receiver), ["units:new", "units:old"]);
        let states = ["units:old", "units:older"].map(|key| explain(&fixture, sink, key));
        assert_eq!(states, ["delivered", "missing started_later"]);

        let widen = format!("update {sink} --collection units,sites");
        assert!(
            fixture
                .sink(&format!("{widen} --fail-on-warning"))
                .failed(4)
                .contains("widens the filter")
        );
        assert_eq!(explain(&fixture, sink, "sites:new"), "excluded");
        let printed = fixture.sink(&format!("{widen} --yes")).failed(0);
        assert!(printed.contains("('sites')") && printed.contains("sink backfill"), "{printed}");
        assert_eq!(explain(&fixture, sink, "sites:new"), "missing filtered");
        fixture
            .until(sink, "status", |status| status["warnings"].to_string().contains("widened: 2;"))
            .await;
        backfill(&fixture, sink, "--formation field --collection sites");
        fixture.until(sink, "status", |status| status["warnings"] == json!([])).await;
        assert_eq!(documents(&receiver), ["sites:new", "sites:old", "units:new", "units:old"]);

        fixture.pause(sink).await;
        put("units:skipped");
        wait_journal(&fixture, sink, 6).await;
        assert_eq!(explain(&fixture, sink, "units:skipped"), "pending");
        let narrow =
            fixture.sink(&format!("update {sink} --collection sites --fail-on-warning")).failed(4);
        assert!(
            narrow.contains("drops undelivered events that the new filter excludes: 1"),
            "{narrow}"
        );
        fixture.sink(&format!("seek {sink} --to end")).json();
        fixture.sink(&format!("resume {sink}")).json();
        assert_eq!(explain(&fixture, sink, "units:skipped"), "missing seek");

        receiver.reject(Some("units:bad"));
        put("units:bad");
        fixture.wait_cursor(sink, 7, 1).await;
        assert_eq!(explain(&fixture, sink, "units:bad"), "dead_lettered");
        fixture.sink(&format!("dead-letters discard {sink} 7 --reason test")).json();
        assert_eq!(explain(&fixture, sink, "units:bad"), "missing discarded");
        receiver.reject(None);

        backfill(&fixture, sink, "");
        let all = [
            "sites:new",
            "sites:old",
            "units:bad",
            "units:new",
            "units:old",
            "units:older",
            "units:skipped",
        ];
        assert_eq!(documents(&receiver), all, "each document is sent exactly once");
        assert!(all.iter().all(|key| explain(&fixture, sink, key) == "delivered"));
        assert_eq!(
            fixture.any.read(&format!("/orgs/acme/sinks/{sink}/coverage")).await["skips"],
            json!([])
        );
    });
}

#[test]
fn a_backfill_that_the_filter_would_empty_is_rejected_and_clears_nothing() {
    run_in_bursts(1, async |fixture| {
        let clock = fixture.create_with("--file clock");
        fixture.field.put("units:old", 1);
        wait_journal(&fixture, &clock, 1).await;
        let sink = &fixture.create_with("--file changes --kind change");
        assert!(fixture.sink(&format!("backfill {sink}")).failed(4).contains("'snapshot'"));
        assert_eq!(explain(&fixture, sink, "units:old"), "missing started_later");

        let sink = &fixture.create_with("--file narrowed --from-now");
        fixture.pause(sink).await;
        fixture.any.create(&format!("/orgs/acme/sinks/{sink}/backfill"), &json!({})).await;
        fixture.sink(&format!("update {sink} --kind change")).json();
        fixture.sink(&format!("resume {sink}")).json();
        fixture.until(sink, "coverage", |coverage| coverage["backfills"] == json!([])).await;
        assert_eq!(explain(&fixture, sink, "units:old"), "missing started_later");
    });
}

#[test]
fn changed_fields_cause_a_warning_and_new_event_ids() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        let sink = &fixture.webhook(&receiver, "--payload state --drop-field ssn");
        let [device] = start_devices(&fixture, "north").await;
        write(&device, "people:1", &json!({ "name": "a", "phone": "555", "ssn": "111" }));
        fixture.wait_cursor(sink, 1, 0).await;
        let error = fixture
            .sink(&format!("update {sink} --remove-drop-field ssn --fail-on-warning"))
            .failed(4);
        assert!(error.contains("exposes the field 'ssn'"), "{error}");

        for (options, exposed, expected) in [
            ("--add-drop-field phone", "", json!({ "name": "a" })),
            ("--clear-redaction --keep-field phone", "'phone'", json!({ "phone": "555" })),
            ("--add-keep-field ssn", "'ssn'", json!({ "phone": "555", "ssn": "111" })),
            ("--remove-keep-field phone", "", json!({ "ssn": "111" })),
        ] {
            let printed = fixture.sink(&format!("update {sink} {options} --yes")).failed(0);
            assert_eq!(printed.contains("warning"), !exposed.is_empty(), "{options}: {printed}");
            assert!(
                printed.contains(exposed) && printed.contains("sink backfill"),
                "{options}: {printed}"
            );
            let is_outdated = |found: &Value| found[0]["state"] == "outdated";
            fixture.until(sink, "deliveries/people:1", is_outdated).await;
            backfill(&fixture, sink, "");
            assert_eq!(receiver.events().last().expect("an event")["after"], expected, "{options}");
            fixture.sink(&format!("seek {sink} --to beginning")).json();
            wait_delivered(&fixture, sink).await;
            assert_eq!(receiver.events().last().expect("an event")["after"], expected, "{options}");
        }

        // A successor continues the IDs of a deleted sink only if it delivers the same bytes.
        let mut sink = sink.clone();
        for (fields, is_same) in [("ssn", true), ("name", false)] {
            fixture.sink(&format!("delete {sink}")).failed(0);
            let id = receiver.accepted().pop().expect("an event").0;
            let count = receiver.accepted().len();
            sink = fixture.webhook(
                &receiver,
                &format!("--payload state --keep-field {fields} --from-earliest"),
            );
            wait_delivered(&fixture, &sink).await;
            assert_eq!(receiver.accepted()[count].0 == id, is_same);
        }
        assert_ids_mean_the_same_bytes(&receiver);
    });
}

#[test]
fn a_backfill_survives_a_failover_and_never_overwrites_a_newer_change() {
    const DOCUMENTS: u64 = 1500;
    run_in_bursts(3, async |mut fixture| {
        let receiver = Receiver::start().await;
        let clock = fixture.create_with("--file clock");
        fixture.write(DOCUMENTS, 1);
        wait_journal(&fixture, &clock, DOCUMENTS).await;
        let sink = &fixture.webhook(&receiver, "--payload state");
        // The first chunk is complete, and the second is in flight.
        receiver.hold_after(1100);
        fixture.sink(&format!("backfill {sink} --no-wait")).json();
        fixture.until(sink, "coverage", |_| receiver.waiting() > 0).await;
        fixture.write(300, 2);
        wait_journal(&fixture, &clock, DOCUMENTS + 300).await;
        fail_over(&mut fixture).await;
        receiver.release();

        fixture.until(sink, "coverage", |coverage| coverage["backfills"] == json!([])).await;
        wait_delivered(&fixture, sink).await;
        let events = receiver.events();
        let value = |number| json!({ "value": if number < 300 { 2 } else { 1 } });
        let expected =
            (0..DOCUMENTS).map(|number| (format!("field/sensors:{number}"), value(number)));
        assert_eq!(last_afters(&events), expected.collect());
        assert!(events.len() < 2500, "the backfill started over: {} events", events.len());
        assert_ids_mean_the_same_bytes(&receiver);
    });
}

#[test]
fn a_deleted_formation_leaves_the_sinks_on_request_or_before_its_successor() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        let sink = &fixture.webhook(&receiver, "--payload state");
        let url = fixture.cluster.nodes[0].url();
        let delete = |options: &[&str]| {
            cli::run(
                &[&["formation", "delete", "north", "--org", "acme", "--url", &url], options]
                    .concat(),
            )
            .failed(0)
        };
        let fill = async |key: &str| {
            let [device] = start_devices(&fixture, "north").await;
            for key in [key, "units:same"] {
                write(&device, key, &json!({ "n": 1 }));
                wait_content(&fixture, "north", key, &json!({ "n": 1 })).await;
            }
        };
        let table = async || {
            wait_delivered(&fixture, sink).await;
            last_afters(&receiver.events()).into_keys().collect::<Vec<_>>()
        };
        fill("units:first").await;
        assert!(delete(&[]).contains("--send-deletions"));
        assert_eq!(table().await, ["north/units:first", "north/units:same"]);

        fill("units:second").await;
        assert_eq!(table().await, ["north/units:same", "north/units:second"]);
        delete(&["--send-deletions"]);
        assert_eq!(table().await, [""; 0]);
        delete(&["--send-deletions"]);
        table().await;
        let events = receiver.events();
        assert_eq!(events.iter().filter(|event| event["reason"] == "formation_deleted").count(), 4);
        assert_eq!(events.len(), 8);
        assert_ids_mean_the_same_bytes(&receiver);
    });
}
