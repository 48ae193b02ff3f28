//! Providers behind a private CA, with the trust store that the chart sets up for UDS Core.

use std::process::Stdio;

use reqwest::{Certificate, Client};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{TIMEOUT, assert_response};
use crate::support::api::Api;
use crate::support::browser::{Browser, Step};
use crate::support::certificates::{TestCa, write};
use crate::support::cli::{run, text};
use crate::support::cluster::Cluster;
use crate::support::provider::CLIENT_SECRET;
use crate::support::{self, not_run, root, wait_for};

#[test]
fn health_reports_providers_until_they_can_be_reached_and_trusted() {
    support::runtime().block_on(async {
        let ca = TestCa::new("Private CA");
        let signed = ca.sign(2100);
        let mut node = tokio::process::Command::new("node");
        node.arg(root().join("tests/fixtures/identity/vendors.mjs"));
        node.env("TLS_CERT", &signed.cert).env("TLS_KEY", &signed.key);
        node.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let Ok(mut node) = node.spawn() else {
            return not_run("a test with mocks of providers", "install Node.js 26 or later");
        };
        let mut lines = BufReader::new(node.stdout.take().expect("a pipe")).lines();
        let base = lines.next_line().await.expect("text").expect("the mocks print their URL");
        let issuer = format!("{base}/realms/uds");

        // The bundle's directory is empty until UDS Core has created the ConfigMap.
        let mut cluster = Cluster::prepare(1);
        let [public, private] = ["public", "private"].map(|name| cluster.directory().join(name));
        for directory in [&public, &private] {
            std::fs::create_dir(directory).unwrap();
        }
        write(&public, "ca-certificates.crt", &TestCa::new("Public CA").pem);
        let url = cluster.nodes[0].url();
        for (name, value) in [
            ("SSL_CERT_DIR", format!("{}:{}", text(&public), text(&private)).as_str()),
            ("PEAT_PUBLIC_URL", &url),
            ("PEAT_OIDC_ISSUER_URL", &issuer),
            ("PEAT_OIDC_CLIENT_ID", "gateway"),
            ("PEAT_OIDC_CLIENT_SECRET", CLIENT_SECRET),
            ("PEAT_OIDC_NAME_CLAIM", "preferred_username"),
            ("PEAT_OIDC_ADMIN_GROUP", "/UDS Core/Admin"),
            ("PEAT_IDP_ALLOW_PRIVATE", "true"),
        ] {
            cluster.set(name, value);
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let mut providers = vec![json!({"idp_id": "corp", "issuer_url": issuer, "client_id": "a"})];
        if cfg!(feature = "saml-protocol") {
            let metadata_url = format!("{issuer}/keys");
            providers.push(json!({"idp_id": "saml", "kind": "saml", "metadata_url": metadata_url}));
        }
        for provider in &providers {
            api.create("/orgs/acme/idps", provider).await;
        }

        let untrusted = format!(
            "sso (TLS certificate not trusted), {} of the organizations' providers (TLS certificate not trusted)",
            providers.len()
        );
        let health = wait_for_health(&api, &untrusted, true).await;
        assert!(health.contains("degraded") && !health.contains("acme"), "{health}");
        assert!(!health.contains(&base), "{health}");
        assert!(api.read("/cluster/health").await.to_string().contains(&untrusted));
        assert_eq!(api.read("/readyz").await["status"], "ok");
        for format in ["table", "json"] {
            let status = run(&["cluster", "status", "--url", &url, "-o", format]).stdout;
            assert!(status.contains(&untrusted), "{status}");
        }
        let metrics = api.get("/metrics").await.unwrap().body;
        assert!(metrics.contains(r#"peat_idp_up{idp="corp",org="acme"} 0"#), "{metrics}");
        let trusted = Certificate::from_pem(ca.pem.as_bytes()).unwrap();
        let login = format!("{url}/session/login/sso");
        let sign_in = async || {
            let mut browser = Browser::with(Client::builder().tls_certs_only([trusted.clone()]));
            (browser.visit(&login, &[]).await, browser)
        };
        assert_response(&sign_in().await.0, 503, "");

        write(&private, "ca-bundle.pem", &ca.pem);
        wait_for_health(&api, "identity_providers", false).await;
        // Sign-ins share a failed fetch for a second, and the health probe may succeed sooner.
        let (response, mut browser) = wait_for("the failed fetch to expire", TIMEOUT, || async {
            let (response, browser) = sign_in().await;
            if response.status == 503 { Err(response) } else { Ok((response, browser)) }
        })
        .await;
        assert_response(&response, 303, "");
        let session = browser.send(&Step::get(&format!("{url}/session"))).await;
        assert_response(&session, 200, "platform-admin");

        // A change makes the provider due immediately.
        node.kill().await.unwrap();
        let corp = "/orgs/acme/idps/corp";
        api.patch(corp, &json!({"display_name": "Corp"})).await;
        wait_for_health(&api, "of the organizations' providers (unreachable)", true).await;
        for provider in &providers {
            let path = format!("/orgs/acme/idps/{}", provider["idp_id"].as_str().unwrap());
            api.patch(&path, &json!({"enabled": false})).await;
        }
        wait_for_health(&api, "organizations' providers", false).await;
        assert!(!api.get("/metrics").await.unwrap().body.contains(r#"idp="corp""#));
    });
}

async fn wait_for_health(api: &Api, words: &str, is_present: bool) -> String {
    wait_for(&format!("{words:?} in /health: {is_present}"), TIMEOUT, || async {
        let body = api.get("/health").await?.body;
        if body.contains(words) == is_present { Ok(body) } else { Err(body) }
    })
    .await
}
