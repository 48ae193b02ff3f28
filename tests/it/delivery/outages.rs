//! A receiver that rejects everything is down, whatever its status. Only an event that fails while others succeed
//! becomes a dead letter.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use serde_json::Value;

use super::{Fixture, run_scenario};
use crate::support::deliveries::{check_sink, text};
use crate::support::webhook::Receiver;

const DOCUMENTS: u64 = 10;
/// Longer than the 10 s after which an event that fails on its own is dead-lettered.
const OUTAGE_SECONDS: u64 = 12;

#[test]
fn an_outage_causes_no_dead_letters_and_a_bad_document_is_retried_automatically() {
    run_scenario(1, async |fixture| {
        let mut outages = Vec::new();
        for status in [404, 400, 302, 500] {
            for options in ["", "--batch-max 4", "--batch-max 4 --requests-max 1 --payload state"] {
                let receiver = Receiver::start().await;
                outages.push((fixture.webhook(&receiver, options), receiver, status));
            }
        }
        let selective = Receiver::start().await;
        selective.reject(Some("sensors:7\""));
        let selective_sink = fixture.webhook(&selective, "");
        fixture.write(DOCUMENTS, 1);
        // A success just before the outage must not count as evidence against later events.
        for (sink, receiver, status) in &outages {
            fixture.wait_cursor(sink, DOCUMENTS, 0).await;
            receiver.fail(Some(StatusCode::from_u16(*status).unwrap()));
        }
        fixture.write(DOCUMENTS, 2);
        for (sink, _, status) in &outages {
            assert_waits_without_dead_letters(&fixture, sink, *status).await;
        }
        fixture.write(DOCUMENTS, 3);
        outages.iter().for_each(|(_, receiver, _)| receiver.fail(None));

        fixture.wait_cursor(&selective_sink, 3 * DOCUMENTS, 3).await;
        let status = fixture.wait_state(&selective_sink, "refusing").await;
        assert_eq!([&status["refused_letters"], &status["documents_waiting"]], [1, 1]);
        selective.reject(None);

        let journal = fixture.any.journal("acme").await;
        let entry = |event: &Value| (text(event, "event_id"), text(event, "document_id"));
        let expected = journal.iter().map(entry).collect();
        let sinks = outages.iter().map(|(sink, receiver, _)| (sink, receiver));
        for (sink, receiver) in sinks.chain([(&selective_sink, &selective)]) {
            fixture.wait_cursor(sink, 3 * DOCUMENTS, 0).await;
            fixture.wait_state(sink, "running").await;
            let bodies: Vec<_> =
                receiver.events().iter().map(|event| event.to_string().into_bytes()).collect();
            check_sink(sink, &bodies, &expected, &mut BTreeMap::new());
        }
    });
}

async fn assert_waits_without_dead_letters(fixture: &Fixture, sink: &str, http_status: u16) {
    let is_decided = |status: &Value| {
        status["dead_letters"] != 0 || status["behind_seconds"].as_u64() >= Some(OUTAGE_SECONDS)
    };
    let status = fixture.until(sink, "status", is_decided).await;
    assert_eq!(status["dead_letters"], 0, "{status}");
    assert_eq!(status["state"], "waiting", "{status}");
    assert_eq!(status["status"], http_status, "{status}");
    assert!(text(&status, "reason").contains(&http_status.to_string()), "{status}");
}
