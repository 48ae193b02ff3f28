//! What a receiver quotes reaches only those who may read it.

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{APPLICATION_KEY, FIELD, call, ok, sink, site, token};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::wait_for;

/// `{"lat":48.10,"ssn":"SECRET"}`, encrypted with the application key.
const ENCRYPTED: &str =
    "ENC:v1:AQIDBAUGBwgJCgsMfsg2tJi2yrJ0jFJ3PDGZWyxh29zEKBOX5AvbWUXBYwR6RngGwtdv0BNRII0=";
const PLAINTEXT: &str = "SECRET";
const CONTENT: &str = "MEASLES";
/// The path of a notifier's URL. Unlike a sink's, it is a secret.
const URL_SECRET: &str = "HOOKTOKEN42";

/// Starts a receiver that rejects every event, and quotes its URL and its content.
async fn quoting_receiver() -> String {
    let quote = async |uri: Uri, body: String| {
        let event: Value = serde_json::from_str(&body).expect("JSON");
        (StatusCode::UNPROCESSABLE_ENTITY, format!("{uri} can't store {}", event["after"]))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/in", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(quote)).into_future());
    url
}

/// Returns everything that a caller can read about the failures of these sinks.
async fn failures(site: &Site, token: &str, sinks: &[String]) -> String {
    let parts = sinks.iter().flat_map(|sink| {
        ["status", "attempts", "dead-letters"].map(|part| format!("{sink}/{part}"))
    });
    let mut all = String::new();
    for path in parts.chain(
        ["/problems", "/health", "/orgs/acme/audit", "/orgs/acme/notifiers"].map(str::to_owned),
    ) {
        all += &call(site, token, &format!("GET {path}"), Value::Null).await.to_string();
    }
    all
}

#[test]
fn a_quote_needs_the_permission_to_read_documents_and_ends_with_an_erasure() {
    run(async || {
        let site = site().await;
        let url = quoting_receiver().await;
        ok(&site, &format!("PUT {FIELD}/application-key"), json!({ "key": APPLICATION_KEY })).await;
        let sinks = ["plain", "sealed"].map(|name| {
            sink(&site, &format!("--name {name} --collection {name} --webhook {url} --payload state --attempts-max 1"))
        });
        site.json("sink decode sealed --decrypt --yes");
        site.json(&format!("notifier set ops --webhook {url}/{URL_SECRET} --delay 0s"));
        let mut device = site.join("truck", "");
        device.write("plain:1", CONTENT);
        device.send(&json!({ "key": "sealed:1", "fields": { "value": ENCRYPTED } }));
        for name in ["plain", "sealed"] {
            site.until(&format!("sink dead-letters list {name}"), |all| all[0].is_object()).await;
            site.until(&format!("sink attempts {name}"), |all| all[0].is_object()).await;
        }
        site.until("problems", |all| all.to_string().contains("notifier ops fails")).await;

        let reader = failures(&site, &token(&site, "integrator").await, &sinks).await;
        assert!(reader.contains(CONTENT), "{reader}");
        assert!(!reader.contains(PLAINTEXT) && !reader.contains(URL_SECRET), "{reader}");
        let viewer = failures(&site, &token(&site, "org-viewer").await, &sinks).await;
        assert!(viewer.contains("422"), "{viewer}");
        let diagnostics = ok(&site, "GET /cluster/diagnostics", Value::Null).await.to_string();
        let log = std::fs::read_to_string(site.cluster.directory().join("node-1.log")).unwrap();
        for text in [viewer, diagnostics, log] {
            assert!(
                [CONTENT, PLAINTEXT, URL_SECRET].iter().all(|marker| !text.contains(marker)),
                "{text}"
            );
        }
        site.operator.run("peat-gateway snapshot save saved");
        let snapshot = std::fs::read(site.operator.folder.join("saved")).unwrap();
        let snapshot = String::from_utf8_lossy(&snapshot);
        assert!(!snapshot.contains(PLAINTEXT) && !snapshot.contains(URL_SECRET));

        site.json("document erase field plain:1 --yes");
        wait_for("the erasure of the quote", TIMEOUT, || async {
            let text = failures(&site, ADMIN_TOKEN, &sinks).await;
            if text.contains(CONTENT) { Err(text) } else { Ok(()) }
        })
        .await;
    });
}
