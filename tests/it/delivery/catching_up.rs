//! Sinks that don't simply follow their cursor: starting from a snapshot, seeking and filtering.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{random_text, run_scenario};
use crate::support::deliveries::text;
use crate::support::webhook::Receiver;

/// Replays events as a receiver would, and returns each document's value. Asserts that no event is older than
/// the receiver's state, and that no change follows a gap.
pub(super) fn replayed(events: &[Value]) -> BTreeMap<String, Value> {
    let mut seen = BTreeMap::new();
    let mut positions = BTreeMap::new();
    let mut values = BTreeMap::new();
    for event in events {
        if let Some(first) = seen.insert(text(event, "event_id"), event) {
            assert_eq!(first, event, "a duplicate differs from the original");
            continue;
        }
        let document = text(event, "document_id");
        let position = event["document_sequence"].as_u64().expect("a number");
        let before = positions.insert(document.clone(), position).unwrap_or(0);
        assert!(before <= position, "{event} is older than {before}");
        match text(event, "kind").as_str() {
            "snapshot" => values.insert(document, event["patches"]["value"].clone()),
            "tombstone" => values.remove(&document),
            _ => {
                assert_eq!(position, before + 1, "a gap before {event}");
                values.insert(document, event["patches"][0]["value"].clone())
            }
        };
    }
    values
}

#[test]
fn a_new_sink_gets_each_document_and_continues_without_a_gap_when_the_leader_dies() {
    run_scenario(3, async |mut fixture| {
        fixture.any.patch("/cluster/settings", &json!({ "journal_retention_ms": 0 })).await;
        let reference_sink =
            fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        fixture.write(300, 1);
        fixture.write(300, 2);
        fixture.wait_cursor(&reference_sink, 600, 0).await;
        let receiver = Receiver::start().await;
        receiver.hold_after(100);
        let sink = fixture.webhook(&receiver, "--from-snapshot");
        fixture
            .until(&sink, "cursor", |cursor| {
                cursor["acknowledged"].as_u64() > Some(0) && receiver.waiting() > 0
            })
            .await;
        assert_eq!(fixture.sink(&format!("status {sink}")).json()["catching_up"], true);
        fixture.write(150, 3);
        fixture.field.delete("sensors:299");
        fixture.wait_cursor(&reference_sink, 751, 0).await;
        let leader = fixture.cluster.leader().await;
        fixture.cluster.nodes[leader].kill();
        receiver.release();
        fixture.wait_cursor(&sink, 751, 0).await;
        fixture.write(50, 4);
        fixture.wait_cursor(&sink, 801, 0).await;
        let value = |number| 2 + u64::from(number < 150) + u64::from(number < 50);
        let expected =
            (0..299).map(|number| (format!("sensors:{number}"), json!(value(number)))).collect();
        assert_eq!(replayed(&receiver.events()), expected);
    });
}

#[test]
fn a_rejected_snapshot_that_is_larger_than_a_command_becomes_a_dead_letter() {
    run_scenario(1, async |fixture| {
        let reference_sink =
            fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        let poison = format!("poison {}", random_text(1_200_000));
        fixture.write(3, 1);
        fixture.field.put("sensors:1", poison.as_str());
        fixture.wait_cursor(&reference_sink, 4, 0).await;
        let receiver = Receiver::start().await;
        receiver.reject(Some("poison"));
        let sink = fixture.webhook(&receiver, "--from-snapshot");
        fixture.wait_cursor(&sink, 4, 1).await;
        fixture.write(3, 2);
        fixture.wait_cursor(&sink, 7, 2).await;
        receiver.reject(None);
        fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
        fixture.wait_cursor(&sink, 7, 0).await;
        assert!(receiver.events().iter().any(|event| event["patches"]["value"] == poison));
        assert_eq!(replayed(&receiver.events()).into_values().collect::<Vec<_>>(), [2, 2, 2]);
    });
}

#[test]
fn a_seek_redelivers_or_skips_and_a_filter_selects_by_kind_and_key() {
    run_scenario(1, async |fixture| {
        let receiver = Receiver::start().await;
        let filtered = Receiver::start().await;
        let sink = fixture.webhook(&receiver, "--requests-max 1");
        let deletions = fixture.webhook(&filtered, "--kind Tombstone --key-prefix sensors:1");
        for value in 1..=4 {
            fixture.write(1, value);
            fixture.wait_cursor(&sink, value, 0).await;
        }
        let second = receiver.events()[1]["timestamp_ms"].clone();
        for (to, expected) in [
            (json!({ "sequence": 3 }), &[3, 4][..]),
            (json!({ "time_ms": second }), &[2, 3, 4]),
            (json!("beginning"), &[1, 2, 3, 4]),
            (json!("snapshot"), &[4]),
        ] {
            let before = receiver.events().len();
            fixture
                .any
                .create(&format!("/orgs/acme/sinks/{sink}/seek"), &json!({ "to": to }))
                .await;
            fixture.wait_cursor(&sink, 4, 0).await;
            let again: Vec<_> =
                receiver.events()[before..].iter().map(|event| event["sequence"].clone()).collect();
            assert_eq!(again, expected, "{to}");
        }
        assert!(fixture.sink(&format!("seek {sink} --sequence 99")).failed(4).contains("1 to 5"));

        fixture.pause(&sink).await;
        fixture.write(2, 5);
        fixture.wait_cursor(&deletions, 6, 0).await;
        fixture.sink(&format!("seek {sink} --to end")).json();
        fixture.sink(&format!("resume {sink}")).json();
        let before = receiver.events().len();
        fixture.field.delete("sensors:0");
        fixture.field.delete("sensors:1");
        fixture.wait_cursor(&sink, 8, 0).await;
        fixture.wait_cursor(&deletions, 8, 0).await;
        assert_eq!(receiver.events().len(), before + 2);
        let chosen: Vec<_> = filtered
            .events()
            .iter()
            .map(|event| text(event, "kind") + " " + &text(event, "document_id"))
            .collect();
        assert_eq!(chosen, ["tombstone sensors:1"]);
    });
}
