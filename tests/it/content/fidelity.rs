//! The API and a consumer that replays a sink both end up with what the devices have.

use peat_gateway_mesh::node::Change;
use serde_json::{Value, json};

use super::{FORMATION, TIMEOUT, put, wait_value, with_gateway};
use crate::support::cli::CommandOutput;
use crate::support::wait_for;

#[test]
fn numbers_in_json_text_arrive_exactly_as_written() {
    const NUMBERS: [&str; 4] =
        ["123456789012345678901234567890", "-0.12345678901234567890123456789", "1.10", "1E+2"];
    fn assert_exact(source: &str, text: &str) {
        for number in NUMBERS {
            assert!(text.contains(number), "{source} lacks {number}: {text}");
        }
    }
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        let api = fixture.cluster.any();
        let content = format!(r#"{{"n": [{}]}}"#, NUMBERS.join(", "));
        // The first arrives as a change, the second as a snapshot.
        let keys = ["routes:r", "tracks:t"];
        for key in keys {
            device.write(format!(r#"{{"key": "{key}", "json": {content}}}"#));
            fixture.wait_content(key, &serde_json::from_str(&content).expect("JSON")).await;
        }
        // The node keeps running after the end of its input.
        drop(device.0.stdin.take());

        let from_snapshot = json!({"sink_type": {"File": {"name": "late"}}, "start": "snapshot"});
        api.create("/orgs/acme/sinks", &from_snapshot).await;
        let lines = wait_for("both sinks", TIMEOUT, || async {
            let lines = fixture.sink_lines();
            if lines.len() >= 2 * keys.len() { Ok(lines) } else { Err(lines) }
        })
        .await;
        lines.iter().for_each(|line| assert_exact("a sink", line));

        let run = |line: &str| {
            let CommandOutput { code, stdout, stderr } = fixture.run(line);
            assert_eq!(code, 0, "{line}: {stderr}");
            assert_exact(line, &stdout);
        };
        for key in keys {
            for route in ["", "/changes"] {
                let path = format!("{FORMATION}/documents/{key}{route}");
                assert_exact(&path, &api.get(&path).await.expect("a response").body);
            }
            for verb in ["get", "history --changes"] {
                run(&format!("document {verb} field {key}"));
            }
            let path = format!("{FORMATION}/documents/{key}?fields=true");
            let body = api.get(&path).await.expect("a response").body;
            assert_exact(&path, body.split_once(r#""fields":"#).expect("fields").1);
        }
        let journal = api.get("/orgs/acme/journal").await.expect("a response");
        assert_exact("the journal", &journal.body);
        run("journal tail");
        assert_eq!(device.0.try_wait().expect("a status"), None);
    });
}

#[test]
fn mesh_node_exits_at_an_invalid_line_and_names_it() {
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        device.write("{\"key\":\"a:1\",\"fields\":{}}\n\n{\"key\":\"a\",\"fields\":{}}");
        let stderr = std::io::read_to_string(device.0.stderr.take().expect("stderr is piped"));
        let stderr = stderr.expect("text");
        assert!(stderr.contains("line 3") && stderr.contains("<collection>:<id>"), "{stderr}");
        assert_eq!(device.0.wait().expect("a status").code(), Some(2));
    });
}

#[test]
fn both_sides_of_a_conflict_reach_the_sink() {
    const KEY: &str = "orders:o";
    with_gateway(async |fixture| {
        let a = fixture.device("a", &[]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "base");
        wait_value(&b, KEY, "base").await;
        b.stop().await;
        a.stop().await;

        // The second write has the higher operation counter, so it wins against b's.
        let a = fixture.device("a", &[&fixture.gateway]).await;
        put(&a, KEY, "first");
        put(&a, KEY, "winner");
        fixture.wait_content(KEY, &json!({"v": "winner"})).await;
        let b = fixture.device("b", &[&fixture.gateway]).await;
        put(&b, KEY, "loser");
        let conflict = json!([{"action": "conflict", "path": ["v"], "value": "loser"}]);
        wait_for("the conflict patch", TIMEOUT, || async {
            let events = fixture.events(KEY);
            if events.iter().any(|event| event["patches"] == conflict) {
                Ok(())
            } else {
                Err(events)
            }
        })
        .await;
        fixture.wait_content(KEY, &json!({"v": "winner"})).await;
    });
}

#[test]
fn a_returning_device_does_not_roll_a_document_back() {
    const KEY: &str = "cells:alpha";
    with_gateway(async |fixture| {
        let new = json!({"v": "NEW"});
        let a = fixture.device("a", &[&fixture.gateway]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "OLD");
        fixture.wait_content(KEY, &json!({"v": "OLD"})).await;
        wait_value(&b, KEY, "OLD").await;
        b.stop().await;
        put(&a, KEY, "NEW");
        fixture.wait_content(KEY, &new).await;

        let b = fixture.device("b", &[&fixture.gateway]).await;
        fixture.wait_offers(&b, "b").await;
        assert_eq!(fixture.check(KEY, &new, false).await, Ok(()));

        b.stop().await;
        a.stop().await;
        let a = fixture.device("a", &[&fixture.gateway]).await;
        fixture.wait_offers(&a, "a").await;
        assert_eq!(fixture.check(KEY, &new, false).await, Ok(()));
        let events = fixture.events(KEY);
        assert!(events.iter().all(|event| event["received_from"].is_string()), "{events:?}");
    });
}

#[test]
fn an_unknown_version_marks_a_document_diverged_until_the_devices_agree() {
    const KEY: &str = "cells:alpha";
    with_gateway(async |fixture| {
        let old = json!({"v": "OLD"});
        let new = json!({"v": "NEW"});
        let a = fixture.device("a", &[]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "OLD");
        wait_value(&b, KEY, "OLD").await;
        b.stop().await;
        put(&a, KEY, "NEW");
        a.stop().await;
        let a = fixture.device("a", &[&fixture.gateway]).await;
        fixture.wait_content(KEY, &new).await;

        let b = fixture.device("b", &[&fixture.gateway]).await;
        wait_for("the diverged mark", TIMEOUT, || fixture.check(KEY, &new, true)).await;
        let document = fixture.document(KEY).await.expect("the document");
        let event = fixture.events(KEY).pop().expect("an event");
        assert_eq!(event["kind"], "snapshot");
        for versions in [&document["versions"], &event["versions"]] {
            let versions = versions.as_array().expect("versions");
            assert_eq!(versions.len(), 2, "{versions:?}");
            for (content, current, name, id) in
                [(&new, true, "a", a.id()), (&old, false, "b", b.id())]
            {
                let version = versions.iter().find(|version| version["content"] == *content);
                let version = version.unwrap_or_else(|| panic!("no {content} in {versions:?}"));
                assert_eq!(version["current"], current);
                // A device without a certificate may be known only by its key.
                let held_by = &version["held_by"];
                assert!(
                    *held_by == json!([name]) || *held_by == json!([id.to_string()]),
                    "{version}"
                );
            }
        }

        b.stop().await;
        let b = fixture.device("b", &[&fixture.gateway, &a.address()]).await;
        wait_value(&b, KEY, "NEW").await;
        fixture.wait_content(KEY, &new).await;
    });
}

#[test]
fn a_document_deleted_without_a_tombstone_and_re_created_has_its_new_content() {
    const KEY: &str = "commands:c0";
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&[]);
        for step in 0..3 {
            let fields = json!({"v": step, "only_before": true});
            device.write(json!({"key": KEY, "fields": fields}));
            fixture.wait_content(KEY, &fields).await;
        }
        device.write(json!({"key": KEY, "delete": "local"}));
        device.write(json!({"key": KEY, "fields": {"v": "NEW"}}));
        fixture.wait_content(KEY, &json!({"v": "NEW"})).await;
        assert_eq!(fixture.events(KEY).pop().expect("an event")["kind"], "snapshot");
        // The new history continues.
        device.write(json!({"key": KEY, "fields": {"v": "NEWER"}}));
        fixture.wait_content(KEY, &json!({"v": "NEWER"})).await;
    });
}

