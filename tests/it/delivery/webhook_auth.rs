//! Basic authentication for webhooks.

use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tokio::net::TcpListener;

use super::run_scenario;

/// Starts an endpoint that accepts these logins and echoes any other, and returns its host and path.
async fn endpoint(logins: [&'static str; 2]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let location = format!("{}/in", listener.local_addr().expect("its address"));
    let router = axum::Router::new().fallback(move |headers: HeaderMap| async move {
        let given = headers.get("authorization").and_then(|value| value.to_str().ok());
        let given = given.unwrap_or_default();
        if logins.iter().any(|login| given == format!("Basic {}", STANDARD.encode(login))) {
            (StatusCode::OK, String::new())
        } else {
            (StatusCode::UNAUTHORIZED, format!("unknown login {given}"))
        }
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    location
}

#[test]
fn login_in_the_url_or_the_credentials_is_sent_and_never_shown() {
    run_scenario(1, async |fixture| {
        let location = endpoint(["hooks:c4nary/@", "c4nary-key:"]).await;
        let create = |login: &str, credentials: &serde_json::Value| {
            let file = fixture.file("credentials", &credentials.to_string());
            let url = format!("http://{login}{location}");
            fixture.sink(&format!("create --test --webhook {url} --credentials-file {file}"))
        };
        for (login, credentials) in [
            ("hooks:c4nary%2F@@", json!({})),
            ("c4nary-key@", json!({})),
            ("", json!({ "user": "hooks", "password": "c4nary/@" })),
        ] {
            let sink = create(login, &credentials).json();
            assert_eq!(sink["sink_type"]["Webhook"]["url"], format!("http://{location}"));
        }
        for (login, credentials, error) in [
            ("hooks:c4nary@", json!({}), "unknown login Basic [hidden]"),
            ("hooks:c4nary/@@", json!({}), "percent-encode"),
            ("hooks:/c4nary@", json!({}), "percent-encode"),
            ("hooks:c4nary@", json!({ "bearer_token": "t" }), "remove one of them"),
            ("hooks:c4nary@", json!({ "headers": { "Authorization": "t" } }), "remove one of them"),
            ("", json!({ "user": "a:b", "password": "c4nary" }), "must not contain ':'"),
        ] {
            let output = create(login, &credentials);
            let is_explained = output.stderr.contains(error) && !output.stderr.contains("c4nary");
            assert!(output.code != 0 && is_explained, "{login}: {}", output.stderr);
        }
        let audit = fixture.any.read("/orgs/acme/audit?limit=1000").await.to_string();
        let log = std::fs::read_to_string(&fixture.cluster.nodes[0].log).expect("the log");
        assert!(audit.contains(&location) && !(audit + &log).contains("c4nary"));
    });
}
