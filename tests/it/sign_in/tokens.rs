//! A provider's access tokens as bearer tokens for the API.

use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::json;

use super::{Fixture, assert_response};
use crate::support::api::ApiResponse;
use crate::support::browser::{Browser, Step};
use crate::support::now_ms;
use crate::support::provider::CLIENT_SECRET;

#[test]
fn access_tokens_are_checked_while_their_provider_rotates_keys_is_slow_or_down() {
    Fixture::run(1, async |fixture| {
        fixture.only_signatures_of_the_providers_keys_count().await;
        fixture.every_claim_is_checked().await;
        fixture.an_opaque_token_is_sent_only_to_a_provider_that_is_named().await;
        fixture.new_keys_are_found_and_cached_ones_outlast_the_provider().await;
    });
}

impl Fixture {
    async fn whoami(&self, token: &str) -> ApiResponse {
        self.get_with(token, "/session", None).await
    }

    async fn only_signatures_of_the_providers_keys_count(&self) {
        for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "EdDSA"] {
            let token = self.provider.token_signed_with(algorithm, json!({})).await;
            assert_response(&self.whoami(&token).await, 200, "platform-admin");
        }
        assert_eq!(self.provider.control("fetches", json!({})).await, 1);
        let shared_secret = self.provider.token_signed_with("HS256", json!({})).await;
        assert_response(&self.whoami(&shared_secret).await, 401, "algorithm");
        let of_ann = shared_secret.split('.').nth(1).expect("a payload");
        let unsigned = format!("{}.{of_ann}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#));
        assert_response(&self.whoami(&unsigned).await, 401, "algorithm");

        let of_bob = self.provider.token(json!({"sub": "bob"})).await;
        let altered = of_bob.replace(of_bob.split('.').nth(1).expect("a payload"), of_ann);
        let began = Instant::now();
        for response in join_all((0..20).map(|_| self.whoami(&altered))).await {
            assert_response(&response, 401, "signature");
        }
        let fetches = self.provider.control("fetches", json!({})).await.as_u64().expect("a count");
        assert!(fetches <= 2 + began.elapsed().as_secs(), "keys were fetched {fetches} times");
    }

    async fn every_claim_is_checked(&self) {
        let now = now_ms() / 1000;
        for (claims, status, words) in [
            (json!({"exp": now - 5, "aud": ["other", "gateway"]}), 200, "ann@example.com"),
            (json!({"email_verified": null}), 200, "sub:ann"),
            (json!({"sub": "ann@example.com", "email": null}), 200, "sub:ann@example.com"),
            (json!({"iss": "https://localhost/other"}), 401, "issuer"),
            (json!({"aud": "other"}), 401, "audience"),
            (json!({"aud": null}), 401, "audience"),
            (json!({"exp": now - 300}), 401, "expired"),
            (json!({"exp": null}), 401, "no expiration time"),
            (json!({"nbf": now + 300}), 401, "clocks"),
            (json!({"nbf": "tomorrow"}), 401, "not a number"),
            (json!({"sub": null}), 401, "no subject"),
            (json!({"nonce": "n"}), 401, "ID token"),
            (json!({"events": {}}), 401, "event"),
            (json!({"cnf": {}}), 401, "bound to a key"),
        ] {
            assert_response(&self.whoami(&self.provider.token(claims).await).await, status, words);
        }
    }

    async fn an_opaque_token_is_sent_only_to_a_provider_that_is_named(&self) {
        let form = Some(format!(
            "grant_type=client_credentials&client_id=gateway&client_secret={CLIENT_SECRET}"
        ));
        let issued = Browser::new()
            .send(&Step { form, ..Step::get(&format!("{}/token", self.provider.url)) })
            .await
            .json();
        let token = issued["access_token"].as_str().expect("a machine's token");
        assert_response(&self.whoami(token).await, 401, "");
        assert_response(&self.get_with(token, "/session", Some("sso")).await, 200, "sub:gateway");
        assert_response(
            &self.get_with("made-up", "/session", Some("sso")).await,
            401,
            "not an active",
        );
        let padded = self.provider.token(json!({})).await + "==";
        assert_response(&self.get_with(&padded, "/session", Some("sso")).await, 401, "malformed");
    }

    async fn new_keys_are_found_and_cached_ones_outlast_the_provider(&self) {
        let withdrawn = self.provider.token(json!({})).await;
        self.provider.control("rotate", json!({})).await;
        let known = self.provider.token(json!({})).await;
        assert_response(&self.whoami(&known).await, 200, "");
        assert_response(&self.whoami(&withdrawn).await, 401, "signature");

        self.faults(json!({"delay_ms": 60_000})).await;
        let mut waiting = Box::pin(self.whoami(&withdrawn));
        let mut served = 0;
        let late = loop {
            tokio::select! {
                late = &mut waiting => break late,
                response = self.whoami(&known) => assert_response(&response, 200, ""),
            }
            served += 1;
        };
        assert_response(&late, 503, "did not respond within");
        assert!(served > 10, "only {served} requests completed while one waited for the provider");

        self.faults(json!({"down": true})).await;
        assert_response(
            &self.send(Method::POST, "/access/idps/sso/check", json!({})).await,
            200,
            "failed to reach",
        );
        assert_response(&self.whoami(&known).await, 200, "");
    }
}
