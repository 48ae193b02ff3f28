//! A sink never blocks its organization's mesh or another sink.

use std::time::Duration;

use axum::http::StatusCode;
use serde_json::json;
use tokio_util::task::AbortOnDropHandle;

use super::catching_up::replayed;
use super::{LIMIT, noise, play, play_in_bursts};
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
    play_in_bursts(3, async |scene| {
        scene
            .any
            .patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": JOURNAL_BYTES } }))
            .await;
        let [picky, dead, slow, gone] = [
            Receiver::start().await,
            Receiver::start().await,
            Receiver::start().await,
            Receiver::start().await,
        ]
        .map(std::sync::Arc::new);
        picky.refuse(Some("sensors:7\""));
        dead.fail(Some(StatusCode::FORBIDDEN));
        gone.fail(Some(StatusCode::GONE));
        let throttled = slow.clone();
        let throttle = AbortOnDropHandle::new(tokio::spawn(async move {
            for answered in 0.. {
                throttled.hold_after(answered);
                tokio::time::sleep(Duration::from_millis(125)).await;
            }
        }));
        let healthy = scene.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        let [refusing, sinks @ ..] =
            [&picky, &dead, &slow, &gone].map(|receiver| scene.webhook(receiver, ""));
        let mut value = String::new();
        for round in 1..=ROUNDS {
            value = noise(VALUE_BYTES);
            scene.write(DOCUMENTS, value.as_str());
            scene.reaches(&healthy, round * DOCUMENTS, 0).await;
            scene.reaches(&refusing, round * DOCUMENTS, round).await;
        }
        assert_eq!(scene.becomes(&sinks[0], "suspended").await["status"], 403);
        assert!(text(&scene.becomes(&sinks[1], "suspended").await, "advice").contains("journal"));
        assert_eq!(scene.becomes(&sinks[2], "off").await["status"], 410);
        let metric =
            format!("peat_sink_state{{org=\"acme\",sink=\"{}\",state=\"off\"}} 1", sinks[2]);
        for node in (0..3).map(|place| scene.cluster.api(place)) {
            wait_for("the alarm and the metric on each node", LIMIT, || async {
                let said = node.get("/health").await?.body + &node.get("/metrics").await?.body;
                let has_alarm = said.contains("1 disabled, 2 suspended, 1 with dead letters");
                if has_alarm && said.contains(&metric) { Ok(()) } else { Err(said) }
            })
            .await;
        }
        assert!(scene.any.read("/orgs/acme/audit").await.to_string().contains("halt_sink"));

        throttle.abort();
        throttle.await.ok();
        for (sink, receiver) in sinks.iter().zip([dead, slow, gone]) {
            receiver.fail(None);
            receiver.release();
            scene.sink(&format!("resume {sink}")).json();
            scene.reaches(sink, ROUNDS * DOCUMENTS, 0).await;
            let documents = replayed(&receiver.events());
            assert_eq!(
                documents.values().filter(|found| **found == value).count() as u64,
                DOCUMENTS
            );
            assert!(scene.sink(&format!("cursor {sink}")).json()["missed"].is_array());
        }
    });
}

#[test]
fn a_burst_that_is_larger_than_a_small_journal_arrives() {
    play(1, async |scene| {
        scene
            .any
            .patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": 64 << 10 } }))
            .await;
        let sink = scene.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        scene.write(DOCUMENTS, noise(VALUE_BYTES));
        scene.reaches(&sink, DOCUMENTS, 0).await;
    });
}
