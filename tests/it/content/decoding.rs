//! Encrypted values and encoded records become JSON only for the sinks and reads that opt in.

use serde_json::{Value, json};

use super::{FORMATION, Fixture, TIMEOUT, put_fields, with_gateway};
use crate::support::cli::text;
use crate::support::{deliveries, wait_for};

/// The bytes 0 to 31, and `{"lat":48.10,"ssn":"SECRET"}` encrypted with them by Python's `cryptography`.
const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const ENCRYPTED: &str =
    "ENC:v1:AQIDBAUGBwgJCgsMfsg2tJi2yrJ0jFJ3PDGZWyxh29zEKBOX5AvbWUXBYwR6RngGwtdv0BNRII0=";
const WRONG_KEY: &str = "AQECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

fn set_key(fixture: &Fixture, key: &str) -> Value {
    let file = fixture.cluster.directory().join("peat-node.env");
    std::fs::write(
        &file,
        format!("PEAT_NODE_SHARED_KEY=AAAA\r\nPEAT_NODE_ENCRYPTION_KEY={key}\r\n"),
    )
    .expect("it is written");
    fixture.ok(&format!("formation application-key set field --key-file {}", text(&file)))
}

/// Waits until the sink `plain` has delivered this content.
async fn wait_delivered(fixture: &Fixture, key: &str, content: &Value) {
    wait_for(&format!("{key} = {content}"), TIMEOUT, || async {
        let events = fixture.events(key);
        if events.iter().any(|event| event["after"] == *content) { Ok(()) } else { Err(events) }
    })
    .await;
}

#[test]
fn chosen_sinks_and_reads_get_plaintext_and_the_state_keeps_ciphertext() {
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        let sink = json!({
            "name": "plain", "sink_type": {"File": {"name": "plain"}}, "payload": "state", "redact": {"drop": ["ssn"]},
        });
        let sink = deliveries::text(&api.create("/orgs/acme/sinks", &sink).await, "sink_id");
        let device = fixture.device("a", &[&fixture.gateway]).await;
        let stored = json!({"value": ENCRYPTED});
        put_fields(&device, "orders:1", &stored);
        // A receiver that has the key could read the dropped field.
        let status = format!("/orgs/acme/sinks/{sink}/status");
        fixture.wait_text(&status, "withheld encoded content of orders:1").await;
        fixture.ok("sink decode plain --decrypt --records --yes");
        set_key(&fixture, WRONG_KEY);
        fixture.ok("sink seek plain --to snapshot");
        fixture.wait_text(&status, "failed to decrypt orders:1").await;
        assert_eq!(fixture.ok("formation application-key show field")["unreadable"], 1);
        let read = api.get(&format!("{FORMATION}/documents/orders:1?decrypt=true")).await.unwrap();
        assert_eq!((read.status, &read.json()["code"]), (409, &json!("decryption_failed")));

        assert_eq!(
            set_key(&fixture, KEY),
            json!({"configured": true, "readable": 1, "unreadable": 0})
        );
        fixture.ok("sink seek plain --to snapshot");
        wait_delivered(&fixture, "orders:1", &json!({"lat": 48.1})).await;
        let message = |payload: Value| json!({"kind": "peat.nats-bridge", "subject": "a.b", "payload": payload});
        put_fields(&device, "orders:2", &stored);
        put_fields(&device, "tracks:2", &stored);
        put_fields(&device, "bridge:1", &message(json!(r#"{"n":1}"#)));
        for key in ["orders:2", "tracks:2"] {
            wait_delivered(&fixture, key, &json!({"lat": 48.1})).await;
        }
        wait_delivered(&fixture, "bridge:1", &message(json!({"n": 1}))).await;
        assert_eq!(
            fixture.ok("document get field bridge:1 --decode")["content"],
            message(json!({"n": 1}))
        );
        assert_eq!(fixture.ok("document get field orders:1 --decrypt")["content"]["ssn"], "SECRET");
        fixture.wait_text("/orgs/acme/audit", "plaintext/acme/field").await;

        assert_eq!(fixture.ok("document get field orders:2")["content"], stored);
        let journal = api.get("/orgs/acme/journal").await.unwrap().body;
        assert!(journal.contains(ENCRYPTED) && !journal.contains("48.1"), "{journal}");
        // Whoever may list a sink's deliveries doesn't get its permission to decrypt.
        let recent = format!("/orgs/acme/sinks/{sink}/recent-events");
        fixture.wait_text(&recent, "tracks:2").await;
        let recent = api.get(&recent).await.unwrap().body;
        assert!(!recent.contains("48.1") && !recent.contains("SECRET"), "{recent}");
        let lines = fixture.sink_lines();
        assert!(lines.iter().all(|line| !line.contains("SECRET")), "{lines:?}");
        let is_plain = |line: &String| line.contains("48.10");
        assert!(lines.iter().any(is_plain), "numbers stay as written: {lines:?}");
        assert!(
            !lines.iter().any(|line| is_plain(line) && line.contains(r#""patches""#)),
            "{lines:?}"
        );

        let viewer = json!({"name": "reader", "role": "document-reader", "org_id": "acme"});
        let bearer = format!(
            "Bearer {}",
            deliveries::text(&api.create("/access/tokens", &viewer).await, "secret")
        );
        for (query, status) in [("decode", 200), ("decrypt", 403)] {
            let url = format!(
                "{}{FORMATION}/documents/orders:1?{query}=true",
                fixture.cluster.nodes[0].url()
            );
            let client = reqwest::Client::builder().no_proxy().build().unwrap();
            assert_eq!(
                client.get(url).header("authorization", &bearer).send().await.unwrap().status(),
                status
            );
        }
    });
}
