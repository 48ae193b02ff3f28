//! Versions and tombstones that reach the gateway through other devices.

use peat_gateway_mesh::node::Change;
use serde_json::{Value, json};

use super::{Fixture, TIMEOUT, put, wait_value, with_gateway};
use crate::support::wait_for;

const KEY: &str = "platforms:p";

/// The gateway has version 4 from the writer, which has left. Then a courier hands version 2 to the base station.
async fn hand_over_old_version(fixture: &Fixture) -> peat_gateway_mesh::node::MeshNode {
    let writer = fixture.device("writer", &[]).await;
    let courier = fixture.device("courier", &[&writer.address()]).await;
    put(&writer, KEY, "2");
    wait_value(&courier, KEY, "2").await;
    courier.stop().await;
    put(&writer, KEY, "3");
    writer.stop().await;
    let base = fixture.device("base", &[&fixture.gateway]).await;
    let writer = fixture.device("writer", &[&fixture.gateway]).await;
    fixture.wait_content(KEY, &json!({"v": "3"})).await;
    put(&writer, KEY, "4");
    fixture.wait_content(KEY, &json!({"v": "4"})).await;
    writer.stop().await;
    let courier = fixture.device("courier", &[&base.address()]).await;
    wait_value(&base, KEY, "2").await;
    courier.stop().await;
    fixture.wait_offers(&base, "base").await;
    base
}

#[test]
fn version_field_rejects_a_couriers_old_copy() {
    with_gateway(async |fixture| {
        fixture.ok("formation policy set field platforms --version-field v");
        let _base = hand_over_old_version(&fixture).await;
        assert_eq!(fixture.check(KEY, &json!({"v": "4"}), false).await, Ok(()));
    });
}

#[test]
fn undecidable_version_is_counted_as_diverged_until_it_is_resolved() {
    with_gateway(async |fixture| {
        let _base = hand_over_old_version(&fixture).await;
        fixture.wait_text("/document-totals", r#""diverged":1"#).await;
        fixture
            .wait_text("/metrics", r#"peat_documents_diverged{formation="field",org="acme"} 1"#)
            .await;
        let document = fixture.document(KEY).await.unwrap();
        let writers =
            document["versions"].as_array().unwrap().iter().find(|one| one["content"]["v"] == "4");
        assert_eq!(writers.unwrap()["current"], true, "{document}");

        assert_eq!(fixture.ok(&format!("document resolve field {KEY}"))["diverged"], false);
        fixture.wait_content(KEY, &json!({"v": "4"})).await;
        fixture.wait_text("/document-totals", r#""diverged":0"#).await;
    });
}

#[test]
fn device_that_missed_a_deletion_does_not_bring_the_document_back() {
    with_gateway(async |fixture| {
        let a = fixture.device("a", &[&fixture.gateway]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        put(&a, KEY, "1");
        wait_value(&b, KEY, "1").await;
        fixture.wait_content(KEY, &json!({"v": "1"})).await;
        b.stop().await;
        a.write(&Change::Delete { key: KEY.into(), reason: None }).unwrap();
        fixture.wait_content(KEY, &Value::Null).await;
        // Within ten seconds, every copy is taken for one that the tombstone has yet to reach.
        let deleted_at = fixture.document(KEY).await.unwrap()["last_modified"].as_u64().unwrap();
        wait_for("an old deletion", TIMEOUT, || async {
            if crate::support::now_ms() > deleted_at + 10_000 { Ok(()) } else { Err(()) }
        })
        .await;

        let b = fixture.device("b", &[&fixture.gateway]).await;
        fixture.wait_offers(&b, "b").await;
        assert_eq!(fixture.check(KEY, &Value::Null, false).await, Ok(()));
    });
}