#[test]
fn the_last_write_wins_when_every_write_starts_a_fresh_history() {
    with_gateway(async |fixture| {
        let mut device = fixture.mesh_node(&["--history", "fresh"]);
        let keys = ["acks:0", "acks:1", "acks:2", "nodes:0", "nodes:1", "nodes:2"];
        for step in 0..5 {
            let fields = json!({"v": step});
            for key in keys {
                device.write(json!({"key": key, "fields": fields}));
            }
            for key in keys {
                fixture.wait_content(key, &fields).await;
            }
        }
        for key in keys {
            assert_eq!(fixture.document(key).await.expect("the document")["changes"], 1, "{key}");
        }
    });
}

#[test]
fn a_document_written_again_after_its_tombstone_arrives() {
    const KEY: &str = "alerts:x";
    with_gateway(async |fixture| {
        let mut device = fixture.device("a", &[&fixture.gateway]).await;
        for value in ["first", "second", "third"] {
            let content = json!({"v": value});
            put(&device, KEY, value);
            fixture.wait_content(KEY, &content).await;
            // On a new connection the device sends the previous tombstone again.
            device.set_online(false).await.expect("the device goes offline");
            device.set_online(true).await.expect("the device returns");
            fixture.wait_offers(&device, value).await;
            assert_eq!(fixture.check(KEY, &content, false).await, Ok(()));

            let delete = Change::Delete { key: KEY.to_owned(), reason: None };
            device.write(&delete).expect("the deletion succeeds");
            fixture.wait_content(KEY, &Value::Null).await;
        }
    });
}
