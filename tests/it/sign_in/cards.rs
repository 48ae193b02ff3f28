//! Signing in with a client certificate.

use reqwest::{Certificate, Client, Identity};
use serde_json::json;

use super::{TIMEOUT, assert_response};
use crate::support::browser::{Browser, Step};
use crate::support::certificates::{CA, CERT, KEY, Signed, TestCa};
use crate::support::cli::text;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::device::Device;
use crate::support::{self, wait_for};

#[test]
fn a_client_certificate_from_the_providers_ca_signs_its_holder_in() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let files = cluster.directory().to_owned();
        cluster.set("PEAT_TLS_CERT", text(&files.join(CERT)));
        cluster.set("PEAT_TLS_KEY", text(&files.join(KEY)));
        cluster.set("PEAT_TLS_CLIENT_CERTIFICATES", "true");
        cluster.start_all();
        let url = cluster.nodes[0].url().replace("http:", "https:");
        let server =
            Certificate::from_pem(&std::fs::read(files.join(CA)).expect("the file")).expect("PEM");
        let client = || Client::builder().no_proxy().tls_certs_only([server.clone()]);
        let holding = |card: Signed| {
            let card = Identity::from_pem((card.cert + &card.key).as_bytes()).expect("PEM");
            Browser::with(client().identity(card))
        };

        let cards = TestCa::new("cards");
        let body = json!({
            "idp_id": "cards", "kind": "certificate", "authorities_pem": cards.pem,
            "name_from": "email", "revocation": "off",
        });
        let administrator = client().build().expect("a client");
        wait_for("the provider", TIMEOUT, || async {
            let request = administrator.post(format!("{url}/access/idps")).bearer_auth(ADMIN_TOKEN);
            request.header("idempotency-key", "cards").json(&body).send().await?.error_for_status()
        })
        .await;

        let [login, session] =
            ["/login/cards", ""].map(|path| Step::get(&format!("{url}/session{path}")));
        assert_response(&Browser::with(client()).send(&login).await, 401, "no client certificate");
        let untrusted = TestCa::new("cards").sign_card("ann@example.com");
        assert_response(&holding(untrusted).send(&login).await, 401, "");
        let mut ann = holding(cards.sign_card("ann@example.com"));
        // A browser presents its certificate on requests from any site, so the certificate alone must grant nothing.
        assert_response(&ann.send(&session).await, 401, "");
        assert_response(&ann.send(&login).await, 303, "");
        let who = ann.send(&session).await.json();
        assert_eq!([&who["name"], &who["method"]], ["ann@example.com", "certificate"]);
        let for_scripts =
            Step { form: Some(String::new()), ..Step::get(&format!("{url}/session/token/cards")) };
        assert_response(&ann.send(&for_scripts).await, 201, "token");

        // A device can also authenticate to its organization's providers with the TLS handshake's certificate.
        let mut body = body;
        body["used_for"] = json!(["devices"]);
        for (path, body) in [
            ("", json!({"org_id": "acme", "display_name": "Acme"})),
            ("/acme/formations", json!({"app_id": "field"})),
            ("/acme/idps", body),
            (
                "/acme/policy-rules",
                json!({"when": {"claim": "email", "present": true}, "tier": "Edge"}),
            ),
        ] {
            let request = administrator.post(format!("{url}/orgs{path}")).bearer_auth(ADMIN_TOKEN);
            request.json(&body).send().await.expect("a response").error_for_status().expect(path);
        }
        let card = cards.sign_card("ann@example.com");
        let card = Identity::from_pem((card.cert + &card.key).as_bytes()).expect("PEM");
        let holder = client().identity(card).build().expect("a client");
        for (sender, node, status) in
            [(&administrator, "a", 401), (&holder, "b", 200), (&holder, "c", 409)]
        {
            let request = sender.post(format!("{url}/orgs/acme/formations/field/enroll"));
            let response =
                request.json(&Device::new(node).request("acme/field", None)).send().await;
            assert_eq!(response.expect("a response").status(), status);
        }
    });
}
