//! A Redis sink notices and repairs lost entries, and doesn't mistake consumed entries for lost ones.

use serde_json::{Value, json};

use super::{Fixture, TIMEOUT, random_text, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

/// Returns the sequences of the document events in a server's stream, in the server's order.
pub(super) async fn sequences(server: &Server) -> Vec<u64> {
    let events = server.events().await;
    let events = events.iter().filter_map(|event| serde_json::from_slice::<Value>(event).ok());
    events.filter_map(|event| event["sequence"].as_u64()).filter(|sequence| *sequence > 0).collect()
}

/// Waits until a sink has recorded `count` repairs and has delivered up to `head`, and returns the latest repair.
pub(super) async fn repaired(fixture: &Fixture, sink: &str, count: usize, head: u64) -> Value {
    let repairs = |status: &Value| status["repairs"].as_array().cloned().unwrap_or_default();
    fixture.until(sink, "status", |status| repairs(status).len() >= count).await;
    fixture.wait_cursor(sink, head, 0).await;
    let repairs = repairs(&fixture.wait_state(sink, "running").await);
    assert_eq!(repairs.len(), count, "{repairs:?}");
    repairs.into_iter().max_by_key(|repair| repair["began_at"].as_u64()).unwrap_or_default()
}

/// Pauses or resumes a sink. It resumes with the committed checkpoint, as it does under a new leader.
pub(super) async fn set_enabled(fixture: &Fixture, sink: &str, enabled: bool) {
    fixture.any.patch(&format!("/orgs/acme/sinks/{sink}"), &json!({ "enabled": enabled })).await;
    if !enabled {
        fixture.wait_state(sink, "paused").await;
        fixture.wait_worker_stopped(sink).await;
    }
}

/// Waits until a sink's reason for not delivering contains `part`, and returns the reason.
pub(super) async fn reason_with(fixture: &Fixture, sink: &str, part: &str) -> String {
    let has_part = |status: &Value| status["reason"].to_string().contains(part);
    text(&fixture.until(sink, "status", has_part).await, "reason")
}

#[test]
fn lost_entries_are_repaired_and_consumed_entries_are_not() {
    run_in_bursts(1, async |fixture| {
        // The user has only the documented permissions.
        let settings =
            "appendonly no\nuser app on >pw ~peat +eval +exists +xinfo +xrevrange +xadd +xtrim";
        let Some(mut redis) = Server::prepare(Kind::Redis).started(settings).await else { return };
        let url = format!("redis://app:pw@127.0.0.1:{}", redis.port);
        let sink_type = json!({ "Redis": { "stream": "peat", "url": url } });
        let sink = fixture.create(json!({ "sink_type": sink_type })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        redis.query(&["SAVE"]);

        for (head, consume) in
            [(6, ["XDEL", "peat", "3-0", "2-0"]), (9, ["XTRIM", "peat", "MAXLEN", "0"])]
        {
            redis.query(&consume);
            fixture.write(3, head);
            repaired(&fixture, &sink, 0, head).await;
        }

        redis.restart().await;
        let repair = repaired(&fixture, &sink, 1, 9).await;
        assert_eq!(repair["after"], 3, "the older dump is intact: {repair}");
        assert_eq!(sequences(&redis).await, Vec::from_iter(1..=9));

        redis.query(&["FLUSHALL"]);
        fixture.write(3, 12);
        assert!(
            text(&repaired(&fixture, &sink, 2, 12).await, "reason").contains("no longer exists")
        );
        assert_eq!(sequences(&redis).await, Vec::from_iter(1..=12));

        // The new stream has a higher ID and more entries than the one that was lost.
        set_enabled(&fixture, &sink, false).await;
        redis.query(&["DEL", "peat"]);
        fixture.sink(&format!("test {sink}")).json();
        redis.query(&["-r", "300", "XADD", "peat", "*", "event", "from another program"]);
        set_enabled(&fixture, &sink, true).await;
        assert!(text(&repaired(&fixture, &sink, 3, 12).await, "reason").contains("replaced"));
        assert_eq!(sequences(&redis).await, Vec::from_iter(1..=12));

        // The sink's entries are now several pages away from the end.
        redis.query(&["-r", "300", "XADD", "peat", "*", "event", "from another program"]);
        assert_eq!(fixture.sink(&format!("verify {sink}")).json()["comparison"]["equal"], 3);
    });
}

#[test]
fn an_event_that_was_overtaken_while_it_was_rejected_is_not_skipped() {
    run_in_bursts(1, async |fixture| {
        let Some(redis) = Server::prepare(Kind::Redis).started("proto-max-bulk-len 1mb").await
        else {
            return;
        };
        let sink = fixture.create(json!({ "sink_type": Kind::Redis.sink_type(redis.port) })).await;
        fixture.field.put("large:1", random_text(1_100_000));
        let is_rejected = |attempts: &Value| attempts.to_string().contains("proto-max-bulk-len");
        fixture.until(&sink, "attempts", is_rejected).await;
        fixture.write(1, 1);
        wait_for("the later event", TIMEOUT, || async {
            let found = sequences(&redis).await;
            if found == [2] { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
        set_enabled(&fixture, &sink, false).await;
        redis.query(&["CONFIG", "SET", "proto-max-bulk-len", "9mb"]);
        set_enabled(&fixture, &sink, true).await;
        fixture.sink(&format!("dead-letters redrive {sink} --all"));
        fixture.wait_cursor(&sink, 2, 0).await;
        assert!(sequences(&redis).await.contains(&1));
    });
}

#[test]
fn a_full_server_is_trimmed_to_maxlen_and_otherwise_reported() {
    run_in_bursts(1, async |fixture| {
        let Some(redis) = Server::prepare(Kind::Redis).started("appendonly no").await else {
            return;
        };
        let sink = fixture.create(json!({ "sink_type": Kind::Redis.sink_type(redis.port) })).await;
        fixture.write(40, random_text(100_000));
        fixture.wait_cursor(&sink, 40, 0).await;
        redis.query(&["CONFIG", "SET", "maxmemory", "3mb"]);
        fixture.write(1, 1);
        assert!(reason_with(&fixture, &sink, "OOM command not allowed").await.contains("--maxlen"));
        // A maxlen that frees nothing doesn't let the sink exceed maxmemory.
        fixture.sink(&format!("update {sink} --maxlen 1000")).json();
        reason_with(&fixture, &sink, "lower the sink's maxlen").await;
        fixture.sink(&format!("update {sink} --maxlen 2")).json();
        repaired(&fixture, &sink, 0, 41).await;
        assert_eq!(sequences(&redis).await.last(), Some(&41));
    });
}
