//! A sink never blocks its organization's mesh or another sink.

use std::time::Duration;

use axum::http::StatusCode;
use serde_json::json;
use tokio_util::task::AbortOnDropHandle;

use super::catching_up::replayed;
use super::{TIMEOUT, random_text, run_in_bursts, run_scenario};
use crate::support::deliveries::text;
use crate::support::wait_for;
use crate::support::webhook::Receiver;

const DOCUMENTS: u64 = 100;
const VALUE_BYTES: usize = 2_000;
/// The rounds write three times the journal's capacity.
const ROUNDS: u64 = 30;
const JOURNAL_BYTES: u64 = 2 << 20;

#[test]
fn rejecting_dead_slow_and_gone_sinks_block_nothing_and_catch_up() {
    run_in_bursts(3, async |fixture| {
        fixture
            .any
            .patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": JOURNAL_BYTES } }))
            .await;
        let [rejecting_receiver, dead, slow, gone] = [
            Receiver::start().await,
            Receiver::start().await,
            Receiver::start().await,
            Receiver::start().await,
        ]
        .map(std::sync::Arc::new);
        rejecting_receiver.reject(Some("sensors:7\""));
        dead.fail(Some(StatusCode::FORBIDDEN));
        gone.fail(Some(StatusCode::GONE));
        let throttled = slow.clone();
        let throttle = AbortOnDropHandle::new(tokio::spawn(async move {
            for released in 0..usize::MAX {
                throttled.hold_after(released);
                tokio::time::sleep(Duration::from_millis(125)).await;
            }
        }));
        let healthy =
            fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        let [rejecting_sink, sinks @ ..] = [&rejecting_receiver, &dead, &slow, &gone]
            .map(|receiver| fixture.webhook(receiver, ""));
        let mut value = String::new();
        for round in 1..=ROUNDS {
            value = random_text(VALUE_BYTES);
            fixture.write(DOCUMENTS, value.as_str());
            fixture.wait_cursor(&healthy, round * DOCUMENTS, 0).await;
            fixture.wait_cursor(&rejecting_sink, round * DOCUMENTS, round).await;
        }
        assert_eq!(fixture.wait_state(&sinks[0], "suspended").await["status"], 403);
        assert!(
            text(&fixture.wait_state(&sinks[1], "suspended").await, "advice").contains("journal")
        );
        assert_eq!(fixture.wait_state(&sinks[2], "off").await["status"], 410);
        let metric =
            format!("peat_sink_state{{org=\"acme\",sink=\"{}\",state=\"off\"}} 1", sinks[2]);
        for node in (0..3).map(|index| fixture.cluster.api(index)) {
            wait_for("the alarm and the metric on each node", TIMEOUT, || async {
                let output = node.get("/health").await?.body + &node.get("/metrics").await?.body;
                let has_alarm = output.contains("1 disabled, 2 suspended, 1 with dead letters");
                if has_alarm && output.contains(&metric) { Ok(()) } else { Err(output) }
            })
            .await;
        }
        assert!(fixture.any.read("/orgs/acme/audit").await.to_string().contains("halt_sink"));

        throttle.abort();
        throttle.await.ok();
        for (sink, receiver) in sinks.iter().zip([dead, slow, gone]) {
            receiver.fail(None);
            receiver.release();
            fixture.sink(&format!("resume {sink}")).json();
            fixture.wait_cursor(sink, ROUNDS * DOCUMENTS, 0).await;
            let documents = replayed(&receiver.events());
            assert_eq!(
                documents.values().filter(|found| **found == value).count() as u64,
                DOCUMENTS
            );
            assert!(fixture.sink(&format!("cursor {sink}")).json()["missed"].is_array());
        }
    });
}

#[test]
fn a_burst_that_is_larger_than_a_small_journal_arrives() {
    run_scenario(1, async |fixture| {
        fixture
            .any
            .patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": 64 << 10 } }))
            .await;
        let sink = fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        fixture.write(DOCUMENTS, random_text(VALUE_BYTES));
        fixture.wait_cursor(&sink, DOCUMENTS, 0).await;
    });
}
