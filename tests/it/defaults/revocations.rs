//! A revoked device stays out, or the operator hears why it doesn't.

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::support::api::Api;
use crate::support::now_ms;
use crate::support::site::{Site, run};

const DAY_MS: u64 = 86_400_000;

#[test]
fn a_new_token_has_one_use_and_seven_days_unless_it_asks_for_more() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        let plain = json!({"app_id": "field", "label": "api"});
        for token in [
            site.json("token create field --label cli"),
            api.create("/orgs/acme/tokens", &plain).await,
        ] {
            let left_ms = token["expires_at"].as_u64().unwrap() - now_ms();
            assert_eq!((&token["max_uses"], left_ms.div_ceil(DAY_MS)), (&json!(1), 7));
        }
        let open = site.json("token create field --label open --uses unlimited --expires-in never");
        assert_eq!((&open["max_uses"], &open["expires_at"]), (&Value::Null, &Value::Null));
        for zero in ["--uses 0", "--expires-in 0"] {
            site.cli(&format!("token create field --org acme --label zero {zero}")).failed(2);
        }
    });
}

#[test]
fn a_revoked_device_cannot_enroll_again_with_its_token() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let created = site.json("token create field --label drones --uses 10");
        std::fs::write(site.operator.folder.join("token"), created["token"].as_str().unwrap())
            .unwrap();
        let enroll = |name: &str, key: &str| {
            site.cli(&format!(
                "enrollment request {name} --org acme --formation field --key-file {key} --token-file token"
            ))
        };
        let revoke = |line: &str| {
            site.cli(&format!("certificate revoke {line} --org acme --formation field")).failed(0)
        };
        for name in ["a", "b", "c"] {
            assert_eq!(enroll(name, name).code, 0);
        }

        assert!(revoke("a --keep-token").contains("peat-gateway token revoke"));
        assert_eq!(enroll("a", "a2").code, 0);

        let notes = revoke("b");
        assert!(
            notes.contains("certificates expire: a, c") && !notes.contains("warning"),
            "{notes}"
        );
        assert!(enroll("b", "b2").failed(5).contains("token_refused"));
        assert_eq!(enroll("c", "c").code, 0, "an enrolled device still renews");

        site.json("formation update field --policy open --mesh-access secret");
        let notes = revoke("c");
        assert!(
            notes.contains("--policy controlled") && notes.contains("--mesh-access certified"),
            "{notes}"
        );
    });
}

/// Starts a proxy that fails every preview and forwards all other requests, and returns its URL.
async fn without_previews(api: Api) -> String {
    let forward = move |request: Request| respond(api.clone(), request);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(forward)).into_future());
    url
}

async fn respond(api: Api, request: Request) -> (StatusCode, String) {
    let (parts, body) = request.into_parts();
    let path = parts.uri.to_string();
    if path.contains("affected-devices") || path.contains("dry_run") {
        let problem = json!({"status": 500, "code": "internal", "detail": "no preview"});
        return (StatusCode::INTERNAL_SERVER_ERROR, problem.to_string());
    }
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let body = serde_json::from_slice::<Value>(&body).ok();
    let response = api.send(parts.method, &path, body.as_ref(), &[]).await.unwrap();
    (StatusCode::from_u16(response.status).unwrap(), response.body)
}

#[test]
fn a_failed_preview_prevents_neither_a_revocation_nor_a_deletion() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("certificate certify lost --formation field");
        site.json("sink create --name out --file out");
        let url = without_previews(site.cluster.any()).await;
        for command in
            ["certificate revoke lost --formation field --reason lost", "sink delete out"]
        {
            let printed = site.cli(&format!("{command} --org acme --url {url}")).failed(0);
            assert!(printed.contains("warning: could not"), "{printed}");
        }
        assert_eq!(site.json("certificate get lost --formation field")["revoked"], true);
        assert_eq!(site.json("sink list"), json!([]));
    });
}
