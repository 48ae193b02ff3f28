//! Sessions are revalidated with refresh tokens, at a provider that revokes a sign-in if one is redeemed twice.

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{call, field, new_token, wait_for_caller, whoami};
use crate::sign_in::{Fixture, TIMEOUT, assert_response};
use crate::support::wait_for;

#[test]
fn sessions_streams_and_api_tokens_follow_the_provider_on_every_node() {
    Fixture::run_with(3, &[("PEAT_SESSION_REVALIDATION_S", "1")], async |fixture| {
        fixture.add_corp().await;
        fixture.provider.control("people", json!({"refresh": true})).await;
        let apis = [0, 1, 2].map(|node| fixture.cluster.api(node));
        let ann = fixture.corp_session("ann").await;

        // Each of these requests has the session revalidated.
        let names: Vec<_> = (0..9).map(|number| format!("script{number}")).collect();
        let create = |(api, name)| new_token(api, &ann, name);
        let created =
            join_all(apis.iter().cycle().zip(names.iter().map(String::as_str)).map(create));
        let tokens: Vec<_> = created.await.iter().map(|made| field(made, "secret")).collect();
        let token = &tokens[0];
        let derived = field(&new_token(&apis[1], token, "derived").await, "secret");
        // The log's signing key counts too.
        fixture.cluster.wait_recovery_logs().await;
        let in_use = apis[0].read("/cluster/keys/in-use").await;
        let secrets: u64 = in_use.as_object().unwrap().values().filter_map(Value::as_u64).sum();
        assert!(secrets >= 3, "a key rotation covers two client secrets and the session: {in_use}");

        // A token has no more permissions than its creator has now.
        let people = json!({"refresh": true, "groups": {"ann": ["staff"]}});
        fixture.provider.control("people", people).await;
        wait_for_caller(&apis[2], &derived, 401, "no longer has all permissions").await;
        assert_eq!(whoami(&apis[0], &ann).await.json()["grants"], json!([]));
        assert_response(&apis[0].get("/access/tokens").await.unwrap(), 200, "\"suspended\"");
        fixture.provider.control("people", json!({"refresh": true})).await;
        wait_for_caller(&apis[1], token, 200, "org-admin").await;

        // An outage costs nothing within the grace period, except on a node whose limits are a second.
        let leader = fixture.cluster.leader().await;
        let strict = if leader == 1 { 2 } else { 1 };
        fixture.faults(json!({"down": true})).await;
        fixture.cluster.nodes[leader].wait_logged("failed to revalidate a session").await;
        assert_response(&whoami(&apis[strict], &ann).await, 200, "org-admin");
        let node = &mut fixture.cluster.nodes[strict];
        node.kill();
        node.set("PEAT_SESSION_GRACE_S", "1");
        node.set("PEAT_API_TOKEN_UNVERIFIED_S", "1");
        node.start();
        fixture.cluster.wait_ready().await;
        wait_for_caller(&apis[strict], &ann, 401, "did not confirm this session in time").await;
        wait_for_caller(&apis[strict], token, 401, "has not signed in recently").await;
        fixture.faults(json!({})).await;
        let after = new_token(&apis[0], &ann, "after").await;
        assert_response(&after, 201, "suspends_at");
        // A scraper with such a token learns of the suspension, which comes long before the expiration.
        let metrics =
            call(&apis[0], &field(&after, "secret"), "GET /metrics", Value::Null).await.body;
        let mut lines = metrics.lines();
        let reported =
            lines.find_map(|line| line.strip_prefix("peat_scrape_token_expiry_timestamp_seconds "));
        let reported_ms = reported.unwrap().parse::<u64>().unwrap() * 1000;
        assert!(reported_ms.abs_diff(after.json()["suspends_at"].as_u64().unwrap()) < 86_400_000);

        // The provider deletes the account without sending a logout.
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let streams =
            join_all([&ann, token].map(|credential| {
                client.get(fixture.url(0, "/watch")).bearer_auth(credential).send()
            }));
        let streams =
            streams.await.into_iter().map(|opened| opened.unwrap().error_for_status().unwrap());
        let streams: Vec<_> = streams.collect();
        fixture.provider.control("people", json!({"refresh": true, "deleted": ["ann"]})).await;
        wait_for_caller(&apis[0], &ann, 401, "revoked").await;
        for (api, token) in apis.iter().zip([token, &derived, &tokens[1]]) {
            assert_response(&whoami(api, token).await, 401, "suspended");
        }
        let ended = join_all(streams.into_iter().map(reqwest::Response::bytes));
        tokio::time::timeout(TIMEOUT, ended).await.expect("the streams end");
        fixture.assert_audited("sign_out", "invalid_grant").await;

        // A new owner doesn't revive the secret that the leaver knows.
        let rotated = fixture.cli("api-token rotate script0 --org acme").json();
        assert_response(&whoami(&apis[0], token).await, 401, "revoked");
        let secret = rotated["secret"].as_str().unwrap();
        assert_response(&call(&apis[0], secret, "GET /orgs/acme", Value::Null).await, 200, "");
        fixture.cluster.wait_equal().await;
        let kept = || async { apis[0].read("/cluster/keys/in-use").await };
        wait_for("the refresh token to be deleted", TIMEOUT, || async {
            let now = kept().await;
            if now == in_use { Err(now) } else { Ok(()) }
        })
        .await;
    });
}

