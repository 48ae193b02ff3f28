//! Sign-in, device codes and access tokens with a real Dex, configured as its setup page describes.

use std::process::Stdio;

use reqwest::{Method, Url};
use serde_json::json;

use super::command_line::login;
use super::{TIMEOUT, assert_response};
use crate::support::api::Api;
use crate::support::browser::{Browser, Step};
use crate::support::cli::text;
use crate::support::cluster::Cluster;
use crate::support::{self, ports, root, wait_for};

/// The address of the user whom Dex's `mockCallback` connector signs in. The user is in the group `authors`.
const NAME: &str = "kilgore@kilgore.trout";

#[test]
#[ignore = "run by .ci/dex"]
fn dex_signs_people_in_and_its_access_tokens_are_accepted() {
    support::runtime().block_on(async {
        let installed = std::process::Command::new(root().join("tests/servers/dex")).output();
        let installed = installed.expect("the script can be run");
        assert!(installed.status.success(), "{installed:?}");
        let cluster = Cluster::start(1).await;
        let api = cluster.api(0);
        let gateway = cluster.nodes[0].url();
        let address = format!("127.0.0.1:{}", ports::free());
        let issuer = format!("http://{address}");
        let callback = format!("{gateway}/session/callback/dex");
        let config = json!({
            "issuer": issuer, "web": {"http": address}, "storage": {"type": "memory"},
            "oauth2": {"skipApprovalScreen": true},
            "connectors": [{"type": "mockCallback", "id": "mock", "name": "Mock"}],
            "staticClients": [
                {"id": "gateway", "name": "Gateway", "secret": "s3cret", "redirectURIs": [callback, "/device/callback"]},
            ],
        });
        let file = cluster.directory().join("dex.json");
        std::fs::write(&file, config.to_string()).expect("a file");
        let mut dex = tokio::process::Command::new(String::from_utf8_lossy(&installed.stdout).trim());
        dex.args(["serve", text(&file)]).stderr(Stdio::null()).kill_on_drop(true);
        let _dex = dex.spawn().expect("Dex starts");
        let discovery = Api::new(vec![issuer.clone()]);
        wait_for("Dex", TIMEOUT, || discovery.get_json("/keys")).await;

        let provider = json!({
            "idp_id": "dex", "issuer_url": issuer, "client_id": "gateway", "client_secret": "s3cret",
            "scopes": ["profile", "email", "groups", "offline_access"],
        });
        api.create("/access/idps", &provider).await;
        let checked = api.create("/access/idps/dex/check", &json!({})).await;
        assert!(checked["ok"] == true && checked.to_string().contains("client_secret_post"), "{checked}");
        let mut browser = Browser::new();
        assert_response(&browser.visit(&format!("{gateway}/session/login/dex"), &[]).await, 303, "");
        let who = browser.send(&Step::get(&format!("{gateway}/session"))).await.json();
        assert_eq!((&who["name"], &who["groups"]), (&json!(NAME), &json!(["authors"])));

        api.patch("/access/idps/dex", &json!({"client_auth": "client_secret_post"})).await;
        let approve = async |code: &str| {
            let page = Browser::new().visit(&format!("{issuer}/device"), &[("user_code", code)]).await;
            assert_response(&page, 200, "Login Successful");
        };
        assert_eq!(login(&cluster, "--device-code", approve).await.json()["name"], NAME);

        let start = format!(
            "{issuer}/auth?client_id=gateway&response_type=code&scope=openid+email&nonce=n&redirect_uri={callback}"
        );
        let response: Url = Browser::new().until_callback(&start, &[]).await.url;
        let form = format!(
            "grant_type=authorization_code&client_id=gateway&client_secret=s3cret&redirect_uri={callback}&{}",
            response.query().expect("a code")
        );
        let redeem = Step { form: Some(form), ..Step::get(&format!("{issuer}/token")) };
        let tokens = Browser::new().send(&redeem).await.json();
        for (kind, status, words) in [("access_token", 200, NAME), ("id_token", 401, "ID token")] {
            let bearer = format!("Bearer {}", tokens[kind].as_str().expect("a token"));
            let response = api.send(Method::GET, "/session", None, &[("authorization", &bearer)]).await;
            assert_response(&response.expect("a response"), status, words);
        }
    });
}
