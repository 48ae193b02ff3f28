//! API tokens and sessions on three nodes: created on one node, and accepted and revoked on all of them.

use std::time::Duration;

use serde_json::json;

use super::{call, send, text, token};
use crate::support::api::Api;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn tokens_and_sessions_are_valid_on_every_node_and_revoked_on_every_node_immediately() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let admin = cluster.any();
        let urls: Vec<_> = cluster.nodes.iter().map(|node| node.url()).collect();
        admin.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let operator = token(&admin, "org-operator", Some("acme"), None).await;
        rotate_and_revoke_a_token(&admin, &urls).await;
        limit_tokens(&admin, &urls).await;
        share_an_idempotency_key(&urls[0], &operator).await;
        use_cookies(&urls, &operator).await;

        // Without a quorum, an existing session can still read, and the administrator can still sign in.
        let cookie = sign_in(&urls[0], &operator).await;
        cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
        let interim = sign_in(&urls[0], ADMIN_TOKEN).await;
        let read = async |cookie: &str| {
            send(&urls[0], "GET /orgs/acme?consistency=stale", &[("cookie", cookie)], "")
                .await
                .status
        };
        assert_eq!([read(&cookie).await, read(&interim).await], [200, 200]);

        // Changing the admin token invalidates the administrator's sessions.
        cluster.nodes[1].start();
        cluster.api(0).read("/orgs").await;
        let stored = sign_in(&urls[0], ADMIN_TOKEN).await;
        cluster.nodes[0].kill();
        cluster.nodes[0].set("PEAT_ADMIN_TOKEN", "another-token-of-the-administrator");
        cluster.nodes[0].start();
        cluster.api(0).read("/readyz").await;
        assert_eq!(
            [read(&cookie).await, read(&interim).await, read(&stored).await],
            [200, 401, 401]
        );
    });
}

/// Returns each node's response status for a bearer token.
async fn statuses(urls: &[String], token: &str) -> Vec<u16> {
    futures_util::future::join_all(
        urls.iter().map(async |url| call(url, token, "GET /orgs/acme", "").await.status),
    )
    .await
}

async fn sign_in(url: &str, token: &str) -> String {
    let response = call(url, token, "POST /session", "").await;
    let (cookie, attributes) =
        response.header("set-cookie").expect(&response.body).split_once(';').expect("attributes");
    assert!(cookie.starts_with("__Host-peat-"));
    assert_eq!(attributes, " Path=/; HttpOnly; SameSite=Strict; Secure");
    cookie.to_owned()
}

async fn rotate_and_revoke_a_token(admin: &Api, urls: &[String]) {
    let created = admin
        .create(
            "/access/tokens",
            &json!({ "name": "deploy", "role": "org-viewer", "org_id": "acme" }),
        )
        .await;
    let first = text(&created["secret"]);
    let path = format!("/access/tokens/{}", text(&created["api_token_id"]));
    assert_eq!(statuses(urls, &first).await, [200; 3]);
    let page = admin.get("/access/tokens?org_id=acme&limit=1").await.expect("a response");
    let next = page.header("link").expect("a next page").split(['<', '>']).nth(1).expect("a path");
    wait_for("the token's last use", TIMEOUT, || async {
        let listed = admin.read(next).await;
        assert_eq!((&listed[0]["name"], listed[0].get("secret")), (&json!("deploy"), None));
        listed[0]["last_used_at"].as_u64().ok_or(listed)
    })
    .await;
    let rotate = async |overlap_ms: u64| {
        text(
            &admin.create(&format!("{path}/rotate"), &json!({ "overlap_ms": overlap_ms })).await["secret"],
        )
    };
    let second = rotate(600_000).await;
    assert_eq!([statuses(urls, &first).await, statuses(urls, &second).await], [[200; 3]; 2]);
    let cookie = sign_in(&urls[0], &second).await;
    let third = rotate(0).await;
    assert_eq!([statuses(urls, &second).await, statuses(urls, &third).await], [[401; 3], [200; 3]]);
    assert_eq!(send(&urls[1], "GET /session", &[("cookie", &cookie)], "").await.status, 401);
    assert_eq!(call(&urls[0], ADMIN_TOKEN, &format!("DELETE {path}"), "").await.status, 204);
    assert_eq!(statuses(urls, &third).await, [401; 3]);
}

async fn limit_tokens(admin: &Api, urls: &[String]) {
    for (network, valid_for_ms, status) in
        [("127.0.0.0/8", 600_000, 200), ("192.0.2.0/24", 600_000, 401), ("127.0.0.1", 1000, 401)]
    {
        let body = json!({
            "name": network, "role": "platform-auditor", "networks": [network], "valid_for_ms": valid_for_ms
        });
        let secret = text(&admin.create("/access/tokens", &body).await["secret"]);
        wait_for(network, TIMEOUT, || async {
            let found = statuses(urls, &secret).await;
            if found == [status; 3] { Ok(()) } else { Err(found) }
        })
        .await;
    }
}

/// Two callers that use the same idempotency key don't collide, and the audit log distinguishes them.
async fn share_an_idempotency_key(url: &str, operator: &str) {
    for (token, app) in [(ADMIN_TOKEN, "one"), (operator, "two")] {
        let headers = [("authorization", &*format!("Bearer {token}")), ("idempotency-key", "k")];
        let created = send(
            url,
            "POST /orgs/acme/formations",
            &headers,
            &json!({ "app_id": app }).to_string(),
        )
        .await;
        assert_eq!(created.json()["app_id"], app, "{created:?}");
    }
    let entries =
        call(url, ADMIN_TOKEN, "GET /orgs/acme/audit?action=create_formation", "").await.json();
    let actor = &entries[0]["actor"];
    assert_eq!(
        [&actor["principal"], &actor["method"]],
        ["org-operator (token of acme)", "api_token"]
    );
}

async fn use_cookies(urls: &[String], operator: &str) {
    let mut cookies = Vec::new();
    for url in urls {
        cookies.push(sign_in(url, operator).await);
    }
    let with = async |number: usize, request: &str, headers: &[(&str, &str)], body: &str| {
        let headers = [headers, &[("cookie", &cookies[number])]].concat();
        send(&urls[(number + 1) % 3], request, &headers, body).await
    };
    let ui = ("x-peat-ui", "1");
    let own_page = ("sec-fetch-site", "same-origin");
    for headers in [
        vec![],
        vec![ui],
        vec![own_page],
        vec![ui, ("sec-fetch-site", "same-site")],
        vec![ui, ("origin", "http://127.0.0.1:9")],
    ] {
        assert_eq!(
            with(0, "DELETE /session", &headers, "").await.json()["code"],
            "cross_site_request",
            "{headers:?}"
        );
    }
    assert_eq!(with(0, "DELETE /session", &[ui, ("origin", &urls[1])], "").await.status, 204);
    assert_eq!(with(0, "GET /session", &[], "").await.status, 401);
    assert_eq!(
        with(1, "GET /access/sessions?mine=true", &[], "")
            .await
            .json()
            .as_array()
            .expect("a list")
            .len(),
        2
    );
    assert_eq!(
        with(1, "DELETE /session", &[ui, own_page], r#"{"everywhere":true}"#).await.status,
        204
    );
    assert_eq!(with(2, "GET /session", &[], "").await.status, 401);
}