#[test]
fn neither_a_second_sign_in_nor_a_proxys_error_ends_a_session() {
    Fixture::run(1, async |fixture| {
        fixture.add_corp().await;
        fixture.provider.control("people", json!({"refresh": true, "single": true})).await;
        let api = fixture.cluster.api(0);
        let browser = fixture.corp_session("ann").await;
        let terminal = fixture.corp_session("ann").await;
        // Creating a token has the session revalidated.
        assert_response(&new_token(&api, &browser, "first").await, 201, "secret");
        assert_response(&new_token(&api, &terminal, "second").await, 201, "secret");

        fixture.faults(json!({"token_status": 401})).await;
        assert_response(&new_token(&api, &terminal, "third").await, 503, "revalidation_pending");
        assert_response(&whoami(&api, &terminal).await, 200, "org-admin");
        fixture.faults(json!({})).await;

        // The first session lasts only as long as the provider confirms the second.
        fixture.provider.control("people", json!({"refresh": true, "deleted": ["ann"]})).await;
        for session in [&terminal, &browser] {
            wait_for("the session to end", TIMEOUT, || async {
                let response = new_token(&api, session, "late").await;
                if response.status == 401 { Ok(()) } else { Err(response) }
            })
            .await;
        }
    });
}

#[test]
fn service_accounts_and_unusual_group_claims_are_noticed() {
    Fixture::run(1, async |fixture| {
        fixture.add_corp().await;
        // Zitadel sends an object that has a key for each role.
        let robot = fixture
            .provider
            .token(json!({"sub": "robot", "groups": {"admins": {"1": "acme"}}}))
            .await;
        assert_response(&fixture.corp_access_token(&robot).await, 200, "org-admin");
        fixture.cli("scim enable corp --org acme").json();
        wait_for("the service account", TIMEOUT, || {
            let unmatched = fixture.cli("scim unmatched acme:corp").json();
            std::future::ready(if unmatched[0]["subject"] == "robot" {
                Ok(())
            } else {
                Err(unmatched)
            })
        })
        .await;
        fixture.cli("scim disable corp --org acme");

        fixture.cli("role grant org-viewer pilots --group --provider acme:corp --org acme").json();
        fixture.provider.control("people", json!({"groups": {"bob": ["/pilots", "admins"]}})).await;
        fixture.corp_session("bob").await;
        let check = fixture.cli("idp check corp --org acme").stdout;
        assert!(check.contains("Full group path"), "{check}");
    });
}
