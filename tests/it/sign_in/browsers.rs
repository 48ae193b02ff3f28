//! Signing in with a browser, through a three-node cluster.

use serde_json::{Value, json};

use super::{Fixture, TIMEOUT, assert_response};
use crate::support::browser::{Browser, Step};
use crate::support::wait_for;

#[test]
fn users_sign_in_through_any_node_and_continue_when_it_dies() {
    Fixture::run(3, async |fixture| {
        fixture.every_node_recognizes_the_user().await;
        fixture.a_callback_is_valid_once_and_only_in_the_initiating_browser().await;
        fixture.invalid_provider_responses_are_rejected().await;
        fixture.the_provider_revokes_the_sessions_of_a_departed_user().await;
        fixture.another_node_completes_a_sign_in_that_a_dead_node_started().await;
    });
}

impl Fixture {
    async fn every_node_recognizes_the_user(&self) {
        let ann = self.sign_in("sso", "ann").await;
        self.faults(json!({"down": true})).await;
        for node in 0..3 {
            let session = self.open(&ann, node, "/session").await.json();
            assert_eq!([&session["name"], &session["method"]], ["ann@example.com", "oidc"]);
            assert_response(&self.open(&ann, node, "/cluster").await, 200, "");
        }
        self.faults(json!({})).await;
        let impostor = self.sign_in("sso", "impostor").await;
        assert_eq!(self.open(&impostor, 1, "/session").await.json()["name"], "sub:impostor");
        assert_response(&self.open(&impostor, 1, "/cluster").await, 403, "");
        assert_response(&self.try_sign_in("sso", "unwelcome").await.1, 401, "&lt;b&gt;not you");
    }

    async fn a_callback_is_valid_once_and_only_in_the_initiating_browser(&self) {
        let mut bob = Browser::new();
        let mut eve = Browser::new();
        for elsewhere in ["//localhost/_/", "/orgs", "/_/../orgs", "http://localhost/_/"] {
            let path = format!("/session/login/sso?return_to={elsewhere}");
            assert_response(&self.open(&bob, 0, &path).await, 400, "return_to");
        }
        let login = self.url(0, "/session/login/sso?return_to=/_/orgs%3Fq=1");
        let of_bob = bob.until_callback(&login, &[("login", "bob")]).await;
        let second_tab = bob.until_callback(&login, &[("login", "bob")]).await;
        let mut of_eve = eve.until_callback(&login, &[("login", "eve")]).await;
        assert_response(&eve.send(&of_bob).await, 401, "another browser");
        // PKCE: Bob's code is useless in a sign-in that Eve began.
        let query = format!("{}&{}", pair(&of_eve, "state"), pair(&second_tab, "code"));
        of_eve.url.set_query(Some(&query));
        assert_response(&eve.send(&of_eve).await, 401, "invalid_grant");
        assert_eq!(bob.clone().send(&of_bob).await.header("location"), Some("/_/orgs?q=1"));
        assert_response(&bob.send(&of_bob).await, 401, "invalid_grant");
    }

    async fn invalid_provider_responses_are_rejected(&self) {
        for (faults, words) in [
            (json!({"id_token": {"iss": "https://localhost/other"}}), "issuer"),
            (json!({"id_token": {"aud": "other"}}), "audience"),
            (json!({"id_token": {"azp": "other"}}), "another client"),
            (json!({"id_token": {"nonce": "other"}}), "nonce"),
            (json!({"id_token": {"nonce": null}}), "nonce"),
            (json!({"id_token": {"sub": "other"}}), "a different subject"),
            (json!({"clock_s": 300}), "clocks"),
            (json!({"clock_s": -300}), "clocks"),
        ] {
            self.faults(faults).await;
            let (browser, response) = self.try_sign_in("sso", "ann").await;
            assert_response(&response, 401, words);
            assert_response(&self.open(&browser, 0, "/session").await, 401, "");
        }
        self.faults(json!({})).await;
    }

    async fn the_provider_revokes_the_sessions_of_a_departed_user(&self) {
        self.faults(json!({"id_token": {"sid": "laptop"}})).await;
        let laptop = self.sign_in("sso", "leaver").await;
        self.faults(json!({"id_token": {"sid": "phone"}})).await;
        let phone = self.sign_in("sso", "leaver").await;
        self.faults(json!({})).await;
        let colleague = self.sign_in("sso", "colleague").await;
        let events = json!({"http://schemas.openid.net/event/backchannel-logout": {}});
        for (claims, status, expected) in [
            (json!({"sub": "leaver"}), 400, [200, 200, 200]),
            (json!({"sub": "leaver", "events": events, "aud": "other"}), 400, [200, 200, 200]),
            (json!({"sub": "leaver", "events": events, "sid": "laptop"}), 200, [401, 200, 200]),
            (json!({"sub": "leaver", "events": events}), 200, [401, 401, 200]),
        ] {
            assert_response(&Browser::new().send(&self.logout(claims).await).await, status, "");
            for (node, browser) in [&laptop, &phone, &colleague].into_iter().enumerate() {
                assert_response(&self.open(browser, node, "/session").await, expected[node], "");
            }
        }
        let logout = self.logout(json!({"sub": "colleague", "events": events})).await;
        assert_response(&Browser::new().send(&logout).await, 200, "");
        let returned = self.sign_in("sso", "colleague").await;
        assert_response(&Browser::new().send(&logout).await, 409, "proof_used");
        assert_response(&self.open(&returned, 0, "/session").await, 200, "");
    }

    async fn logout(&self, claims: Value) -> Step {
        let form = Some(format!("logout_token={}", self.provider.token(claims).await));
        Step { form, ..Step::get(&self.url(2, "/session/logout/sso")) }
    }

    async fn another_node_completes_a_sign_in_that_a_dead_node_started(&mut self) {
        let leader = self.cluster.leader().await;
        let mut ann = Browser::new();
        let login = self.url(leader, "/session/login/sso");
        let mut callback = ann.until_callback(&login, &[("login", "ann")]).await;
        self.cluster.nodes[leader].kill();
        let survivor = self.cluster.api((leader + 1) % 3);
        wait_for("a new leader", TIMEOUT, || survivor.get_json("/orgs")).await;
        // A load balancer would choose another node in the same way.
        callback
            .url
            .set_port(Some(self.cluster.nodes[(leader + 1) % 3].http_port))
            .expect("a port");
        assert_response(&ann.send(&callback).await, 303, "");
        assert_response(
            &self.open(&ann, (leader + 2) % 3, "/session").await,
            200,
            "ann@example.com",
        );
    }
}

fn pair(step: &Step, name: &str) -> String {
    let (_, value) =
        step.url.query_pairs().find(|(found, _)| found == name).expect("the parameter");
    format!("{name}={value}")
}
