//! The limits at which the gateway stops delivering to a sink, and resuming afterward without loss.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use peat_gateway_mesh::node::Pacing;
use peat_gateway_state::command::REPORT_ENTRIES_MAX;
use peat_gateway_state::record::{DEAD_LETTER_BYTES_MAX, DEAD_LETTERS_MAX};
use serde_json::{Value, json};

use super::catching_up::replayed;
use super::consumer::{follow_chains, wait_content, wait_delivered};
use super::{Fixture, random_text, run_in_bursts};
use crate::support::cluster::Cluster;
use crate::support::deliveries::{check_sink, text};
use crate::support::device_fleet::{DeviceFleet, FORMATION};
use crate::support::webhook::Receiver;
use crate::support::{self, now_ms, wall_clock};

const MINUTE_MS: u64 = 60_000;
const DAY_MINUTES: u64 = 24 * 60;
/// The time for which the node runs before the last hour of a sink's five days, and after that.
const FIRST_RUN_MINUTES: u64 = 5 * DAY_MINUTES - 60;
const LAST_RUN_MINUTES: u64 = 90;
const OFF_MINUTES: u64 = 7 * DAY_MINUTES;
/// A larger step of the clock would count as a jump, or as a shutdown.
const STEP_MINUTES: u64 = 9;

/// Starts or restarts the only node with a clock that is behind by this many minutes. The scenario runs from the past to
/// the present, because a receiver accepts only signatures with a current timestamp.
async fn start_minutes_ago(cluster: &mut Cluster, minutes: u64) {
    cluster.nodes[0].stop();
    wall_clock::install(cluster, &format!("-{minutes}m"));
    cluster.set("FAKETIME_NO_CACHE", "1");
    cluster.start_all();
    cluster.wait_ready().await;
}

/// Lets the node run from one number of minutes ago to a lower one, in steps that each have a write.
async fn run_between(fixture: &Fixture, from: u64, to: u64) {
    for minutes in (to..from).rev().filter(|minutes| minutes % STEP_MINUTES == to % STEP_MINUTES) {
        wall_clock::set(&fixture.cluster, &format!("-{minutes}m"));
        fixture.any.patch("/orgs/acme", &json!({ "display_name": minutes.to_string() })).await;
    }
}

#[test]
fn a_sink_is_switched_off_after_five_days_and_loses_no_document() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let stopped = OFF_MINUTES + LAST_RUN_MINUTES;
        start_minutes_ago(&mut cluster, FIRST_RUN_MINUTES + stopped).await;
        let any = cluster.any();
        let field = DeviceFleet::start_paced(&any, Pacing::Unlimited).await;
        let mut fixture = Fixture { cluster, any, field };
        let down = Receiver::start().await;
        let rejecting = Receiver::start().await;
        down.fail(Some(StatusCode::SERVICE_UNAVAILABLE));
        rejecting.fail(Some(StatusCode::NOT_FOUND));
        let sinks = [fixture.webhook(&down, ""), fixture.webhook(&rejecting, "--payload state")];
        fixture.write(3, 1);
        let mut off_at = Vec::new();
        for sink in &sinks {
            off_at.push(fixture.wait_state(sink, "waiting").await["off_at"].take());
        }

        run_between(&fixture, FIRST_RUN_MINUTES + stopped, stopped).await;
        start_minutes_ago(&mut fixture.cluster, LAST_RUN_MINUTES).await;
        for (sink, off_at) in sinks.iter().zip(&off_at) {
            let was_retried = |status: &Value| {
                status["state"] != "waiting"
                    || status["next_try_at"].as_u64() > Some(now_ms() - DAY_MINUTES * MINUTE_MS)
            };
            let status = fixture.until(sink, "status", was_retried).await;
            assert_eq!(status["state"], "waiting", "one hour is left: {status}");
            let extension_ms = status["off_at"].as_u64().unwrap() - off_at.as_u64().unwrap();
            assert_eq!(
                extension_ms / MINUTE_MS,
                OFF_MINUTES,
                "only the shutdown extends the five days"
            );
        }

        run_between(&fixture, LAST_RUN_MINUTES, 0).await;
        for (sink, http_status) in sinks.iter().zip([503, 404]) {
            let status = fixture.wait_state(sink, "off").await;
            assert!(text(&status, "advice").contains("five days"), "{status}");
            assert_eq!([&status["status"], &status["dead_letters"]], [http_status, 0], "{status}");
        }
        assert!(fixture.any.read("/orgs/acme/audit").await.to_string().contains("halt_sink"));
        fixture.field.put("sensors:0", 2);
        wait_content(&fixture, FORMATION, "sensors:0", &json!({ "value": 2 })).await;

        for (sink, receiver) in sinks.iter().zip([&down, &rejecting]) {
            receiver.fail(None);
            fixture.sink(&format!("resume {sink}")).json();
            wait_delivered(&fixture, sink).await;
            fixture.wait_state(sink, "running").await;
        }
        assert_eq!(replayed(&down.events()).into_values().collect::<Vec<_>>(), [2, 1, 1]);
        let table = follow_chains(&rejecting.events());
        assert_eq!(table.values().map(|content| &content["value"]).collect::<Vec<_>>(), [2, 1, 1]);
    });
}

