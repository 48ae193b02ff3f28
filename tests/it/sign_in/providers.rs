//! Adding, changing, checking and deleting providers.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, assert_response};
use crate::support::api::ApiResponse;
use crate::support::browser::Browser;
use crate::support::provider::CLIENT_SECRET;

const IDPS: &str = "/orgs/acme/idps";
const CORP: &str = "/orgs/acme/idps/corp";

#[test]
fn an_organization_manages_its_own_provider_and_the_configuration_the_platforms() {
    Fixture::run(1, async |fixture| {
        fixture.bodies_of_the_earlier_gateway_work_and_bad_ones_are_explained().await;
        fixture.the_check_reports_what_is_wrong().await;
        fixture.a_provider_authenticates_only_within_its_organization().await;
        fixture.a_changed_configuration_takes_effect().await;
    });
}

impl Fixture {
    async fn create_with(&self, field: &str, value: Value) -> ApiResponse {
        let mut body = self.provider.body();
        body[field] = value;
        self.send(Method::POST, IDPS, body).await
    }

    async fn change(&self, changes: Value) {
        assert_response(&self.send(Method::PATCH, CORP, changes).await, 200, "");
    }

    async fn assert_check_reports(&self, ok: bool, words: &str) {
        let checked = self.send(Method::POST, &format!("{CORP}/check"), json!({})).await;
        assert_response(&checked, 200, words);
        assert_eq!(checked.json()["ok"], ok, "{checked:?}");
    }

    async fn restart(&mut self) {
        self.cluster.nodes[0].kill();
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }

    async fn bodies_of_the_earlier_gateway_work_and_bad_ones_are_explained(&self) {
        let api = self.cluster.api(0);
        let body = self.provider.body();
        let create = || api.send(Method::POST, IDPS, Some(&body), &[("idempotency-key", "once")]);
        let created = create().await.expect("a response");
        assert_response(&created, 201, &self.provider.url);
        assert!(!created.body.contains(CLIENT_SECRET) && created.json()["created_at"].is_u64());
        assert_eq!(create().await.expect("a response").json(), created.json());
        assert_eq!(api.read(IDPS).await, json!([created.json()]));
        let path = created.header("location").expect("its path");
        assert_eq!(
            self.send(Method::PATCH, path, json!({"enabled": false})).await.json()["enabled"],
            false
        );
        let outdated = [("if-match", created.header("etag").expect("a tag"))];
        assert_response(
            &api.send(Method::PATCH, path, Some(&json!({})), &outdated).await.expect("a response"),
            412,
            "",
        );
        assert_response(&self.send(Method::DELETE, path, json!({})).await, 204, "");
        assert_response(&self.send(Method::DELETE, path, json!({})).await, 404, "");
        for (field, value, status) in [
            ("issuer_url", json!("http://sso.invalid"), 400),
            ("client_id", json!(" "), 400),
            ("client_secret", json!(" "), 400),
            ("ca_pem", json!("no certificate"), 400),
            ("clock_skew_s", json!(601), 400),
            ("used_for", json!([]), 400),
            ("idp_id", json!("a:b"), 400),
            ("scopes", json!(7), 422),
            ("isuer", json!("misspelt"), 422),
        ] {
            assert_response(&self.create_with(field, value).await, status, field);
        }
        assert_response(&self.create_with("idp_id", json!("corp")).await, 201, "acme:corp");
        assert_response(&self.create_with("idp_id", json!("corp")).await, 409, "");
    }

    async fn the_check_reports_what_is_wrong(&self) {
        let moved = format!("{}/elsewhere", self.provider.url);
        assert_response(
            &self.send(Method::PATCH, CORP, json!({"issuer_url": moved})).await,
            400,
            "client_secret",
        );
        self.change(json!({"issuer_url": moved, "client_secret": "wrong"})).await;
        self.assert_check_reports(false, "check issuer_url").await;
        let pasted = format!(" {}/.well-known/openid-configuration\n", self.provider.url);
        self.change(json!({"issuer_url": pasted, "client_secret": "wrong"})).await;
        self.assert_check_reports(false, "invalid_client").await;
        self.change(json!({"client_secret": CLIENT_SECRET})).await;
        self.faults(json!({"issuer": "https://localhost/other"})).await;
        self.assert_check_reports(false, "reports the issuer").await;
        self.faults(json!({})).await;
        self.change(
            json!({"audiences": ["acme"], "groups_claim": "realm.roles", "clock_skew_s": 400}),
        )
        .await;
        self.assert_check_reports(true, "/session/callback/acme:corp").await;
    }

