//! Warnings of `idp check`, required MFA, `private_key_jwt`, and logout at the provider.

use std::process::Command;
use std::time::SystemTime;

use reqwest::{Method, Url};
use serde_json::json;

use super::{Site, assert_response};
use crate::support::NOT_INSTALLED;
use crate::support::browser::Step;
use crate::support::cli::{run, text};
use crate::support::provider::CLIENT_SECRET;

impl Site {
    /// Returns the lines of a passing `idp check` that are warnings.
    fn warnings(&self, vendor: &str) -> String {
        let output = self.administer(&format!("idp check {vendor}"));
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout.lines().filter(|line| line.starts_with("WARN")).collect()
    }

    pub(super) async fn the_check_warns_about_later_failures(&self) {
        assert_eq!(self.warnings("uds"), "");
        for (vendor, expected) in [
            ("entra", &["xms_edov", "more than 200", "add offline_access"][..]),
            ("dex", &["add groups to scopes", "endpoint for logout", "show the client secret"]),
        ] {
            let warnings = self.warnings(vendor);
            assert!(expected.iter().all(|words| warnings.contains(words)), "{warnings}");
        }
        let lacking = json!({
            "grant_types_supported": ["authorization_code"], "claims_supported": ["sub", "email"],
            "token_endpoint_auth_methods_supported": ["tls_client_auth"], "acr_values_supported": ["low"],
        });
        self.control("discovery", lacking).await;
        let settings = json!({"scopes": ["unheard"], "acr_values": ["high"], "max_age_s": 60});
        self.update("okta", settings).await;
        let warnings = self.warnings("okta");
        for words in [
            "no refresh tokens",
            "scope unheard",
            "claim `email_verified`",
            "method client_secret_post",
            "acr value high",
            "claim `auth_time`",
        ] {
            assert!(warnings.contains(words), "{words}: {warnings}");
        }
        self.control("discovery", json!({})).await;
        self.update("okta", json!({"scopes": null, "max_age_s": null})).await;
    }

    pub(super) async fn required_authentication_applies_to_every_flow(&self) {
        self.ann(json!({"acr": "low"})).await;
        self.assert_every_flow("okta", 401, "must be high").await;
        assert_eq!(self.control("last", json!({})).await["acr_values"], "high");
        self.ann(json!({"acr": "high"})).await;
        self.assert_every_flow("okta", 200, "ann@example.com").await;

        let (mut before, response) = self.by_browser("entra").await;
        assert_response(&response, 200, "ann@example.com");
        let required = json!({"acr_values": ["c1"], "amr_values": ["mfa"], "max_age_s": 600});
        self.update("entra", required).await;
        let session = Step::get(&format!("{}/session", self.cluster.nodes[0].url()));
        assert_response(&before.send(&session).await, 401, "");
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
        for (claims, status, words) in [
            (json!({"amr": ["mfa"], "auth_time": now}), 401, "`acrs` is missing"),
            (json!({"acrs": ["c1"], "amr": ["pwd"], "auth_time": now}), 401, "must be mfa"),
            (json!({"acrs": ["c1"], "amr": ["mfa"]}), 401, "auth_time"),
            (json!({"acrs": ["c1"], "amr": ["mfa"], "auth_time": now - 900}), 401, "limit is 600"),
            (json!({"acrs": ["c1"], "amr": ["pwd", "mfa"], "auth_time": now}), 200, "ann@"),
        ] {
            self.ann(claims).await;
            self.assert_every_flow("entra", status, words).await;
        }
        let request = self.control("last", json!({})).await;
        assert!(request["claims"].to_string().contains("c1") && request["max_age"] == "600");
        assert_response(&self.enroll("weak", json!({})).await, 401, "stronger authentication");
        let none = json!({"acr_values": null, "amr_values": null, "max_age_s": null});
        self.update("entra", none).await;
    }