#[test]
fn a_sink_is_suspended_at_10000_dead_letters_and_loses_no_event() {
    const DOCUMENTS: u64 = 200;
    run_in_bursts(1, async |fixture| {
        let rounds = DEAD_LETTERS_MAX / DOCUMENTS + 1;
        let write = async |_: &str| (0..rounds).for_each(|round| fixture.write(DOCUMENTS, round));
        let dead_letters = overflow_and_redrive(&fixture, rounds * DOCUMENTS, write).await;
        // The report that would exceed the limit is rejected as a whole.
        let room = DEAD_LETTERS_MAX.checked_sub(dead_letters);
        assert!(room.is_some_and(|room| room < REPORT_ENTRIES_MAX as u64), "{dead_letters}");
    });
}

#[test]
fn a_sink_is_suspended_at_64_mib_of_dead_letters_and_loses_no_event() {
    const VALUE_BYTES: u64 = 800_000;
    run_in_bursts(1, async |fixture| {
        let fitting = DEAD_LETTER_BYTES_MAX / VALUE_BYTES;
        let write = async |sink: &str| {
            let value = random_text(VALUE_BYTES as usize);
            fixture.write(fitting, value.as_str());
            // A report is rejected as a whole, so no event that fits may share one with an event that doesn't.
            fixture.wait_cursor(sink, fitting, fitting).await;
            ["sensors:a", "sensors:b"]
                .iter()
                .for_each(|key| fixture.field.put(key, value.as_str()));
        };
        assert_eq!(overflow_and_redrive(&fixture, fitting + 2, write).await, fitting);
    });
}

/// Has a receiver reject the events that `write` causes until its sink is suspended, and then checks that a redrive
/// resumes the sink and delivers them all. Returns the number of dead letters at the suspension.
async fn overflow_and_redrive(
    fixture: &Fixture,
    events: u64,
    write: impl AsyncFnOnce(&str),
) -> u64 {
    fixture.any.patch("/orgs/acme", &json!({ "quotas": { "max_journal_bytes": 1 << 30 } })).await;
    let receiver = Receiver::start().await;
    receiver.reject(Some("sensors:"));
    let sink = fixture.webhook(&receiver, "--attempts-max 1 --batch-max 100");
    write(&sink).await;
    let status = fixture.wait_state(&sink, "suspended").await;
    assert!(text(&status, "advice").contains("dead-letter limit"), "{status}");

    receiver.reject(None);
    fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
    fixture.wait_cursor(&sink, events, 0).await;
    fixture.wait_state(&sink, "running").await;
    let delivered = receiver.events();
    let entry = |event: &Value| (text(event, "event_id"), text(event, "document_id"));
    let expected: BTreeMap<_, _> = delivered.iter().map(entry).collect();
    assert_eq!(expected.len() as u64, events);
    let bodies: Vec<_> = delivered.iter().map(|event| event.to_string().into_bytes()).collect();
    check_sink(&sink, &bodies, &expected, &mut BTreeMap::new());
    status["dead_letters"].as_u64().expect("a number")
}