    async fn a_provider_authenticates_only_within_its_organization(&self) {
        let methods = async |query: &str| {
            self.open(&Browser::new(), 0, &format!("/session/methods{query}")).await.body
        };
        let public = methods("").await;
        assert!(public.contains("/session/login/sso") && !public.contains("acme"), "{public}");
        assert!(methods("?org_id=acme").await.contains("acme:corp"));
        assert_eq!(
            [methods("?org_id=globex").await, methods("?org_id=nobody").await],
            [public.as_str(); 2]
        );

        let subject = json!({"kind": "group", "provider": "acme:corp", "name": "admins"});
        let binding = json!({"subject": subject, "role": "org-admin", "org_id": "acme"});
        self.cluster.any().create("/access/bindings", &binding).await;
        let token =
            self.provider.token(json!({"aud": "acme", "realm": {"roles": ["admins"]}})).await;
        assert_response(&self.get_with(&token, CORP, None).await, 200, "");
        assert_response(
            &self.get_with(&token, "/orgs/globex/idps", Some("acme:corp")).await,
            404,
            "",
        );
        assert_response(&self.get_with(&token, "/access/idps", Some("acme:corp")).await, 403, "");

        // This provider's settings tolerate its clock skew.
        self.faults(json!({"clock_s": 300})).await;
        for withdrawn in [json!({"enabled": false}), json!({"used_for": ["devices"]})] {
            let ann = self.sign_in("acme:corp", "ann").await;
            self.change(withdrawn).await;
            assert_response(&self.open(&ann, 0, "/session").await, 401, "");
            assert_response(&self.get_with(&token, CORP, None).await, 401, "");
            assert_response(&self.try_sign_in("acme:corp", "ann").await.1, 404, "");
            self.change(json!({"enabled": true, "used_for": ["people"]})).await;
        }
        self.faults(json!({})).await;
    }

    async fn a_changed_configuration_takes_effect(&mut self) {
        for method in [Method::PATCH, Method::DELETE] {
            assert_response(
                &self.send(method, "/access/idps/sso", json!({})).await,
                409,
                "PEAT_OIDC",
            );
        }
        let ann = self.sign_in("sso", "ann").await;
        self.cluster.set("PEAT_OIDC_ADMIN_GROUP", "chiefs");
        self.cluster.set("PEAT_IDP_ALLOW_PRIVATE", "false");
        self.restart().await;
        self.wait_for_administrators(&["chiefs"]).await;
        assert_response(&self.open(&ann, 0, "/cluster").await, 403, "");

        assert_response(
            &self.create_with("idp_id", json!("second")).await,
            400,
            "PEAT_IDP_ALLOW_PRIVATE",
        );
        self.assert_check_reports(false, "PEAT_IDP_ALLOW_PRIVATE").await;
        let by_name = self.provider.url.replace("127.0.0.1", "localhost");
        self.change(json!({"issuer_url": by_name, "client_secret": CLIENT_SECRET})).await;
        self.assert_check_reports(false, "PEAT_IDP_ALLOW_PRIVATE").await;
        self.sign_in("sso", "ann").await;

        for name in ["ISSUER_URL", "CLIENT_ID", "CLIENT_SECRET", "ADMIN_GROUP"] {
            self.cluster.nodes[0].unset(&format!("PEAT_OIDC_{name}"));
        }
        self.restart().await;
        self.wait_for_administrators(&[]).await;
        assert_response(&self.open(&ann, 0, "/session").await, 401, "");
        assert_response(&self.send(Method::DELETE, "/access/idps/sso", json!({})).await, 204, "");
    }
}
