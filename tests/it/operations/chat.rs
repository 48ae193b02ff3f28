//! Notifiers post to Slack's and Mattermost's incoming webhooks over TLS, and handle each of their responses.
//!
//! Slack's are from <https://api.slack.com/changelog/2016-05-17-changes-to-errors-for-incoming-webhooks> and
//! <https://docs.slack.dev/apis/web-api/rate-limits>, and Mattermost's from its `HandleIncomingWebhook` and rate limiter.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Json, Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::webhooks::site;
use crate::support::certificates::TestCa;
use crate::support::site::{TIMEOUT, run};
use crate::support::wait_for;
use crate::support::webhook::behind_tls;

const RETRY_AFTER: Duration = Duration::from_secs(3);
/// Each webhook's first response. The later ones are `200 ok`.
const FAILURES: [(u16, &str); 8] = [
    (400, "invalid_payload"),
    (403, "action_prohibited"),
    (404, "channel_not_found"),
    (410, "channel_is_archived"),
    (429, "rate_limited"),
    (500, "rollup_error"),
    (400, r#"{"id":"web.incoming_webhook.invalid.app_error","status_code":400}"#),
    (429, "limit exceeded\n"),
];

/// When each webhook was called, and with which text.
type Posts = Arc<Mutex<[Vec<(Instant, String)>; FAILURES.len()]>>;

async fn respond(
    State(posts): State<Posts>,
    Path(hook): Path<usize>,
    Json(body): Json<Value>,
) -> (StatusCode, HeaderMap, &'static str) {
    let mut posts = posts.lock().unwrap();
    posts[hook].push((Instant::now(), body["text"].as_str().unwrap().to_owned()));
    let (status, text) = if posts[hook].len() == 1 { FAILURES[hook] } else { (200, "ok") };
    let mut headers = HeaderMap::new();
    if status == 429 {
        headers.insert("retry-after", RETRY_AFTER.as_secs().into());
    }
    (StatusCode::from_u16(status).unwrap(), headers, text)
}

#[test]
fn a_message_arrives_once_after_each_documented_failure_and_respects_the_rate_limit() {
    run(async || {
        let posts = Posts::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let plain = format!("http://{}", listener.local_addr().unwrap());
        let chat = Router::new().route("/events/{hook}", post(respond)).with_state(posts.clone());
        tokio::spawn(axum::serve(listener, chat).into_future());
        let authority = TestCa::new("chat");
        let url = behind_tls(&plain, &authority).await;

        let site = site(1).await;
        let own = authority.sign(2100);
        for (file, ca) in
            [("right.json", &authority.pem), ("wrong.json", &TestCa::new("other").pem)]
        {
            let credentials =
                json!({"ca": ca, "client_certificate": own.cert, "client_key": own.key});
            std::fs::write(site.operator.folder.join(file), credentials.to_string()).unwrap();
        }
        let set = |hook: usize, file: &str| {
            let options = format!("--webhook {url}/{hook} --credentials-file {file}");
            site.json(&format!("notifier set chat-{hook} --format slack --delay 0s {options}"));
        };
        set(0, "wrong.json");
        let untrusted = site.cli("notifier test chat-0 --org acme").failed(1);
        assert!(untrusted.contains("certificate"), "{untrusted}");
        (0..FAILURES.len()).for_each(|hook| set(hook, "right.json"));

        site.json("org update --max-formations 1");
        let is_settled = |one: &Value| one["delivered_at"].is_u64() && one["failure"].is_null();
        site.until("notifier list", |all| all.as_array().unwrap().iter().all(is_settled)).await;
        for (hook, (status, _)) in FAILURES.into_iter().enumerate() {
            let [failed, accepted] = wait_for("the retry", TIMEOUT, || {
                let mut sent = posts.lock().unwrap()[hook].clone();
                // Later messages are about the notifiers that have failed.
                sent.retain(|(_, text)| text.contains("max_formations"));
                std::future::ready(<[_; 2]>::try_from(sent))
            })
            .await;
            assert_eq!(failed.1, accepted.1);
            assert!(status != 429 || accepted.0 - failed.0 >= RETRY_AFTER, "{hook}");
        }
    });
}