    /// Returns a new private key and its certificate, which expires in ten days.
    fn key_and_certificate(&self, kind: &str) -> [String; 2] {
        let directory = self.cluster.directory();
        let line =
            "req -x509 -nodes -days 10 -subj /CN=gateway -keyout key -out certificate -newkey";
        let mut openssl = Command::new("openssl");
        openssl.args(line.split(' ')).args(kind.split(' ')).current_dir(directory);
        assert!(openssl.output().expect(NOT_INSTALLED).status.success());
        ["key", "certificate"]
            .map(|name| std::fs::read_to_string(directory.join(name)).expect(name))
    }

    pub(super) async fn the_client_authenticates_with_a_private_key(&self) {
        let rsa = self.key_and_certificate("rsa:2048");
        let curve = self.key_and_certificate("ec -pkeyopt ec_paramgen_curve:P-384");
        self.ann(json!({"acr": "high", "upn": "ann@corp.example"})).await;
        let file = self.cluster.directory().join("client.pem");
        for (vendor, [key, certificate]) in [("entra", &rsa), ("adfs", &rsa), ("okta", &curve)] {
            self.control("client", json!({"pem": certificate})).await;
            let content = format!("\u{feff}{certificate}{key}").replace('\n', "\r\n");
            std::fs::write(&file, content).expect("a file");
            let line = format!("idp update {vendor} --client-key-file {} -o json", text(&file));
            let provider = self.administer(&line).json();
            self.assert_every_flow(vendor, 200, "ann@example.com").await;
            let url = provider["urls"]["metadata"].as_str().expect("a URL");
            let published = self.api.read(Url::parse(url).expect("a URL").path()).await;
            let body: String = certificate.lines().filter(|line| !line.starts_with('-')).collect();
            assert_eq!(published["keys"][0]["x5c"], json!([body]));
            assert!(published["keys"][0].get("d").is_none());
        }
        assert!(self.warnings("okta").contains("expires in 10 days"));
        // `apply` changes such a provider without reading the key.
        let issuer = self.api.read("/orgs/acme/idps/okta").await["issuer_url"].take();
        let settings =
            json!({"issuer_url": issuer, "client_id": "gateway", "client_auth": "private_key_jwt"});
        let provider =
            json!({"idp_id": "okta", "oidc": settings, "client_secret": {"env": "UNSET"}});
        let declared =
            json!({"version": 1, "organizations": [{"org_id": "acme", "providers": [provider]}]});
        let file = self.cluster.directory().join("providers.yaml");
        std::fs::write(&file, declared.to_string()).expect("a file");
        let applied = run(&["apply", "-f", text(&file), "--url", &self.cluster.nodes[0].url()]);
        assert!(applied.code == 0 && applied.stdout.contains("acr_values"), "{applied:?}");
        assert_response(&self.by_browser("okta").await.1, 200, "ann@example.com");
        for (changes, words) in [
            (json!({"client_auth": null}), "provided again"),
            (json!({"client_auth": null, "client_secret": rsa[0]}), "set client_auth"),
            (json!({"client_secret": CLIENT_SECRET}), "unencrypted private key"),
            (json!({"client_secret": format!("{}{}", rsa[0], curve[1])}), "another key"),
        ] {
            let response = self.send(Method::PATCH, "/orgs/acme/idps/okta", changes).await;
            assert_response(&response, 400, words);
        }
        self.control("client", json!({})).await;
    }

    pub(super) async fn signing_out_continues_at_the_provider(&self) {
        for (vendor, is_enabled, words) in [
            ("uds", false, &[][..]),
            ("uds", true, &["/realms/uds/logout?", "%2F_%2Flogin", "id_token_hint=ey"]),
            ("dex", true, &["still signed in", "endpoint for logout"]),
        ] {
            self.update(vendor, json!({"provider_logout": is_enabled})).await;
            self.run(&format!("login --provider acme:{vendor} --device-code")).json();
            let output = self.run("logout --no-browser");
            assert_eq!((output.code, output.stderr.is_empty()), (0, !is_enabled), "{output:?}");
            assert!(words.iter().all(|words| output.stderr.contains(words)), "{output:?}");
        }
    }
}
