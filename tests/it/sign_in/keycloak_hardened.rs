//! A Keycloak client with `private_key_jwt`, mandatory PKCE for device codes, a required `acr`, and logout.

use serde_json::json;

use super::{ANN, Keycloak, session};
use crate::sign_in::assert_response;
use crate::sign_in::command_line::{login, user_command};
use crate::support::browser::{Browser, Step};
use crate::support::cli::finish;
use crate::support::cluster::Cluster;

pub(super) async fn run(keycloak: &Keycloak, cluster: &Cluster) {
    let api = cluster.api(0);
    let issuer = format!("{}/realms/gw", keycloak.url);
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
        .expect("a key")
        .serialize_pem();
    let provider = json!({
        "idp_id": "signed", "issuer_url": issuer, "client_id": "signed", "client_auth": "private_key_jwt",
        "client_secret": key, "acr_values": ["1"], "max_age_s": 600, "provider_logout": true,
    });
    let urls = &api.create("/access/idps", &provider).await["urls"];
    let client = json!({
        "clientId": "signed", "clientAuthenticatorType": "client-jwt", "redirectUris": [urls["callback"]],
        "attributes": {
            "use.jwks.url": "true", "jwks.url": urls["metadata"], "pkce.code.challenge.method": "S256",
            "oauth2.device.authorization.grant.enabled": "true", "oauth2.device.polling.interval": "1",
            "post.logout.redirect.uris": format!("{}/_/login", cluster.nodes[0].url()),
        },
    });
    keycloak.administer("/gw/clients", client).await;
    let checked = api.create("/access/idps/signed/check", &json!({})).await;
    assert!(checked["ok"] == true && !checked.to_string().contains("warning"), "{checked}");

    let mut ann = Browser::new();
    let approve = async |code: &str| {
        let url = format!("{issuer}/device?user_code={code}");
        let typed = [ANN, &[("accept", "Yes")]].concat();
        assert_response(&ann.visit(&url, &typed).await, 200, "Device Login Successful");
    };
    let signed_in = login(cluster, "--provider signed --device-code", approve).await;
    assert_eq!(signed_in.json()["name"], "ann@example.com");
    let prompt = finish(user_command(cluster, "logout --no-browser")).stderr;
    let url = prompt.split_whitespace().last().expect("a URL");
    let response = ann.send(&Step::get(url)).await;
    assert!(response.header("location").is_some_and(|to| to.ends_with("/_/login")), "{response:?}");

    // Keycloak asks for the password again.
    let start = urls["login"].as_str().expect("a URL");
    let page = ann.send(&Step::get(start)).await;
    let page = ann.send(&Step::get(page.header("location").expect("a redirect"))).await;
    assert_response(&page, 200, "password");
    assert_response(&ann.visit(start, ANN).await, 303, "");
    assert_response(&ann.send(&session(cluster)).await, 200, "ann@example.com");
    api.patch("/access/idps/signed", &json!({"acr_values": ["2"]})).await;
    assert_response(&Browser::new().visit(start, ANN).await, 401, "stronger authentication");
}
